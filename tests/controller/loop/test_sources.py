"""From events to keys in the queue."""

from typing import Any

from informers import ObjectKey, Reason
from pysedna.controller import LOW_PRIORITY, Watch, generation_changed
from pysedna.controller.loop.watching.watches import event_handler, own_key, priority
from tests.controller.builders import make_event, make_object

KIND = ("v1", "ConfigMap")


def by_label(obj: Any) -> list[ObjectKey]:
    return [ObjectKey(obj.namespace, name) for name in obj.labels.get("for", "").split(".") if name]


def requests(watch: Watch, event: Any) -> list[ObjectKey]:
    keys: list[ObjectKey] = []
    event_handler(watch, lambda key, *_: keys.append(key))(event)
    return keys


def test_an_event_enqueues_the_key_of_its_object() -> None:
    watch = Watch(KIND, own_key)
    assert requests(watch, make_event(None, make_object("a"))) == [ObjectKey("ns", "a")]
    assert requests(watch, make_event(make_object("a"), None)) == [ObjectKey("ns", "a")]


def test_an_update_enqueues_the_keys_of_the_old_and_the_new_state_once_each() -> None:
    old = make_object(metadata={"labels": {"for": "a.b"}})
    new = make_object(metadata={"labels": {"for": "b.c"}})
    assert [key.name for key in requests(Watch(KIND, by_label), make_event(old, new))] == ["a", "b", "c"]


def test_an_event_that_a_predicate_rejects_enqueues_nothing() -> None:
    watch = Watch(KIND, own_key, [generation_changed])
    assert requests(watch, make_event(make_object(rv="1"), make_object(rv="2"))) == []


def test_initial_events_are_queued_at_low_priority() -> None:
    assert priority(make_event(None, make_object(), Reason.INITIAL)) == LOW_PRIORITY == -100
    assert priority(make_event(None, make_object())) == 0


def test_no_op_updates_are_queued_at_low_priority() -> None:
    same = make_object(rv="5")
    assert priority(make_event(same, same, Reason.RESYNC)) == LOW_PRIORITY
    assert priority(make_event(make_object(rv="5"), make_object(rv="6"), Reason.RELIST)) == 0


def test_deletions_are_queued_at_normal_priority() -> None:
    assert priority(make_event(make_object(), None)) == 0
