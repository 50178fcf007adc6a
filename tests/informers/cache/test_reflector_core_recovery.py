"""How soon a watch resumes after an outage: when the backoff resets, how long it grows, and what is reported."""

import pytest

from informers import ReflectorConfig
from informers.cache.failure import FailureKind
from informers.cache.reflector_core import ReflectorCore, RequestList, RequestWatch, Wait
from informers.errors import (
    ConnectionRefused,
    ConnectionReset,
    DnsError,
    ExpiredError,
    ForbiddenError,
    InternalError,
    RequestTimeout,
    ServiceUnavailableError,
    TlsError,
    TooManyRequestsError,
)
from tests.support.reflector import tuned_config


def watching(**options: object) -> ReflectorCore:
    core = ReflectorCore(tuned_config(**options), random=lambda: 0.999999)
    assert isinstance(core.next(0.0), RequestList)
    core.on_page(0.0, "10", None)
    assert isinstance(core.next(0.0), RequestWatch)
    core.on_open(0.0)
    return core


def wait(core: ReflectorCore, now: float) -> float:
    """The seconds until the next request."""
    start = now
    while isinstance(step := core.next(now), Wait):
        now += step.seconds
    return now - start


def outage(core: ReflectorCore, now: float, error: Exception, until: float) -> float:
    """Let every request fail until then; the moment at which the first one after it is made."""
    while True:
        now += wait(core, now)
        if now >= until:
            return now
        core.on_error(now, error)


# error: the longest time from the end of an outage, however long, to the first request
RECOVERY = [
    (ConnectionRefused("refused"), 1.25),
    (ConnectionReset("reset"), 10.0),
    (DnsError("no such name"), 1.25),
    (TlsError("a bad certificate"), 10.0),
    (RequestTimeout("no answer"), 10.0),
    (ServiceUnavailableError("starting"), 10.0),
    (TooManyRequestsError("busy"), 10.0),
    (TooManyRequestsError("busy", retry_after=20.0), 20.0),
    (InternalError("etcd"), 30.0),
]


@pytest.mark.parametrize("lasts", [3.0, 30.0, 600.0])
@pytest.mark.parametrize(("error", "longest"), RECOVERY, ids=[str(error) for error, _ in RECOVERY])
def test_a_watch_is_retried_soon_after_the_outage(error, longest, lasts):
    core = watching()
    core.on_error(100.0, ConnectionReset("cut"))
    back = outage(core, 100.0, error, 100.0 + lasts)
    assert back - (100.0 + lasts) <= longest
    assert isinstance(core.next(back), RequestList if isinstance(error, InternalError) else RequestWatch)


def test_a_refused_list_is_retried_within_the_delay_for_refused_connections():
    core = ReflectorCore(ReflectorConfig(), random=lambda: 0.999999)
    back = outage(core, 0.0, ConnectionRefused("refused"), 100.0)
    assert back <= 101.25
    assert isinstance(core.next(back), RequestList)


@pytest.mark.parametrize("opens", [False, True], ids=["on connect", "in the stream"])
def test_a_server_that_lost_its_history_with_the_outage_is_listed_at_once(opens):
    core = watching()
    core.on_error(4.0, ConnectionReset("cut"))
    back = outage(core, 4.0, ConnectionRefused("refused"), 12.0)
    for again in (False, True):
        assert isinstance(core.next(back), RequestWatch)
        if opens:
            core.on_open(back)
        core.on_error(back, ExpiredError("too old"))
        assert (wait(core, back) > 0.8) is again, "at once, but not again and again"
        back += wait(core, back)
        assert isinstance(core.next(back), RequestList)
        core.on_page(back, "10", None)


@pytest.mark.parametrize(
    ("error", "lasted", "resets"),
    [
        (None, 0.5, False),  # a stream that ends at once has shown nothing
        (None, 31.0, True),
        (ConnectionReset("cut"), 4.0, False),
        (ConnectionReset("cut"), 31.0, True),
        (TooManyRequestsError("busy"), 31.0, True),
        # What asks for a new list has to last longer, or the list would be asked for again and again
        (ExpiredError("old"), 31.0, False),
        (InternalError("etcd"), 31.0, False),
        (InternalError("etcd"), 61.0, True),
    ],
    ids=str,
)
def test_backoff_resets_after_a_long_lived_watch(error, lasted, resets):
    core = watching(_short_watch=1.0)
    now = 1.0
    for _ in range(8):  # until the waits are at their longest
        core.on_error(now, InternalError("etcd"))
        now += wait(core, now)
        if isinstance(core.next(now), RequestList):
            core.on_page(now, "10", None)
            now += wait(core, now)
        core.next(now)
        core.on_open(now)
    core.on_event(now, "MODIFIED", "11")
    now += lasted
    if error is None:
        core.on_close(now)
    else:
        core.on_error(now, error)
    now += wait(core, now)
    core.next(now)
    core.on_error(now, InternalError("etcd"))
    waited = wait(core, now)
    assert waited <= (3.2 + 0.01 if resets else 30.0)
    assert (waited < 10.0) is resets


def test_the_time_spent_streaming_the_list_does_not_reset_the_backoff():
    core, now = ReflectorCore(ReflectorConfig(watch_list=True), random=lambda: 0.999999), 0.0
    for _ in range(8):
        assert isinstance(core.next(now), RequestWatch)
        core.on_error(now, TooManyRequestsError("busy"))
        now += wait(core, now)
    core.next(now)
    core.on_open(now)
    now += 60.0  # a long list
    core.on_event(now, "ADDED", "1")
    core.on_event(now, "BOOKMARK", "9", initial_events_end=True)
    core.on_error(now, ConnectionReset("cut"))
    assert wait(core, now) > 10.0, "the watch itself lasted no time"


# ---- silence


@pytest.mark.parametrize("end", ["closed", "failed"])
def test_a_server_that_ends_the_silent_watch_itself_is_alive(end):
    core = watching()
    core.on_silence(630.0)
    core.next(630.0)
    core.on_open(630.0)
    if end == "closed":
        core.on_close(1000.0)
        assert core.failure is None
    else:
        core.on_error(1000.0, ForbiddenError("no more"))
        assert core.failure.kind is FailureKind.FORBIDDEN


# ---- a proxy cuts the watch


def cut(core: ReflectorCore, now: float, error: Exception | None) -> None:
    if error is None:
        core.on_close(now)
    else:
        core.on_error(now, error)


CUTS = pytest.mark.parametrize("error", [None, ConnectionReset("cut")], ids=["closed", "reset"])


@CUTS
@pytest.mark.parametrize("seconds", [0.1, 5.0])
def test_a_cut_is_no_failure_until_the_watch_cannot_be_resumed(error, seconds):
    core = watching()
    core.on_event(0.0, "BOOKMARK", "10")
    cut(core, seconds, error)
    assert core.failure is None
    now = seconds + wait(core, seconds)
    assert (core.next(now).resource_version, core.failure) == ("10", None)
    core.on_error(now, ConnectionRefused("refused"))
    assert core.failure.kind is FailureKind.REFUSED


@CUTS
def test_a_resumed_watch_that_is_cut_at_once_again_is_a_failure(error):
    core = watching()
    core.on_event(0.0, "BOOKMARK", "10")
    cut(core, 0.0, error)
    now = wait(core, 0.0)
    core.on_open(now)
    core.on_event(now, "BOOKMARK", "10")
    cut(core, now, error)
    assert core.failure is not None


@pytest.mark.parametrize(
    ("seconds", "error", "step"), [(14.0, None, RequestWatch), (8.0, ConnectionReset("cut"), RequestList)]
)
def test_if_a_proxy_holds_back_a_watch_until_its_end_only_an_end_on_time_shows_that_it_works(seconds, error, step):
    core = watching()
    core.on_close(5.0)
    assert core.next(5.0).timeout_seconds == 14
    core.on_open(now := 5.0 + seconds)
    cut(core, now, error)
    assert (core.failure is None) == (step is RequestWatch)
    assert isinstance(core.next(now + wait(core, now)), step)
