"""The conditions of a job's status.

Local controllers report in the same list, so only conditions of the types that a controller owns are changed. A
condition that says the same as before keeps its times: each write wakes all watchers of the job. Apart from
lastTransitionTime, conditions have upstream's lastHeartbeatTime.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from informers.redaction import redact
from pysedna import controller
from pysedna.sedna.jobs.children.problems import Problem

READY = "Ready"
PENDING = "Pending"
RUNNING = "Running"
TRAINING = "Training"
COMPLETE = "Complete"
COMPLETED = "Completed"
FAILED = "Failed"
SPEC_CHANGED = "SpecChanged"

MESSAGE_LIMIT = 32768  # as in metav1.Condition

Condition = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class StatusEvent:
    """An event to record when the status has been written."""

    type: Literal["Normal", "Warning"]
    reason: str
    message: str


ConditionUpdate = tuple[list[Condition], list[StatusEvent]]
"""Conditions, and the events to record with them."""


def find(conditions: Sequence[Condition], type: str) -> Condition | None:
    """The newest condition of a type. Upstream appends conditions without end; the last one counts."""
    return next((condition for condition in reversed(conditions) if condition.get("type") == type), None)


def is_true(conditions: Sequence[Condition], type: str) -> bool:
    """Whether the newest condition of that type is True."""
    found = find(conditions, type)
    return found is not None and found.get("status") == "True"


def set_condition(
    conditions: Sequence[Condition],
    type: str,
    status: bool | Literal["Unknown"],
    *,
    now: str,
    reason: str = "",
    message: str = "",
    observed_generation: int | None = None,
) -> list[Condition]:
    """The conditions with one of them set; older ones of the same type are removed. Long messages are shortened."""
    message = status_message(message)
    old = find(conditions, type)
    kept = [condition for condition in conditions if condition is old or condition.get("type") != type]
    result: list[Condition] = []
    for condition in controller.set_condition(
        kept, type, status, reason=reason, message=message, observed_generation=observed_generation, now=now
    ):
        if condition.get("type") == type:
            new = {name: value for name, value in condition.items() if value != ""}
            same = old is not None and _without_times(old) == _without_times(new)
            result.append(old if old is not None and same else {**new, "lastHeartbeatTime": now})
        else:
            result.append(condition)
    return result


def clear(conditions: Sequence[Condition], type: str, *, now: str) -> list[Condition]:
    """The conditions with that type set to False, if there is one of that type."""
    if find(conditions, type) is None:
        return list(conditions)
    return set_condition(conditions, type, False, now=now)


def warn(conditions: Sequence[Condition], type: str, *, reason: str, message: str, now: str) -> ConditionUpdate:
    """Set a condition that reports a problem, with an event unless it said the same before."""
    message = status_message(message)
    old = find(conditions, type) or {}
    known = (old.get("status"), old.get("reason"), old.get("message")) == ("True", reason, message)
    changed = set_condition(conditions, type, True, now=now, reason=reason, message=message)
    return changed, [] if known else [StatusEvent("Warning", reason, message)]


def pending(conditions: Sequence[Condition], problem: Problem | None, *, now: str) -> ConditionUpdate:
    """Set the condition that says what a job waits for, with an event if that is new."""
    if problem is None:
        return clear(conditions, PENDING, now=now), []
    return warn(conditions, PENDING, reason=problem.reason, message=problem.message, now=now)


def status_message(message: str) -> str:
    """Return a message that is fit for a status: without credentials, and of limited length.

    A server may quote a whole spec for each of many workers. A status of that size would be refused.
    """
    message = redact(message)
    return message if len(message) <= MESSAGE_LIMIT else message[: MESSAGE_LIMIT - 3] + "..."


def _without_times(condition: Condition) -> dict[str, Any]:
    return {name: value for name, value in condition.items() if not name.endswith("Time")}
