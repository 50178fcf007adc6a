"""When a local controller starts a training, as in Sedna's `pkg/localcontroller/trigger`. Pure.

The manager does not decide this. It follows the same rules only to tell when a training is overdue.
"""

from __future__ import annotations

from pysedna.sedna.api.learning import Timer, TriggerCondition

DAY = 86400
CHECK_SECONDS = 30  # until a local controller has noticed new samples and evaluated the trigger; it takes up to 20
_EQUAL = 1e-6
_OPERATORS = {  # those that are true for a value that is below, equal to or above the threshold
    -1: ("<", "lt", "<=", "le", "!=", "ne"),
    0: ("=", "==", "eq", "<=", "le", ">=", "ge"),
    1: (">", "gt", ">=", "ge", "!=", "ne"),
}


def training_samples(counted: int, used: int, share: float) -> int:
    """Return `num_of_samples` if the new samples arrived together. Of several batches, each is rounded down."""
    return int(share * max(0, counted - used))


def is_met(condition: TriggerCondition, value: float) -> bool:
    """Return whether the condition is true for this value of its metric."""
    difference = value - condition.threshold
    return condition.operator in _OPERATORS[0 if abs(difference) < _EQUAL else 1 if difference > 0 else -1]


def earliest_start(timer: Timer | None, since: float) -> float:
    """Return the first Unix time from `since` on at which the timer allows a start for long enough to be noticed.

    The window includes its last minute. It is in the time zone of the local controller, which is UTC in Sedna's image.
    """
    if timer is None:
        return since
    start, end = (int(text[:2]) * 3600 + int(text[3:]) * 60 for text in (timer.start, timer.end))
    length = min(end + 60, DAY) - start + (DAY if start > end else 0)
    elapsed = (since - start) % DAY
    return since if length >= DAY or elapsed + CHECK_SECONDS <= length else since + DAY - elapsed
