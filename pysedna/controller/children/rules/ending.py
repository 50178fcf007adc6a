"""Pure functions that decide what happens to the children when their owner ends.

An owner *ends* if it is deleted, or if it opts out, which means that the reconciler's `manages` function now returns
False for it. Only a child inside the owner's namespace can have an owner reference. A cluster-scoped owner has all its
children "inside".

=====================  ==============  ============  =======================================================
the owner              `Policy`        child inside  child outside
=====================  ==============  ============  =======================================================
opted out              (not deleted)   pruned        pruned
deleted                Cascade         collected     deleted
deleted                Orphan          collected     kept
deleted                unknown         collected     kept, with a warning
opted out and deleted  Cascade         collected     pruned
opted out and deleted  Orphan          collected     kept
opted out and deleted  unknown         collected     kept, with a warning if pruning would delete the child
=====================  ==============  ============  =======================================================

- *Pruned* means that we delete the child only if we would delete it as a child that is no longer desired. So a
  PersistentVolumeClaim normally stays, see `retention.prunable`.
- *Collected* means that the garbage collector decides. It deletes a child that has an owner reference, and it removes
  the references if the user asked to orphan the children. We delete such a child ourselves only if the order matters,
  and only if the garbage collector would delete the child too.

A child that is *kept, with a warning* also gets the label `tracking.LEFT_BEHIND`, by which users list such children.

These rules hold in every row:

- We keep a child that must outlive its owner (`Retention.KEEP`), and any object that is not certainly ours
  (`retention.is_deletable`).
- If we keep one of our children, we also keep that child's Namespace.
- We do not delete a paused child. If we have to delete it for a deleted owner, the owner waits for the pause to end.
  The garbage collector ignores a pause.

An interrupted replacement of a StatefulSet can leave pods without their StatefulSet. If the owner is deleted, we delete
such pods outside its namespace only with Cascade. Otherwise we keep the pods, and warn (see `kinds.stateful_set`).

`plan_cleanup` applies the table. The module `cleanup` gathers the facts for it, and sends the requests. A `finalize`
function can also have all children pruned, and the module `pruning` then spares the same orphans.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from pysedna.controller.children.model.order import CRD, Wave, defined_kind, wave_of
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.rules import propagation, retention
from pysedna.controller.children.rules.propagation import Policy
from pysedna.controller.children.rules.retention import Retention, Stored


@dataclass(frozen=True, slots=True)
class Ending:
    """A row of the table in the module docstring."""

    policy: Policy | None = None
    """The policy of the request that deleted the owner, or None if we cannot prove it."""
    has_opted_out: bool = False


NOT_ENDING = Ending()
"""The `Ending` for an ordinary reconcile. If the owner turns out to be deleted meanwhile, its policy is unknown."""


class CleanupPlan(NamedTuple):
    """What our finalizer does with the children of an owner that ends."""

    delete: Sequence[Stored] = ()
    in_doubt: Sequence[Stored] = ()
    """The children that are kept only because the user may have asked to orphan them."""
    paused: ChildId | None = None
    """A paused child that has to be deleted. The owner waits until the pause ends."""
    running: Sequence[Stored] = ()
    """The StatefulSets that keep running after an opt-out, because their claims would go with them."""


def plan_cleanup(ending: Ending, owner: Owner, children: Sequence[Stored]) -> CleanupPlan:
    """Return which of all the owner's `children` we delete now, according to the table in the module docstring."""
    if not owner.is_deleted:
        delete, left = retention.prunable(owner, children, ())
        return CleanupPlan(delete, running=[child for child in left if retention.takes_claims_along(child.obj)])
    due = to_finalize(owner, children, has_opted_out=ending.has_opted_out)
    delete, orphans = split_off_orphans(ending, owner, due)
    in_doubt = [] if ending.policy else orphans
    # Nothing would delete a paused child once the owner is gone, so the owner has to wait for that child. We delete no
    # other child meanwhile, because one of them may be the Namespace that contains the paused child.
    if paused := [child.id for child in delete if is_paused(child.obj)]:
        return CleanupPlan((), in_doubt, min(paused))
    return CleanupPlan(delete, in_doubt)


def split_off_orphans(ending: Ending, owner: Owner, children: Sequence[Stored]) -> tuple[list[Stored], list[Stored]]:
    """Split `children` into those that may be deleted, and the orphans together with the Namespaces that hold them."""
    orphans = retention.with_namespaces([child for child in children if is_orphaned(ending, owner, child)], children)
    spared = {child.id for child in orphans}
    return [child for child in children if child.id not in spared], orphans


def is_orphaned(ending: Ending, owner: Owner, child: Stored) -> bool:
    """Return whether `child` must be left alone because the owner was, or may have been, deleted with policy Orphan."""
    if not owner.is_deleted or child.retention is Retention.KEEP:
        return False
    if owner.can_be_referenced(child.obj.namespace):
        return propagation.ORPHAN in owner.obj.finalizers or not owner.is_referenced_by(child.obj)
    return ending.policy != "Cascade"


def to_finalize(owner: Owner, children: Sequence[Stored], *, has_opted_out: bool = False) -> list[Stored]:
    """Return the children that our finalizer must delete if the deletion of `owner` cascades.

    The result includes the children outside the owner's namespace. If there is such a child, or if any child is a CRD,
    the result also includes the workloads and custom objects, so that they are deleted in the right order. The garbage
    collector deletes all other children.

    :param has_opted_out: if true, a child outside the owner's namespace is included only if pruning would delete it
    """
    ours = [child for child in children if retention.is_deletable(child.obj, owner)]
    kept = [child for child in children if child.retention is Retention.KEEP]
    outliving = {child.id for child in retention.with_namespaces(kept, ours)}
    doomed = [child for child in ours if child.id not in outliving]
    outside = [child for child in doomed if not owner.can_be_referenced(child.obj.namespace)]
    if has_opted_out:
        prunable = {child.id for child in retention.prunable(owner, children, ())[0]}
        outside = [child for child in outside if child.id in prunable]
    defined = {defined_kind(child.obj) for child in ours if child.id.group_kind == CRD}
    if not outside and not defined:
        return []
    inside = [child for child in doomed if owner.is_referenced_by(child.obj)]
    return [
        *outside,
        *(child for child in inside if wave_of(child.id) >= Wave.WORKLOADS or child.id.group_kind in defined),
    ]


def expects_late_children(ending: Ending, owner: Owner, *, has_unanswered_write: bool) -> bool:
    """Return whether we have to delete the children that appear after the cleanup.

    The server may carry out a create request long after the request has timed out on our side. After an opt-out, the
    garbage collector deletes no such child. After a deletion, it deletes the children inside the owner's namespace.
    If the cleanup has kept the outside children, a late child is kept too, but gets neither a label nor a warning.

    :param has_unanswered_write: whether a write that would make a child outside the namespace ours got no answer
    """
    if not owner.is_deleted:
        return True
    return has_unanswered_write and ending.policy == "Cascade"
