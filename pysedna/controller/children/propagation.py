"""Finds out how an owner was deleted: with its children, or with ``--cascade=orphan``. Pure.

The garbage collector knows only the children in the owner's namespace. The finalizer deletes the others, so it has to
know what the user asked for. The server shows that as a finalizer on the owner, "orphan" or "foregroundDeletion", but
only until the garbage collector has done its work, often for a few milliseconds. What remains is its effect on the
children beside the owner: orphaning removes their owner references.

A missing finalizer or child proves nothing. Without evidence the answer is None, and the children stay.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal

from informers import Event, Object, Reason
from pysedna.controller.children.marks import PROPAGATION, Owner

Policy = Literal["Cascade", "Orphan"]
ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"


def of_event(event: Event) -> Policy | None:
    """Return what an event of an object that is being deleted proves.

    The first version with a deletionTimestamp is the result of the delete request itself. A list, or an event that
    stands for several, may have skipped that version.
    """
    if ORPHAN in event.object.finalizers:
        return "Orphan"
    is_first = event.reason is Reason.WATCH and event.old is not None and event.old.deletion_timestamp is None
    return "Cascade" if is_first else None


def decide(owner: Owner, children: Iterable[Object], seen: Policy | None, *, has_created: bool) -> Policy | None:
    """Return how `owner` was deleted; None if there is no evidence, or if it contradicts itself.

    :param children: those that were given an owner reference. If they are needed, they must be read from the server
    :param seen: what the events of the owner have proved
    :param has_created: whether this process has created children for `owner`
    """
    finalizers, recorded = owner.obj.finalizers, owner.obj.annotations.get(PROPAGATION)
    if ORPHAN in finalizers or seen == "Orphan" or recorded == annotation(owner.obj, "Orphan"):
        return "Orphan"
    if FOREGROUND in finalizers:
        return "Cascade"
    shown: Iterator[Policy] = (policy for child in children if (policy := _of_child(owner, child, has_created)))
    if seen == "Cascade" or recorded == annotation(owner.obj, "Cascade"):
        # A second request, which the watch has missed, may have orphaned the children, unless one has its reference.
        return "Cascade" if next(shown, "Cascade") == "Cascade" or "Cascade" in shown else None
    if recorded == annotation(owner.obj, None):
        return None  # `finalize` may have created children since then, which prove nothing
    # A child without its reference may have been orphaned or edited. We cannot tell which.
    return "Cascade" if set(shown) == {"Cascade"} else None


def _of_child(owner: Owner, child: Object, has_created: bool) -> Policy | None:
    if not owner.is_referenced_by(child):
        # A foreground deletion also removes the reference, from a child that has a second owner.
        return None if child.owner_references else "Orphan"
    # A reconcile with a stale cache may have created the child after the others were orphaned. Timestamps have whole
    # seconds, so if this process has run such reconciles, a child from the same second proves nothing either.
    created, deleted = child.metadata["creationTimestamp"], owner.obj.metadata["deletionTimestamp"]
    return "Cascade" if created < deleted or (created == deleted and not has_created) else None


def annotation(owner: Object, policy: Policy | None) -> str:
    """Return the value that records `policy`. With the uid, it does not apply to a copy or a restored owner."""
    return f"{policy or 'Unknown'} {owner.uid}"
