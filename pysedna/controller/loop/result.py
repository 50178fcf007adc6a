"""`Result`, the return value of a reconcile, and the rules for what happens to its key afterwards.

`decide` implements these rules as a pure function. The controller carries out the decision and counts it in metrics.
"""

import enum
from collections.abc import Iterator
from dataclasses import dataclass

from informers.support import checked
from leaderelection import NotLeading
from pysedna.controller.errors import Cancelled, TemporaryError, TerminalError
from workqueue.clock import validate_delay

# Exceptions that indicate a bug in the reconcile function, and would be panics in Go. They are counted in a metric of
# their own, but the reconcile is retried as after any other error.
PROGRAMMING_ERRORS = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    LookupError,
    NameError,
    RecursionError,
    TypeError,
)


@checked
@dataclass(frozen=True, slots=True)
class Result:
    """What happens after a successful reconcile, like controller-runtime's ``reconcile.Result``.

    A reconciler's own write of the status causes no reconcile. So if your function records one step in the status and
    leaves the next step for its next call, return ``Result(requeue_after=0)``. After such a call, the library does not
    report the object as Ready.

    :param requeue_after: seconds until the key is reconciled again, unless a change comes earlier. 0 means at once, and
        None means at the next change
    :param priority: the priority of the reconcile that `requeue_after` asks for. None keeps the current priority
    :raises ValueError: `requeue_after` is negative or not finite
    """

    requeue_after: float | None = None
    priority: int | None = None

    def __post_init__(self) -> None:
        if self.requeue_after is not None:
            validate_delay(self.requeue_after, "requeue_after")


class ClusterPending(Cancelled):
    """A member cluster is connecting or busy. The manager queues the key again when that has changed."""


def ungrouped(error: Exception) -> Exception:
    """Return the error that an ExceptionGroup of expected errors stands for. Any other error is returned unchanged.

    `asyncio.TaskGroup` and `parallelize` wrap even a single error. Of several errors, a failure counts more than an
    interruption, and an interruption more than the wait for a member cluster.
    """
    errors = [*_leaves(error)]
    if not all(isinstance(each, TemporaryError | Cancelled | NotLeading) for each in errors):
        return error
    return min(errors, key=lambda each: (decide(each).ending is Ending.ABANDONED, isinstance(each, ClusterPending)))


def _leaves(error: Exception) -> Iterator[Exception]:
    if isinstance(error, ExceptionGroup):
        for each in error.exceptions:
            yield from _leaves(each)
    else:
        yield error


class Ending(enum.Enum):
    """How a reconcile ended; the value is the `result` label of controller_runtime_reconcile_total."""

    SUCCESS = "success"
    ERROR = "error"
    REQUEUE = "requeue"
    REQUEUE_AFTER = "requeue_after"
    ABANDONED = "abandoned"  # a shutdown or a lost lease prevented or interrupted the reconcile; not counted


class Requeue(enum.Enum):
    """How the key is queued again."""

    NO = "no"
    RATE_LIMITED = "rate limited"
    AFTER = "after"


@dataclass(frozen=True, slots=True)
class Decision:
    """Says whether and when a key is queued again, whether its backoff is reset, and how the reconcile is counted."""

    ending: Ending
    requeue: Requeue = Requeue.NO
    delay: float = 0.0
    priority: int | None = None
    forget: bool = False
    terminal: bool = False
    panic: bool = False
    timed_out: bool = False

    def __str__(self) -> str:
        if self.requeue is Requeue.AFTER:
            return f"{self.ending.value}, next reconcile in {self.delay:g} s"
        if self.requeue is Requeue.RATE_LIMITED:
            return f"{self.ending.value}, next reconcile after the backoff"
        return self.ending.value


_SUCCESS = Decision(Ending.SUCCESS, forget=True)


def decide(outcome: Result | Exception | None) -> Decision:
    """Decide what happens to a key after its reconcile returned or raised `outcome`.

    - An exception queues the key again with backoff. A `TerminalError` instead resets the backoff and does not queue
      the key.
    - A `TemporaryError` with a delay queues the key after that delay.
    - A timeout is treated like any other error.
    - If a shutdown or a lost lease has interrupted the reconcile, the reconcile is not counted and the key is queued
      again. A queue that has shut down ignores the key.
    - A reconcile that has to wait for a member cluster is not counted either. The member queues the key again.
    - A `Result` with `requeue_after` resets the backoff and queues the key after that time. The key keeps its priority,
      unless the `Result` sets another one.
    - None or an empty `Result` resets the backoff and does not queue the key.
    """
    if isinstance(outcome, Exception):
        return _after_error(outcome)
    if outcome is None or outcome.requeue_after is None:
        return _SUCCESS
    ending = Ending.REQUEUE_AFTER if outcome.requeue_after > 0 else Ending.REQUEUE
    return Decision(ending, Requeue.AFTER, outcome.requeue_after, outcome.priority, forget=True)


def _after_error(error: Exception) -> Decision:
    if isinstance(error, TerminalError):
        return Decision(Ending.ERROR, forget=True, terminal=True)
    if isinstance(error, TemporaryError) and error.delay is not None:
        return Decision(Ending.ERROR, Requeue.AFTER, error.delay)
    if isinstance(error, ClusterPending):
        return Decision(Ending.ABANDONED)
    if isinstance(error, NotLeading) or (isinstance(error, Cancelled) and not error.timed_out):
        return Decision(Ending.ABANDONED, Requeue.RATE_LIMITED)
    timed_out = isinstance(error, Cancelled)
    return Decision(
        Ending.ERROR, Requeue.RATE_LIMITED, panic=isinstance(error, PROGRAMMING_ERRORS), timed_out=timed_out
    )
