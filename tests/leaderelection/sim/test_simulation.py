"""The simulator gives exactly the figures that follow from the rules of leader election."""

import math
from collections.abc import Callable, Iterable
from dataclasses import replace
from fractions import Fraction
from itertools import product

import pytest

from leaderelection.core import ElectorCore, Record, Write
from leaderelection.sim import SimConfig, SimEvent, Simulation

UNSAFE = SimConfig(renew_deadline=20)


def cut_after_6(
    config: SimConfig, *names: str, ticks: int = 30, heal: int | None = None, **options: bool
) -> Simulation:
    """c1 renews the lease at t=6 and is then cut off; it is connected again before tick `heal`."""
    simulation = Simulation(config, *(names or ("c1", "c2")), **options)  # type: ignore[arg-type]
    simulation.tick(7)
    simulation.partition("c1")
    if heal is not None:
        simulation.tick(heal - 7)
        simulation.heal("c1")
    simulation.tick(ticks - simulation.now)
    return simulation


def moves(simulation: Simulation) -> list[tuple[str, int, str]]:
    return [entry[:3] for entry in simulation.log if entry.what in ("leads", "stops")]


def counts(simulation: Simulation) -> tuple[int, int, int]:
    return simulation.overlap, simulation.double_acts, simulation.vacant


@pytest.mark.parametrize("names", [("c1", "c2"), ("c3", "c2", "c1")])
def test_a_leader_with_a_safe_deadline_stops_before_the_next_one_starts(names: tuple[str, ...]) -> None:
    simulation = cut_after_6(SimConfig(), *names)
    assert moves(simulation) == [("c1", 0, "leads"), ("c1", 16, "stops"), ("c2", 22, "leads")]
    assert (counts(simulation), simulation.version) == ((0, 0, 6), 8)
    assert SimEvent("c2", 22, "leads", "waited 16, saw no change") in simulation.log


@pytest.mark.parametrize(
    ("config", "safe"),
    [(SimConfig(), True), (SimConfig(15, 15, 2), False), (SimConfig(15, 10, 10), False), (SimConfig(3, 2, 1), True)],
)
def test_durations_are_safe_if_each_is_below_the_next(config: SimConfig, safe: bool) -> None:
    assert config.safe() is safe


@pytest.mark.parametrize("ticks", [22, 23, 100])
def test_the_lease_is_vacant_only_until_the_next_leader_starts(ticks: int) -> None:
    assert cut_after_6(SimConfig(), ticks=ticks).vacant == 6


def test_a_leader_with_an_unsafe_deadline_overlaps_with_the_next_one() -> None:
    simulation = cut_after_6(UNSAFE)
    assert moves(simulation) == [("c1", 0, "leads"), ("c2", 22, "leads"), ("c1", 26, "stops")]
    assert (counts(simulation), simulation.version) == ((4, 4, 0), 8)


@pytest.mark.parametrize(("heal", "overlap"), [(22, 0), (23, 1), (24, 2), (25, 3), (26, 4), (27, 4), (40, 4)])
def test_a_leader_that_is_connected_again_stops_when_it_sees_another_holder(heal: int, overlap: int) -> None:
    simulation = cut_after_6(UNSAFE, heal=heal, ticks=50)
    assert simulation.overlap == overlap
    stops = [entry.when for entry in simulation.log if entry.what == "stops"]
    assert stops == ([] if heal == 22 else [min(heal, 26)])


def test_an_old_leader_that_is_connected_again_does_not_take_the_lease_back() -> None:
    simulation = cut_after_6(SimConfig(), heal=50, ticks=100)
    assert (simulation.holder, counts(simulation), simulation.version) == ("c2", (0, 0, 6), 43)


def test_a_standby_that_is_connected_again_does_not_take_a_lease_that_is_renewed() -> None:
    simulation = Simulation(SimConfig(), "c1", "c2")
    simulation.tick(7)
    simulation.partition("c2")
    simulation.tick(43)
    simulation.heal("c2")
    simulation.tick(50)
    assert (simulation.holder, counts(simulation)) == ("c1", (0, 0, 0))
    assert (simulation.version, simulation.transitions) == (50, 1)


class JudgesTooEarly(ElectorCore):
    """A faulty core: it decides whether the lease has expired before it looks whether the lease has changed."""

    def on_read(self, record: Record | None, now: float, wall: int) -> Write | None:
        early = None if self.term or self.observed is None else super().on_read(self.observed, now, wall)
        write = super().on_read(record, now, wall)
        return write if early is None or record is None else replace(early, replaces=record.version)


def test_the_simulator_exposes_a_faulty_core(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("leaderelection.sim.simulation.ElectorCore", JudgesTooEarly)
    simulation = Simulation(SimConfig(), "c1", "c2")
    simulation.tick(7)
    simulation.partition("c2")
    simulation.tick(43)
    simulation.heal("c2")
    simulation.tick(50)
    assert moves(simulation) == [("c1", 0, "leads"), ("c2", 50, "leads"), ("c1", 52, "stops")]
    assert simulation.overlap == 2


def test_without_faults_the_leader_stays() -> None:
    simulation = Simulation(SimConfig(), "c1", "c2", "c3")
    simulation.tick(100)
    assert (counts(simulation), simulation.version) == ((0, 0, 0), 50)


@pytest.mark.parametrize("deadline", range(3, 31))
def test_the_renew_deadline_determines_overlap_and_vacancy(deadline: int) -> None:
    simulation = cut_after_6(SimConfig(renew_deadline=deadline), ticks=60)
    assert (simulation.overlap, simulation.vacant) == (max(deadline - 16, 0), max(16 - deadline, 0))


@pytest.mark.parametrize(
    ("deadline", "overlaps", "vacancies"),
    [(10, [0] * 9, [5, 6, 5, 6, 5, 8, 11, 6, 8]), (20, [5, 4, 5, 4, 5, 2, 0, 4, 2], [0, 0, 0, 0, 0, 0, 1, 0, 0])],
)
def test_the_retry_period_shifts_overlap_and_vacancy(deadline: int, overlaps: list[int], vacancies: list[int]) -> None:
    runs = [cut_after_6(SimConfig(15, deadline, retry), ticks=60) for retry in range(1, 10)]
    assert [run.overlap for run in runs] == overlaps
    assert [run.vacant for run in runs] == vacancies


SMALL_GRID = ((5, 8, 15), (4, 7, 12, 20), (1, 2, 3, 4), (1, 6, 7, 12))
LARGE_GRID = (range(2, 21, 3), range(5, 26), range(1, 6), range(1, 15, 3))


@pytest.mark.parametrize("grid", [SMALL_GRID, pytest.param(LARGE_GRID, marks=pytest.mark.slow)], ids=["small", "large"])
def test_the_simulator_agrees_with_the_closed_form(grid: tuple[Iterable[int], ...]) -> None:
    for lease, deadline, retry, cut in product(*grid):
        simulation = Simulation(SimConfig(lease, deadline, retry), "c1", "c2")
        simulation.tick(cut)
        simulation.partition("c1")
        simulation.tick(50)
        renewed = (cut - 1) // retry * retry
        takes, stops = renewed + math.ceil(lease / retry) * retry, max(cut, renewed + deadline)
        expected = (max(stops - takes, 0), max(takes - stops, 0))
        assert (simulation.overlap, simulation.vacant) == expected, (lease, deadline, retry, cut)


F = Fraction


@pytest.mark.parametrize(
    ("clocks", "takes", "stops", "overlap", "vacant"),
    [
        ({"c2": F(2)}, 14, 16, 2, 0),
        ({"c2": F(3, 2)}, 16, 16, 0, 0),
        ({"c2": F(7, 5)}, None, 16, 0, 2),
        ({"c1": F(1, 2)}, 20, 24, 4, 0),
        ({"c1": F(2, 3)}, None, None, 0, 1),
        ({"c1": F(4, 5), "c2": F(6, 5)}, None, None, 0, 1),
        ({"c1": F(3, 4), "c2": F(5, 4)}, 18, 20, 2, 0),
    ],
)
def test_clock_drift_causes_overlap_or_vacancy(
    clocks: dict[str, Fraction], takes: int | None, stops: int | None, overlap: int, vacant: int
) -> None:
    simulation = Simulation(SimConfig(), "c1", "c2")
    for name, rate in clocks.items():
        simulation.set_clock(name, rate=rate)
    simulation.tick(7)
    simulation.partition("c1")
    simulation.tick(33)
    times = {(who, what): when for who, when, what in moves(simulation)}
    assert takes in (None, times["c2", "leads"])
    assert stops in (None, times["c1", "stops"])
    assert (simulation.overlap, simulation.vacant) == (overlap, vacant)


@pytest.mark.parametrize("rate", [F(1, 10), F(7, 10), F(11, 10), F(13, 10), F(2), F(7, 2), F(10)], ids=str)
def test_a_healthy_leader_keeps_leading_at_any_clock_rate_if_it_retries_before_its_deadline(rate: Fraction) -> None:
    for deadline, retry in product(range(1, 8), repeat=2):
        simulation = Simulation(SimConfig(15, deadline, retry), "c1", guard=True)
        simulation.set_clock("c1", rate=rate)
        simulation.tick(80)
        undisturbed = all(entry.what == "renews" for entry in simulation.log[1:])
        assert undisturbed == (retry < deadline), (deadline, retry)


def test_a_fast_leader_does_not_make_up_for_a_renewal_that_fell_into_a_pause() -> None:
    simulation = Simulation(SimConfig(15, 5, 4), "c1")
    simulation.set_clock("c1", rate=F(13, 10))  # the renewal is due at t=3.1, and the deadline at t=3.8
    simulation.tick(3)
    simulation.pause("c1")
    simulation.tick()
    simulation.resume("c1")
    simulation.tick()
    assert ("c1", 4, "stops") in moves(simulation)


def test_offsets_of_clocks_make_no_difference() -> None:
    simulation = Simulation(SimConfig(), "c1", "c2")
    simulation.set_clock("c1", offset=3600)
    simulation.set_clock("c2", offset=-3600)
    simulation.tick(7)
    simulation.partition("c1")
    simulation.tick(23)
    assert moves(simulation) == moves(cut_after_6(SimConfig()))
    assert counts(simulation) == (0, 0, 6)


def test_a_clock_can_change_its_rate_but_does_not_go_back() -> None:
    simulation = Simulation(SimConfig(), "c1", "c2")
    simulation.tick(7)
    simulation.partition("c1")
    simulation.set_clock("c2", rate=2)  # it shows 7 now, and 21 after seven more ticks
    simulation.tick(33)
    assert ("c2", 14, "leads") in moves(simulation)
    with pytest.raises(ValueError, match="offset must be at least 0 after the first tick, not -1"):
        simulation.set_clock("c2", offset=-1)


def paused(until: int, **options: bool) -> Simulation:
    simulation = Simulation(SimConfig(), "c1", "c2", **options)  # type: ignore[arg-type]
    simulation.tick(7)
    simulation.pause("c1")
    simulation.tick(until - 7)
    simulation.resume("c1")
    simulation.tick(20)
    return simulation


def test_a_short_pause_changes_nothing() -> None:
    simulation = paused(until=20)
    assert (simulation.believed_leaders(), counts(simulation)) == (["c1"], (0, 0, 0))


@pytest.mark.parametrize(
    ("options", "stale", "rejected"), [({}, 1, 0), ({"fencing": True}, 0, 1), ({"guard": True}, 0, 0)], ids=str
)
def test_a_leader_acts_once_more_after_a_long_pause_unless_it_is_prevented(
    options: dict[str, bool], stale: int, rejected: int
) -> None:
    simulation = paused(until=40, **options)
    assert ("c2", 22, "leads") in moves(simulation)
    assert (simulation.overlap, simulation.stale_acts, simulation.rejected) == (18, stale, rejected)


@pytest.mark.parametrize(
    ("options", "stale", "rejected"), [({}, 4, 0), ({"guard": True}, 3, 0), ({"fencing": True}, 0, 4)], ids=str
)
def test_only_fencing_stops_all_actions_of_an_old_leader(options: dict[str, bool], stale: int, rejected: int) -> None:
    simulation = cut_after_6(UNSAFE, **options)
    assert (simulation.stale_acts, simulation.rejected) == (stale, rejected)


def test_optimistic_locking_lets_one_candidate_win() -> None:
    simulation = cut_after_6(SimConfig(), "c1", "c2", "c3", snapshot_reads=True)
    assert moves(simulation) == [("c1", 0, "leads"), ("c1", 16, "stops"), ("c2", 22, "leads")]
    assert (simulation.conflicts, counts(simulation)) == (3, (0, 0, 6))


def test_without_optimistic_locking_all_candidates_win() -> None:
    simulation = Simulation(SimConfig(), "c1", "c2", "c3", cas=False, snapshot_reads=True)
    simulation.tick()
    assert simulation.believed_leaders() == ["c1", "c2", "c3"]
    simulation.tick(20)
    assert moves(simulation)[3:] == [("c1", 2, "stops"), ("c2", 2, "stops")]
    assert (simulation.overlap, simulation.double_acts) == (2, 4)


def test_the_worker_is_called_for_each_action_that_takes_effect() -> None:
    acts: list[tuple[str, int]] = []
    simulation = Simulation(SimConfig(), "c1", worker=lambda name, term: acts.append((name, term)))
    simulation.tick(3)
    assert acts == [("c1", 1), ("c1", 1)]


@pytest.mark.parametrize("verb", ["partition", "heal", "pause", "resume"])
def test_repeated_faults_have_no_effect(verb: str) -> None:
    simulation = Simulation(SimConfig(), "c1")
    getattr(simulation, verb)("c1")
    before = list(simulation.log)
    getattr(simulation, verb)("c1")
    assert simulation.log == before


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda s: s.partition("c9"), "there is no candidate 'c9', only c1, c2"),
        (lambda s: s.set_clock("c1", rate=0), "must be above 0, not 0"),
        (lambda s: s.tick(-1), "n must be at least 0, not -1"),
        (lambda s: SimConfig(lease_duration=0), "lease_duration must be an integer of at least 1, not 0"),
        (lambda s: SimConfig(jitter=1.2), "no effect"),
        (lambda s: SimConfig(request_timeout=3), "no effect"),
        (lambda s: Simulation(SimConfig(), "c1", "c1"), "unique"),
    ],
)
def test_invalid_input_is_named(call: Callable[[Simulation], object], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        call(Simulation(SimConfig(), "c1", "c2"))
