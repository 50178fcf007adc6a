"""Ageing: nothing starves, and a flood of old low-priority items cannot bury fresh ones."""

import itertools

import pytest

from tests.workqueue.states import drain, state
from workqueue.core import AGEING_INTERVAL, QueueState


def take(core: QueueState[str], now: float) -> str | None:
    entry = core.take(now)
    return None if entry is None else entry.item


def test_aged_items_get_every_second_get() -> None:
    core = state(max_priority_age=10)
    for index in range(100):
        core.add(f"old {index}", -100, 0)
    for index in range(100):
        core.add(f"fresh {index}", 0, 20)
    handed = [take(core, 21) for _ in range(80)]
    aged = [position for position, item in enumerate(handed) if item is not None and item.startswith("old")]
    assert len(aged) == 80 // AGEING_INTERVAL
    assert all(later - earlier >= AGEING_INTERVAL for earlier, later in itertools.pairwise(aged))
    assert [handed[position] for position in aged] == [f"old {index}" for index in range(40)]
    assert core.statistics(21).aged == 40


def test_nothing_starves_under_a_flood_of_higher_priority() -> None:
    core = state(max_priority_age=30)
    core.add("low", -100, 0)
    for step in range(100):
        core.add(f"flood {step}", 0, step)
        item = take(core, step)
        if item == "low":
            assert 30 < step <= 30 + AGEING_INTERVAL
            return
        assert item is not None
        core.done(item, step)
    pytest.fail("the low item starved")


@pytest.mark.parametrize(("age", "served"), [(10, False), (10.5, True)])
def test_ageing_needs_more_than_the_maximum_age(age: float, served: bool) -> None:
    core = state(max_priority_age=10)
    core.add("old", -1, 0)
    for index in range(AGEING_INTERVAL):
        core.add(f"new {index}", 0, age)
    handed = [take(core, age) for _ in range(AGEING_INTERVAL)]
    assert ("old" in handed) is served


def test_adding_again_does_not_reset_the_age_and_a_delay_does_not_count_as_age() -> None:
    core = state(max_priority_age=10)
    core.add("old", -1, 0)
    core.add_after("waited", 8, -1, 0)
    for now in (5, 9):
        core.add("old", -1, now)
    for index in range(20):
        core.add(f"new {index}", 0, 11)
    handed = [take(core, 11) for _ in range(2 * AGEING_INTERVAL)]
    assert "old" in handed
    assert "waited" not in handed


def test_raising_the_priority_does_not_reset_the_age() -> None:
    core = state(max_priority_age=10)
    core.add("old", -1, 0)
    for index in range(20):
        core.add(f"new {index}", 0, 8)
    core.add("old", 0, 9)
    assert "old" in [take(core, 11) for _ in range(AGEING_INTERVAL)]


def test_without_a_maximum_age_the_order_is_strict() -> None:
    core = state(max_priority_age=None)
    core.add("old", -1, 0)
    for index in range(50):
        core.add(f"new {index}", 0, 0)
    assert [take(core, 1e9) for _ in range(51)][-1] == "old"


def flooded(old_items: int) -> QueueState[str]:
    """Return a queue in which, from the time 1, old items of low priority wait below 300 fresh items."""
    core = state(max_priority_age=0)
    for index in range(old_items):
        core.add(f"old {index}", -100, 0)
    for index in range(300):
        core.add(f"fresh {index}", 0, 0)
    return core


def fresh_runs_before(core: QueueState[str], aged_runs: list[int], now: float) -> tuple[list[int], float]:
    """Work until the aged runs have taken these seconds. Return how many 1 s runs preceded each, and the time."""
    counts = []
    for seconds in aged_runs:
        count = 0
        while (item := take(core, now)) is not None and item.startswith("fresh"):
            count, now = count + 1, now + 1
            core.done(item, now)
        assert item is not None
        core.done(item, now := now + seconds)
        counts.append(count)
    return counts, now


@pytest.mark.parametrize(
    ("aged_runs", "fresh_runs"),
    [
        pytest.param([1, 1, 1, 1], [1, 1, 1, 1], id="quick runs get every second turn"),
        pytest.param([50, 50, 50, 50], [1, 1, 50, 50], id="slow runs are paid for"),
        pytest.param([1, 3600, 1, 1], [1, 1, 1, 1], id="the longest run is free"),
        pytest.param([20, 3600, 1, 1], [1, 1, 20, 1], id="a run is paid for once it is no longer the longest"),
        pytest.param([50, 1, 50, 1], [1, 1, 1, 50], id="a quick run in between changes nothing"),
    ],
)
def test_aged_runs_get_at_most_half_of_the_time(aged_runs: list[int], fresh_runs: list[int]) -> None:
    assert fresh_runs_before(flooded(old_items=4), aged_runs, 1)[0] == fresh_runs


def test_a_backlog_does_not_pay_for_an_earlier_backlog() -> None:
    core = flooded(old_items=2)
    _, now = fresh_runs_before(core, [100, 100], 1)
    drain(core, now)
    core.add("old", -100, now)
    for index in range(200):
        core.add(f"fresh {index}", 0, now)
    assert fresh_runs_before(core, [1], now + 1)[0] == [0]
