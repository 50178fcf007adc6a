"""Real processes compete for a Lease over TCP while networks, processes and the API server fail."""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from examples.network_partition.network import Network
from tests.leaderelection.election_runs.judge import judge
from tests.leaderelection.election_runs.play import CONFIG, Run, play_seeds
from tests.leaderelection.election_runs.schedule import Fault, Kind

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

ROOT = Path(__file__).parents[2]
DEMO = [sys.executable, "-m", "examples.network_partition"]
SEEDS = range(77, 83)  # together they have every fault, each for longer than the lease duration


@pytest.fixture(autouse=True, scope="module")
def _networks() -> None:
    try:
        with Network([]):
            pass
    except PermissionError as error:
        pytest.skip(f"needs root: {error}")


def test_no_fault_gives_two_leaders(tmp_path: Path) -> None:
    outcomes = list(play_seeds(SEEDS, tmp_path, side_by_side=len(SEEDS)))
    assert [str(outcome) for outcome in outcomes if outcome.broken] == []
    terms = sum(entry.what == "started" for outcome in outcomes for entry in outcome.entries)
    assert terms > 2 * len(SEEDS), "otherwise the faults leave nothing to test"


def test_a_leader_that_outlives_its_lease_is_found(tmp_path: Path) -> None:
    unsafe = replace(CONFIG, renew_deadline=60)
    with Run(tmp_path, unsafe) as run:
        log = run.reader
        old = log.wait_for("act").who
        heal = run.begin(Fault(0, 0, Kind.CUT_OFF, leader=True))
        seen = len(log.entries())
        new = log.wait_for("started", seen=seen).who
        log.wait_for("act", new, seen=seen)
        log.wait_for("act", old, seen=len(log.entries()))
        heal()
    broken = judge(log.entries(), CONFIG)
    assert {"one_leader_at_a_time", "terms_never_fall", "told_to_stop_in_time"} <= set(broken)
    assert "one_leader_at_a_time" not in judge(log.entries(), unsafe), "the overlap is limited, as computed"


def test_a_real_partition_ends_as_the_simulator_predicts() -> None:
    demo = subprocess.run([*DEMO, "--lease=5", "--renew=4", "--retry=1"], cwd=ROOT, capture_output=True, text=True)
    assert demo.returncode == 0, demo.stdout + demo.stderr
    progress, _, charts = demo.stdout.partition("Predicted by the simulator:")
    assert "c2 starts to lead" in progress
    assert charts.count("takes over at") == 2


def test_ctrl_c_ends_all_processes_of_the_demo_and_removes_its_files(tmp_path: Path) -> None:
    def processes() -> list[str]:
        """Return the ids of the processes that have a file in `tmp_path` on their command line."""
        found = []
        for file in Path("/proc").glob("[0-9]*/cmdline"):
            with suppress(OSError):  # the process has just exited
                found += [file.parent.name] if bytes(tmp_path) in file.read_bytes() else []
        return found

    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen(DEMO, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True) as demo:
        assert demo.stdout is not None
        assert any("c2 sees that c1 is the leader" in line for line in demo.stdout)
        assert len(processes()) == 3
        demo.send_signal(signal.SIGINT)
        assert demo.wait() == 130
    assert processes() == []
    assert list(tmp_path.iterdir()) == []
