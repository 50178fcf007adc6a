"""`pysedna qrm --demo`: the story happens as told, and nothing is left behind."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest
from rich.console import Console

from qrm import QrmError
from qrm.bpf import HashMap
from qrm.cgroups import hierarchies
from qrm.demo import run, sandbox, view
from qrm.demo.bpffs import private_bpffs
from qrm.demo.sandbox import MIB, Sandbox
from qrm.oom.score_adj import ScoreAdjuster
from tests.support.waiting import eventually


@pytest.fixture
def _needs_a_memory_limit() -> None:
    try:
        with Sandbox(8 * MIB):
            pass
    except QrmError as error:
        pytest.skip(str(error))


@pytest.fixture
def _needs_bpf_maps() -> None:
    try:
        with private_bpffs():
            HashMap.create(name="test", max_entries=1).close()
    except QrmError as error:
        pytest.skip(str(error))


@pytest.mark.slow
@pytest.mark.usefixtures("_needs_a_memory_limit", "_needs_bpf_maps")
def test_the_demo_runs_as_described(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(Console(), seconds=4) == 0
    told = capsys.readouterr().out
    positions = [told.index(f"killed the {name}") for name in ("web shop", "backup", "report")]
    assert positions == sorted(positions)
    assert "3. The priorities in a pinned BPF map" in told
    assert "used the backend oom-score-adj" in told


@pytest.mark.slow
@pytest.mark.usefixtures("_needs_a_memory_limit")
def test_the_exit_code_reports_a_failed_demo(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ScoreAdjuster, "sync", lambda *_: None)
    assert run(Console(), seconds=2) == 1
    told = capsys.readouterr().out
    assert "oom_score_adj failed: expected Linux to kill backup and report, but it killed web shop" in told


def test_a_user_without_privileges_gets_instructions(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def reject(*_: object) -> None:
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(sandbox, "_create", reject)
    assert run(Console()) == 1
    assert "cannot create a cgroup with a memory limit: Permission denied; run this as root" in capsys.readouterr().out


@pytest.mark.usefixtures("_needs_a_memory_limit")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_nothing_is_left_behind(number: signal.Signals) -> None:
    command = [sys.executable, "-m", "pysedna", "qrm", "--demo"]
    memory = Path(hierarchies(Path("/proc/self/mounts").read_text()).memory)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as demo:
        assert demo.stdout
        while b"Four programs" not in demo.stdout.readline():
            assert demo.poll() is None
        (child,) = eventually(lambda: [group for group in memory.glob("qrm-sandbox-*") if demo.pid in parents(group)])
        demo.send_signal(number)
        demo.communicate()
    assert demo.returncode != 0
    eventually(lambda: not child.exists())


def parents(group: Path) -> set[int]:
    """The parents of the processes in a sandbox; none if it changes meanwhile, as those of other tests do."""
    try:
        pids = [pid for file in group.glob("*/cgroup.procs") for pid in file.read_text().split()]
        return {int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1]) for pid in pids}
    except OSError:
        return set()


def test_plain_output_has_the_priorities_and_repeats_no_line(capsys: pytest.CaptureFixture[str]) -> None:
    rows = [view.Row("shop", 150, 50), view.Row("backup", -80, 30)]
    with view.plain(Console(), "title", 200) as show:
        for note in ("The start.", "The start.", "Nothing has grown yet."):
            show(rows, note)
    lines = capsys.readouterr().out.splitlines()
    assert "     priorities: shop 150, backup -80" in lines
    assert len(lines) == len(set(lines)) == 5


def test_the_picture_shows_who_uses_the_memory_and_who_was_killed(capsys: pytest.CaptureFixture[str]) -> None:
    rows = [
        view.Row("web shop", 150, 142),
        view.Row("search", 50, 45),
        view.Row("report", -20, 0, "second"),
        view.Row("backup", -80, 0, "first"),
    ]
    with view.live(Console(force_terminal=True, width=80, color_system=None), "Title", 200) as show:
        show(rows, "A note.")
    shown = " ".join(capsys.readouterr().out.split())
    for line in (
        f"web shop 150 142 MiB {'█' * 28}▍",
        f"search 50 45 MiB {'█' * 9}",
        "report -20 killed second",
        "backup -80 killed first",
        f"together 187/200 {'█' * 37}░░░",
        "A note.",
    ):
        assert line in shown
