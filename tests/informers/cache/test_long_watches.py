"""A watch with pings lasts for minutes. Pings prove only the connection, so the reflector never hears of them."""

import pytest

from informers import ConnectionReset, ReflectorConfig, RequestTimeout
from informers.cache.reflector_core import ReflectorCore


def listed(draw=0.0, **options):
    core = ReflectorCore(ReflectorConfig(**options), random=lambda: draw, may_have_pings=True)
    core.next(0)
    core.on_page(0, "10", None)
    return core


def open_watch(core, now, *, offers_http2=True):
    """Open the next watch, and return its duration."""
    seconds = core.next(now).timeout_seconds
    core.on_open(now, has_pings=offers_http2 and seconds > 15)
    return seconds


@pytest.mark.parametrize(
    ("options", "draw", "seconds"), [({}, 0, 300), ({}, 0.999, 599), ({"watch_timeout": 15}, 0, 10)]
)
def test_a_watch_lasts_five_to_ten_minutes_unless_the_user_chooses(options, draw, seconds):
    core = listed(draw, **options)
    assert open_watch(core, 0) == seconds
    core.on_close(seconds)
    assert open_watch(core, seconds) == seconds


def test_without_http2_the_first_watch_is_replaced_and_watches_stay_short_until_one_is_cut():
    core = listed()
    open_watch(core, 0, offers_http2=False)
    assert core.deadline() == 7.5
    core.on_silence(7.5)
    assert core.failure is None
    for now in range(10, 1000, 10):
        assert open_watch(core, now) == 10
        core.on_close(now + 10)
    open_watch(core, 1000)
    core.on_event(1002, "MODIFIED", "11")
    core.on_error(1003, ConnectionReset("the proxy restarts"))
    assert open_watch(core, 1003) == 300


def test_a_watch_is_replaced_three_minutes_after_its_bookmarks_have_stopped():
    core = listed(0.999)
    assert open_watch(core, 0) < core.deadline()  # some kinds get no bookmarks
    core.on_event(60, "BOOKMARK", "11")
    assert core.deadline() == 240
    core.on_silence(240)
    assert (core.next(240).resource_version, core.resumes, core.current_at, core.failure) == ("11", True, 60, None)


def test_the_watch_of_a_streamed_list_goes_on_if_it_has_pings():
    core = ReflectorCore(ReflectorConfig(watch_list=True), random=lambda: 0.0, may_have_pings=True)
    open_watch(core, 0)
    core.on_event(1, "BOOKMARK", "20", initial_events_end=True)
    assert core.deadline() == 181


@pytest.mark.parametrize("error", [ConnectionReset("idle timeout"), RequestTimeout("no answer to a ping")])
def test_after_a_watch_that_has_delivered_nothing_one_short_watch_fetches_a_bookmark(error):
    core = listed()
    open_watch(core, 0)
    core.on_error(20, error)
    assert open_watch(core, 20) == 10
    core.on_close(30)
    assert open_watch(core, 30) == 300


def test_a_watch_that_ends_some_seconds_early_may_have_met_a_restore():
    core = listed()
    core.on_close(open_watch(core, 0) - 20)
    assert core.resumes
