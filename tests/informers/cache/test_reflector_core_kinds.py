"""The reflector protocol where the kind itself is not there: not yet, or not any more."""

import pytest

from informers import ReflectorConfig
from informers.cache.failure import FailureKind
from informers.cache.reflector_core import Reaction, ReflectorCore, RequestList, RequestWatch, Wait
from informers.errors import KindNotFoundError, TlsError, UnauthorizedError


def watching() -> ReflectorCore:
    """A protocol (without WatchList) that has listed, and watches."""
    core = ReflectorCore(ReflectorConfig(), random=lambda: 0.0)
    assert isinstance(core.next(0), RequestList)
    assert core.on_page(0, "10", None) is Reaction.SNAPSHOT
    assert isinstance(core.next(0), RequestWatch)
    core.on_open(0)
    return core


def next_request(core: ReflectorCore, now: float) -> tuple[object, float]:
    """Skip waits; give the next request and the moment it is made."""
    step = core.next(now)
    while isinstance(step, Wait):
        now += step.seconds
        step = core.next(now)
    return step, now


def test_a_kind_that_does_not_exist_yet_is_waited_for_at_a_bounded_pace():
    core, now = ReflectorCore(ReflectorConfig(watch_list=True), random=lambda: 0.0), 0.0
    for _ in range(20):
        before = now
        _, now = next_request(core, now)
        assert now - before <= 5
        core.on_error(now, KindNotFoundError("no such kind"))
    assert core.failure.kind is FailureKind.NOT_FOUND


@pytest.mark.parametrize("error", [TlsError("unknown authority", address="server"), UnauthorizedError("Unauthorized")])
def test_rotated_credentials_are_tried_within_seconds_however_long_the_old_ones_failed(error):
    core, now = ReflectorCore(ReflectorConfig(watch_list=True), random=lambda: 1.0), 0.0
    for _ in range(20):
        before = now
        _, now = next_request(core, now)
        assert now - before <= 5
        core.on_error(now, error)


def test_a_kind_that_comes_back_is_listed_again():
    core = watching()
    core.on_error(1.0, KindNotFoundError("no such kind"))
    step, now = next_request(core, 1.0)
    assert isinstance(step, RequestList)
    assert core.on_page(now, "90", None) is Reaction.SNAPSHOT
    assert core.failure is None
