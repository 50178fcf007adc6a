"""Real BPF maps and programs. Tests that use these fixtures are skipped where the kernel does not allow them."""

import errno
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from qrm import QrmError
from qrm.bpf import BpfError, HashMap
from qrm.bpf.libbpf import library
from qrm.bpf.objects import BpfObject
from qrm.cgroups import hierarchies


@pytest.fixture(scope="session")
def bpf() -> None:
    """Skips the test where this process may not create BPF maps, or libbpf is missing and REQUIRE_LIBBPF is not set."""
    if os.environ.get("REQUIRE_LIBBPF"):
        library()
    try:
        HashMap.create(name="test", max_entries=1).close()
    except BpfError as error:
        pytest.skip(str(error))


@pytest.fixture(scope="session")
def policy(bpf: None) -> Path:
    """The path of policy.bpf.o. Skips the test where this process may not load programs.

    With this fixture, a program that does not load is a failure.
    """
    path = Path(__file__).with_name("policy.bpf.o")
    if not os.path.exists("/sys/kernel/btf/vmlinux"):
        pytest.skip("this kernel was built without CONFIG_DEBUG_INFO_BTF")
    try:
        BpfObject(path).close()
    except BpfError as error:
        if error.errno != errno.EPERM:
            raise
        pytest.skip(str(error))
    return path


@pytest.fixture
def bpffs(bpf: None, tmp_path: Path) -> Iterator[str]:
    """The path of an empty BPF file system of this test.

    It is unmounted from its folder at once, and disappears with the descriptor, even if the test is killed.
    """
    folder = tmp_path / "bpf"
    folder.mkdir()
    mounted = subprocess.run(["mount", "-t", "bpf", "bpf", folder], capture_output=True, text=True)
    if mounted.returncode:
        pytest.skip(f"cannot mount a BPF file system: {mounted.stderr.strip()}")
    descriptor = os.open(folder, os.O_RDONLY)
    subprocess.run(["umount", "--lazy", folder], check=True)
    yield f"/proc/{os.getpid()}/fd/{descriptor}"
    os.close(descriptor)


@pytest.fixture
def cgroup() -> Iterator[Callable[[str], Path]]:
    """cgroup("memory") -> the folder of a new cgroup of this test below the hierarchy for that controller.

    The processes that are in it at the end are killed.
    """
    made: list[Path] = []

    def create(controller: str) -> Path:
        try:
            roots = hierarchies(Path("/proc/self/mounts").read_text())
            root = {"memory": roots.memory, "cpu": roots.map}[controller]
            made.append(Path(root, f"pysedna-test-{os.getpid()}-{len(made)}"))
            made[-1].mkdir()
        except (OSError, QrmError) as error:
            pytest.skip(f"cannot create a cgroup: {error}")
        return made[-1]

    yield create
    for folder in reversed(made):
        if folder.exists():
            remove_cgroup(folder)


def remove_cgroup(folder: Path) -> None:
    """Kill the processes of a cgroup, and remove it as soon as the kernel has let go of them."""
    for below in folder.iterdir():
        if below.is_dir():
            remove_cgroup(below)
    deadline = time.monotonic() + 30
    while True:
        for pid in (folder / "cgroup.procs").read_text().split():
            with suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)
        try:
            return folder.rmdir()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.01)
