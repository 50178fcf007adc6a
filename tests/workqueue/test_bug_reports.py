"""Public bug reports about work queues: what was reported there cannot happen here.

The docstring of a test names the reports.
"""

import threading
from collections.abc import Callable
from typing import Any

import pytest

from tests.workqueue.background import Background
from workqueue import BucketRateLimiter, NotProcessing, ShutDown, WorkQueue
from workqueue.metrics import PrometheusQueueMetrics
from workqueue.testing import FakeClock

# -- the end


def test_a_shutdown_ends_a_drain_at_any_moment(background: Background) -> None:
    """kubernetes#119554: ShutDown between two steps of ShutDownWithDrain lets it wait for ever."""
    for _ in range(100):
        queue: WorkQueue[str] = WorkQueue()
        queue.add("a")
        queue.get()
        drained = background.start(queue.shut_down_with_drain)
        while not queue.shutting_down:
            pass
        queue.shut_down()
        assert drained() is False


def test_the_last_done_wakes_a_drain_although_getters_wait_too(background: Background) -> None:
    """kubernetes#141079: one waiter is woken when the queue becomes idle, which may be the wrong one."""
    for _ in range(50):
        queue: WorkQueue[str] = WorkQueue()
        queue.add("a")
        queue.get()
        getters = [background.start(queue.get) for _ in range(3)]
        drained = background.start(queue.shut_down_with_drain)
        queue.done("a")
        assert drained() is True
        for getter in getters:
            with pytest.raises(ShutDown):
                getter()


def test_a_queue_has_no_thread_that_could_outlive_it(living_threads: Callable[[], list[str]]) -> None:
    """kubernetes#135072: ShutDown returns while a goroutine of the queue goes on."""
    queue: WorkQueue[str] = WorkQueue("q", metrics=PrometheusQueueMetrics())
    queue.add("a")
    queue.add_after("b", 3600)
    queue.get()
    assert living_threads() == []


def test_busy_getters_and_producers_all_return_at_shutdown(background: Background) -> None:
    """controller-runtime#3538: an item on its way to a getter that has left at shutdown blocks the queue for good."""

    def work(queue: WorkQueue[int], item: int) -> str:
        while True:
            queue.add(item)
            try:
                taken = queue.get()
            except ShutDown:
                return "told"
            begun.set()
            queue.done(taken)

    for _ in range(20):
        begun = threading.Event()
        queue: WorkQueue[int] = WorkQueue()
        workers = [background.start(lambda item=item, queue=queue: work(queue, item)) for item in range(8)]
        assert begun.wait(20)
        queue.shut_down()
        assert [worker() for worker in workers] == ["told"] * 8


# -- done


def test_done_without_get_changes_nothing(clock: FakeClock) -> None:
    """kubernetes#79934, #141079: Done of a queued item queues it again, each time."""
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add("a")
    for _ in range(3):
        with pytest.raises(NotProcessing):
            queue.done("a")
    assert len(queue) == 1
    assert queue.get_batch(5, timeout=0) == ["a"]


# -- retries


def ready_within(queue: WorkQueue[Any], clock: FakeClock, seconds: float) -> int:
    clock.advance(seconds)
    return len(queue)


def test_an_item_that_fails_does_not_wait_for_the_failures_of_others(clock: FakeClock) -> None:
    """controller-runtime#1594, kubernetes#104554: the bucket of the default limiter lets the last of 10,000 wait for a
    quarter of an hour, and is emptied by items that were going to wait longer anyway."""
    queue: WorkQueue[int] = WorkQueue(clock=clock)
    for item in range(10_000):
        queue.add_rate_limited(item)
    assert ready_within(queue, clock, 0.005) == 10_000


def test_a_bucket_rate_limiter_spaces_items_evenly(clock: FakeClock) -> None:
    """controller-runtime#1594: who wants a bucket gets one. As upstream, each rate limited add takes a token of it."""
    queue: WorkQueue[int] = WorkQueue(rate_limiter=BucketRateLimiter(8, 1, clock=clock), clock=clock)
    for item in range(4):
        queue.add_rate_limited(item)
    assert [ready_within(queue, clock, seconds) for seconds in (0, 0.125, 0.125, 0.125)] == [1, 2, 3, 4]


def test_add_after_neither_counts_nor_forgets_failures(clock: FakeClock) -> None:
    """controller-runtime#392, #755: coming back later is neither a failure nor a success: who succeeded must forget."""
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    for _ in range(3):
        queue.add_rate_limited("a")
        queue.cancel("a")
    queue.add_after("a", 10)
    assert queue.num_requeues("a") == 3
    queue.forget("a")
    assert queue.num_requeues("a") == 0
    assert ready_within(queue, clock, 10) == 1  # forget did not touch the delayed add


def test_an_add_does_not_wait_for_the_backoff_and_keeps_the_count(clock: FakeClock) -> None:
    """kubernetes#75577, cert-manager#7455: an event waits for the backoff of earlier failures. `add` does not."""
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    for _ in range(15):
        queue.add_rate_limited("a")
        queue.cancel("a")
    queue.add_rate_limited("a")  # in 164 s
    queue.add("a")
    assert queue.get(timeout=0) == "a"
    assert queue.num_requeues("a") == 16


def test_cancel_lets_a_delayed_add_be_replaced_by_a_later_one(clock: FakeClock) -> None:
    """client-go#131, #1104, kubernetes#113607: a delayed add cannot be taken back, nor replaced by a later one."""
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add_after("a", 5)
    queue.add_after("a", 600)
    assert ready_within(queue, clock, 5) == 1
    queue.done(queue.get())
    queue.add_after("a", 5)
    assert queue.cancel("a") is True
    queue.add_after("a", 600)
    assert ready_within(queue, clock, 599) == 0
    assert ready_within(queue, clock, 1) == 1


# -- priorities


def test_items_of_the_initial_list_run_although_the_queue_is_never_empty(clock: FakeClock) -> None:
    """controller-runtime#3496, miroir#122: three items of priority -100 are never reached, because 101 others come back
    every 30 seconds and the worker cannot keep up."""
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    for number in range(3):
        queue.add(f"listed {number}", priority=-100)
    for number in range(101):
        queue.add(f"polled {number}")
    seen = []
    while len(seen) < 200:
        item = queue.get(timeout=0)
        seen.append(item)
        clock.advance(1)
        if item.startswith("polled"):
            queue.add_after(item, 30)
        queue.done(item)
    assert {f"listed {number}" for number in range(3)} <= set(seen[:60])


def test_depth_is_one_time_series_for_all_priorities() -> None:
    """controller-runtime#3396: a time series for each priority there ever was."""
    provider = PrometheusQueueMetrics()
    queue: WorkQueue[int] = WorkQueue("q", metrics=provider)
    for number in range(1000):
        queue.add(number, priority=number)
    samples = [sample for family in provider.registry.collect() for sample in family.samples]
    assert [sample.value for sample in samples if sample.name == "workqueue_depth"] == [1000]
