"""The real clock, the fake one, and deadlines."""

import _thread
import asyncio
import signal
import threading
import time
from typing import Any
from unittest.mock import Mock

import pytest

from tests.workqueue.background import LONG, Background
from workqueue import AsyncWorkQueue, Clock, GetTimeout, MonotonicClock, WorkQueue
from workqueue.clock import Deadline
from workqueue.testing import FakeClock


def waiting(clock: Clock, condition: threading.Condition, timeout: float | None) -> bool:
    with condition:
        return clock.wait(condition, timeout)


@pytest.mark.parametrize(("timeout", "expected"), [(-1, 0), (0.005, 0.005)])
def test_the_real_clock_waits_no_longer_than_asked(timeout: float, expected: float) -> None:
    condition = Mock()
    MonotonicClock().wait(condition, timeout)
    condition.wait.assert_called_once_with(expected)


def test_the_real_clock_is_monotonic_and_waits() -> None:
    clock = MonotonicClock()
    before = time.monotonic()
    assert before <= clock.now() <= time.monotonic()
    condition = threading.Condition()
    assert waiting(clock, condition, 0.01) is False
    assert clock.now() - before >= 0.01
    assert waiting(clock, condition, -5) is False


def test_the_real_clock_takes_waits_longer_than_the_platform_does(background: Background) -> None:
    condition = threading.Condition()
    result = background.start(lambda: waiting(MonotonicClock(), condition, 1e300))
    while background.threads[0].is_alive():
        with condition:
            condition.notify_all()
    assert result() is True


def test_the_main_thread_notices_a_signal_that_did_not_wake_it(background: Background) -> None:
    condition, noticed = threading.Condition(), threading.Event()

    def interrupt() -> bool:
        with condition:
            _thread.interrupt_main()  # wakes no thread, like a signal that arrives just before the wait
        noticed_without_help = noticed.wait(LONG)
        with condition:
            condition.notify()
        return noticed_without_help

    previous = signal.signal(signal.SIGINT, lambda *_: noticed.set())
    try:
        with condition:
            result = background.start(interrupt)
            while not noticed.is_set():
                assert MonotonicClock().wait(condition, None) is True
    finally:
        signal.signal(signal.SIGINT, previous)
    assert result()


@pytest.mark.parametrize("timeout", [None, 60])
def test_only_the_main_thread_wakes_early(timeout: float | None, background: Background) -> None:
    condition = Mock()
    MonotonicClock().wait(condition, timeout)
    background.start(lambda: MonotonicClock().wait(condition, timeout))()
    assert [call.args for call in condition.wait.call_args_list] == [(1,), (timeout,)]


def test_the_real_clock_waits_in_asyncio() -> None:
    async def main() -> None:
        event = asyncio.Event()
        assert await MonotonicClock().wait_async(event, 0.001) is False
        asyncio.get_running_loop().call_soon(event.set)
        assert await MonotonicClock().wait_async(event, None) is True

    asyncio.run(main())


def test_the_fake_clock_moves_only_when_advanced(clock: FakeClock) -> None:
    assert FakeClock(start=5).now() == 5
    assert clock.now() == clock.now() == 0
    clock.advance(2.5)
    assert clock.now() == 2.5
    with pytest.raises(ValueError, match="seconds must be at least 0"):
        clock.advance(-1)


def test_advance_wakes_only_the_sleepers_that_are_due(clock: FakeClock, background: Background) -> None:
    conditions = [threading.Condition(), threading.Condition()]
    soon = background.start(lambda: waiting(clock, conditions[0], 1))
    late = background.start(lambda: waiting(clock, conditions[1], 2))
    clock.wait_for_sleepers(2)
    clock.advance(1)
    assert soon() is False
    assert background.threads[1].is_alive()
    clock.advance(1)
    assert late() is False
    assert clock.sleepers() == 0


def test_a_notification_ends_a_wait_on_the_fake_clock(clock: FakeClock, background: Background) -> None:
    condition = threading.Condition()
    result = background.start(lambda: waiting(clock, condition, 10))
    clock.wait_for_sleepers(1)
    with condition:
        condition.notify()
    assert result() is True


def test_a_wait_counts_from_the_time_that_the_thread_last_read(clock: FakeClock) -> None:
    clock.now()
    clock.advance(5)
    assert waiting(clock, threading.Condition(), 5) is False  # would block for ever otherwise


def test_a_reading_of_the_clock_is_the_start_of_only_one_wait(clock: FakeClock, background: Background) -> None:
    def twice() -> float:
        clock.now()
        clock.advance(5)
        waiting(clock, threading.Condition(), 5)
        waiting(clock, threading.Condition(), 5)
        return clock.now()

    result = background.start(twice)
    clock.wait_for_sleepers(1)
    clock.advance(5)
    assert result() == 10


def test_a_zero_timeout_returns_at_once_and_none_waits_for_a_notification(
    clock: FakeClock, background: Background
) -> None:
    condition = threading.Condition()
    assert waiting(clock, condition, 0) is False
    result = background.start(lambda: waiting(clock, condition, None))
    while background.threads[0].is_alive():
        with condition:
            condition.notify_all()
    assert result() is True


def test_wait_for_sleepers_gives_up(clock: FakeClock) -> None:
    with pytest.raises(TimeoutError, match=r"expected 1 sleepers .* found 0"):
        clock.wait_for_sleepers(1, timeout=0.01)


def test_the_fake_clock_waits_in_asyncio(clock: FakeClock) -> None:
    async def main() -> None:
        event = asyncio.Event()
        task = asyncio.ensure_future(clock.wait_async(event, 3))
        await asyncio.sleep(0)
        assert clock.sleepers() == 1
        clock.advance(3)
        assert await task is False
        assert await clock.wait_async(event, 0) is False
        task = asyncio.ensure_future(clock.wait_async(event, 3))
        await asyncio.sleep(0)
        event.set()
        assert await task is True
        assert await clock.wait_async(event, None) is True

    asyncio.run(main())
    assert clock.sleepers() == 0


def test_a_deadline_counts_down_to_zero(clock: FakeClock) -> None:
    deadline = Deadline(3, clock)
    clock.advance(1)
    assert deadline.left() == 2
    clock.advance(5)
    assert deadline.left() == 0


def test_a_deadline_without_a_timeout_never_passes() -> None:
    assert Deadline(None).left() is None


def test_a_deadline_rejects_nan() -> None:
    with pytest.raises(ValueError, match="NaN"):
        Deadline(float("nan"))


def test_the_fake_clock_wakes_a_sleeper_whose_deadline_is_exactly_now(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add_after("a", 0.9)
    clock.advance(0.3)
    got = background.start(queue.get)
    clock.wait_for_sleepers(1)
    assert 0.3 + (0.9 - 0.3) > 0.9
    clock.advance(0.2)
    clock.advance(0.4)
    assert clock.now() == 0.9
    assert got() == "a"


def test_the_fake_clock_wakes_a_sleeper_when_advanced_by_exactly_its_timeout() -> None:
    clock = FakeClock(1e9)
    assert (1e9 + 0.3) - 1e9 < 0.3
    clock.now()
    clock.advance(0.3)
    assert asyncio.run(clock.wait_async(asyncio.Event(), 0.3)) is False  # would block for ever otherwise


@pytest.mark.parametrize("turns", range(4))
def test_the_fake_clock_may_move_on_while_a_task_that_is_due_has_not_run(turns: int, clock: FakeClock) -> None:
    async def main() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context))
        task = asyncio.create_task(AsyncWorkQueue[str](clock=clock).get(1))
        await asyncio.sleep(0)
        clock.advance(1)
        for _ in range(turns):
            await asyncio.sleep(0)
        clock.advance(1)
        with pytest.raises(GetTimeout):
            await task

    failures: list[dict[str, Any]] = []
    asyncio.run(main())
    assert not failures
