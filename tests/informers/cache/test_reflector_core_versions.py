"""Versions as the protocol takes them: how they compare, and what a list without one is worth."""

import pytest

from informers import ReflectorConfig
from informers.cache.reflector_core import Reaction, ReflectorCore, RequestList, RequestWatch, Wait
from informers.errors import BadRequestError, ExpiredError
from informers.objects.resource_version import is_older


def asked(core: ReflectorCore, now: float) -> tuple[object, float]:
    """Skip waits; give the next request and the moment it is made."""
    while isinstance(step := core.next(now), Wait):
        now += step.seconds
    return step, now


def watching(version: str, **options: object) -> ReflectorCore:
    """A protocol (without WatchList) that has listed at that version and watches."""
    core = ReflectorCore(ReflectorConfig(**options), random=lambda: 0.0)  # type: ignore[arg-type]
    assert isinstance(core.next(0), RequestList)
    assert core.on_page(0, version, None) is Reaction.SNAPSHOT
    assert isinstance(core.next(0), RequestWatch)
    core.on_open(0)
    return core


@pytest.mark.parametrize(
    ("version", "than", "older"),
    [
        ("9", "10", True),
        ("10", "9", False),
        ("10", "10", False),
        ("007", "10", True),
        ("010", "9", False),
        ("0", "00", False),
        ("1" * 5000, "2" * 5000, True),
        ("2" * 5000, "1" * 5001, True),
        ("", "5", False),
        ("abc", "abd", False),
        ("-5", "5", False),
        ("\u0661", "5", False),
    ],
)
def test_versions_compare_as_numbers_of_any_length_or_not_at_all(version, than, older):
    assert is_older(version, than) is older


def test_a_list_without_a_version_is_stale_if_an_earlier_list_had_one():
    core = watching("10")
    core.on_error(1, ExpiredError("too old"))
    step, now = asked(core, 1)
    assert isinstance(step, RequestList)
    assert core.on_page(now, "", None) is Reaction.STALE
    assert core.failure is not None
    assert "without a version" in core.failure.message
    assert isinstance(core.next(now), Wait)
    step, now = asked(core, now)
    assert core.on_page(now, "12", None) is Reaction.SNAPSHOT


def test_a_streamed_list_without_a_version_is_stale_if_an_earlier_list_had_one():
    core = ReflectorCore(ReflectorConfig(watch_list=True), random=lambda: 0.0)
    core.next(0)
    core.on_open(0)
    assert core.on_event(0, "BOOKMARK", "10", initial_events_end=True) is Reaction.SNAPSHOT
    core.on_error(100, ExpiredError("too old"))
    _, now = asked(core, 100)
    core.on_open(now)
    assert core.on_event(now, "BOOKMARK", "", initial_events_end=True) is Reaction.STALE


def test_a_server_that_never_sends_versions_is_tolerated():
    core = watching("")
    core.on_error(1, BadRequestError("no watch here"))
    step, now = asked(core, 1)
    assert isinstance(step, RequestList)
    assert core.on_page(now, "", None) is Reaction.SNAPSHOT
