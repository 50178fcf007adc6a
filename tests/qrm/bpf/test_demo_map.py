"""The third part of `pysedna qrm --demo`, with real maps: it shows what the kernel has, and leaves nothing behind."""

import ctypes
import errno
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest
from rich.console import Console

from qrm import QrmError
from qrm.bpf import HashMap
from qrm.bpf.libbpf import library
from qrm.demo import pinned_map, run, sandbox
from qrm.demo.pinned_map import Reading, show_pinned_map
from tests.support.waiting import eventually

PAUSES_WHILE_AN_AGENT_RUNS = """
import signal, sys
from rich.console import Console
from qrm.demo import pinned_map

def pause(pin, read=pinned_map._read):
    print(read(pin).map_id, flush=True)
    sys.stdin.read()

signal.signal(signal.SIGINT, signal.default_int_handler)
pinned_map._read = pause
pinned_map.show_pinned_map(Console())
"""
ONLY_THE_MAP = """
import sys
from rich.console import Console
from qrm.demo import run, story

story._play_days = lambda console, seconds: console.print("the first two parts")
sys.exit(run(Console()))
"""
WITHOUT_LIBBPF = f"""
from qrm.bpf import libbpf

libbpf._SONAME = "libmissing.so.1"
{ONLY_THE_MAP}"""


@pytest.fixture(autouse=True)
def _needs_privileges(bpffs: str, cgroup: Callable[[str], Path]) -> None:
    cgroup("cpu")


def map_exists(map_id: int) -> bool:
    descriptor = library().bpf_map_get_fd_by_id(ctypes.c_uint32(map_id))
    if descriptor < 0:
        assert descriptor == -errno.ENOENT
        return False
    os.close(descriptor)
    return True


def children(pid: int) -> list[int]:
    found = []
    for status in Path("/proc").glob("[0-9]*/status"):
        with suppress(OSError):
            if f"\nPPid:\t{pid}\n" in status.read_text():
                found.append(int(status.parent.name))
    return found


def arguments(pid: int) -> list[str]:
    """The command line of a process; empty if the process has ended."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_text().split("\0")[:-1]
    except OSError:
        return []


@pytest.mark.parametrize("terminal", [False, True])
def test_the_entries_survive_a_restart_and_the_second_agent_updates_them(
    capsys: pytest.CaptureFixture[str], terminal: bool
) -> None:
    show_pinned_map(Console(force_terminal=terminal, color_system=None, width=80))
    shown = " ".join(capsys.readouterr().out.split())
    for row in (r"web-shop \d+ 150 150 150", r"search \d+ 50 50 50", r"report \d+ -20 -20 -50"):
        assert re.search(row, shown)
    (map_id,) = re.findall(r"map ID (\d+) \1 \1 ", shown)
    eventually(lambda: not map_exists(int(map_id)))


def test_the_second_reading_is_taken_while_no_agent_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    agents, read = [], pinned_map._read

    def count_agents(pin: str) -> Reading:
        agents.append([pid for pid in children(os.getpid()) if "qrm.demo.map_agent" in arguments(pid)])
        return read(pin)

    monkeypatch.setattr(pinned_map, "_read", count_agents)
    show_pinned_map(Console())
    assert [len(pids) for pids in agents] == [1, 0, 1]


def lose_the_entries(pin: str) -> None:
    with HashMap.open_pinned(pin) as priorities:
        for key, _ in priorities.items():
            priorities.delete(key)


def replace_the_map_with_a_copy(pin: str) -> None:
    with HashMap.open_pinned(pin) as original, HashMap.create(name="copy", max_entries=16) as copy:
        copy.update_batch(dict(original.items()))
        os.unlink(pin)
        copy.pin(pin)


@pytest.mark.parametrize(
    ("damage", "problem"),
    [(lose_the_entries, "no agent: expected the entries"), (replace_the_map_with_a_copy, "no agent: expected the map")],
)
def test_the_demo_fails_if_the_map_does_not_survive(
    monkeypatch: pytest.MonkeyPatch, damage: Callable[[str], None], problem: str
) -> None:
    readings: list[Reading] = []
    read = pinned_map._read

    def damage_before_the_second_reading(pin: str) -> Reading:
        if len(readings) == 1:
            damage(pin)
        readings.append(read(pin))
        return readings[-1]

    monkeypatch.setattr(pinned_map, "_read", damage_before_the_second_reading)
    with pytest.raises(QrmError, match=problem):
        show_pinned_map(Console())


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_no_map_cgroup_or_process_is_left_behind(number: signal.Signals) -> None:
    command = [sys.executable, "-c", PAUSES_WHILE_AN_AGENT_RUNS]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as demo:
        assert demo.stdout
        map_id, processes = int(demo.stdout.readline()), children(demo.pid)
        (cgroup,) = {Path(arguments(pid)[-1]) for pid in processes}
        assert cgroup.exists()
        assert map_exists(map_id)
        demo.send_signal(number)
        demo.wait()
    eventually(lambda: not map_exists(map_id), "the map is gone")
    eventually(lambda: not cgroup.exists(), "the cgroup is gone")
    eventually(lambda: not any(map(arguments, processes)), "the processes have ended")


def test_the_map_is_shown_on_a_machine_without_memory_limits(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def reject(*_: object) -> None:
        raise FileNotFoundError(errno.ENOENT, "No such file or directory")

    monkeypatch.setattr(sandbox, "_create", reject)
    assert run(Console()) == 1
    assert re.search(r"the memory controller is not available.*map ID", capsys.readouterr().out, re.DOTALL)


def test_without_libbpf_the_other_parts_run_and_the_package_is_named() -> None:
    demo = subprocess.run([sys.executable, "-c", WITHOUT_LIBBPF], capture_output=True, text=True)
    assert (demo.returncode, demo.stderr) == (1, "")
    assert "the first two parts" in demo.stdout
    assert "The demo of the BPF map failed: libbpf is missing: install the package libbpf1" in demo.stdout


@pytest.mark.skipif(not shutil.which("setpriv"), reason="setpriv is not installed")
def test_root_without_capabilities_is_told_which_one_is_missing() -> None:
    command = ["setpriv", "--bounding-set=-sys_admin,-bpf", sys.executable, "-c", ONLY_THE_MAP]
    demo = subprocess.run(command, capture_output=True, text=True)
    assert (demo.returncode, demo.stderr) == (1, "")
    assert "cannot create a BPF file system: Operation not permitted; this needs CAP_SYS_ADMIN" in demo.stdout
