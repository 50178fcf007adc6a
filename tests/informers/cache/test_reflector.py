"""The reflector's threads: what is asked reaches the source, what is answered reaches the sink, and all of it ends."""

import gc
import threading
import weakref
from dataclasses import replace

import pytest

from informers import Indexer, Reflector, ReflectorConfig
from informers.errors import ConnectionRefused, ExpiredError, ForbiddenError, InternalError, TooManyRequestsError
from tests.informers.conftest import FAST
from tests.informers.events import pod
from tests.informers.recording_list_watch import RecordingListWatch
from workqueue.testing import FakeClock

pytestmark = pytest.mark.usefixtures("no_stray_threads")

STREAMED = replace(FAST, watch_list=True)


class Store(Indexer):
    """A sink that lets a test wait, and that can be told to fail."""

    def __init__(self) -> None:
        super().__init__()
        self.condition = threading.Condition()
        self.replaced = 0
        self.resyncs = 0
        self.refuse = 0

    def apply(self, changes):
        if self.refuse:
            self.refuse -= 1
            raise RuntimeError("the sink is full")
        super().apply(changes)
        self._tell()

    def replace(self, objs, resource_version="", *, keep=()):
        if self.refuse:
            self.refuse -= 1
            raise RuntimeError("the sink is full")
        super().replace(objs, resource_version, keep=keep)
        self.replaced += 1
        self._tell()

    def resync(self):
        self.resyncs += 1
        self._tell()

    def _tell(self):
        with self.condition:
            self.condition.notify_all()

    def wait(self, predicate):
        with self.condition:
            assert self.condition.wait_for(predicate, 10), (self.list(), self.replaced)

    def wait_equal(self, source):
        self.wait(lambda: {obj.key: obj for obj in self.list()} == source.objects())


@pytest.fixture
def store():
    return Store()


@pytest.fixture
def reflect(store):
    """reflect(source, **options) starts a reflector that is stopped at the end."""
    started = []

    def start(source, reflector_config=FAST, **options):
        reflector = Reflector(source, store, reflector_config=reflector_config, **options)
        reflector.start()
        started.append(reflector)
        return reflector

    yield start
    for reflector in started:
        assert reflector.stop(10)


@pytest.mark.parametrize("reflector_config", [STREAMED, FAST], ids=["streamed", "paged"])
def test_list_and_watch_keeps_the_sink_equal_to_the_source(store, reflect, reflector_config):
    source = RecordingListWatch([pod(f"p{number}") for number in range(10)])
    reflector = reflect(source, replace(reflector_config, page_size=4))
    store.wait_equal(source)
    source.add(pod("new"))
    source.modify(pod("p1", app="x"))
    source.delete("ns/p2")
    store.wait_equal(source)
    lists = source.requests("list")
    assert len(lists) == (0 if reflector_config is STREAMED else 3)
    assert reflector.resource_version == source.resource_version
    assert reflector.status().state == "watching"


def test_pages_are_of_the_size_asked_for(store, reflect):
    source = RecordingListWatch([pod(f"p{number}") for number in range(10)])
    reflect(source, replace(FAST, page_size=4))
    store.wait_equal(source)
    assert [request.options.get("limit") for request in source.requests("list")] == [4, 4, 4]
    assert "resource_version" not in source.requests("list")[0].options


def test_a_server_without_watch_list_is_listed(store, reflect):
    source = RecordingListWatch([pod("a")], watch_list=False)
    reflector = reflect(source, STREAMED)
    store.wait_equal(source)
    assert not reflector.status().watch_list


def test_a_dropped_watch_resumes_from_the_last_version(store, reflect):
    source = RecordingListWatch([pod("a")])
    reflect(source)
    store.wait_equal(source)
    source.wait_for_requests("watch", 1)
    for round_ in range(5):
        source.add(pod(f"p{round_}"))
        store.wait_equal(source)
        source.drop_watches()
        source.wait_for_requests("watch", round_ + 2)
    assert store.replaced == 1
    assert len(source.requests("list")) == 1


def test_changes_in_a_gap_that_was_compacted_come_with_the_next_list(store, reflect):
    source = RecordingListWatch([pod("a"), pod("b")])
    reflect(source)
    store.wait_equal(source)
    source.wait_for_requests("watch", 1)
    source.fail_next("watch", ConnectionRefused("nobody"), times=5)
    source.drop_watches()
    source.delete("ns/a")
    source.add(pod("c"))
    source.compact()
    store.wait_equal(source)
    assert store.replaced == 2


@pytest.mark.parametrize(
    "error",
    [
        ExpiredError("old"), InternalError("etcd"), TooManyRequestsError("slow"), ConnectionRefused("nobody"),
        ForbiddenError("no"), ValueError("bug"),
    ],
    ids=repr,
)  # fmt: skip
@pytest.mark.parametrize("verb", ["list", "watch", "stream"])
@pytest.mark.parametrize("reflector_config", [STREAMED, FAST], ids=["streamed", "paged"])
def test_after_any_failure_the_sink_equals_the_source(store, reflect, error, verb, reflector_config):
    source = RecordingListWatch([pod("a")])
    if verb != "stream":
        source.fail_next(verb, error, times=3)
    reflector = reflect(source, reflector_config)
    store.wait_equal(source)
    source.wait_for_requests("watch", 1)
    if verb == "stream":
        for _ in range(3):
            source.drop_watches(error)
    source.delete("ns/a")
    source.add(pod("b"))
    store.wait_equal(source)
    source.clear_failures()
    assert reflector.status().sink_errors == 0


def test_a_sink_that_refuses_one_object_does_not_stop_the_stream(store, reflect):
    source = RecordingListWatch([pod("a")])
    reflector = reflect(source)
    store.wait_equal(source)
    store.refuse = 1
    source.add(pod("lost"))
    source.add(pod("b"))
    store.wait(lambda: "ns/b" in [str(key) for key in store.keys()])  # noqa: SIM118
    assert reflector.status().sink_errors == 1


def test_a_sink_that_refuses_a_list_is_given_another_one(store, reflect):
    store.refuse = 2
    source = RecordingListWatch([pod("a")])
    reflector = reflect(source)
    store.wait_equal(source)
    store.wait(lambda: store.replaced == 1)
    assert reflector.status().sink_errors == 2


def test_unreadable_items_keep_their_cached_state_and_are_counted(store, reflect):
    source = RecordingListWatch([pod("a"), pod("b"), pod("c")])
    reflector = reflect(source)
    store.wait_equal(source)
    source.wait_for_requests("watch", 1)
    source.poison("ns/a")
    source.fail_next("watch", ExpiredError("old"))
    source.drop_watches()
    source.delete("ns/b")
    store.wait(lambda: store.replaced == 2)
    assert sorted(obj.name for obj in store.list()) == ["a", "c"]
    assert reflector.status().unreadable == 2, "once on the watch, once in the list"
    source.modify(pod("a", app="healed"))
    store.wait_equal(source)


# ---- time


def test_a_silent_stream_is_closed_and_opened_again(store, clock):
    source = RecordingListWatch([pod("a")], clock=clock)
    reflector = Reflector(source, store, clock=clock, random=lambda: 0.0)
    reflector.start()
    store.wait_equal(source)
    source.stall()
    source.add(pod("b"))
    clock.wait_for_sleepers(1)
    source.wait_for_requests("watch", 1)
    for _ in range(40):
        if len(source.requests("watch")) > 1:
            break
        clock.advance(10)
    source.wait_for_requests("watch", 2)
    source.resume()
    store.wait_equal(source)
    assert reflector.stop(10)


def test_a_streamed_list_that_never_ends_falls_back_to_pages(store, clock):
    source = RecordingListWatch([pod("a")], clock=clock)
    source.stall()
    reflector = Reflector(
        source, store, reflector_config=ReflectorConfig(watch_list=True), clock=clock, random=lambda: 0.0
    )
    reflector.start()
    source.wait_for_requests("watch", 1)
    clock.advance(31)
    store.wait_equal(source)
    assert len(source.requests("list")) == 1
    source.wait_for_requests("watch", 2)
    assert "send_initial_events" not in source.requests("watch")[1].options
    assert reflector.stop(10)


def test_resync_calls_the_sink_about_that_often(store, clock):
    source = RecordingListWatch([pod("a")], clock=clock)
    reflector = Reflector(source, store, resync=10.0, clock=clock, random=lambda: 0.5)
    reflector.start()
    store.wait_equal(source)
    for count in (1, 2, 3):
        clock.advance(10)
        store.wait(lambda count=count: store.resyncs == count)
    assert reflector.stop(10)


def test_waits_between_failures_run_on_the_clock_and_end_with_stop(store, clock):
    source = RecordingListWatch(clock=clock)
    source.fail_next("list", InternalError("etcd"), times=100)
    reflector = Reflector(source, store, clock=clock, random=lambda: 0.0)
    reflector.start()
    clock.wait_for_sleepers(1)
    assert reflector.status().state == "waiting"
    assert len(source.requests()) == 1
    clock.advance(0.8)
    source.wait_for_requests("list", 2)
    assert reflector.stop(10)
    assert reflector.status().state == "stopped"
    assert "etcd" in reflector.status().last_error


def test_a_persistent_failure_is_logged_once_per_minute(store, caplog, clock):
    source = RecordingListWatch(clock=clock)
    source.fail_next("list", ConnectionRefused("nobody at http://x"), times=100)
    reflector = Reflector(source, store, clock=clock, random=lambda: 0.0)
    reflector.start()
    for _ in range(9):  # 0.8 + 1.6 + 3.2 + 6.4 + 12.8 + 4 * 15 s
        clock.advance(15)
    assert reflector.stop(10)
    said = [record for record in caplog.records if record.name == "informers.cache.reflector"]
    assert reflector.status().failures >= 5
    assert 2 <= len(said) <= 3
    assert {record.message for record in said} == {"fake source: nobody at http://x"}


def test_the_status_reports_the_duration_and_kind_of_failures(store, clock):
    source = RecordingListWatch(clock=clock)
    source.fail_next("list", ForbiddenError("no"), times=3)
    reflector = Reflector(source, store, clock=clock, random=lambda: 0.0)
    assert (reflector.status().failure, reflector.status().failing_age) == ("", None)
    reflector.start()
    clock.advance(0.5)
    assert (reflector.status().failure, reflector.status().failing_age) == ("forbidden", 0.5)
    assert reflector.stop(10)


# ---- life


def test_stop_ends_a_blocked_read_at_once(store):
    source = RecordingListWatch([pod("a")])
    reflector = Reflector(source, store)
    reflector.start()
    store.wait_equal(source)
    assert reflector.stop(10)
    assert source.open_watches == 0
    with pytest.raises(RuntimeError, match="stopped"):
        reflector.start()


def test_run_blocks_until_the_event_is_set(store):
    source = RecordingListWatch([pod("a")])
    reflector = Reflector(source, store)
    stop = threading.Event()
    runner = threading.Thread(target=reflector.run, args=(stop,))
    runner.start()
    store.wait_equal(source)
    stop.set()
    runner.join(10)
    assert not runner.is_alive()


def test_run_ends_when_stopped_from_elsewhere(store):
    reflector = Reflector(RecordingListWatch([pod("a")]), store)
    runner = threading.Thread(target=reflector.run, args=(threading.Event(),))
    runner.start()
    store.wait(lambda: len(store) == 1)
    assert reflector.stop(10)
    runner.join(10)
    assert not runner.is_alive()


def test_a_stop_while_the_watch_is_opened_closes_it(store):
    opening, go_on = threading.Event(), threading.Event()

    class Slow(RecordingListWatch):
        def watch(self, **options):
            opening.set()
            go_on.wait(10)
            return super().watch(**options)

    source = Slow()
    reflector = Reflector(source, store)
    reflector.start()
    assert opening.wait(10)
    assert not reflector.stop(0.01)
    go_on.set()
    assert reflector.stop(10)
    assert source.open_watches == 0


def test_a_recorded_failure_does_not_keep_its_exception_alive(store):
    class Refused(Exception):
        pass

    class Source(RecordingListWatch):
        def watch(self, **options):
            error = Refused("no use")
            errors.append(weakref.ref(error))
            raise error

    errors: list[weakref.ref[Refused]] = []
    source = Source([pod("a")])
    clock = FakeClock()
    reflector = Reflector(source, store, clock=clock)
    reflector.start()
    clock.wait_for_sleepers(1)
    gc.collect()
    assert "no use" in reflector.status().last_error
    assert errors[0]() is None
    assert reflector.stop(10)


def test_before_the_start_there_is_a_status(store):
    status = Reflector(RecordingListWatch(description="pods at x"), store).status()
    assert (status.source, status.state, status.listed, status.lag) == ("pods at x", "new", False, None)
