"""What a failure of `queue_machine` shows, and queues with fewer capabilities."""

from collections.abc import Callable, Mapping
from dataclasses import replace

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from tests.workqueue.testing.faults import HandedOutTwice, LastComesFirst, find
from tests.workqueue.testing.model_adapter import ModelAdapter
from workqueue.testing import QueueAdapter, QueueCapabilities, RuleBroken, queue_machine
from workqueue.testing.model import QueueModel

MAX_AGE = 6.0


# -- what a failure shows


@pytest.mark.slow
def test_a_failure_shows_a_short_sequence_of_steps() -> None:
    class Silent(ModelAdapter):
        def numbers(self) -> Mapping[str, float]:
            return {}

    can = QueueCapabilities(
        priorities=False, delays=False, rate_limits=False, cancel=False, blocking=False, drain=False
    )
    machine = queue_machine(lambda: Silent(HandedOutTwice, None), capabilities=can)
    how = settings(stateful_step_count=20, phases=[Phase.generate, Phase.shrink], derandomize=True)
    with pytest.raises(RuleBroken) as failure:
        run_state_machine_as_test(machine, settings=how)
    story = str(failure.value).splitlines()
    assert "0 was handed out to two workers at once" in story[0]
    assert "   1  t=0  add(0)" in story
    assert any("get(1) -> [0]" in line for line in story)
    assert "0 in process since t=0, priority 0" in story
    assert len(story) < 20


def test_an_error_of_the_queue_itself_is_reported_with_the_steps_that_led_to_it() -> None:
    class Failing(QueueModel):
        def cancel(self, item: int) -> bool:
            raise OSError("out of order")

    with pytest.raises(OSError, match="out of order") as failure:
        find(queue_machine(lambda: ModelAdapter(Failing), call_timeout=0.0), 100)
    assert "cancel(" in failure.value.__notes__[0]


def test_an_unknown_counter_name_is_refused() -> None:
    class Misspelt(ModelAdapter):
        def numbers(self) -> Mapping[str, float]:
            return {"redy": 0}

    with pytest.raises(TypeError, match="redy"):
        find(queue_machine(Misspelt, call_timeout=0.0), 50)


# -- what a queue cannot do


NEEDS = {
    "priorities": ["priority"],
    "delays": ["add_after"],
    "rate_limits": ["add_rate_limited", "forget", "num_requeues"],
    "cancel": ["cancel"],
    "blocking": ["start_get"],
    "drain": ["start_drain"],
}


def without(*methods: str) -> type[ModelAdapter]:
    return type("Smaller", (ModelAdapter,), {name: getattr(QueueAdapter, name) for name in methods})


@pytest.mark.parametrize("capability", NEEDS)
def test_a_disabled_capability_is_never_called(capability: str) -> None:
    can = replace(QueueCapabilities(), **{capability: False})
    smaller = without(*NEEDS[capability])
    find(queue_machine(smaller, capabilities=can, max_priority_age=MAX_AGE, call_timeout=0.0), 12)


@pytest.mark.parametrize("method", [name for names in NEEDS.values() for name in names])
def test_a_method_that_is_missing_is_named_at_once(method: str) -> None:
    with pytest.raises(TypeError, match=rf"Smaller has no {method}\(\)"):
        find(queue_machine(without(method), call_timeout=0.0), 1)


def test_a_queue_without_time_needs_no_advance() -> None:
    timeless = without("advance", "add_after", "add_rate_limited", "forget", "num_requeues")
    can = QueueCapabilities(delays=False, rate_limits=False)
    find(queue_machine(lambda: timeless(max_priority_age=None), capabilities=can, call_timeout=0.0), 10)
    with pytest.raises(TypeError, match="no advance"):
        find(queue_machine(timeless, capabilities=can, max_priority_age=MAX_AGE, call_timeout=0.0), 1)


class OneByOne(ModelAdapter):
    def get(self, limit: int) -> list[int] | None:
        assert limit == 1
        return super().get(limit)


class Trusting(ModelAdapter):
    def done(self, item: int) -> bool:
        super().done(item)
        return True


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "off", "max_age"),
    [
        (OneByOne, {"batches": False}, MAX_AGE),
        (Trusting, {"misuse": False}, MAX_AGE),
        (lambda: ModelAdapter(LastComesFirst), {"order": False}, None),
    ],
    ids=["batches", "misuse", "order"],
)
def test_a_smaller_queue_passes_only_with_its_capability_off(
    make: Callable[[], QueueAdapter], off: dict[str, bool], max_age: float | None
) -> None:
    can = replace(QueueCapabilities(), **off)
    find(queue_machine(make, capabilities=can, max_priority_age=max_age, call_timeout=0.0), 15)
    with pytest.raises(AssertionError):
        find(queue_machine(make, max_priority_age=max_age, call_timeout=0.0), 300)


def test_an_adapter_of_another_class_is_refused_with_its_missing_methods() -> None:
    with pytest.raises(TypeError, match=r"object has no priority\(\)"):
        queue_machine(object)()  # type: ignore[arg-type]
