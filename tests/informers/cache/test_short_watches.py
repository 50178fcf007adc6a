"""Without pings, the server ends each watch after seconds, and a watch that does not end is replaced."""

import math
from unittest.mock import Mock

import pytest

from informers import ReflectorConfig
from informers.cache.failure import FailureKind
from informers.cache.reflector_core import ReflectorCore, RequestList, RequestWatch
from informers.errors import ApiError, ConnectionReset, RequestTimeout, TooManyRequestsError
from informers.testing import Fault
from informers.testing.fake_watch import FakeWatch
from tests.informers.cache.test_reflector_core import listed, next_request, streaming, watching
from tests.informers.events import pod
from tests.informers.recording_list_watch import RecordingListWatch


def renew(core, now):
    """Let the server end the watch at the time `now`, and open the next one. Return whether the version was checked."""
    core.on_close(now)
    assert isinstance(core.next(now), RequestWatch)
    is_checked = core.resumes and core.may_resume(now, core.version)
    core.on_open(now)
    return is_checked


@pytest.mark.parametrize(
    ("options", "draw", "seconds"),
    [({}, 0.0, 10), ({}, 0.999, 14), ({"watch_timeout": 120}, 0.0, 80), ({"watch_timeout": 120}, 0.999, 119)],
)
def test_a_watch_lasts_between_two_thirds_of_the_limit_and_the_limit(options, draw, seconds):
    core = ReflectorCore(ReflectorConfig(**options), random=lambda: draw)
    core.next(0)
    core.on_page(0, "10", None)
    assert core.next(0).timeout_seconds == seconds


@pytest.mark.parametrize("seconds", [0, 4.9, 3601, math.inf, math.nan])
def test_an_unusable_limit_is_rejected(seconds):
    with pytest.raises(ValueError, match=f"watch_timeout: expected between 5 and 3600 seconds, got {seconds}"):
        ReflectorConfig(watch_timeout=seconds)


@pytest.mark.parametrize(
    ("event", "until", "checks"),
    [("BOOKMARK", 700, []), ("MODIFIED", 700, []), ("BOOKMARK", 0, [300, 600]), ("BOOKMARK", 250, [550])],
)
def test_a_renewal_checks_the_version_only_after_five_minutes_without_an_event_or_bookmark(event, until, checks):
    core, checked = watching(), []
    for now in range(10, 700, 10):
        if now <= until:
            core.on_event(now, event, "10")
        if renew(core, now):
            checked.append(now)
    assert checked == checks


@pytest.mark.parametrize("watch_list", [False, True], ids=["paged", "streamed"])
def test_a_renewal_is_one_request(informers, clock, own_threads, monkeypatch, watch_list):
    source = RecordingListWatch([pod("a")], clock=clock)
    monkeypatch.setattr(source, "latest_version", latest_version := Mock(return_value=""))
    config = ReflectorConfig(watch_list=watch_list, watch_timeout=900)  # each watch lasts 600 s
    informers(source, config, clock=clock, random=lambda: 0.0).start()
    own_threads.settle()
    for _ in range(30):  # an API server sends a bookmark every minute
        source.bookmark()
        clock.advance(60)
    assert len(source.requests("watch")) == 1 + 3
    assert (len(source.requests("list")), latest_version.call_count) == (0 if watch_list else 1, 0)


def test_the_version_is_checked_if_a_renewal_has_failed():
    core = watching()
    core.on_close(10)
    core.next(10)
    core.on_error(10, ConnectionReset("cut"))
    assert core.resumes


def test_a_renewed_watch_that_is_cut_at_once_causes_no_list_unless_that_happens_again():
    core = watching()
    renew(core, 10)
    core.on_error(10, ConnectionReset("cut"))
    step, now = next_request(core, 10)
    assert isinstance(step, RequestWatch)
    core.on_open(now)
    core.on_error(now, ConnectionReset("cut"))
    assert isinstance(next_request(core, now)[0], RequestList)


def test_a_watch_that_lasts_its_time_resets_the_backoff():
    core, now = listed(), 0.0
    for _ in range(8):
        _, now = next_request(core, now)
        core.on_error(now, TooManyRequestsError("slow"))
    _, now = next_request(core, now)
    core.on_open(now)
    core.on_close(now + 10)
    core.next(now + 10)
    core.on_error(now + 10, TooManyRequestsError("slow"))
    assert core.next(now + 10).seconds < 1


def test_a_watch_that_has_timed_out_is_resumed_at_once_and_is_a_failure_until_the_next_watch_is_open():
    core = watching("10")
    core.on_event(8, "BOOKMARK", "11")
    core.on_error(15, RequestTimeout("timed out while reading the response"))
    assert core.next(15) == RequestWatch("11", 10)
    assert core.failure.kind is FailureKind.SILENT
    assert core.failure.message == "nothing received on the watch for 7 s"
    core.on_open(16)
    assert core.failure is None


def test_a_watch_is_not_cut_while_it_delivers_events():
    core = watching()
    for now in range(20, 200, 20):
        assert core.deadline() > now
        core.on_event(now, "MODIFIED", str(now))


def test_a_streamed_list_may_take_longer_than_a_watch():
    core = streaming()
    requested = core.next(0)
    core.on_open(0)
    for now in range(20, 300, 20):
        assert now < min(core.deadline(), requested.timeout_seconds)
        core.on_event(now, "ADDED", str(now))


def test_the_long_watch_of_a_streamed_list_is_replaced_by_a_short_watch_without_a_failure():
    core = streaming()
    core.on_event(100, "BOOKMARK", "20", initial_events_end=True)
    assert core.deadline() == 107.5
    core.on_silence(107.5)
    assert (core.next(107.5), core.failure) == (RequestWatch("20", 10), None)


def test_the_time_for_opening_a_watch_grows_with_each_failure():
    core, now, timeouts = listed(), 0.0, []
    for _ in range(3):
        _, now = next_request(core, now)
        timeouts.append(core.open_timeout())
        core.on_error(now, RequestTimeout("timed out"))
    assert timeouts == [20, 40, 60]


def test_a_gateway_timeout_does_not_cause_a_list():
    core = watching("10")
    core.on_close(10)
    core.next(10)
    core.on_error(10, ApiError("<html>Gateway Time-out</html>", status=504))
    assert next_request(core, 10)[0] == RequestWatch("10", 10)


@pytest.mark.parametrize("progress", [lambda core: core.on_event(31, "BOOKMARK", "11"), lambda core: renew(core, 40)])
def test_after_two_silent_watches_in_a_row_opening_a_watch_is_no_proof_of_recovery(progress):
    core = watching()
    for now in (15, 30):
        core.on_silence(now)
        core.next(now)
        core.on_open(now)
    assert core.failure.kind is FailureKind.SILENT
    progress(core)
    assert core.failure is None


@pytest.mark.parametrize("watch_list", [False, True], ids=["watch", "streamed list"])
def test_a_watch_is_not_cut_while_a_large_event_keeps_arriving(informers, clock, monkeypatch, watch_list):
    source = RecordingListWatch([pod("a")], clock=clock)
    source.stall()
    informers(source, ReflectorConfig(watch_list=watch_list), clock=clock, random=lambda: 0.0).start()
    source.wait_for_requests("watch", 1)
    source.inject(Fault.HALF_OPEN)
    for arrived in range(1, 20):
        monkeypatch.setattr(FakeWatch, "pending_bytes", arrived)
        clock.advance(5)
    assert len(source.requests("watch")) == 1
    clock.advance(5)
    source.wait_for_requests("watch", 2)
