"""The status of a job: a change of it as a value, and the write.

Other writers (local controllers, for instance) report in the same status. So a write contains only fields that the
controller owns and that differ. Conditions are a list, which a merge patch replaces as a whole, so the patch carries
the resourceVersion at which the list was read.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self

from informers import NotFoundError, Object, Resource
from informers.errors import ConflictError
from pysedna.controller import EventRecorder
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.reconcile.conditions import Condition, StatusEvent, status_message

TRIES = 5


@dataclass(frozen=True, slots=True)
class StatusChange:
    """What the status should say, and the events to record with it. `fields` with the value None are removed."""

    fields: Mapping[str, Any] = field(default_factory=dict)
    conditions: Sequence[Condition] = ()
    events: Sequence[StatusEvent] = ()

    def without(self, name: str) -> Self:
        """The same change, except that this field stays as it is."""
        return replace(self, fields={key: value for key, value in self.fields.items() if key != name})


def problem_fields(problem: Problem | None) -> dict[str, Any]:
    """The fields that say why a job does not run; they are removed when it does."""
    if problem is None:
        return {"reason": None, "message": None}
    return {"reason": problem.reason, "message": status_message(problem.message)}


def patch_of(change: StatusChange, status: Mapping[str, Any], resource_version: str) -> dict[str, Any] | None:
    """The merge patch from `status`, as stored at `resource_version`, to the change; None if nothing differs."""
    fields = {name: value for name, value in change.fields.items() if status.get(name) != value}
    conditions = [dict(condition) for condition in change.conditions]
    if conditions != [dict(condition) for condition in status.get("conditions") or ()]:
        fields["conditions"] = conditions
    return {"metadata": {"resourceVersion": resource_version}, "status": fields} if fields else None


def write_status(
    resource: Resource,
    seen: Object,
    compute: Callable[[Mapping[str, Any]], StatusChange],
    recorder: EventRecorder,
) -> None:
    """Change the status of `seen` to what `compute` makes of the stored status, then record the events.

    After a conflict, the object is read and the change computed again. If the object has a new spec meanwhile, or is
    another one under the same name, the change is dropped: a reconcile of the newer state follows. Raises ConflictError
    after `TRIES` conflicts.
    """
    live = seen
    for attempt in range(TRIES):
        status: Mapping[str, Any] = live.to_dict().get("status") or {}
        change = compute(status)
        patch = patch_of(change, status, live.resource_version)
        if patch is None:
            return
        try:
            resource.patch(live.key, patch, subresource="status")
        except NotFoundError:
            return
        except ConflictError:
            if attempt == TRIES - 1:
                raise
            found = _read_again(resource, seen)
            if found is None:
                return
            live = found
        else:
            for event in change.events:
                recorder.event(seen, event.type, event.reason, event.message)
            return


def _read_again(resource: Resource, seen: Object) -> Object | None:
    """The live object; None if it is gone, being deleted, or has another spec."""
    try:
        live = resource.get(seen.key)
    except NotFoundError:
        return None
    same = live.uid == seen.uid and live.generation == seen.generation and live.deletion_timestamp is None
    return live if same else None
