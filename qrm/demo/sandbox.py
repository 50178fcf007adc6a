"""`Sandbox`: runs small programs under a shared memory limit, like the pods of a node."""

import contextlib
import json
import os
import secrets
import selectors
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import TracebackType
from typing import Self

from qrm.cgroups import hierarchies
from qrm.errors import QrmError
from qrm.pods import Pod
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY, PRIORITY_KEY, QoSLevel

MIB = 1 << 20
_INTERPRETER = 8
"""MiB that Python itself uses."""


class Sandbox:
    """A cgroup with a memory limit. Each program runs in a child cgroup that is named like a container's cgroup.

    The cgroup is removed and its programs are killed when the `with` block ends, or when this process is killed.

    :param limit: bytes of memory that all programs may use together
    :raises QrmError: this process cannot create a cgroup with a memory limit
    """

    def __init__(self, limit: int) -> None:
        try:
            memory = hierarchies(Path("/proc/self/mounts").read_text()).memory
            with contextlib.ExitStack() as undo:
                self.root = undo.enter_context(temporary_cgroup(memory))
                _create(Path(self.root), limit)
                self._cgroup = undo.pop_all()
        except FileNotFoundError as error:
            raise QrmError(
                "cannot create a cgroup with a memory limit: the memory controller is not available; check that "
                "/sys/fs/cgroup is that of the host, and that the kernel was not started with cgroup_disable=memory"
            ) from error
        except OSError as error:
            raise QrmError(
                f"cannot create a cgroup with a memory limit: {error.strerror}; run this as root on Linux, outside of "
                "a container"
            ) from error
        self._programs: dict[str, subprocess.Popen[bytes]] = {}
        self._ends = selectors.DefaultSelector()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._cgroup.close()
        for program in self._programs.values():
            program.wait()
            for stream in (program.stdin, program.stdout):
                with contextlib.suppress(BrokenPipeError):
                    if stream:
                        stream.close()
        self._ends.close()

    def start(self, name: str, mib: int, priority: int) -> Pod:
        """Start a program that uses `mib` MiB, and return a `Pod` that represents it and has this priority."""
        container = secrets.token_hex(32)
        os.mkdir(f"{self.root}/{container}")
        program = _python("program.py", str(max(mib - _INTERPRETER, 0)), cgroup=f"{self.root}/{container}")
        self._programs[name] = program
        if program.stdout is None or program.stdout.readline() != b"ready\n":
            raise QrmError(f"the program {name!r} did not start: is the memory limit too small?")
        self._ends.register(program.stdout, selectors.EVENT_READ, name)
        return Pod("demo", name, uid=container, annotations=annotations_for(priority), containers={"main": container})

    def grow(self, name: str, mib: int, seconds: float) -> None:
        """Make a program allocate `mib` more MiB over `seconds` seconds. Do nothing if the program has been killed."""
        if stream := self._programs[name].stdin:
            with contextlib.suppress(BrokenPipeError):
                stream.write(f"{mib} {seconds}\n".encode())
                stream.flush()

    def wait(self, timeout: float) -> list[str]:
        """Wait up to `timeout` seconds for a kill, and return the names of the programs killed since the last call."""
        killed = []
        for key, _ in self._ends.select(timeout):
            self._ends.unregister(key.fileobj)
            name: str = key.data
            if self._programs[name].wait() != -signal.SIGKILL:
                raise QrmError(f"the program {name!r} failed with code {self._programs[name].returncode}")
            killed.append(name)
        return killed

    def pid(self, name: str) -> int:
        """Return the process ID of a program."""
        return self._programs[name].pid

    def used(self, name: str) -> int:
        """Return how many MiB of memory a program uses: 0 if it has ended."""
        try:
            pages = int(Path(f"/proc/{self.pid(name)}/statm").read_text().split()[1])
        except FileNotFoundError, ProcessLookupError:
            return 0
        return pages * os.sysconf("SC_PAGE_SIZE") // MIB


@contextlib.contextmanager
def temporary_cgroup(hierarchy: str) -> Iterator[str]:
    """Yield an unused path below `hierarchy`. The caller is expected to create a cgroup at that path.

    The cgroup is removed with everything in it when the `with` block ends, or when this process is killed.
    """
    path = f"{hierarchy}/qrm-sandbox-{secrets.token_hex(4)}"
    cleaner = _python("cleaner.py", path)
    try:
        yield path
    finally:
        cleaner.communicate()


def annotations_for(priority: int) -> Mapping[str, str]:
    """Return pod annotations that request this priority, together with a QoS level that allows the priority."""
    level = next((level for level in QoSLevel if priority in level.band), QoSLevel.SHARED)
    return {LEVEL_KEY: level.value, ENHANCEMENT_KEY: json.dumps({PRIORITY_KEY: str(priority)})}


def _create(root: Path, limit: int) -> None:
    unified = (root.parent / "cgroup.controllers").exists()
    control = root.parent / "cgroup.subtree_control"
    if unified and "memory" not in control.read_text().split():
        control.write_text("+memory")
    root.mkdir()
    (root / ("memory.max" if unified else "memory.limit_in_bytes")).write_text(str(limit))
    # Disable swap. Swapped-out memory does not count towards the cgroup's memory limit, which would never be reached.
    swap = root / ("memory.swap.max" if unified else "memory.swappiness")
    if swap.exists():
        swap.write_text("0")
    if unified:
        (root / "cgroup.subtree_control").write_text("+memory")


def _python(script: str, *arguments: str, cgroup: str | None = None) -> subprocess.Popen[bytes]:
    """Start a script from this directory. The script gets its own session, so that Ctrl-C does not reach it."""
    command = [sys.executable, "-I", "-S", str(Path(__file__).with_name(script)), *arguments]
    if cgroup:  # join the cgroup before Python starts, so that all of the script's memory is charged to the cgroup
        command = ["/bin/sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', cgroup, *command]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
