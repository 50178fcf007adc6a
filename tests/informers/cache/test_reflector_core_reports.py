"""What a reflector reports after each result, and on which side of each limit a result falls."""

import pytest

from informers import ReflectorConfig
from informers.cache.failure import FailureKind
from informers.cache.reflector_core import Phase, Reaction, ReflectorCore, RequestList, RequestWatch, Wait
from informers.errors import (
    ApiError,
    BadRequestError,
    ConnectionRefused,
    ConnectionReset,
    ExpiredError,
    ForbiddenError,
    RequestTimeout,
    ServiceUnavailableError,
)
from informers.list_watch import Outage
from tests.informers.cache.test_reflector_core import listed, next_request, protocol, streaming, watching

TOO_LARGE = ApiError("Too large resource version", status=504)


def fail(core, error, now=0.0):
    """Let the next request fail. Return that request and its time."""
    request, now = next_request(core, now)
    core.on_error(now, error)
    return request, now


def cut_watch(core, now, seconds=0.0):
    """Open a watch that delivers an event and is closed after `seconds`. Return the next step."""
    core.next(now)
    core.on_open(now)
    core.on_event(now, "MODIFIED", str(int(core.version) + 1))
    core.on_close(now + seconds)
    return core.next(now + seconds)


# ---- reports


def test_a_new_reflector_is_listing_and_has_no_open_watch():
    core = protocol(page_size=1)
    assert (core.phase, core.opened_at) == (Phase.LISTING, None)
    assert (core.next(0).limit, core.phase) == (1, Phase.LISTING)


@pytest.mark.parametrize(
    ("start", "end", "kind", "text"),
    [
        (watching, lambda core: core.on_silence(10), FailureKind.SILENT, "for 10 s"),
        (watching, lambda core: core.on_error(5, RequestTimeout("late")), FailureKind.SILENT, "for 5 s"),
        (watching, lambda core: core.on_close(0), FailureKind.SHORT, "without any event"),
        (watching, lambda core: core.on_error(5, TOO_LARGE), FailureKind.TOO_LARGE, "Too large"),
        (watching, lambda core: core.on_sink_error(5, KeyError("disk")), FailureKind.OTHER, "disk"),
        (streaming, lambda core: core.on_error(5, ConnectionReset("reset")), FailureKind.CONNECTION, "reset"),
    ],
)
def test_a_failed_watch_is_closed_and_its_cause_is_reported(start, end, kind, text):
    end(core := start())
    assert (core.opened_at, core.deadline(), core.failure.kind) == (None, None, kind)
    assert text in core.failure.message


@pytest.mark.parametrize("rejection", [BadRequestError("no"), ForbiddenError("no")])
def test_a_rejected_stream_does_not_hide_the_earlier_failure(rejection):
    core = protocol(watch_list=True)
    fail(core, ExpiredError("too old"))
    fail(core, rejection)
    assert core.failure.kind is FailureKind.EXPIRED


def test_a_repeated_token_is_reported():
    core = protocol()
    core.next(0)
    core.on_page(0, "10", "token")
    assert core.next(0) == RequestList(500, "token")
    core.on_page(0, "10", "token")
    assert "same continue token" in core.failure.message


@pytest.mark.parametrize(
    "end",
    [
        lambda core: core.on_error(5, ForbiddenError("no")),
        lambda core: core.on_page(5, "", None),
        lambda core: core.on_sink_error(5, KeyError()),
    ],
    ids=["forbidden", "stale", "broken sink"],
)
def test_a_list_starts_over_if_its_second_page_cannot_be_used(end):
    (core := listed()).on_unconfirmed()
    core.next(5)
    core.on_page(5, "10", "token")
    core.next(5)
    end(core)
    assert next_request(core, 5)[0] == RequestList(500, None)


@pytest.mark.parametrize(
    "end", [lambda core: core.next(1), lambda core: core.on_silence(1), lambda core: core.on_close(10)]
)
def test_a_watch_that_ends_without_a_failure_has_no_deadline_any_more(end):
    end(core := watching())
    assert (core.deadline(), core.failure) == (None, None)


def test_a_bookmark_ends_the_events_whose_versions_cannot_be_resumed():
    (core := watching("0")).on_event(0, "BOOKMARK", "5")
    core.on_event(0, "ADDED", "6")
    assert core.version == "6"


def test_neither_the_events_nor_the_renewal_of_an_earlier_watch_vouch_for_a_new_list():
    (core := watching()).on_event(0, "ADDED", "11")
    core.on_close(10)
    core.on_unconfirmed()
    core.next(10)
    core.on_page(10, "12", None)
    core.next(10)
    core.on_open(10)
    core.on_close(10)
    assert core.phase is Phase.LISTING


def test_a_watch_that_is_closed_after_a_while_resets_the_backoff():
    timeout = (core := listed()).open_timeout()
    fail(core, ServiceUnavailableError("busy"))
    cut_watch(core, 2, seconds=5)
    assert core.open_timeout() == timeout


def test_an_unknown_event_is_no_part_of_a_streamed_list():
    assert streaming().on_event(0, "UNKNOWN", "1") is Reaction.IGNORE


# ---- catching up


def test_catching_up_ends_the_wait_and_the_failure():
    fail(core := listed(), ServiceUnavailableError("busy"))
    core.on_catch_up()
    assert (core.opened_at, core.failure, type(core.next(0))) == (None, None, RequestWatch)


@pytest.mark.parametrize(("latest", "version"), [("12", "12"), ("9", "10")])
def test_a_confirmed_cache_is_watched_from_the_newer_version_without_a_check(latest, version):
    (core := watching("10")).on_confirmed(5, latest)
    assert (core.next(5).resource_version, core.resumes, core.current_at) == (version, False, 5)


def test_an_unconfirmed_cache_lists_the_latest_state_and_keeps_its_age():
    (core := watching(now=3)).on_unconfirmed()
    assert (core.next(5), core.current_at) == (RequestList(500, None), 3)


# ---- limits


def test_the_limits_of_the_settings_are_inclusive():
    assert [ReflectorConfig(watch_timeout=seconds).watch_timeout for seconds in (5, 3600)] == [5, 3600]
    with pytest.raises(ValueError, match=r"page_size: .* got -1"):
        ReflectorConfig(page_size=-1)


def test_jitter_shortens_the_watch_of_a_streamed_list():
    assert ReflectorCore(ReflectorConfig(watch_list=True), lambda: 0.5).next(0).timeout_seconds == 450


@pytest.mark.parametrize(("seconds", "is_early"), [(8.4, True), (8.5, False)])
def test_a_watch_of_ten_seconds_may_end_a_little_early(seconds, is_early):
    (core := watching()).on_close(seconds)
    assert core.resumes == is_early


def test_only_the_fourth_watch_in_a_row_that_ends_within_a_second_causes_a_wait():
    core = listed()
    for now, seconds in enumerate([0, 0, 0, 1, 0, 0, 0]):
        assert isinstance(cut_watch(core, now, seconds), RequestWatch)
    assert cut_watch(core, 7) == Wait(pytest.approx(0.8), "the watch ended almost immediately")


@pytest.mark.parametrize(("seconds", "step"), [(29, Wait), (30, RequestList)])
def test_a_restore_causes_a_list_at_once_unless_the_last_list_is_recent(seconds, step):
    (core := listed("10")).may_resume(seconds, "9")
    assert isinstance(core.next(seconds), step)


def test_the_first_silent_watch_is_forgiven_when_the_next_watch_opens():
    (core := watching()).on_silence(40)
    core.next(40)
    core.on_open(40)
    assert core.failure is None


def test_two_failed_streams_are_followed_by_a_plain_list_each_time():
    core, now = protocol(watch_list=True), 0.0
    for _ in range(2):
        for _ in range(2):
            request, now = next_request(core, now)
            assert (type(request), core.phase) == (RequestWatch, Phase.STREAMING)
            core.on_error(now, ServiceUnavailableError("busy"))
        request, now = next_request(core, now)
        assert (type(request), core.phase) == (RequestList, Phase.LISTING)
        core.on_page(now, "10", None)
        core.on_sink_error(now, KeyError())


def test_an_unavailable_server_is_not_retried_as_often_as_a_missing_kind():
    core, now = protocol(), 0.0
    for _ in range(5):
        _, now = fail(core, ServiceUnavailableError("busy"), now)
    assert core.next(now).seconds > 5


def test_streaming_ends_after_three_cut_lists_in_a_row():
    core = protocol(watch_list=True)
    for now, is_cut in zip(range(0, 500, 100), [True, False, True, True, True], strict=True):
        assert core.next(now).send_initial_events
        core.on_open(now)
        if is_cut:
            core.on_close(now + 5)
            core.next(now + 5)
            core.on_page(now + 5, "10", None)
        else:
            core.on_event(now, "BOOKMARK", "10", initial_events_end=True)
        core.on_unconfirmed()
    assert core.watch_list is False


# ---- reflectors that share a server


def test_a_refused_reflector_retries_as_soon_as_another_one_gets_any_answer():
    outage = Outage()
    refused, other = (ReflectorCore(ReflectorConfig(), lambda: 0.5, outage) for _ in range(2))
    fail(refused, ConnectionRefused("refused"))
    assert refused.next(0).seconds == pytest.approx(0.4 * 1.125)
    fail(other, ServiceUnavailableError("busy"))
    assert isinstance(refused.next(0.4), Wait)
    assert isinstance(refused.next(0.5), RequestList)


def test_the_end_of_an_old_watch_does_not_end_an_outage():
    outage = Outage()
    core = ReflectorCore(ReflectorConfig(watch_list=True), lambda: 0.0, outage)
    core.next(0)
    core.on_open(0)
    outage.refused(0, 100)
    core.on_error(0, ConnectionReset("reset"))
    assert outage.take_turn(0, 1) > 0
    assert isinstance(core.next(1), RequestList), "only a refused reflector waits for its turn"


def test_a_page_a_watch_and_the_version_of_a_restored_server_each_end_an_outage():
    outage = Outage()
    core = ReflectorCore(ReflectorConfig(), lambda: 0.0, outage)
    for answer in lambda: core.on_page(0, "10", None), lambda: core.on_open(0), lambda: core.may_resume(0, "9"):
        core.next(0)
        outage.refused(0, 100)
        answer()
        assert outage.take_turn(0, 1) == 0
