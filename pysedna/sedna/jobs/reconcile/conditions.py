"""Helpers for the conditions of a job, and `StatusChange`, which describes an update of a job's status.

Local controllers write to the same list of conditions as the job's controller, so the job's controller changes only the
condition types that it owns. As in upstream Sedna, a condition has two timestamps, lastHeartbeatTime and
lastTransitionTime. Neither timestamp is updated if the condition is unchanged. This avoids needless status writes, each
of which would wake all watchers of the job.

The conditions Ready, Stalled, Crashing and FieldsIgnored summarize the status (see `readiness`). They come first,
because Sedna's programs and `kubectl get` read the state of a job from its last condition. While a job is not ready,
the lastTransitionTime of Ready says since when the current cause has lasted.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Literal, Self

from informers import Object
from informers.redaction import redact
from pysedna import controller
from pysedna.controller import Context, EventRecorder, rfc3339
from pysedna.sedna.api.common import CRASHING, FIELDS_IGNORED, READY, STALLED, SUMMARY, is_summary, without_summary
from pysedna.sedna.jobs.children.problems import NORMAL, Problem
from pysedna.sedna.jobs.reconcile.readiness import Verdict, cause

PENDING = "Pending"
RUNNING = "Running"
TRAINING = "Training"
COMPLETE = "Complete"
COMPLETED = "Completed"
FAILED = "Failed"
SPEC_CHANGED = "SpecChanged"
SUSPENDED = "Suspended"
PAUSE = Problem("Paused", "nothing is checked or changed until the annotation pysedna.io/paused is removed")
PAUSED = Verdict("Unknown", PAUSE.reason, PAUSE.message)

MESSAGE_LIMIT = 32768  # as in metav1.Condition

type Condition = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class StatusEvent:
    """An event to record when the status has been written."""

    type: Literal["Normal", "Warning"]
    reason: str
    message: str


type ConditionUpdate = tuple[list[Condition], list[StatusEvent]]
"""Conditions, and the events to record with them."""


@dataclass(frozen=True, slots=True)
class StatusChange:
    """The desired fields and conditions of a status, and the events to record when the status has been written.

    A field whose value in `fields` is None is removed from the status. `verdict` becomes the conditions of
    the summary. If `verdict` is None, these conditions stay as they are.
    """

    fields: Mapping[str, Any] = field(default_factory=dict)
    conditions: Sequence[Condition] = ()
    events: Sequence[StatusEvent] = ()
    verdict: Verdict | None = None

    def without(self, name: str) -> Self:
        """Return a copy of this change that leaves the status field `name` untouched."""
        return replace(self, fields={key: value for key, value in self.fields.items() if key != name})


def with_ignored(change: StatusChange, stored: Sequence[Condition], ignored: Problem | None, now: str) -> StatusChange:
    """Return a change whose summary names the ignored fields of the spec, with an event if that warning is new."""
    if change.verdict is None:
        return change
    _, events = report(stored, FIELDS_IGNORED, ignored, now=now)
    return replace(change, verdict=replace(change.verdict, ignored=ignored), events=[*change.events, *events])


def update_status(
    context: Context, recorder: EventRecorder, seen: Object, compute: Callable[[Mapping[str, Any]], StatusChange]
) -> None:
    """Call `compute` with the latest status, and write the returned StatusChange. Then record its events."""
    events: list[StatusEvent] = []
    now = rfc3339(time.time())

    def update(latest: dict[str, Any]) -> None:
        change = compute(latest["status"])
        events[:] = change.events
        conditions = conditions_to_store(latest["status"].get("conditions") or (), change, now)
        latest["status"] = {**latest["status"], **change.fields, "conditions": conditions}

    if context.update_status(update):
        for event in events:
            recorder.event(seen, event.type, event.reason, event.message)


def conditions_to_store(stored: Sequence[Condition], change: StatusChange, now: str) -> list[Condition]:
    """Return the summary for the verdict of a change, followed by the other conditions of the change."""
    verdict, others = change.verdict, without_summary(change.conditions)
    summary = [condition for condition in stored if is_summary(condition)]
    if verdict is None:
        return [*summary, *others]
    summary = [{name: value for name, value in condition.items() if name != "stage"} for condition in summary]
    put = partial(
        set_condition, now=now, reason=verdict.reason, message=verdict.message, observed_generation=verdict.generation
    )
    before = find(summary, READY)
    summary = put(summary, READY, verdict.ready)
    if verdict.ready is not True and _cause_of(before) != _cause_of(ready := find(summary, READY)):
        summary = [{**each, "lastTransitionTime": now} if each is ready else each for each in summary]
    stalled = Problem(verdict.reason, verdict.message) if verdict.is_stalled else None
    for type, problem in ((STALLED, stalled), (CRASHING, verdict.crashes), (FIELDS_IGNORED, verdict.ignored)):
        if problem is not None:
            summary = put(summary, type, True, reason=problem.reason, message=problem.message)
        else:
            summary = [condition for condition in summary if condition["type"] != type]
    stage = {"stage": SUMMARY} if any("stage" in condition for condition in others) else {}
    return [*({**condition, **stage} for condition in summary), *others]


def _cause_of(ready: Condition | None) -> object:
    return ready and cause(ready.get("reason", ""), ready.get("message", ""))


def problem_fields(problem: Problem | None) -> dict[str, Any]:
    """Return the status fields `reason` and `message` for a problem. Without a problem, both fields are removed."""
    if problem is None:
        return {"reason": None, "message": None}
    return {"reason": problem.reason, "message": status_message(problem.message)}


def find(conditions: Sequence[Condition], type: str) -> Condition | None:
    """Return the last condition of the given type, or None.

    A status can have several conditions of one type, because upstream Sedna appends conditions and never replaces them.
    """
    return next((condition for condition in reversed(conditions) if condition.get("type") == type), None)


def is_true(conditions: Sequence[Condition], type: str) -> bool:
    """Return whether the newest condition of this type is True."""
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
    """Return the conditions with a new condition of the given type in place of all older conditions of that type.

    A long message is shortened.
    """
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
    """Return the conditions with the condition of this type set to False. A missing condition is not added."""
    if find(conditions, type) is None:
        return list(conditions)
    return set_condition(conditions, type, False, now=now)


def report(conditions: Sequence[Condition], type: str, problem: Problem | None, *, now: str) -> ConditionUpdate:
    """Set the condition of the given type to True if there is a problem, and clear the condition otherwise.

    Return the new conditions and the events to record. There is an event only if the problem is new, and is not a
    routine wait, which a rollout causes at each of its sites.
    """
    if problem is None:
        return clear(conditions, type, now=now), []
    reason, message = problem.reason, status_message(problem.message)
    old = find(conditions, type) or {}
    known = (old.get("status"), old.get("reason"), old.get("message")) == ("True", reason, message)
    changed = set_condition(conditions, type, True, now=now, reason=reason, message=message)
    return changed, [] if known or reason in NORMAL else [StatusEvent("Warning", reason, message)]


def status_message(message: str) -> str:
    """Return a message that is safe to store in a status: credentials are redacted, and the length is limited.

    An error from the API server may quote a whole spec, and a message may contain one such error per worker. Without
    the length limit, the status could become so large that the API server rejects it.
    """
    message = redact(message)
    return message if len(message) <= MESSAGE_LIMIT else message[: MESSAGE_LIMIT - 3] + "..."


def _without_times(condition: Condition) -> dict[str, Any]:
    return {name: value for name, value in condition.items() if not name.endswith("Time")}
