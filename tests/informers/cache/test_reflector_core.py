"""The reflector protocol as tables: what was answered, what is asked next."""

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
    GoneError,
    InternalError,
    InvalidError,
    KindNotFoundError,
    ServerTimeoutError,
    ServiceUnavailableError,
    TooManyRequestsError,
)
from tests.support.reflector import tuned_config


def protocol(**options: object) -> ReflectorCore:
    config = tuned_config(**options)
    return ReflectorCore(config, random=lambda: 0.0)


def listed(version: str = "10", now: float = 0.0, **options: object) -> ReflectorCore:
    """A protocol (without WatchList) that has listed and asks for a watch next."""
    core = protocol(**options)
    assert isinstance(core.next(now), RequestList)
    assert core.on_page(now, version, None) is Reaction.SNAPSHOT
    return core


def watching(version: str = "10", now: float = 0.0, **options: object) -> ReflectorCore:
    core = listed(version, now, **options)
    assert isinstance(core.next(now), RequestWatch)
    core.on_open(now)
    return core


def streaming(now: float = 0.0, **options: object) -> ReflectorCore:
    core = protocol(watch_list=True, **options)
    assert isinstance(core.next(now), RequestWatch)
    core.on_open(now)
    return core


def next_request(core: ReflectorCore, now: float) -> tuple[object, float]:
    """Skip waits; give the next request and the moment it is made."""
    step = core.next(now)
    for _ in range(5):
        if not isinstance(step, Wait):
            break
        now += step.seconds
        step = core.next(now)
    return step, now


# ---- where a list starts


def test_the_initial_list_is_streamed_consistently_first():
    assert protocol(watch_list=True).next(0) == RequestWatch("", 600, True)


def test_by_default_a_list_is_consistent_and_paged():
    assert ReflectorCore(ReflectorConfig(), random=lambda: 0.0).next(0) == RequestList(500, None)


def test_page_size_zero_lists_in_one_piece():
    assert protocol(page_size=0).next(0) == RequestList(None, None)


def test_pages_follow_each_other_without_a_version_until_the_last():
    core = protocol(page_size=2)
    core.next(0)
    assert core.on_page(0, "7", "token") is Reaction.COLLECT
    assert core.next(0) == RequestList(2, "token")
    assert core.on_page(0, "7", None) is Reaction.SNAPSHOT
    assert core.version == "7"


def test_an_expired_continue_token_restarts_the_list_once_unpaged():
    core = protocol()
    core.next(0)
    core.on_page(0, "7", "token")
    core.next(0)
    core.on_error(0, ExpiredError("old token"))
    assert core.next(0) == RequestList(None, None)
    core.on_page(0, "8", "another token")  # a server that pages all the same
    core.next(0)
    core.on_error(0, ExpiredError("old token"))
    assert isinstance(core.next(0), Wait)


def test_a_page_that_failed_transiently_is_retried_with_its_token():
    core = protocol()
    core.next(0)
    core.on_page(0, "7", "token")
    core.next(0)
    core.on_error(0, ServiceUnavailableError("later"))
    step, _ = next_request(core, 0)
    assert step == RequestList(500, "token")


# ---- 410 and versions from the future

TOO_OLD = [
    ExpiredError("too old resource version"),
    GoneError("gone"),
    ApiError("gone", status=410, reason=""),
    ApiError("too old", status=200, reason="Expired"),
]
TOO_LARGE = [
    ServerTimeoutError("x", details={"causes": [{"reason": "ResourceVersionTooLarge"}]}),
    ServerTimeoutError("x", details={"causes": [{"message": "Too large resource version"}]}),
    ServerTimeoutError("Timeout: Too large resource version: 30, current: 20"),
]


@pytest.mark.parametrize("established", [False, True])
@pytest.mark.parametrize("error", TOO_OLD, ids=str)
def test_410_relists_whether_it_comes_on_connect_or_in_the_stream(error, established):
    core = listed("10")
    core.next(100)
    if established:
        core.on_open(100)
    core.on_error(100, error)
    assert isinstance(core.next(100), RequestList), "the first one after a quiet time at once"


def test_410_after_410_backs_off():
    core, now, lists = listed("10"), 0.0, 0
    while now < 60:
        step, now = next_request(core, now)
        if isinstance(step, RequestList):
            lists += 1
            core.on_page(now, "10", None)
        else:
            core.on_open(now)
            core.on_error(now, ExpiredError("too old"))
    assert lists <= 8


@pytest.mark.parametrize("error", TOO_LARGE, ids=str)
def test_a_watch_from_the_future_relists_consistently(error):
    core = watching("10")
    core.on_error(1, error)
    step, _ = next_request(core, 1)
    assert step == RequestList(500, None)


# ---- lists and time travel


def test_the_version_of_the_server_is_checked_after_every_interruption_but_not_after_a_list():
    refused, ended = listed(), watching()
    refused.next(0)
    assert not refused.resumes
    refused.on_error(0, ServiceUnavailableError("not ready"))
    ended.on_close(5)
    assert refused.resumes
    assert ended.resumes


@pytest.mark.parametrize(("latest", "resumed"), [("9", False), ("10", True), ("11", True), ("", True), ("x", True)])
def test_a_watch_is_not_resumed_on_a_server_that_went_back(latest, resumed):
    core = watching("10")
    core.on_close(100)
    watch = core.next(100)
    assert core.may_resume(100, latest) is resumed
    assert core.next(100) == (watch if resumed else RequestList(500, None))
    assert (core.failure is None) is resumed


def test_a_consistent_list_may_go_back_because_etcd_was_restored():
    core = watching("10")
    core.on_error(100, ExpiredError("too old"))
    core.next(100)
    assert core.on_page(100, "3", None) is Reaction.SNAPSHOT
    assert core.version == "3"


# ---- the streamed list


def test_the_streamed_list_is_complete_at_the_annotated_bookmark_and_the_stream_goes_on():
    core = streaming()
    assert core.on_event(0, "ADDED", "50") is Reaction.COLLECT
    assert core.on_event(0, "BOOKMARK", "52") is Reaction.IGNORE
    assert core.on_event(0, "MODIFIED", "55") is Reaction.COLLECT
    assert core.version == ""
    assert core.on_event(0, "BOOKMARK", "60", initial_events_end=True) is Reaction.SNAPSHOT
    assert core.phase is Phase.WATCHING
    assert core.on_event(0, "ADDED", "61") is Reaction.APPLY
    core.on_close(10)
    assert core.next(10) == RequestWatch("61", 10)


@pytest.mark.parametrize(
    ("error", "in_stream"),
    [
        (InvalidError("sendInitialEvents is forbidden"), False),
        (BadRequestError("unknown"), False),
        (InternalError("the required storage feature RequestWatchProgress is disabled"), True),
    ],
    ids=str,
)
def test_a_server_without_watch_list_gets_plain_lists_from_then_on_and_no_failure_is_reported(error, in_stream):
    core = protocol(watch_list=True)
    core.next(0)
    if in_stream:
        core.on_open(0)
    core.on_error(0, error)
    assert core.failure is None
    assert isinstance(core.next(0), RequestList)
    core.on_page(0, "1", None)
    core.next(0)
    core.on_error(50, ExpiredError("old"))
    assert isinstance(core.next(50), RequestList)


@pytest.mark.parametrize("alive", [False, True], ids=["silent", "busy"])
def test_a_streamed_list_without_its_end_is_given_up_and_remembered(alive):
    core, now = streaming(), 0.0
    while core.deadline() > now:
        now += 10
        if alive:
            core.on_event(now, "ADDED", str(now))
    assert now == (300 if alive else 30)
    core.on_silence(now)
    assert isinstance(core.next(now), RequestList)
    assert not core.watch_list


def test_modifications_do_not_keep_an_endless_streamed_list_alive():
    core = streaming()
    for now in range(0, 40, 5):
        core.on_event(now, "MODIFIED", "1")
    assert core.deadline() == 30


def test_a_streamed_list_cut_three_times_is_not_tried_again():
    core, now = protocol(watch_list=True), 0.0
    for attempt in range(3):
        step, now = next_request(core, now)
        assert isinstance(step, RequestWatch), attempt
        core.on_open(now)
        core.on_event(now, "ADDED", "1")
        core.on_close(now + 5)
        step, now = next_request(core, now + 5)
        assert isinstance(step, RequestList)
        core.on_page(now, "2", None)
        step, now = next_request(core, now)
        core.on_error(now, InternalError("no watch"))
    step, now = next_request(core, now)
    assert isinstance(step, RequestList)


@pytest.mark.parametrize(
    "error", [TooManyRequestsError("slow down"), ConnectionRefused("nobody"), ServiceUnavailableError("later")], ids=str
)
def test_a_streamed_list_is_tried_again_after_a_passing_failure(error):
    core = protocol(watch_list=True)
    core.next(0)
    core.on_error(0, error)
    step, now = next_request(core, 0)
    assert isinstance(step, RequestWatch)
    assert now >= 0.8


def test_a_forbidden_watch_is_reported_only_if_the_list_is_forbidden_too():
    core = protocol(watch_list=True)
    core.next(0)
    core.on_error(0, ForbiddenError("cannot watch"))
    assert core.failure is None, "who waits for the list need not despair yet"
    assert isinstance(core.next(0), RequestList)
    core.on_error(0, ForbiddenError("cannot list"))
    assert core.failure.kind is FailureKind.FORBIDDEN
    assert isinstance(core.next(0), Wait)


# ---- versions while watching


def test_the_version_is_that_of_the_last_event_not_the_highest():
    core = watching("10")
    for version in ("55", "32"):
        assert core.on_event(0, "MODIFIED", version) is Reaction.APPLY
    assert core.version == "32"


def test_a_bookmark_moves_the_version_only():
    core = watching("10")
    assert core.on_event(0, "BOOKMARK", "40") is Reaction.BOOKMARK
    assert core.version == "40"


def test_an_unknown_event_is_ignored_but_moves_the_version():
    core = watching("10")
    assert core.on_event(0, "SOMETHING", "41") is Reaction.IGNORE
    assert core.version == "41"


@pytest.mark.parametrize("start", ["", "0"])
def test_synthetic_added_events_do_not_move_the_version(start):
    core = watching(start)
    assert core.on_event(0, "ADDED", "30") is Reaction.APPLY
    assert core.on_event(0, "ADDED", "20") is Reaction.APPLY
    assert core.version == start
    core.on_event(0, "MODIFIED", "31")
    assert core.version == "31"
    core.on_event(0, "ADDED", "32")
    assert core.version == "32"


# ---- the end of a watch


@pytest.mark.parametrize("event", [None, "11"])
def test_a_watch_that_ended_normally_is_resumed_at_once_without_a_list(event):
    core = watching("10")
    if event:
        core.on_event(1, "ADDED", event)
    core.on_close(300)
    assert core.next(300) == RequestWatch(event or "10", 10)


def test_a_very_short_watch_without_events_relists_after_a_wait():
    core = watching("10")
    core.on_close(0.5)
    assert isinstance(core.next(0.5), Wait)
    step, now = next_request(core, 0.5)
    assert isinstance(step, RequestList)
    assert now >= 1.3


@pytest.mark.parametrize("event", [None, "BOOKMARK", "ADDED"])
@pytest.mark.parametrize("watch_list", [False, True])
def test_a_server_that_ends_each_response_at_once_causes_no_hot_loop(event, watch_list):
    core, now, requests = protocol(watch_list=watch_list), 0.0, 0
    version = 10
    while now < 60:
        step, now = next_request(core, now)
        requests += 1
        if isinstance(step, RequestList):
            core.on_page(now, str(version), None)
            continue
        core.on_open(now)
        if event:
            version += event == "ADDED"
            core.on_event(now, event, str(version))
        core.on_close(now)
    assert requests <= 40


@pytest.mark.parametrize(
    "error", [ConnectionRefused("nobody"), TooManyRequestsError("slow"), ConnectionReset("cut")], ids=str
)
def test_a_watch_that_cannot_be_opened_is_tried_again_without_a_list(error):
    core, now = listed("10"), 0.0
    for _ in range(5):
        step, now = next_request(core, now)
        assert step == RequestWatch("10", 10)
        core.on_error(now, error)
    assert now > 0.8


def test_a_reopened_watch_clears_the_failure():
    core = listed("10")
    core.next(0)
    core.on_error(0, ConnectionRefused("nobody"))
    assert core.failure.message == "nobody"
    _, now = next_request(core, 0)
    core.on_open(now)
    assert core.failure is None


def test_429_in_the_stream_waits_and_resumes():
    core = watching("10")
    core.on_event(0, "ADDED", "11")
    core.on_error(5, TooManyRequestsError("slow", retry_after=7.0))
    assert core.next(5) == Wait(7.0, core.failure.message)
    assert core.next(12) == RequestWatch("11", 10)


def test_a_connection_that_broke_after_a_while_is_resumed_at_once():
    core = watching("10")
    core.on_error(20, ConnectionReset("cut"))
    assert core.next(20) == RequestWatch("10", 10)


def test_another_error_in_the_stream_relists_after_a_wait():
    core = watching("10")
    core.on_error(5, InternalError("etcd"))
    assert isinstance(core.next(5), Wait)
    step, _ = next_request(core, 5)
    assert isinstance(step, RequestList)


# ---- liveness


def test_the_deadline_of_a_silent_watch_is_its_timeout_plus_a_grace_period():
    assert watching("10").deadline() == 10 + 30


def test_without_a_stream_there_is_no_deadline():
    assert protocol(watch_list=True).deadline() is None
    assert listed().deadline() is None


# ---- repeated failures


def test_the_third_attempt_is_a_plain_list_in_case_a_proxy_breaks_streams():
    core, now, requests = protocol(watch_list=True), 0.0, []
    for _ in range(3):
        request, now = next_request(core, now)
        requests.append(type(request))
        core.on_error(now, ConnectionReset("reset"))
    assert requests == [RequestWatch, RequestWatch, RequestList]


def test_a_410_for_a_consistent_streamed_list_is_followed_by_a_wait():
    core = protocol(watch_list=True)
    core.next(0)
    core.on_error(0, ExpiredError("too old"))
    assert isinstance(core.next(0), Wait)


def test_only_the_fourth_short_watch_in_a_row_is_followed_by_a_wait():
    core, now, waits = listed(), 0.0, []
    for version, seconds in enumerate([0, 0, 60, 0, 0, 0, 0], start=11):
        core.next(now)
        core.on_open(now)
        core.on_event(now, "MODIFIED", str(version))
        now += seconds
        core.on_close(now)
        waits.append(isinstance(core.next(now), Wait))
    assert waits == [False] * 6 + [True]
    assert core.failure.kind is FailureKind.SHORT


def test_a_short_watch_that_brings_no_new_version_is_followed_by_a_wait():
    core = watching("10")
    core.on_event(0, "BOOKMARK", "10")
    core.on_close(0)
    assert isinstance(core.next(0), Wait)


# ---- what the status shows


@pytest.mark.parametrize(
    ("start", "now", "report", "arguments", "kind", "phase", "step"),
    [
        (watching, 0, "on_close", [], "SHORT", "LISTING", Wait),
        (watching, 60, "on_error", [ExpiredError("too old")], "EXPIRED", "LISTING", RequestList),
        (watching, 60, "on_sink_error", [ValueError("rejected")], "OTHER", "LISTING", Wait),
        (listed, 0, "may_resume", ["9"], "TOO_LARGE", "LISTING", Wait),
        (streaming, 0, "on_close", [], "SHORT", "LISTING", Wait),
        (streaming, 5, "on_close", [], "SHORT", "LISTING", RequestList),
        (streaming, 5, "on_error", [ConnectionReset("reset")], "CONNECTION", "LISTING", Wait),
        (streaming, 60, "on_silence", [], "SILENT", "LISTING", RequestList),
    ],
)
def test_a_failed_stream_records_the_kind_of_failure_and_picks_the_next_step(
    start, now, report, arguments, kind, phase, step
):
    core = start()
    getattr(core, report)(now, *arguments)
    assert (core.failure.kind.name, core.phase.name) == (kind, phase)
    assert core.failure.message
    assert isinstance(core.next(now), step)


def test_during_a_new_list_the_cache_is_as_current_as_the_end_of_the_last_watch():
    assert protocol(watch_list=True).current_at is None
    core = watching()
    core.on_close(60)
    core.next(60)
    core.on_error(70, ExpiredError("too old"))
    core.next(70)
    assert (core.phase, core.current_at, core.snapshots) == (Phase.LISTING, 60, 1)
    core.on_page(80, "20", None)
    assert (core.phase, core.current_at, core.snapshots) == (Phase.WATCHING, 80, 2)


def test_a_kind_that_is_being_installed_is_retried_as_often_as_one_that_is_missing() -> None:
    core, now = protocol(_not_found_cap=2.0), 0.0

    def wait_after(error: ApiError) -> float:
        nonlocal now
        _, failed_at = next_request(core, now)
        core.on_error(failed_at, error)
        _, now = next_request(core, failed_at)
        return now - failed_at

    unavailable = ServiceUnavailableError("discovery does not confirm the 404")
    assert max(map(wait_after, [*[KindNotFoundError("no such kind")] * 6, unavailable, unavailable])) <= 2.0
    assert core.on_page(now, "10", None) is Reaction.SNAPSHOT
    assert wait_after(unavailable) > 2.0
