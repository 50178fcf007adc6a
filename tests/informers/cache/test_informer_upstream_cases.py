"""The upstream cases: what client-go's tools/cache, its listers and its factories are tested for.

The docstring of a test names the case that it stands for. Where we decide differently from client-go,
docs/reference/differences.md says so, and the case is ours.
"""

import random
import threading
import tracemalloc

import pytest

from informers import InformerStopped, Object, Reflector
from informers.errors import InternalError
from informers.rest.decoder import ObjectDecoder
from informers.testing import HistoryChecker, assert_cache_matches
from tests.informers.conftest import FAST
from tests.informers.events import pod
from tests.informers.recording_list_watch import RecordingListWatch
from workqueue.testing import FakeClock


def test_many_writers_lose_nothing_and_nothing_is_added_twice(informers):
    """TestHammerController."""
    source = RecordingListWatch()
    informer, checker = informers(source), HistoryChecker()
    informer.add_event_handler(on_event=checker)
    informer.start()

    def write(number: int) -> None:
        dice = random.Random(number)
        names = [f"{number}-{name}" for name in range(5)]
        for step in range(100):
            name = dice.choice(names)
            if f"ns/{name}" not in source:
                source.add(pod(name))
            elif dice.random() < 0.5:
                source.modify(pod(name, step=str(step)))
            else:
                source.delete(f"ns/{name}")

    writers = [threading.Thread(target=write, args=(number,)) for number in range(10)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    checker.wait_for(lambda: source.objects().values())
    assert_cache_matches(informer, source)


def test_the_version_is_known_even_if_the_transform_removes_it(informers):
    """TestStoreResourceVersion, TestStoreResourceVersionWithNonMetaTransform."""
    source = RecordingListWatch([pod("a")])

    def strip(obj: Object) -> Object:
        return Object.from_dict({"metadata": {"name": obj.name, "namespace": obj.namespace}})

    informer = informers(source, transform=strip)
    informer.start()
    informer.wait_for(source.add(pod("b")), 10)
    assert informer.lister.get("ns/b").resource_version == ""
    assert informer.status().sources[0].resource_version == "2"


def test_no_request_is_sent_if_stop_came_first(informers):
    """TestReflectorWatchStoppedBefore, TestReflectorHandleWatchStoppedBefore."""
    source, stop = RecordingListWatch(), threading.Event()
    stop.set()
    Reflector(source, FakeSink()).run(stop)
    informer = informers(source)
    informer.run(stop)
    assert source.requests() == []
    with pytest.raises(InformerStopped):
        informer.start()


class FakeSink:
    """Takes everything in and can fail at a resync."""

    def __init__(self) -> None:
        self.objects: list[Object] = []
        self.resyncs = 0
        self.condition = threading.Condition()

    def add(self, obj: Object) -> None:
        with self.condition:
            self.objects.append(obj)
            self.condition.notify_all()

    update = delete = add

    def replace(self, objs, resource_version="", *, keep=()) -> None:
        for obj in objs:
            self.add(obj)

    def resync(self) -> None:
        with self.condition:
            self.resyncs += 1
            self.condition.notify_all()
        raise RuntimeError("no resync today")

    def wait(self, predicate) -> None:
        with self.condition:
            assert self.condition.wait_for(predicate, 10)


def test_an_error_event_closes_the_stream_that_brought_it():
    """TestCloseWatchChannelOnError."""
    source, sink = RecordingListWatch([pod("a")]), FakeSink()
    reflector = Reflector(source, sink, reflector_config=FAST)
    reflector.start()
    sink.wait(lambda: len(sink.objects) == 1)
    source.wait_for_requests("watch", 1)
    source.drop_watches(InternalError("etcd"))
    source.add(pod("b"))
    sink.wait(lambda: "b" in [obj.name for obj in sink.objects])
    assert source.open_watches == 1
    assert reflector.stop(10)


def test_a_resync_that_fails_is_counted_and_ends_nothing():
    """TestReflectorResync. Upstream the error ends the watch, which did nothing wrong."""
    clock = FakeClock()
    source, sink = RecordingListWatch([pod("a")], clock=clock), FakeSink()
    reflector = Reflector(source, sink, resync=2.0, clock=clock, random=lambda: 0.5)
    reflector.start()
    sink.wait(lambda: len(sink.objects) == 1)
    for count in (1, 2):
        clock.wait_for_sleepers(2)
        clock.advance(2.0)
        sink.wait(lambda count=count: sink.resyncs == count)
    source.add(pod("b"))
    sink.wait(lambda: len(sink.objects) == 2)
    assert len(source.requests("watch")) == 1
    assert reflector.stop(10)
    assert reflector.status().sink_errors == 2


@pytest.mark.slow
@pytest.mark.own_process
def test_a_listed_object_does_not_keep_the_response_body_in_memory():
    """TestReflectorListExtract."""
    item = b'{"metadata":{"name":"p%d","namespace":"ns","uid":"%d","resourceVersion":"1"},"x":"' + b"x" * 10_000 + b'"}'
    tracemalloc.start()
    try:
        body = b'{"items":[' + b",".join(item % (number, number) for number in range(200)) + b"]}"
        page = ObjectDecoder("v1", "Pod").page(body)
        kept = page.items[100]
        del body, page
        assert kept.name == "p100"
        held, _ = tracemalloc.get_traced_memory()
        del kept
        held -= tracemalloc.get_traced_memory()[0]  # what else is traced may be Python's table of interned strings
    finally:
        tracemalloc.stop()
    assert 0 < held < 200_000  # of a list of two megabytes


def test_a_handler_is_removed_from_a_stopped_informer(informers, source, recorder):
    """TestRemoveOnStoppedSharedInformer."""
    informer = informers(source)
    registration = informer.add_event_handler(on_event=recorder)
    informer.start()
    recorder.wait(2)
    informer.stop(10)
    registration.remove(wait=True)
    registration.remove()


@pytest.mark.parametrize("when", ["never", "before", "after"])
def test_removing_and_waiting_ends_the_handlers_thread_in_every_phase(
    informers, source, recorder, living_threads, when
):
    """TestShutDownEventHandler_Lifecycles, TestRemoveEventHandler_SynchronousShutdown."""
    informer = informers(source)
    if when == "before":
        informer.start()
    registration = informer.add_event_handler(on_event=recorder)
    if when == "after":
        informer.start()
    if when != "never":
        recorder.wait(2)
    registration.remove(wait=True)
    assert not [name for name in living_threads() if name.startswith("handler ")]
    assert informer.status().handlers == ()


def test_a_handler_that_always_fails_still_receives_every_event(informers, source):
    """TestEventPanics/many. Upstream each costs a second."""
    told: list[str] = []
    done = threading.Event()

    def fail(event):
        told.append(event.object.name)
        if event.object.name == "last":
            done.set()
        raise RuntimeError("always")

    informer = informers(source)
    registration = informer.add_event_handler(on_event=fail)
    informer.start()
    for number in range(50):
        source.add(pod(f"p{number}"))
    source.add(pod("last"))
    assert done.wait(10)
    assert len(told) == 53
    registration.remove(wait=True)
    assert registration.statistics().failed == 53
    assert registration.has_synced()
