"""Adapters that let `queue_machine` test a `WorkQueue`, an `AsyncWorkQueue`, or a queue with the same interface.

Each adapter gives its queue a fake clock, metrics, and a rate limiter whose delays start at one second.
"""

import asyncio
from collections.abc import Callable, Coroutine, Hashable, Mapping
from dataclasses import asdict
from typing import Any

from workqueue.aio import AsyncWorkQueue
from workqueue.errors import GetTimeout, NotProcessing, ShutDown, UnknownItem
from workqueue.metrics import PrometheusQueueMetrics
from workqueue.queue import WorkQueue
from workqueue.rate_limiters import ItemExponentialFailureRateLimiter
from workqueue.testing.adapter import QueueAdapter
from workqueue.testing.clock import FakeClock
from workqueue.testing.waiting import ThreadCall, WatchedClock

NAME = "machine"
METRICS = (
    "workqueue_depth",
    "workqueue_adds_total",
    "workqueue_retries_total",
    "workqueue_queue_duration_seconds_count",
    "workqueue_queue_duration_seconds_sum",
    "workqueue_work_duration_seconds_count",
    "workqueue_work_duration_seconds_sum",
    "workqueue_unfinished_work_seconds",
    "workqueue_longest_running_processor_seconds",
)


ROUNDS = 20
"""How many event loop iterations to run, so that every runnable task gets its turn."""


class CommonAdapter(QueueAdapter):
    """Base of the adapters for `WorkQueue` and `AsyncWorkQueue`. It has their settings and non-blocking methods."""

    queue: Any

    def __init__(
        self,
        make: Callable[..., Any],
        clock: FakeClock,
        max_priority_age: float | None,
        flow: Callable[[int], Hashable] | None,
    ) -> None:
        self.clock = clock
        self._provider = PrometheusQueueMetrics()
        self.queue = make(
            NAME,
            clock=clock,
            metrics=self._provider,
            max_priority_age=max_priority_age,
            flow=flow,
            rate_limiter=ItemExponentialFailureRateLimiter(1.0, 1000.0, clock=clock),
        )

    def add(self, item: int, priority: int | None) -> None:
        self.queue.add(item, priority=priority)

    def add_after(self, item: int, delay: float, priority: int | None) -> None:
        self.queue.add_after(item, delay, priority=priority)

    def add_rate_limited(self, item: int, priority: int | None) -> None:
        self.queue.add_rate_limited(item, priority=priority)

    def forget(self, item: int) -> None:
        self.queue.forget(item)

    def num_requeues(self, item: int) -> int:
        count: int = self.queue.num_requeues(item)
        return count

    def priority(self, item: int) -> int | None:
        try:
            priority: int = self.queue.priority(item)
        except UnknownItem:
            return None
        return priority

    def cancel(self, item: int) -> bool:
        cancelled: bool = self.queue.cancel(item)
        return cancelled

    def done(self, item: int) -> bool:
        try:
            self.queue.done(item)
        except NotProcessing:
            return False
        return True

    def shut_down(self) -> None:
        self.queue.shut_down()

    def advance(self, seconds: float) -> None:
        self.clock.advance(seconds)

    def numbers(self) -> Mapping[str, float]:
        """Return the queue's length, its statistics and all of its metrics."""
        scraped = (sample for metric in self._provider.registry.collect() for sample in metric.samples)
        metrics = {sample.name: sample.value for sample in scraped if sample.name in METRICS}
        return {**asdict(self.queue.statistics()), "ready": len(self.queue), **metrics}


class WorkQueueAdapter(CommonAdapter):
    """Adapter for a `WorkQueue`, or for a compatible queue that `make` creates.

    Waiting calls run on their own threads, which end after `close`.

    :param make: a class or factory with the parameters of `WorkQueue`
    :param max_priority_age: seconds, passed to the queue; give `queue_machine` the same value
    :param flow: returns an item's flow, passed to the queue; give `queue_machine` the same function
    """

    queue: WorkQueue[int]

    def __init__(
        self,
        make: Callable[..., WorkQueue[int]] = WorkQueue,
        *,
        max_priority_age: float | None = None,
        flow: Callable[[int], Hashable] | None = None,
    ) -> None:
        clock = WatchedClock()
        super().__init__(make, clock, max_priority_age, flow)
        self.clock: WatchedClock = clock

    def get(self, limit: int) -> list[int] | None:
        return self._get(limit, 0.0)

    def _get(self, limit: int, timeout: float | None) -> list[int] | None:
        try:
            return [self.queue.get(timeout)] if limit == 1 else self.queue.get_batch(limit, timeout)
        except GetTimeout:
            return []
        except ShutDown:
            return None

    def start_get(self, limit: int, timeout: float | None) -> ThreadCall[list[int] | None]:
        return ThreadCall(self.clock, lambda: self._get(limit, timeout))

    def start_drain(self, timeout: float | None) -> ThreadCall[bool]:
        return ThreadCall(self.clock, lambda: self.queue.shut_down_with_drain(timeout))

    def close(self) -> None:
        self.queue.shut_down()


class TaskCall[T]:
    """A `Call` that runs as a task of `loop`.

    The event loop runs only while a method of this class is executing. The constructor returns as soon as the task is
    waiting or has finished.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> None:
        self._loop = loop
        self._task = loop.create_task(work)
        self.finished(0)

    def finished(self, timeout: float) -> bool:
        """See `Call.finished`."""
        self._loop.run_until_complete(self._settle(timeout))
        return self._task.done()

    async def _settle(self, timeout: float) -> None:
        for _ in range(ROUNDS):
            await asyncio.sleep(0)
        if timeout > 0 and not self._task.done():
            await asyncio.wait([self._task], timeout=timeout)

    def result(self) -> T:
        """See `Call.result`."""
        return self._task.result()


class AsyncWorkQueueAdapter(CommonAdapter):
    """Adapter for an `AsyncWorkQueue`, or for a compatible queue that `make` creates.

    The adapter has its own event loop. The loop runs in the calling thread, and only during a call of the adapter.

    :param make: a class or factory with the parameters of `AsyncWorkQueue`
    :param max_priority_age: seconds, passed to the queue; give `queue_machine` the same value
    :param flow: returns an item's flow, passed to the queue; give `queue_machine` the same function
    """

    queue: AsyncWorkQueue[int]

    def __init__(
        self,
        make: Callable[..., AsyncWorkQueue[int]] = AsyncWorkQueue,
        *,
        max_priority_age: float | None = None,
        flow: Callable[[int], Hashable] | None = None,
    ) -> None:
        super().__init__(make, FakeClock(), max_priority_age, flow)
        self._loop = asyncio.new_event_loop()

    def get(self, limit: int) -> list[int] | None:
        return self._loop.run_until_complete(self._get(limit, 0.0))

    async def _get(self, limit: int, timeout: float | None) -> list[int] | None:
        try:
            return [await self.queue.get(timeout)] if limit == 1 else await self.queue.get_batch(limit, timeout)
        except GetTimeout:
            return []
        except ShutDown:
            return None

    def start_get(self, limit: int, timeout: float | None) -> TaskCall[list[int] | None]:
        return TaskCall(self._loop, self._get(limit, timeout))

    def start_drain(self, timeout: float | None) -> TaskCall[bool]:
        return TaskCall(self._loop, self.queue.shut_down_with_drain(timeout))

    def close(self) -> None:
        self.queue.shut_down()
        self._loop.run_until_complete(_cancel_all())
        self._loop.close()


async def _cancel_all() -> None:
    left = asyncio.all_tasks() - {asyncio.current_task()}
    for task in left:
        task.cancel()
    await asyncio.gather(*left, return_exceptions=True)
