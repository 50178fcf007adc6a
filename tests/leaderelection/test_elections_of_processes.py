"""Real processes compete for a Lease over TCP while networks, processes and the API server fail."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from examples.network_partition.network import Network
from tests.leaderelection.election_runs.judge import judge
from tests.leaderelection.election_runs.play import CONFIG, Run, play_seeds
from tests.leaderelection.election_runs.schedule import Fault, Kind

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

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
