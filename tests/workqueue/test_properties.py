"""The properties of the work queue hold for its pure core, for `WorkQueue` and for `AsyncWorkQueue`.

docs/concepts/workqueue.md lists the properties. The state machine that checks them is in `workqueue.testing`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict

import pytest
from hypothesis import settings
from hypothesis.stateful import run_state_machine_as_test

from workqueue.core import AGEING_INTERVAL, QueueState
from workqueue.errors import NotProcessing, UnknownItem
from workqueue.testing import AsyncWorkQueueAdapter, QueueAdapter, QueueCapabilities, WorkQueueAdapter, queue_machine

MAX_AGE = 6.0


class StateAdapter(QueueAdapter):
    """The pure core. It has no rate limiter, nobody waits, and a drain is a question."""

    def __init__(self, max_priority_age: float | None = MAX_AGE) -> None:
        self.core: QueueState[int] = QueueState(max_priority_age=max_priority_age)
        self.now = 0.0

    def add(self, item: int, priority: int | None) -> None:
        self.core.add(item, priority, self.now)

    def add_after(self, item: int, delay: float, priority: int | None) -> None:
        self.core.add_after(item, delay, priority, self.now)

    def get(self, limit: int) -> list[int] | None:
        entries = self.core.take_batch(limit, self.now) if limit > 1 else [*filter(None, [self.core.take(self.now)])]
        return None if not entries and self.core.shutting_down else [entry.item for entry in entries]

    def done(self, item: int) -> bool:
        try:
            self.core.done(item, self.now)
        except NotProcessing:
            return False
        return True

    def cancel(self, item: int) -> bool:
        return self.core.cancel(item, self.now)

    def priority(self, item: int) -> int | None:
        try:
            priority = self.core.priority(item)
        except UnknownItem:
            assert not self.core.contains(item)
            return None
        assert self.core.contains(item)
        return priority

    def shut_down(self) -> None:
        self.core.shut_down(self.now)

    def advance(self, seconds: float) -> None:
        self.now += seconds

    def numbers(self) -> Mapping[str, float]:
        for order, (held, live) in self.core.slots().items():
            assert live <= held <= 2 * live, f"dead slots outnumber the live ones: {order}"
        return asdict(self.core.statistics(self.now))


# The long search is for test-all.
EXAMPLES = pytest.mark.parametrize("examples", [20, pytest.param(300, marks=pytest.mark.slow)])


@pytest.mark.hypothesis
@EXAMPLES
def test_the_core_passes_the_state_machine(examples: int) -> None:
    can = QueueCapabilities(rate_limits=False, blocking=False, drain=False)
    machine = queue_machine(StateAdapter, capabilities=can, max_priority_age=MAX_AGE)
    run_state_machine_as_test(machine, settings=settings(max_examples=examples, stateful_step_count=60))


@pytest.mark.hypothesis
@EXAMPLES
def test_the_blocking_queue_passes_the_state_machine(examples: int) -> None:
    machine = queue_machine(lambda: WorkQueueAdapter(max_priority_age=MAX_AGE), max_priority_age=MAX_AGE)
    run_state_machine_as_test(machine, settings=settings(max_examples=examples, stateful_step_count=60))


@pytest.mark.hypothesis
@EXAMPLES
def test_the_asyncio_queue_passes_the_state_machine(examples: int) -> None:
    machine = queue_machine(lambda: AsyncWorkQueueAdapter(max_priority_age=MAX_AGE), max_priority_age=MAX_AGE)
    run_state_machine_as_test(machine, settings=settings(max_examples=examples, stateful_step_count=60))


@pytest.mark.parametrize("adapter", [WorkQueueAdapter, AsyncWorkQueueAdapter])
def test_an_adapter_and_the_state_machine_agree_about_ageing_by_default(adapter: type[QueueAdapter]) -> None:
    machine = queue_machine(adapter)()
    try:
        machine.add(0, priority=None)
        machine.flood(1, seconds=40, count=2 * AGEING_INTERVAL)
    finally:
        machine.teardown()
