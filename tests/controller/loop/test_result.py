"""What the outcome of a reconcile means for its key: the requeue matrix."""

import pytest

from informers.errors import ConflictError
from pysedna.controller import Cancelled, NotLeading, Result, TemporaryError, TerminalError
from pysedna.controller.loop.result import ClusterPending, Decision, Ending, Requeue, decide, ungrouped

MATRIX = [
    ("nothing to do: failures forgotten, not back", None, Decision(Ending.SUCCESS, forget=True)),
    ("an empty result is nothing", Result(), Decision(Ending.SUCCESS, forget=True)),
    ("a priority alone asks for no run", Result(priority=5), Decision(Ending.SUCCESS, forget=True)),
    (
        "requeue_after forgets failures and keeps the priority",
        Result(requeue_after=2.5),
        Decision(Ending.REQUEUE_AFTER, Requeue.AFTER, 2.5, None, forget=True),
    ),
    (
        "requeue_after with a priority of its own",
        Result(requeue_after=2.5, priority=-7),
        Decision(Ending.REQUEUE_AFTER, Requeue.AFTER, 2.5, -7, forget=True),
    ),
    (
        "requeue_after 0 is at once, not never",
        Result(requeue_after=0),
        Decision(Ending.REQUEUE, Requeue.AFTER, 0, None, forget=True),
    ),
    (
        "an error backs off and keeps counting",
        ConflictError("changed meanwhile"),
        Decision(Ending.ERROR, Requeue.RATE_LIMITED),
    ),
    (
        "an error of the program is one too, and counted apart",
        KeyError("spec"),
        Decision(Ending.ERROR, Requeue.RATE_LIMITED, panic=True),
    ),
    (
        "a terminal error does not come back",
        TerminalError("no such image"),
        Decision(Ending.ERROR, forget=True, terminal=True),
    ),
    (
        "time up is an error",
        Cancelled("time is up", timed_out=True),
        Decision(Ending.ERROR, Requeue.RATE_LIMITED, timed_out=True),
    ),
    ("cut short by a stop: not counted", Cancelled("stopping"), Decision(Ending.ABANDONED, Requeue.RATE_LIMITED)),
    ("not leading: not counted", NotLeading("lost"), Decision(Ending.ABANDONED, Requeue.RATE_LIMITED)),
]


@pytest.mark.parametrize(("rule", "outcome", "decision"), MATRIX, ids=[row[0] for row in MATRIX])
def test_each_reconcile_outcome_gives_its_requeue_decision(
    rule: str, outcome: Result | Exception | None, decision: Decision
) -> None:
    assert decide(outcome) == decision


@pytest.mark.parametrize("seconds", [-1.0, float("nan"), float("inf")])
def test_a_negative_or_non_finite_requeue_after_is_refused(seconds: float) -> None:
    with pytest.raises(ValueError, match="requeue_after"):
        Result(requeue_after=seconds)


def test_a_temporary_error_with_a_delay_is_retried_after_that_time() -> None:
    assert str(decide(TemporaryError("busy", delay=30))) == "error, next reconcile in 30 s"
    assert str(decide(TemporaryError("busy"))) == "error, next reconcile after the backoff"
    with pytest.raises(ValueError, match="delay must be at least 0"):
        TemporaryError("busy", delay=-1)


PENDING, STOPPING, DOWN, BUG = ClusterPending("connecting"), Cancelled("stopping"), TemporaryError("down"), KeyError()


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        ([PENDING], PENDING),
        ([ExceptionGroup("inner", [PENDING, PENDING])], PENDING),
        ([PENDING, STOPPING], STOPPING),
        ([PENDING, DOWN], DOWN),
        ([PENDING, BUG], None),
    ],
)
def test_a_group_of_expected_errors_counts_as_its_gravest(errors: list[Exception], expected: Exception | None) -> None:
    group = ExceptionGroup("pieces failed", errors)
    assert ungrouped(group) is (expected or group)
