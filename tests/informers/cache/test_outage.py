"""How often all informers of a client together ask a server that is down or overloaded, and how soon they are back."""

import heapq
import random

import pytest

from informers import ReflectorConfig
from informers.cache.reflector_core import ReflectorCore, RequestList, Wait
from informers.errors import ConnectionRefused, RequestError, ServiceUnavailableError, TooManyRequestsError
from informers.list_watch import Outage

DOWN = 100.0
"""When all connections break."""


def play(error: RequestError, *, informers: int, seconds: float, seed: int) -> tuple[list[float], list[float]]:
    """Let informers of one client watch, lose the server, and find it again after so many seconds.

    Gives the moments after `DOWN` at which the server was asked, and those at which each informer was back.
    """
    outage, dice = Outage(), random.Random(seed)
    asked: list[float] = []
    back: list[float] = []
    turns = []
    for number in range(informers):
        core = ReflectorCore(ReflectorConfig(), dice.random, outage)
        assert isinstance(core.next(0.0), RequestList)
        core.on_page(0.0, "10", None)
        core.next(0.0)
        core.on_open(0.0)
        core.on_close(DOWN)
        turns.append((DOWN, number, core))
    while turns:
        now, number, core = heapq.heappop(turns)
        step = core.next(now)
        if isinstance(step, Wait):
            heapq.heappush(turns, (now + step.seconds, number, core))
            continue
        asked.append(now - DOWN)
        if now < DOWN + seconds:
            core.on_error(now, error)
            heapq.heappush(turns, (now, number, core))
        else:
            core.on_open(now)
            back.append(now - DOWN)
    return asked, back


@pytest.mark.parametrize("informers", [1, 50])
@pytest.mark.parametrize("seconds", [0.5, 8.0, 60.0])
def test_one_informer_per_second_probes_a_refusing_server_and_all_recover_within_two(informers, seconds):
    for seed in range(5):
        asked, back = play(ConnectionRefused("refused"), informers=informers, seconds=seconds, seed=seed)
        assert max(back) <= seconds + 2.0
        in_vain = [moment for moment in asked if moment < seconds]
        assert in_vain[:informers] == [0.0] * informers, "each finds out for itself"
        gaps = [later - sooner for sooner, later in zip(in_vain[informers - 1 :], in_vain[informers:], strict=False)]
        assert all(gap >= 1.0 for gap in gaps)


OVERLOADED = [
    (ServiceUnavailableError("starting"), 5.0),
    (TooManyRequestsError("busy"), 5.0),
    (TooManyRequestsError("busy", retry_after=1.0), 5.0),
    (TooManyRequestsError("busy", retry_after=60.0), 60.0),
    (ServiceUnavailableError("starting", retry_after=60.0), 60.0),
]


@pytest.mark.parametrize(("error", "gap"), OVERLOADED, ids=[f"{error}, {error.retry_after}" for error, _ in OVERLOADED])
def test_informers_back_off_from_an_overloaded_server(error, gap):
    asked, _ = play(error, informers=50, seconds=600.0, seed=1)
    assert sum(moment < 60.0 for moment in asked) <= 50 * (4 + 60.0 / gap)
    assert sum(60.0 <= moment < 600.0 for moment in asked) <= 50 * 540.0 / gap
