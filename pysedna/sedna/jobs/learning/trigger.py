"""The rules by which a local controller starts a training, as in Sedna's `pkg/localcontroller/trigger`. Does no I/O.

The local controller alone decides when a training starts. The manager evaluates the local controller's rules
only to tell when a training is overdue.
"""

from bisect import bisect_left

from pysedna.sedna.api.learning import Timer, TriggerCondition

DAY = 86400
# The seconds that we allow a local controller for noticing new samples and checking the trigger. The local controller
# needs up to 20 s, and we add a margin.
CHECK_SECONDS = 30
_EQUAL = 1e-6
_OPERATORS = {  # the operators that hold if the value is below (-1), equal to (0) or above (1) the threshold
    -1: ("<", "lt", "<=", "le", "!=", "ne"),
    0: ("=", "==", "eq", "<=", "le", ">=", "ge"),
    1: (">", "gt", ">=", "ge", "!=", "ne"),
}


def training_samples(counted: int, used: int, share: float) -> int:
    """Return the number of new training samples, which a trigger calls `num_of_samples`.

    The result assumes that all new samples arrived in one batch. If they arrived in several batches, the local
    controller rounds down for each batch, so the local controller's number can be lower.
    """
    return int(share * max(0, counted - used))


def needed_samples(condition: TriggerCondition, share: float) -> int | None:
    """Return how many new samples it takes to meet a trigger, or None if no number of samples does."""

    def is_enough(new: int) -> bool:
        number = training_samples(new, 0, share)
        return is_met(condition, number) or number > condition.threshold

    needed = bisect_left(range(2**53), True, key=is_enough)
    return needed if is_met(condition, training_samples(needed, 0, share)) else None


def is_met(condition: TriggerCondition, value: float) -> bool:
    """Return whether the condition is true for this value of its metric."""
    difference = value - condition.threshold
    return condition.operator in _OPERATORS[0 if abs(difference) < _EQUAL else 1 if difference > 0 else -1]


def earliest_start(timer: Timer | None, since: float) -> float:
    """Return the earliest Unix time, not before `since`, at which the timer allows a training to start.

    A timer is a daily time window. If the window closes less than `CHECK_SECONDS` after `since`, the local controller
    might miss it, so the start of the next window is returned. The window includes the whole minute of `timer.end`.
    The timer's times are in the time zone of the local controller, which is UTC in Sedna's image.
    """
    if timer is None:
        return since
    start, end = (int(text[:2]) * 3600 + int(text[3:]) * 60 for text in (timer.start, timer.end))
    length = min(end + 60, DAY) - start + (DAY if start > end else 0)
    elapsed = (since - start) % DAY
    return since if length >= DAY or elapsed + CHECK_SECONDS <= length else since + DAY - elapsed
