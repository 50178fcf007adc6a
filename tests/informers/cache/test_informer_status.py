"""What an informer says of itself: how fresh it is, what it waits for and why, what it could not read."""

import logging
import threading
from dataclasses import replace

import pytest

from informers import ReflectorConfig, SharedInformer, SyncTimeout, wait_for_sync
from informers.errors import ConnectionRefused, ForbiddenError, InternalError
from informers.testing import Fault
from tests.informers.conftest import FAST
from tests.informers.events import pod
from tests.informers.recording_list_watch import RecordingListWatch
from tests.support.waiting import eventually

QUIET = ReflectorConfig(watch_timeout=900.0)


@pytest.fixture
def watched(clock, own_threads):
    """A source on the clock and its informer, synced and watching."""
    source = RecordingListWatch([pod("a"), pod("b")], clock=clock)
    informer = SharedInformer(source, reflector_config=QUIET, clock=clock, random=lambda: 0.0)
    informer.start()
    informer.wait_for_sync(10)
    own_threads.settle()
    yield source, informer
    assert informer.stop(10)


# ---- freshness


def test_before_the_first_list_there_is_no_lag(clock):
    informer = SharedInformer(RecordingListWatch(), clock=clock)
    assert informer.status().lag is None
    assert informer.status().sources[0].connected_age is None


def test_lag_grows_during_silence_and_ends_with_a_bookmark(watched, clock):
    source, informer = watched
    clock.advance(50.0)
    assert informer.status().lag == 50.0
    assert informer.status().sources[0].connected_age == 50.0
    source.bookmark()
    eventually(lambda: informer.status().lag == 0.0)
    assert informer.status().sources[0].connected_age == 50.0


def test_an_event_ends_the_lag_too(watched, clock):
    source, informer = watched
    clock.advance(50.0)
    informer.wait_for(source.add(pod("c")), 10)
    assert informer.status().lag == 0.0


def test_a_resumed_watch_resets_the_lag(watched, clock):
    source, informer = watched
    clock.advance(50.0)
    source.drop_watches()
    source.wait_for_requests("watch", 2)
    eventually(lambda: informer.status().lag == 0.0)
    assert informer.status().sources[0].connected_age == 0.0


def test_a_silent_server_is_reported_and_counts_as_lag_until_it_responds(watched, clock):
    source, informer = watched
    clock.advance(1.0)
    source.bookmark()
    eventually(lambda: informer.status().lag == 0.0)
    source.inject(Fault.HALF_OPEN)
    source.fail_next("watch", ConnectionRefused("nobody"), times=10**6)
    begun = clock.now()
    eventually(lambda: clock.advance(10.0) or informer.status().last_error == "nobody")
    status = informer.status()
    assert status.lag == clock.now() - begun
    assert status.sources[0].connected_age is None
    source.recover()
    source.bookmark()
    eventually(lambda: clock.advance(1.0) or not informer.status().last_error)


def test_lag_keeps_growing_during_a_relist(watched, clock):
    source, informer = watched
    clock.advance(40.0)
    source.fail_next("watch", InternalError("etcd"), times=10**6)
    source.fail_next("list", InternalError("etcd"), times=10**6)
    source.drop_watches()
    eventually(lambda: informer.status().last_error)
    heard = informer.status().lag
    clock.advance(5.0)
    assert informer.status().lag == heard + 5.0
    source.recover()
    eventually(lambda: clock.advance(1.0) or not informer.status().last_error)
    assert informer.status().lag <= 1.0


# ---- what could not be read


def test_unreadable_objects_are_counted_and_named(watched):
    source, informer = watched
    source.poison("ns/a")
    informer.wait_for(source.modify(pod("b", app="x")), 10)
    status = informer.status()
    assert (status.unreadable, status.last_unreadable) == (1, "MODIFIED ns/a")
    assert status.sources[0].last_unreadable == "MODIFIED ns/a"
    assert informer.lister.get("ns/a").resource_version == "1", "what could be read before is kept"


@pytest.mark.parametrize("watch_list", [False, True], ids=["paged", "streamed"])
def test_an_object_that_is_unreadable_in_a_relist_is_named_and_stays_cached(watch_list, informers):
    source = RecordingListWatch([pod("a"), pod("b")])
    informer = informers(source, replace(FAST, watch_list=watch_list))
    informer.start()
    informer.wait_for_sync(10)
    source.wait_for_requests("watch", 1)
    source.poison("ns/a")
    source.delete("ns/b")
    source.inject(Fault.GONE)
    informer.wait_for_deletion("ns/b", "uid-2", 10)
    informer.wait_for(source.add(pod("c")), 10)
    assert [obj.name for obj in informer.lister.list()] == ["a", "c"]
    assert informer.status().last_unreadable == ("ADDED ns/a" if watch_list else "ns/a in a list")


def test_objects_that_the_transform_rejects_are_named(source, informers):
    informer = informers(source, transform=lambda obj: {}[obj.name])
    informer.start()
    informer.wait_for_sync(10)
    assert informer.status().last_unreadable == "ns/b: the transform raised KeyError: 'b'"


# ---- waiting for sync


def test_wait_for_sync_logs_the_reason_every_ten_seconds_and_reports_since_when(clock, caplog):
    caplog.set_level(logging.WARNING)
    source = RecordingListWatch(clock=clock)
    source.fail_next("watch", ForbiddenError("no", verb="list", resource="pods"), times=10**6)
    source.fail_next("list", ForbiddenError("no", verb="list", resource="pods"), times=10**6)
    informer = SharedInformer(source, name="v1 Pod", clock=clock, random=lambda: 0.0)
    informer.start()
    eventually(lambda: informer.status().last_error)
    errors = []

    def wait():
        try:
            informer.wait_for_sync(35.0)
        except SyncTimeout as error:
            errors.append(error)

    waiting = threading.Thread(target=wait)
    waiting.start()
    while waiting.is_alive():
        clock.advance(0.5)
    said = [record.message for record in caplog.records if record.name == "informers.cache.shared_informer"]
    assert len(said) == 3
    assert all("v1 Pod: still waiting for the first sync: no [403 Forbidden; list pods] (for " in line for line in said)
    assert str(errors[0]).startswith("v1 Pod did not sync within 35 s: no [403 Forbidden; list pods] (for 3")
    assert errors[0].reason.startswith("no [403")
    assert informer.stop(10)


def test_an_earlier_failure_does_not_count_toward_the_current_one(watched, clock):
    source, informer = watched
    for _ in range(2):
        clock.advance(30.0)
        source.fail_next("watch", ConnectionRefused("nobody"), times=1)
        source.drop_watches()
        eventually(lambda: informer.status().last_error)
        assert informer._sync_reason() == "nobody"
        count = len(source.requests("watch"))
        eventually(lambda count=count: clock.advance(1.0) or len(source.requests("watch")) > count)
        eventually(lambda: not informer.status().last_error)


def test_informers_that_have_not_synced_are_logged_in_one_line(informers, monkeypatch, caplog, request_time):
    caplog.set_level(logging.WARNING)
    monkeypatch.setattr("informers.cache.wait_for_sync.LOG_INTERVAL", 0.01)
    log = logging.getLogger("informers.cache.wait_for_sync")
    monkeypatch.setattr(
        log, "filters", [lambda record: request_time.advance(600) or True]
    )  # the time is up after one line
    good, bad, worse = (informers(RecordingListWatch(), name=name) for name in ("good", "bad", "worse"))
    good.start()
    good.wait_for_sync(10)
    with pytest.raises(
        SyncTimeout, match=r"^bad did not sync within 600 s: .* not started; worse did not sync within 600 s"
    ):
        wait_for_sync(good, bad, worse, timeout=600)
    said = [record.message for record in caplog.records if record.name == "informers.cache.wait_for_sync"]
    assert said
    assert said[-1] == "still waiting for caches to sync: bad, worse: the informer was not started"
