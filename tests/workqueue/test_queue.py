"""`WorkQueue` from the outside: blocking, waking, shutting down, retrying."""

import threading
import weakref
from collections.abc import Hashable
from queue import SimpleQueue

import pytest

from tests.support.waiting import eventually
from tests.workqueue.background import Background
from workqueue import (
    GetTimeout,
    ItemExponentialFailureRateLimiter,
    MonotonicClock,
    NotProcessing,
    ShutDown,
    UnknownItem,
    WorkQueue,
    WorkQueueError,
    default_controller_rate_limiter,
)
from workqueue.testing import FakeClock

LONG = 20.0


def test_get_polls_with_a_timeout_of_zero() -> None:
    queue: WorkQueue[str] = WorkQueue("q")
    with pytest.raises(GetTimeout, match="'q'"):
        queue.get(timeout=0)
    with pytest.raises(TimeoutError):
        queue.get(timeout=-1)
    queue.add("a")
    assert queue.get(timeout=0) == "a"


def test_get_blocks_until_something_is_added(background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue()
    result = background.start(queue.get)
    queue.add("a")
    assert result() == "a"


def test_get_times_out_on_the_clock_of_the_queue(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    result = background.start(lambda: queue.get(timeout=5))
    clock.wait_for_sleepers(1)
    clock.advance(5)
    with pytest.raises(GetTimeout):
        result()


def test_get_returns_a_delayed_item_as_soon_as_it_is_due(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add_after("a", 3)
    result = background.start(queue.get)
    clock.wait_for_sleepers(1)
    assert len(queue) == 0
    clock.advance(3)
    assert result() == "a"


def test_a_sooner_delay_wakes_a_waiting_getter(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add_after("later", 10)
    result = background.start(queue.get)
    clock.wait_for_sleepers(1)
    queue.add_after("sooner", 2)
    clock.advance(2)
    assert result() == "sooner"


class PollingClock(MonotonicClock):
    """Never wakes a thread that waits without a timeout. `FakeClock.advance` does, which hides a lost wake-up."""

    def __init__(self) -> None:
        self.time = 0.0
        self.waiters: set[threading.Thread] = set()

    def now(self) -> float:
        return self.time

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        self.waiters.add(threading.current_thread())
        return condition.wait(None if timeout is None else 0.001)


@pytest.mark.parametrize("delays", [(1, 2, 3), (1, 1, 1)], ids=["due in turn", "due at once"])
def test_a_getter_that_takes_a_delayed_item_wakes_the_next(delays: tuple[int, ...], background: Background) -> None:
    clock = PollingClock()
    queue: WorkQueue[int] = WorkQueue(clock=clock)
    taken: SimpleQueue[int] = SimpleQueue()
    for item, delay in enumerate(delays):
        queue.add_after(item, delay)
    for _ in delays:
        background.start(lambda: taken.put(queue.get()))
    eventually(lambda: len(clock.waiters) == len(delays))
    for delay in delays:
        clock.time = delay
        assert delays[taken.get(timeout=LONG)] == delay


def test_a_getter_that_times_out_leaves_a_delayed_item_to_the_next(background: Background) -> None:
    clock = PollingClock()
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add_after("a", 9)
    impatient = background.start(lambda: queue.get(timeout=4))
    eventually(lambda: len(clock.waiters) == 1)
    patient = background.start(queue.get)
    eventually(lambda: len(clock.waiters) == 2)
    clock.time = 4
    with pytest.raises(GetTimeout):
        impatient()
    clock.time = 9
    assert patient() == "a"


def test_get_batch_blocks_for_the_first_item_and_never_for_more(background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue()
    result = background.start(lambda: queue.get_batch(10))
    queue.add("a")
    assert result() == ["a"]


def test_get_batch_that_had_to_wait_fills_its_limit(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[int] = WorkQueue(clock=clock)
    for item in range(4):
        queue.add_after(item, 1)
    result = background.start(lambda: queue.get_batch(3))
    clock.wait_for_sleepers(1)
    clock.advance(1)
    assert result() == [0, 1, 2]


def test_get_batch_gives_the_order_of_get_up_to_its_limit() -> None:
    queue: WorkQueue[str] = WorkQueue()
    for item, priority in (("low", -1), ("a", 0), ("b", 0), ("high", 1)):
        queue.add(item, priority=priority)
    assert queue.get_batch(3) == ["high", "a", "b"]
    assert queue.statistics().processing == 3
    with pytest.raises(ValueError, match="limit"):
        queue.get_batch(0)
    with pytest.raises(TypeError):
        queue.get_batch(1.5)  # type: ignore[arg-type]
    assert queue.get_batch(3) == ["low"]
    with pytest.raises(GetTimeout):
        queue.get_batch(3, timeout=0)


def test_done_raises_for_an_item_that_is_not_in_process() -> None:
    queue: WorkQueue[str] = WorkQueue("q")
    queue.add("a")
    with pytest.raises(NotProcessing, match="work queue 'q': item 'a' is not being processed") as caught:
        queue.done("a")
    assert caught.value.item == "a"
    assert isinstance(caught.value, ValueError)
    assert queue.get() == "a"
    queue.done("a")
    with pytest.raises(NotProcessing):
        queue.done("a")


def test_processing_calls_done_however_the_block_ends() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("a")
    with queue.processing() as item:
        assert item == "a"
        assert queue.statistics().processing == 1
    queue.add("a")
    with pytest.raises(RuntimeError), queue.processing(timeout=0):
        raise RuntimeError
    assert queue.statistics().processing == 0
    with pytest.raises(GetTimeout), queue.processing(timeout=0):
        pytest.fail("there was nothing to process")


def test_priority_returns_that_of_the_current_run_or_else_the_queued_one() -> None:
    queue: WorkQueue[str] = WorkQueue("q")
    queue.add("a", priority=3)
    assert queue.priority("a") == 3
    queue.get()
    queue.add("a", priority=9)
    assert queue.priority("a") == 3
    queue.done("a")
    assert queue.priority("a") == 9
    with pytest.raises(UnknownItem) as caught:
        queue.priority("b")
    assert str(caught.value) == "work queue 'q': item 'b' is neither queued nor being processed"
    assert isinstance(caught.value, KeyError)
    assert isinstance(caught.value, WorkQueueError)


def test_ready_since_is_when_the_item_began_to_wait_for_its_current_worker(clock: FakeClock) -> None:
    queue, start = WorkQueue[str](clock=clock), clock.now()
    queue.add_after("a", 5)
    clock.advance(8)
    assert queue.ready_since("a") is None
    with queue.processing():
        queue.add("a")
        clock.advance(2)
        assert queue.ready_since("a") == start + 5
    clock.advance(1)
    with queue.processing():
        assert queue.ready_since("a") == start + 10


def test_a_retry_keeps_its_priority(clock: FakeClock) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add("a", priority=-100)
    with queue.processing() as item:
        queue.add_rate_limited(item)
    clock.advance(1)
    assert queue.priority("a") == -100


@pytest.mark.parametrize(("max_priority_age", "aged"), [(0, 4), (None, 0)])
def test_max_priority_age_sets_when_items_age(max_priority_age: float | None, aged: int, clock: FakeClock) -> None:
    queue: WorkQueue[int] = WorkQueue(clock=clock, max_priority_age=max_priority_age)
    for item in range(10):
        queue.add(item, priority=item)
    clock.advance(60)
    queue.get_batch(10)
    assert queue.statistics().aged == aged


def test_a_cancelled_delay_does_not_hold_up_the_next_ones(clock: FakeClock) -> None:
    queue: WorkQueue[int] = WorkQueue(clock=clock)
    for item in range(1, 6):
        queue.add_after(item, item)
    queue.cancel(1)
    queue.cancel(3)
    clock.advance(5)
    assert queue.get_batch(5, timeout=0) == [2, 4, 5]
    assert queue.statistics().cancelled == 2


def test_equal_items_are_deduplicated() -> None:
    queue: WorkQueue[Hashable] = WorkQueue("q")
    queue.add(("ns", "name"))
    queue.add(("ns", "name"))
    assert len(queue) == 1


# -- retries


def test_add_rate_limited_waits_for_the_limiters_delay(clock: FakeClock) -> None:
    queue: WorkQueue[str] = WorkQueue(rate_limiter=ItemExponentialFailureRateLimiter(1, 100, clock=clock), clock=clock)
    for failures, delay in enumerate((1, 2, 4, 8)):
        assert queue.num_requeues("a") == failures
        queue.add_rate_limited("a")
        clock.advance(delay - 0.5)
        assert len(queue) == 0
        clock.advance(0.5)
        assert len(queue) == 1
        queue.done(queue.get())
    queue.forget("a")
    assert queue.num_requeues("a") == 0
    assert queue.statistics().retries == 4


def test_the_default_limiter_is_per_item_exponential_from_5_ms(clock: FakeClock) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add_rate_limited("a")
    clock.advance(0.004)
    assert len(queue) == 0
    clock.advance(0.001)
    assert len(queue) == 1


def test_a_queue_of_strings_accepts_the_default_controller_rate_limiter(clock: FakeClock) -> None:
    queue: WorkQueue[str] = WorkQueue(rate_limiter=default_controller_rate_limiter(clock=clock), clock=clock)
    queue.add_rate_limited("a")
    assert queue.num_requeues("a") == 1


def test_failures_of_an_item_that_is_queued_or_in_process_are_never_dropped(clock: FakeClock) -> None:
    limiter: ItemExponentialFailureRateLimiter[str] = ItemExponentialFailureRateLimiter(1, 10, clock=clock)
    queue: WorkQueue[str] = WorkQueue(rate_limiter=limiter, clock=clock)
    for item in ("waiting", "ready", "running", "idle"):
        limiter.when(item)
    queue.add("running")
    queue.get()
    queue.add("ready")
    queue.add_after("waiting", 1000)
    clock.advance(21)
    for index in range(8):
        limiter.when(f"other {index}")
    assert [queue.num_requeues(item) for item in ("waiting", "ready", "running", "idle")] == [1, 1, 1, 0]


def test_a_limiter_does_not_keep_its_queue_alive(clock: FakeClock) -> None:
    limiter: ItemExponentialFailureRateLimiter[str] = ItemExponentialFailureRateLimiter(1, 10, clock=clock)
    queue: WorkQueue[str] = WorkQueue(rate_limiter=limiter, clock=clock)
    queue.add("a")
    limiter.when("a")
    del queue
    clock.advance(30)
    limiter.when("b")
    assert limiter.num_requeues("a") == 0


def test_a_limiter_does_not_collect_the_queues_that_are_gone(clock: FakeClock) -> None:
    limiter: ItemExponentialFailureRateLimiter[str] = ItemExponentialFailureRateLimiter(1, 10, clock=clock)
    for _ in range(100):
        WorkQueue(rate_limiter=limiter, clock=clock)
    assert len(limiter._failures._users) <= 1


def test_a_getter_is_notified_once_for_many_adds(background: Background) -> None:
    queue: WorkQueue[int] = WorkQueue()
    told: list[int] = []
    notify = queue._available.notify

    def counting(n: int = 1) -> None:
        told.append(n)
        notify(n)

    queue._available.notify = counting  # type: ignore[method-assign]
    results = [background.start(queue.get) for _ in range(2)]
    while queue._getters < 2:
        threading.Event().wait(0.001)
    with queue._lock:  # so that nobody told gets away before we are through
        for item in range(50):
            if queue._core.add(item, None, 0) and queue._getters:
                queue._wake_getter()
    assert len(told) == 2
    assert sorted(result() for result in results) == [0, 1]


# -- the end


def test_shut_down_hands_out_ready_items_and_then_raises() -> None:
    queue: WorkQueue[str] = WorkQueue("q")
    queue.add("a")
    queue.add_after("late", 100)
    queue.shut_down()
    queue.shut_down()
    assert queue.shutting_down
    queue.add("never")
    queue.add_rate_limited("never")
    assert queue.get() == "a"
    with pytest.raises(ShutDown, match="'q'"):
        queue.get()
    with pytest.raises(ShutDown):
        queue.get_batch(3)
    assert queue.statistics().dropped == 3
    assert queue.num_requeues("never") == 0


def test_shut_down_wakes_all_getters(background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add_after("late", 100)
    results = [background.start(queue.get) for _ in range(4)]
    queue.shut_down()
    for result in results:
        with pytest.raises(ShutDown):
            result()


def test_a_rerun_is_handed_out_after_shutdown_once_done_is_called() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("a")
    queue.get()
    queue.add("a")
    queue.shut_down()
    with pytest.raises(ShutDown):
        queue.get()
    queue.done("a")
    assert queue.get() == "a"
    queue.done("a")
    with pytest.raises(ShutDown):
        queue.get()


def test_drain_returns_true_when_everything_ready_and_in_process_is_done(background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("running")
    queue.get()
    queue.add("ready")
    drained = background.start(queue.shut_down_with_drain)
    while not queue.shutting_down:
        threading.Event().wait(0.001)
    queue.done("running")
    assert queue.get() == "ready"
    assert background.threads[0].is_alive()
    queue.done("ready")
    assert drained() is True


def test_drain_waits_for_a_rerun(background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("a")
    queue.get()
    queue.add("a")
    drained = background.start(queue.shut_down_with_drain)
    while not queue.shutting_down:
        threading.Event().wait(0.001)
    queue.done("a")
    assert queue.get() == "a"
    assert background.threads[0].is_alive()
    queue.done("a")
    assert drained() is True


def test_drain_returns_false_on_timeout_and_can_be_called_again(background: Background) -> None:
    clock = FakeClock(100)  # at 0, a deadline and a timeout are the same number
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add("a")
    queue.get()
    assert queue.shut_down_with_drain(timeout=0) is False
    drained = background.start(lambda: queue.shut_down_with_drain(timeout=3))
    clock.wait_for_sleepers(1)
    clock.advance(3)
    assert drained() is False
    queue.done("a")
    assert queue.shut_down_with_drain(timeout=0) is True


def test_a_later_shut_down_ends_a_drain(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add("a")
    queue.get()
    drained = background.start(lambda: queue.shut_down_with_drain(timeout=1000))
    clock.wait_for_sleepers(1)
    queue.shut_down()
    assert drained() is False


def test_cancel_of_the_last_item_ends_a_drain(clock: FakeClock, background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue(clock=clock)
    queue.add("a")
    drained = background.start(lambda: queue.shut_down_with_drain(timeout=1000))
    clock.wait_for_sleepers(1)
    assert queue.cancel("a")
    assert drained() is True


def test_drain_of_an_idle_queue_returns_at_once_and_drops_delayed_items() -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add_after("a", 100)
    assert queue.shut_down_with_drain() is True
    assert queue.statistics().dropped == 1


def test_two_drains_both_return(background: Background) -> None:
    queue: WorkQueue[str] = WorkQueue()
    queue.add("a")
    queue.get()
    drains = [background.start(queue.shut_down_with_drain) for _ in range(2)]
    while not queue.shutting_down:
        threading.Event().wait(0.001)
    queue.done("a")
    assert [drain() for drain in drains] == [True, True]


def test_the_queue_keeps_no_item_it_has_handed_out() -> None:
    class Item:
        pass

    queue: WorkQueue[Item] = WorkQueue()
    item = Item()
    reference = weakref.ref(item)
    queue.add(item)
    queue.done(queue.get())
    del item
    assert reference() is None


@pytest.mark.usefixtures("hectic")
def test_stress_no_item_is_lost_doubled_or_run_twice_at_once() -> None:
    queue: WorkQueue[int] = WorkQueue("stress", clock=MonotonicClock())
    running: set[int] = set()
    last_seen: dict[int, int] = {}
    version = dict.fromkeys(range(50), 0)
    trouble: list[str] = []
    guard = threading.Lock()

    def produce(seed: int) -> None:
        for step in range(2000):
            item = (seed * 7 + step * 13) % 50
            with guard:
                version[item] += 1
            if step % 3 == 0:
                queue.add_after(item, (step % 5) / 10000, priority=step % 4)
            else:
                queue.add(item, priority=step % 4)

    def consume(batch: bool) -> None:
        while True:
            try:
                items = queue.get_batch(3) if batch else [queue.get()]
            except ShutDown:
                return
            for item in items:
                with guard:
                    if item in running:
                        trouble.append(f"{item} runs twice at once")
                    running.add(item)
                    last_seen[item] = version[item]
            for item in items:
                with guard:
                    running.discard(item)
                queue.done(item)

    consumers = [threading.Thread(target=consume, args=(index == 0,)) for index in range(5)]
    producers = [threading.Thread(target=produce, args=(seed,)) for seed in range(5)]
    for thread in consumers + producers:
        thread.start()
    for thread in producers:
        thread.join()
    while queue.statistics().waiting:  # a drain would drop these
        threading.Event().wait(0.001)
    assert queue.shut_down_with_drain(timeout=LONG)
    for thread in consumers:
        thread.join(LONG)
        assert not thread.is_alive()
    assert not trouble
    assert last_seen == version  # the last add of each item was seen by a run that began after it
    seen = queue.statistics()
    assert seen.adds == seen.gets
    assert (seen.ready, seen.waiting, seen.processing, seen.pending) == (0, 0, 0, 0)
    assert (queue._getters, queue._woken) == (0, 0)  # or adds would notify nobody for ever
