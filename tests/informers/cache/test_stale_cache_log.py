"""The log warns when a cache becomes stale, and says when the cache is up to date again."""

import logging

import pytest

from informers import ConnectionRefused, ConnectionReset, ReflectorConfig, RequestTimeout
from tests.informers.events import pod
from tests.informers.recording_list_watch import RecordingListWatch

RECOVERED = ("INFO", "fake source: the cache is up to date again")


@pytest.fixture
def watched(clock, own_threads, informers, caplog):
    """A source whose informer has been watching for 5 s, and a function that returns the new lines of the log."""
    caplog.set_level(logging.INFO, "informers.cache.reflector")
    source = RecordingListWatch([pod("a")], clock=clock)
    informers(source, ReflectorConfig(), clock=clock, random=lambda: 0.0).start()
    source.wait_for_requests("watch", 1)
    clock.advance(5)

    def logged():
        own_threads.settle()
        lines = [(record.levelname, record.message) for record in caplog.records]
        caplog.clear()
        return lines

    return source, logged


def test_watches_that_end_on_time_are_not_logged(watched, clock):
    source, logged = watched
    for _ in range(3):
        clock.advance(10)
    assert logged() == []
    assert len(source.requests("watch")) == 4


def test_a_silent_watch_is_a_warning_and_the_recovery_needs_no_event(watched):
    source, logged = watched
    source.drop_watches(RequestTimeout("timed out"))
    warning = "fake source: nothing received on the watch for 5 s; the cache may be stale"
    assert logged() == [("WARNING", warning), RECOVERED]


def test_a_cut_watch_that_is_resumed_is_not_logged(watched):
    source, logged = watched
    source.drop_watches(ConnectionReset("cut"))
    assert (logged(), len(source.requests("watch"))) == ([], 2)


def test_a_lost_connection_becomes_a_warning_when_it_lasts_for_seconds(watched, clock):
    source, logged = watched
    source.fail_next("watch", ConnectionReset("cut"), times=1000)
    source.drop_watches(ConnectionReset("cut"))
    assert logged() == [("INFO", "fake source: cut")]
    clock.advance(10)
    assert logged() == [("WARNING", "fake source: cut; the cache may be stale")]
    source.clear_failures()
    clock.advance(10)
    assert logged() == [RECOVERED]


def test_a_second_outage_within_a_minute_is_logged_too(watched, clock):
    source, logged = watched
    for _ in range(2):
        source.fail_next("watch", ConnectionRefused("nobody"))
        source.drop_watches()
        assert logged() == [("WARNING", "fake source: nobody; the cache may be stale")]
        clock.advance(2)
        assert logged() == [RECOVERED]
        clock.advance(2)


def test_if_new_watches_are_silent_too_the_recovery_is_logged_only_with_the_next_event(watched):
    source, logged = watched
    source.drop_watches(RequestTimeout("timed out"))
    logged()
    source.drop_watches(RequestTimeout("timed out"))
    assert [level for level, _ in logged()] == ["WARNING"]
    source.add(pod("b"))
    assert logged() == [RECOVERED]
