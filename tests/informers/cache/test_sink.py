"""Between reflector and queue: runs of changes go over together, and an error is that of one object only."""

import pytest

from informers import (
    Delta,
    DeltaFIFO,
    DeltaType,
    ListWatch,
    ObjectList,
    Reflector,
    ReflectorConfig,
    WatchEvent,
    WatchStream,
)
from informers.cache.sink import QueueSink
from tests.informers.events import pod

ADDED, UPDATED, DELETED = DeltaType.ADDED, DeltaType.UPDATED, DeltaType.DELETED


def events(text: str) -> list[WatchEvent]:
    """ "A1 M2 B3 D4": ADDED, MODIFIED, BOOKMARK, DELETED at these versions."""
    types = {"A": "ADDED", "M": "MODIFIED", "B": "BOOKMARK", "D": "DELETED", "?": "NEW"}
    return [WatchEvent(types[word[0]], pod("a", word[1:], "u")) for word in text.split()]


def test_a_batch_with_an_object_of_another_namespace_is_refused_as_a_whole():
    fifo = DeltaFIFO(namespaces=["one", "two"])
    sink = QueueSink(fifo, "one")
    good, bad = pod("a", 1, namespace="one"), pod("b", 2, namespace="two")
    with pytest.raises(ValueError, match="the source for namespace one returned"):
        sink.extend([Delta(ADDED, good), Delta(ADDED, bad)])
    assert len(fifo) == 0
    sink.extend([Delta(ADDED, good)])
    assert (len(fifo), sink.version) == (1, "1")


class Stream(WatchStream):
    def __init__(self, batch: list[WatchEvent]) -> None:
        self._batches = [batch, []]

    def read_batch(self) -> list[WatchEvent]:
        return self._batches.pop(0)

    def __next__(self) -> WatchEvent:
        raise NotImplementedError("a reflector reads batches")

    def close(self) -> None:
        pass


class Source(ListWatch):
    """A source with an empty list and one batch of events."""

    def __init__(self, batch: list[WatchEvent]) -> None:
        self._batches = [batch]

    def list(self, **options: object) -> ObjectList:
        return ObjectList([], "1")

    def watch(self, **options: object) -> Stream:
        return Stream(self._batches.pop() if self._batches else [])


class Sink:
    def __init__(self) -> None:
        self.told: list[str] = []

    def replace(self, objs, resource_version="", *, keep=()):
        self.told.append("replace")

    def add(self, obj):
        self.told.append(f"add {obj.resource_version}")

    def update(self, obj):
        if obj.resource_version == "3":
            raise RuntimeError("not this one")
        self.told.append(f"update {obj.resource_version}")

    def delete(self, obj):
        self.told.append(f"delete {obj.resource_version}")


class BatchSink(Sink):
    def extend(self, changes):
        if any(change.object.resource_version == "3" for change in changes):
            raise RuntimeError("not with this one")
        self.told.append("extend " + "+".join(change.object.resource_version for change in changes))


@pytest.mark.parametrize(
    ("sink", "text", "told", "refused"),
    [
        (BatchSink(), "A2 M4 D5", ["replace", "extend 2+4+5"], 0),
        (BatchSink(), "A2 B4 D5", ["replace", "extend 2", "extend 5"], 0),
        (BatchSink(), "A2 ?4 D5", ["replace", "extend 2+5"], 0),
        (BatchSink(), "A2 M3 D5", ["replace", "add 2", "delete 5"], 1),
        (Sink(), "A2 M3 D5", ["replace", "add 2", "delete 5"], 1),
    ],
    ids=["together", "around a bookmark", "an unknown event", "one refused", "a sink of single changes"],
)
def test_a_reflector_delivers_a_batch_and_a_sink_error_loses_only_one_object(sink, text, told, refused):
    config = ReflectorConfig()
    reflector = Reflector(Source(events(text)), sink, reflector_config=config)
    for _ in range(2):  # one list, one watch; the shell's thread would do no more
        reflector._step()
    status = reflector.status()
    assert sink.told == told
    assert (status.events, status.sink_errors, status.resource_version) == (3, refused, "5")
