"""The checks of `make demo-partition`. The tests that need root are in `test_elections_of_processes.py`."""

import errno
import subprocess
import sys
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

import pytest

from examples.network_partition import __main__ as demo
from examples.network_partition.comparison import compare
from examples.network_partition.log import Entry, Reader
from examples.network_partition.process import Process
from examples.network_partition.report import report
from leaderelection import Config

START = 1000.0
OVERLAP = "c1 and c2 never acted as the leader at the same time"
STOP = "c1 stopped within the allowed range"
TAKEOVER = "c2 took over within the allowed range"


def log(*, stop: float = 16.0, takeover: float = 24.3, stall: tuple[str, float, float] | None = None) -> list[Entry]:
    """Return the log of a leader that last renews the Lease at 6 s. `stall` has a process, a start and an end."""
    entries = [
        Entry(-1, "server", "stored", 0),
        *(Entry(time, "server", "stored", 1, "c1") for time in (0, 2, 4, 6)),
        Entry(6.1, "driver", "cut off", detail="c1"),
        Entry(stop - 0.01, "c1", "act", 1),
        Entry(stop, "c1", "stopped", 1),
        Entry(takeover, "server", "stored", 2, "c2"),
        Entry(takeover, "c2", "started", 2),
        Entry(takeover, "c2", "act", 2),
    ]
    if stall is not None:
        who, start, end = stall
        entries.append(Entry(end, who, "stalled", detail=str(end - start)))
    return sorted(entry._replace(time=START + entry.time) for entry in entries)


@pytest.mark.parametrize(
    ("entries", "failed"),
    [
        pytest.param(log(), [], id="a typical run"),
        pytest.param(log(takeover=21.0), [], id="takeover when the Lease expires"),
        pytest.param(log(takeover=20.9), [TAKEOVER], id="takeover before the Lease expires"),
        pytest.param(log(takeover=20.9, stall=("c2", 10, 15)), [TAKEOVER], id="no stall excuses an early takeover"),
        pytest.param(log(takeover=29.8), [], id="takeover after the longest jitter"),
        pytest.param(log(takeover=32), [TAKEOVER], id="late takeover"),
        pytest.param(log(takeover=32, stall=("c2", 28, 31)), [], id="a stall of the successor delays the takeover"),
        pytest.param(log(takeover=32, stall=("c1", 28, 31)), [TAKEOVER], id="a stall of the old leader does not"),
        pytest.param(log(stop=14), [STOP], id="early stop"),
        pytest.param(log(stop=14, stall=("server", 4, 6)), [], id="the last renewal was stored late"),
        pytest.param(log(stop=18), [STOP], id="late stop"),
        pytest.param(log(stop=18, stall=("c1", 15, 18)), [], id="a stall at the deadline delays the stop"),
        pytest.param(log(stop=18, stall=("c1", 8, 11)), [STOP], id="an earlier stall does not"),
        pytest.param(log(stop=25), [OVERLAP, STOP], id="two leaders"),
    ],
)
def test_a_run_passes_only_if_jitter_or_stalls_explain_its_times(entries: list[Entry], failed: list[str]) -> None:
    assert [rule for rule, passed in compare(entries, Config()).checks().items() if not passed] == failed


def test_the_report_draws_the_prediction_and_the_measurement_on_the_same_scale() -> None:
    lines = report(compare(log(), Config())).splitlines()
    assert [line.partition(" (")[0] for line in lines if " at " in line and "(" in line] == [
        "c1  ######%%%%%%%%%%///////////  stops at 16",
        "c2  ----------------------#####  takes over at 22",
        "c1  ######%%%%%%%%%%///////////  stops at 16",
        "c2  ------------------------###  takes over at 24",
    ]


def test_the_exit_code_is_1_if_a_check_fails(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(demo, "Network", nullcontext)
    monkeypatch.setattr(demo, "run_partition", lambda config, on_entry: log(stop=25))
    monkeypatch.setattr(sys, "argv", ["demo"])
    assert demo.main() == 1
    assert f"FAILED  {OVERLAP}" in capsys.readouterr().out


def test_without_root_the_demo_says_so_before_it_starts_anything(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def forbidden(candidates: object) -> None:
        raise PermissionError(errno.EPERM, "cannot create a network namespace")

    monkeypatch.setattr(demo, "Network", forbidden)
    monkeypatch.setattr(sys, "argv", ["demo"])
    assert demo.main() == 2
    output = capsys.readouterr()
    assert output.out == ""
    assert "Run this demo as root" in output.err


def test_the_error_of_a_program_is_logged_if_a_command_comes_after_its_exit(tmp_path: Path) -> None:
    def until_exit(start: Callable[[], subprocess.Popen[str]]) -> subprocess.Popen[str]:
        program = start()
        program.wait()
        return program

    process = Process("c1", ["sh", "-c", "echo no Lease; exit 3"], tmp_path / "log", until_exit)
    process.say("too late")
    process.end()
    (entry,) = Reader(tmp_path / "log").entries()
    assert (entry.what, entry.detail) == ("failed", "exit code 3: no Lease\n")
