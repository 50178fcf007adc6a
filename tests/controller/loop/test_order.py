"""Which objects a controller reconciles first when there are many."""

from typing import Any

import pytest

from informers import Event, ObjectKey, Reason
from pysedna.controller import LOW_PRIORITY, Watch
from pysedna.controller.loop.watching.watches import event_handler, initial_priority, own_key
from tests.controller.builders import make_event, make_object
from workqueue import WorkQueue
from workqueue.testing import FakeClock

OWN = Watch(("example.com/v1", "Page"), own_key)
KEYS = [ObjectKey("ns", f"page-{number}") for number in range(5000)]
SECRET = Watch(("v1", "Secret"), lambda secret: KEYS)


def order(*events: tuple[Watch, Event]) -> list[str]:
    queue = WorkQueue[ObjectKey](clock=FakeClock())
    for watch, event in events:
        event_handler(watch, lambda key, _, priority: queue.add(key, priority=priority))(event)
    names = [queue.get().name for _ in range(queue.statistics().ready)]
    queue.shut_down()
    return names


def found(name: str, status: object, **metadata: Any) -> tuple[Watch, Event]:
    return OWN, make_event(None, make_object(name, metadata=metadata, status=status), Reason.INITIAL)


def edit(name: str) -> Event:
    return make_event(make_object(name, rv="1"), make_object(name, rv="2"))


def test_what_changed_while_the_operator_was_down_comes_before_unchanged_objects() -> None:
    assert order(
        found("unchanged", {"observedGeneration": 2}, generation=2),
        found("created", None, generation=1),
        found("edited", {"observedGeneration": 1}, generation=2),
        found("deleted", {"observedGeneration": 2}, generation=2, deletionTimestamp="2026-01-01T00:00:00Z"),
    ) == ["edited", "deleted", "created", "unchanged"]


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({"conditions": [{"type": "Other"}, {"type": "Ready", "observedGeneration": 1}]}, 0),
        ({"conditions": [{"type": "Ready", "observedGeneration": 2}]}, LOW_PRIORITY),
        ({"observedGeneration": 2, "conditions": [{"type": "Other", "observedGeneration": 1}]}, LOW_PRIORITY),
        ({"phase": "Running"}, LOW_PRIORITY),
        ({"observedGeneration": "1", "conditions": ["Ready"]}, LOW_PRIORITY),
    ],
)
def test_conditions_show_an_edit_if_the_status_has_no_observed_generation(status: object, expected: int) -> None:
    assert initial_priority(make_object(metadata={"generation": 2}, status=status)) == expected


@pytest.mark.parametrize("name", ["unrelated", "page-4000"])
def test_a_secret_that_thousands_of_objects_name_does_not_hold_up_an_edit(name: str) -> None:
    names = order(found("unchanged", None), (SECRET, edit("shared")), (OWN, edit(name)))
    assert names == [name, *(key.name for key in KEYS if key.name != name), "unchanged"]


def test_a_secret_that_few_objects_name_is_an_ordinary_change() -> None:
    few = Watch(SECRET.kind, lambda secret: KEYS[:2])
    assert order((SECRET, edit("shared")), (few, edit("own")), (OWN, edit("a")))[:3] == ["page-0", "page-1", "a"]
