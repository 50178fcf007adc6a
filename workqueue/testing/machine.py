"""`queue_machine`: a Hypothesis state machine that compares any work queue with `QueueModel`.

Hypothesis runs random sequences of adds, gets, cancellations, blocking calls, shutdowns and clock changes on both the
queue and the model. If a sequence fails, Hypothesis shrinks it, and the `RuleBroken` error lists the shrunk sequence.
"""

import math
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass
from functools import cache
from typing import Any, ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from workqueue.core import AGEING_INTERVAL
from workqueue.testing.adapter import Call, QueueAdapter, QueueCapabilities, check_adapter
from workqueue.testing.model import QueueModel, exponential
from workqueue.testing.waiting import wait_until_finished

ITEMS = range(5)
WAITING_GETS = 3


def queue_machine(
    make_adapter: Callable[[], QueueAdapter],
    *,
    capabilities: QueueCapabilities | None = None,
    max_priority_age: float | None = None,
    flow: Callable[[int], Hashable] | None = None,
    retry_delay: Callable[[int], float] = exponential,
    call_timeout: float = 10.0,
) -> type[RuleBasedStateMachine]:
    """Return a state machine that fails with `RuleBroken` if the queue breaks a rule of `WorkQueue`.

    The state machine checks these rules:

    - An item is never handed out to two workers at once, and never without having been added.
    - An item that was added before shutdown is eventually handed out, unless it is cancelled or is not yet due at
      shutdown.
    - An item is queued at most once, even while it is being processed.
    - No item is handed out before it is due.
    - Items are handed out by priority and then in the order in which they became ready. As in `WorkQueue`, an item that
      has been ready for more than `max_priority_age` seconds sometimes comes first.
    - With `flow`, the flow that has used the least worker time is next within a priority.
    - A blocking call ends exactly when it should.
    - Each value that the adapter's `numbers()` returns is correct.

    Run the result like any Hypothesis state machine. Either call `run_state_machine_as_test(machine, settings=...)`, or
    define `TestMyQueue = machine.TestCase` for pytest and unittest, and set `TestMyQueue.settings`. The default of 100
    sequences of up to 50 steps finds most bugs. A wrong order of aged items can need several hundred sequences: use
    ``hypothesis.settings(max_examples=1000, deadline=None)``.

    :param make_adapter: a function or an adapter class that returns an adapter with a new, empty queue. It is called
        once for each sequence of steps that Hypothesis generates
    :param capabilities: the features that the queue supports; by default all features of `WorkQueue`
    :param max_priority_age: the queue's `max_priority_age` in seconds, or None if the queue orders strictly by
        priority. Choose a few seconds, so that items often reach that age
    :param flow: the queue's `flow` function, or None if the queue has no flows. The items are the ints from 0 to 4
    :param retry_delay: a function that takes an item's number of earlier failures, and returns the delay in seconds
        that the queue's rate limiter should choose. By default, the delay doubles from 1 s up to 1000 s
    :param call_timeout: how many real seconds to wait for a blocking call that is expected to end
    :raises TypeError: when the state machine first runs, if the adapter lacks a method that the capabilities need
    """
    given = QueueCapabilities() if capabilities is None else capabilities
    ages = max_priority_age if given.priorities and given.order else None
    settings = _Settings(make_adapter, given, ages, flow if given.order else None, retry_delay, call_timeout)

    class QueueMachine(_QueueMachine):
        settings_of_queue = settings

    return QueueMachine


class RuleBroken(AssertionError):
    """The queue broke a rule. The message names the rule, and lists the steps that led to the failure."""


@dataclass(frozen=True, slots=True)
class _Settings:
    make_adapter: Callable[[], QueueAdapter]
    capabilities: QueueCapabilities
    max_priority_age: float | None
    flow: Callable[[int], Hashable] | None
    retry_delay: Callable[[int], float]
    call_timeout: float

    @property
    def timed(self) -> bool:
        can = self.capabilities
        return can.delays or can.rate_limits or self.max_priority_age is not None or self.flow is not None


@dataclass(frozen=True, slots=True)
class _Get:
    """A call of `get` that is waiting for an item.

    The test cannot know which of several waiting calls the queue will give an item to. So it gives the same deadline to
    all calls that wait at the same time, which makes the calls interchangeable.
    """

    call: Call[list[int] | None]
    limit: int
    deadline: float


@dataclass(frozen=True, slots=True)
class _Drain:
    call: Call[bool]
    deadline: float


# -- Hypothesis strategies; `st.runner()` gives them access to the running state machine -------------------------------

NONE = st.none()
PRIORITIES = NONE | st.integers(-2, 2)
# Delays and clock steps are whole seconds, and timeouts end in .5. This keeps an item from becoming due at the very
# moment when a `get` times out, in which case both outcomes would be correct.
TIMEOUTS = NONE | st.sampled_from((0.5, 1.5, 2.5, 3.5, 4.5))


@cache
def _one_of(choices: tuple[Any, ...]) -> st.SearchStrategy[Any]:
    return st.sampled_from(choices)


def _from_machine(choose: Callable[[Any], st.SearchStrategy[Any]]) -> st.SearchStrategy[Any]:
    return st.runner().flatmap(choose)


def _timeouts_of_get(machine: _QueueMachine) -> st.SearchStrategy[float | None]:
    if machine.gets:
        deadline = machine.gets[0].deadline
        return st.just(None if deadline == math.inf else deadline - machine.model.now)
    return _timeouts(machine)


def _timeouts(machine: _QueueMachine) -> st.SearchStrategy[float | None]:
    return TIMEOUTS if machine.settings_of_queue.timed else NONE


def _seconds(machine: _QueueMachine) -> st.SearchStrategy[int]:
    """Draw how many whole seconds to advance the clock.

    The interesting times are those at which an item becomes due or reaches `max_priority_age`. The result often moves
    the clock exactly to such a time, or to one second before or after it.
    """
    model, ages = machine.model, machine.settings_of_queue.max_priority_age
    turns = [entry.due for entry in model.waiting().values()]
    turns += [entry.ready_at[0] + ages for entry in model.ready().values()] if ages is not None else []
    near = {whole + more for turn in turns if (whole := int(turn - model.now)) > 0 for more in (-1, 0, 1)}
    return _one_of((*sorted(near or {1, 2, 3, 4}), 40))


item_drawn = st.sampled_from(ITEMS)
priority_drawn = _from_machine(lambda self: PRIORITIES if self.can.priorities else NONE)
running_drawn = _from_machine(lambda self: _one_of(tuple(sorted(self.model.running))))
idle_drawn = _from_machine(lambda self: _one_of(tuple(sorted(set(ITEMS) - set(self.model.running)))))
limit_drawn = _from_machine(lambda self: _one_of((1, 2, 3, 4)) if self.can.batches else _one_of((1,)))


class _QueueMachine(RuleBasedStateMachine):
    settings_of_queue: ClassVar[_Settings]

    def __init__(self) -> None:
        super().__init__()
        settings = self.settings_of_queue
        self.can = settings.capabilities
        self.model = QueueModel(
            max_priority_age=settings.max_priority_age, flow=settings.flow, retry_delay=settings.retry_delay
        )
        self.gets: list[_Get] = []
        self.drains: list[_Drain] = []
        self.step_log: list[str] = []
        self.broken = False
        self.open_for = 0
        self.check_each_step = False
        self.queue = settings.make_adapter()
        check_adapter(self.queue, self.can, timed=settings.timed)

    @initialize(open_for=st.sampled_from((80, 40, 20, 0)), check_each_step=st.booleans())
    def begin(self, open_for: int, check_each_step: bool) -> None:
        """Choose how many steps must run before a shutdown, and whether to check `numbers()` after each step."""
        self.open_for, self.check_each_step = open_for, check_each_step

    # -- adding ------------------------------------------------------------------------------------------------------

    @rule(item=item_drawn, priority=priority_drawn)
    def add(self, item: int, priority: int | None) -> None:
        with self.step(f"add({item}{_priority_text(priority)})"):
            self.queue.add(item, priority)
            self.model.add(item, priority)

    @rule(items=st.lists(item_drawn, min_size=1, max_size=6), priority=priority_drawn)
    def add_several(self, items: list[int], priority: int | None) -> None:
        for item in items:
            self.add(item, priority)

    @precondition(lambda self: self.can.delays)
    @rule(item=item_drawn, delay=st.integers(-1, 5), priority=priority_drawn)
    def add_after(self, item: int, delay: int, priority: int | None) -> None:
        with self.step(f"add_after({item}, {delay}{_priority_text(priority)})"):
            self.queue.add_after(item, delay, priority)
            self.model.add_after(item, delay, priority)

    @precondition(lambda self: self.can.rate_limits)
    @rule(item=item_drawn, priority=priority_drawn)
    def add_rate_limited(self, item: int, priority: int | None) -> None:
        with self.step(f"add_rate_limited({item}{_priority_text(priority)})"):
            self.queue.add_rate_limited(item, priority)
            self.model.add_rate_limited(item, priority)
            self.check_requeues(item)

    @precondition(lambda self: self.can.rate_limits)
    @rule(item=item_drawn)
    def forget(self, item: int) -> None:
        with self.step(f"forget({item})"):
            self.queue.forget(item)
            self.model.forget(item)
            self.check_requeues(item)

    @precondition(lambda self: self.can.cancel)
    @rule(item=item_drawn)
    def cancel(self, item: int) -> None:
        with self.step(f"cancel({item})"):
            self.compare(f"cancel({item})", self.queue.cancel(item), self.model.cancel(item))

    # -- processing --------------------------------------------------------------------------------------------------

    @rule(limit=limit_drawn)
    def get(self, limit: int) -> None:
        with self.step(f"get({limit})"):
            self.take(limit)

    @precondition(lambda self: self.settings_of_queue.max_priority_age is not None and self.model.ready())
    @rule(item=item_drawn, seconds=_from_machine(_seconds), count=st.integers(1, 2 * AGEING_INTERVAL))
    def flood(self, item: int, seconds: int, count: int) -> None:
        """Repeatedly add and process a high-priority item, to check that `max_priority_age` keeps others from starving.

        The clock is first advanced by `seconds`, so that the items that are already ready grow older.
        """
        self.advance(seconds)
        for _ in range(count):
            self.add(item, 3)
            self.get_and_finish(1)

    @rule(count=st.integers(1, 4))
    def get_and_finish(self, count: int) -> None:
        """Call get and done `count` times."""
        with self.step(f"{count} times get(1), done"):
            for _ in range(count):
                for item in self.take(1):
                    self.finish(item)

    def take(self, limit: int) -> list[int]:
        items = self.queue.get(limit)
        self.step_log[-1] += f" -> {items}"
        if items is None or not items:
            expected: list[int] | None = None if self.model.shutting_down else []
            if self.model.ready():
                self.fail(f"get({limit}) returned {items}, although {self.model.next()} is ready")
            self.compare(f"get({limit}) without ready items", items, expected)
            return []
        if len(items) != min(limit, len(self.model.ready())) and not self.model.running.keys() & set(items):
            self.fail(f"get({limit}) returned {items}, but the ready items are {sorted(self.model.ready())}")
        for item in items:
            self.check_hand_out(item, {self.model.next()})
            self.model.take(item)
        return items

    def check_hand_out(self, item: int, first: set[int | None]) -> None:
        """Check that the queue was allowed to hand out `item`. `first` has the items that the model expects next."""
        model = self.model
        if item in model.running:
            self.fail(f"{item} was handed out to two workers at once")
        if item not in model.queued:
            self.fail(f"{item} was handed out without having been added")
        if item not in model.ready():
            self.fail(f"{item} was handed out early: it is due at t={model.queued[item].due:g}")
        if self.can.order and item not in first:
            self.fail(f"{item} was handed out before {sorted(first, key=str)}")

    @precondition(lambda self: self.model.running)
    @rule(item=running_drawn)
    def done(self, item: int) -> None:
        with self.step(f"done({item})"):
            self.finish(item)

    def finish(self, item: int) -> None:
        self.compare(f"done({item}) for an item in process", self.queue.done(item), True)
        self.model.done(item)

    @precondition(lambda self: self.can.misuse and len(self.model.running) < len(ITEMS))
    @rule(item=idle_drawn)
    def done_of_item_not_in_process(self, item: int) -> None:
        with self.step(f"done({item})"):
            self.compare(f"done({item}) for an item not in process", self.queue.done(item), False)

    # -- waiting calls -----------------------------------------------------------------------------------------------

    @precondition(lambda self: self.can.blocking and len(self.gets) < WAITING_GETS and not self.waits_for_batch())
    @rule(timeout=_from_machine(_timeouts_of_get))
    def start_get(self, timeout: float | None) -> None:
        with self.step(f"start_get(1{_timeout_text(timeout)})"):
            self.gets.append(_Get(self.queue.start_get(1, timeout), 1, self.deadline(timeout)))

    @precondition(lambda self: self.can.blocking and self.can.batches and not self.gets)
    @rule(limit=st.integers(2, 4), timeout=_from_machine(_timeouts))
    def start_get_batch(self, limit: int, timeout: float | None) -> None:
        with self.step(f"start_get({limit}{_timeout_text(timeout)})"):
            self.gets.append(_Get(self.queue.start_get(limit, timeout), limit, self.deadline(timeout)))

    @precondition(lambda self: self.can.drain and self.may_shut_down())
    @rule(timeout=_from_machine(_timeouts))
    def start_drain(self, timeout: float | None) -> None:
        with self.step(f"start_drain({'' if timeout is None else timeout})"):
            self.drains.append(_Drain(self.queue.start_drain(timeout), self.deadline(timeout)))
            self.model.shut_down()

    def deadline(self, timeout: float | None) -> float:
        return math.inf if timeout is None else self.model.now + timeout

    def waits_for_batch(self) -> bool:
        return any(get.limit > 1 for get in self.gets)

    # -- time and shutdown -------------------------------------------------------------------------------------------

    @precondition(lambda self: self.settings_of_queue.timed)
    @rule(seconds=_from_machine(_seconds))
    def advance(self, seconds: int) -> None:
        until = self.model.now + seconds
        waiting: Sequence[_Get | _Drain] = [*self.gets, *self.drains]
        # Advance the clock in steps, and stop at the deadline of each waiting call. With one large step, we could not
        # tell whether an item became ready before or after a call timed out.
        stops = {min(call.deadline, until) for call in waiting} | {until}
        for stop in sorted(stops):
            step = stop - self.model.now
            with self.step(f"advance({step:g})"):
                self.queue.advance(step)
                self.model.advance(step)

    def may_shut_down(self) -> bool:
        return len(self.step_log) >= self.open_for

    @precondition(may_shut_down)
    @rule()
    def shut_down(self) -> None:
        with self.step("shut_down()"):
            self.queue.shut_down()
            self.model.shut_down()
            self.check_drains(ended=True)

    def teardown(self) -> None:
        """Unless the test has failed, process the remaining items, and check that none is lost and no call hangs."""
        try:
            if not self.broken:
                self.process_remaining()
                self.shut_down()
                while self.model.queued or self.model.running:
                    self.process_remaining()
                self.check_state()
                self.get(1)
        finally:
            self.queue.close()

    def process_remaining(self) -> None:
        for item in sorted(self.model.running):
            self.done(item)
        while self.model.ready():
            self.get_and_finish(1)

    # -- checking ----------------------------------------------------------------------------------------------------

    @rule()
    def check_state(self) -> None:
        """Compare the queue's statistics and the priorities of its items with the model."""
        with self.step("check_state()", quiet=True):
            self.check_numbers()
            for item in ITEMS if self.can.priorities else ():
                self.compare(f"priority({item})", self.queue.priority(item), self.model.priority(item))

    def check_numbers(self) -> None:
        expected = self.model.numbers()
        for name, value in self.queue.numbers().items():
            if name not in expected:
                raise TypeError(f"numbers() returned an unknown name: {name!r}; expected {', '.join(expected)}")
            if not math.isclose(value, expected[name], abs_tol=1e-9) and (name != "aged" or self.can.order):
                self.fail(f"{name} is {value:g}, expected {expected[name]:g}")

    def check_requeues(self, item: int) -> None:
        self.compare(f"num_requeues({item})", self.queue.num_requeues(item), self.model.num_requeues(item))

    def check_gets(self) -> None:
        """Check the waiting calls of `get`.

        If items are ready, the waiting calls must have received them. A call that received no item must still be
        waiting, unless it timed out or the queue was shut down.
        """
        if not self.gets:
            return
        model, (limit, deadline) = self.model, (self.gets[0].limit, self.gets[0].deadline)
        served = min(len(model.ready()), len(self.gets))
        over = model.shutting_down or model.now >= deadline
        ended = self.wait_for_calls([get.call for get in self.gets], len(self.gets) if over else served)
        self.gets = [get for get in self.gets if get.call not in ended]
        results = [call.result() for call in ended]
        items = [item for result in results for item in result or ()]
        if items:
            self.step_log[-1] += f"; get -> {items}"
        first = self.expected_items(limit * served)
        for item, count in Counter(items).items():
            self.check_hand_out(item, set(first))
            if count > 1:
                self.fail(f"{item} was handed out to {count} workers at once")
        if len(items) != len(first):
            self.fail(f"the waiting calls of get returned {items}, expected {first}")
        empty = [result for result in results if not result]
        self.compare("get without ready items", empty, [None if model.shutting_down else []] * (len(ended) - served))
        if not over and len(ended) != served:
            self.fail(f"{len(ended)} waiting calls of get ended, expected {served}")
        for item in first if self.can.order else items:
            model.take(item)

    def expected_items(self, count: int) -> list[int]:
        """Return the next `count` items that have to be handed out."""
        if count == 0:
            return []
        model = deepcopy(self.model)
        items: list[int] = []
        while len(items) < count and (item := model.next()) is not None:
            model.take(item)
            items.append(item)
        return items

    def check_drains(self, *, ended: bool = False) -> None:
        """Check that `shut_down_with_drain` returns only when all items are done, on timeout, or after `shut_down`.

        :param ended: True if `shut_down` was just called
        """
        for drain in list(self.drains):
            over = self.model.idle or ended or self.model.now >= drain.deadline
            if not self.wait_for_calls([drain.call], int(over)):
                continue
            self.drains.remove(drain)
            self.step_log[-1] += f"; drain -> {drain.call.result()}"
            if not over:
                left = sorted({*self.model.ready(), *self.model.running})
                self.fail(f"shut_down_with_drain returned {drain.call.result()}, but {left} are ready or in process")
            self.compare("shut_down_with_drain", drain.call.result(), self.model.idle)

    def wait_for_calls(self, calls: Sequence[Call[Any]], count: int) -> list[Call[Any]]:
        """Return the calls that have ended; fail if there are fewer than `count`."""
        ended = wait_until_finished(calls, count, self.settings_of_queue.call_timeout)
        if len(ended) < count:
            self.fail(f"{count - len(ended)} waiting calls have not ended, although they should have")
        return ended

    def compare(self, what: str, answer: object, expected: object) -> None:
        if answer != expected:
            self.fail(f"{what} returned {answer}, expected {expected}")

    def fail(self, problem: str) -> None:
        raise RuleBroken(f"{problem}\n\n{self.describe_steps()}")

    # -- reporting ---------------------------------------------------------------------------------------------------

    @contextmanager
    def step(self, text: str, *, quiet: bool = False) -> Iterator[None]:
        """Record one step, and check the waiting calls after it."""
        self.step_log.append(f"t={self.model.now:g}  {text}")
        try:
            yield
            self.check_gets()
            self.check_drains()
            if self.check_each_step and not quiet:
                self.check_numbers()
        except RuleBroken:
            self.broken = True
            raise
        except Exception as error:
            self.broken = True
            error.add_note(self.describe_steps())
            raise
        if quiet:
            self.step_log.pop()

    def describe_steps(self) -> str:
        """Describe the steps so far and the expected state."""
        lines = [f"{number:4}  {line}" for number, line in enumerate(self.step_log, 1)]
        return "\n".join(
            ["Steps, of which the last one failed:", *lines, "Expected state:", *self.model.describe_items()]
        )


def _priority_text(priority: int | None) -> str:
    return "" if priority is None else f", priority={priority}"


def _timeout_text(timeout: float | None) -> str:
    return "" if timeout is None else f", timeout={timeout:g}"
