"""The step of a job's reconcile that decides what happens to the job's children. Does no I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from informers import GroupVersionKind, Object
from informers.kinds import POD
from pysedna.controller import FailedWrite
from pysedna.sedna.jobs.reconcile import desired_children, lost_pods
from pysedna.sedna.jobs.reconcile.lifecycle import Lifecycle, Plan
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot
from pysedna.sedna.jobs.reconcile.takeover import outdated_pods


class Choice(NamedTuple):
    """The templates that the workers of a job should have now.

    :param snapshot: has these templates in `JobSnapshot.to_run`.
    :param unsaved: the write of a site's record, if that write has failed. No replacement begins or ends then.
    :param requeue_after: the seconds until the choice must be made again.
    """

    snapshot: JobSnapshot
    unsaved: FailedWrite | None = None
    requeue_after: float | None = None


@dataclass(frozen=True, slots=True)
class Decision:
    """What a reconcile is going to write.

    :param desired: all children that should exist, for `apply_children`.
    :param new: the kind and name of each desired child that does not exist yet, except for download pods.
    :param needs_current_caches: the writes would do harm if the decision came from a stale job.
    :param waits: the seconds after which the decision may change without an event.
    """

    snapshot: JobSnapshot
    plan: Plan
    desired: Sequence[Mapping[str, Any]]
    new: Sequence[tuple[GroupVersionKind, str]]
    needs_current_caches: bool
    unsaved: FailedWrite | None
    waits: Sequence[float]


def decide(stored: JobSnapshot, choice: Choice, lifecycle: Lifecycle) -> Decision:
    """Return the decision. `stored` is what the caches have, and `choice` includes adoptions and rollouts."""
    job, chosen, plan = stored.job, choice.snapshot, lifecycle.plan(choice.snapshot)
    by_kind = desired_children.children(plan.children, (chosen if plan.adopt else stored).observed, job)
    if plan.adopt:
        by_kind[POD] = {**by_kind[POD], **outdated_pods(stored, chosen)}
    by_kind = {kind: _with_orphans(each, stored.observed.of(kind)) for kind, each in by_kind.items()}
    download_pods = _with_orphans(chosen.replacements.download_pods, stored.observed.download_pods)
    new = desired_children.new(by_kind, stored.observed)
    writes = new or plan.is_expired or plan.model_status or desired_children.changes(by_kind, stored.observed, job)
    waits = (
        plan.requeue_after,
        choice.requeue_after,
        chosen.replacements.requeue_after,
        chosen.observed.evictions.requeue_after(),
        chosen.observed.seconds_until_overdue(),
        lost_pods.requeue_after(chosen),
    )
    return Decision(
        chosen,
        plan,
        desired=[child for each in (*by_kind.values(), download_pods) for child in each.values()],
        new=new,
        needs_current_caches=bool(writes),
        unsaved=choice.unsaved,
        waits=[wait for wait in waits if wait is not None],
    )


def _with_orphans(desired: desired_children.ByName, live: Mapping[str, Object]) -> desired_children.ByName:
    """Return `desired` together with the children in `live` that have no owner.

    `apply_children` never deletes an orphan. So one reconcile takes an outdated orphan back, and the next deletes it.
    """
    orphans = {name: child for name, child in live.items() if not child.controller and not child.deletion_timestamp}
    return {**orphans, **desired}
