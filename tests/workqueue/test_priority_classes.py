"""The order of ready items with different priorities, also when they are taken in batches."""

import pytest

from tests.workqueue.states import drain, state, take
from workqueue.core import QueueState


def test_emptied_priority_classes_do_not_pile_up() -> None:
    core = state()
    core.add("stays", -1, 0)
    for priority in range(1000):
        core.add("raised", priority, 0)
        core.add("passes", priority + 1, 0)
        core.add("cancelled", priority, 0)
        assert take(core) == "passes"
        core.done("passes", 0)
        core.cancel("cancelled", 0)
    assert sorted(core._classes) == core._priorities == [-1, 999]


@pytest.mark.parametrize("raised", ["a", "b", "c"])
def test_raising_a_priority_moves_the_item_ahead_and_keeps_the_order_of_the_rest(raised: str) -> None:
    core = state()
    for item in "abc":
        core.add(item, 4, 0)
    core.add(raised, 5, 0)
    rest = [item for item in "abc" if item != raised]
    assert drain(core) == [raised, *rest]


def test_a_batch_equals_the_same_number_of_single_takes() -> None:
    def filled() -> QueueState[str]:
        core = state(max_priority_age=10)
        for number in range(30):
            core.add(f"old {number}", -(number % 3), 0)
        core.add_after("due", 15, 1, 0)
        for number in range(30):
            core.add(f"new {number}", number % 4, 12)
        return core

    one, other = filled(), filled()
    entries = one.take_batch(40, 20)
    assert [entry.item for entry in entries] == [take(other, 20) for _ in range(40)]
    assert {entry.started_at for entry in entries} == {20}
    assert one.statistics(20) == other.statistics(20)
    assert one.statistics(20).aged
    assert len(one.take_batch(99, 20)) == 21
    assert one.take_batch(99, 20) == []
