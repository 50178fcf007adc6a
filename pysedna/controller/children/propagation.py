"""Finds out how an owner was deleted: with its children, or with ``--cascade=orphan``. Pure.

The garbage collector knows only the children in the owner's namespace. The finalizer deletes the others, so it has to
know what the user asked for. The server shows that as a finalizer on the owner, "orphan" or "foregroundDeletion", but
only until the garbage collector has done its work, often for a few milliseconds. So there are three proofs of a
cascade: the event of the delete request, the foreground finalizer, and our record of either in the owner.

The children in the owner's namespace can raise doubt, because orphaning removes their owner references. They never
prove a cascade: a child whose creation was under way during the orphaning has a reference too.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from informers import Event, Object, Reason
from pysedna.controller.children.tracking import PROPAGATION, Owner

Policy = Literal["Cascade", "Orphan"]
ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"


def after_event(seen: Policy | None, event: Event) -> Policy | None:
    """Return what the events of an object that is being deleted prove, if its earlier events have proved `seen`.

    The first version with a deletionTimestamp is the result of the delete request itself. A list, or an event that
    stands for several, may have skipped that version. Then only a finalizer of the garbage collector is proof.
    """
    finalizers = event.object.finalizers
    if seen == "Orphan" or ORPHAN in finalizers:
        return "Orphan"
    is_first = event.reason is Reason.WATCH and event.old is not None and event.old.deletion_timestamp is None
    return "Cascade" if is_first or FOREGROUND in finalizers else seen


def decide(owner: Owner, children: Iterable[Object], seen: Policy | None) -> Policy | None:
    """Return how `owner` was deleted; None if there is no proof, or if the children raise doubt about it.

    :param children: see `raise_doubt`. They are iterated only if the result depends on them
    :param seen: what the events of the owner have proved
    """
    finalizers, recorded = owner.obj.finalizers, owner.obj.annotations.get(PROPAGATION)
    if ORPHAN in finalizers or seen == "Orphan" or recorded == annotation(owner.obj, "Orphan"):
        return "Orphan"
    if FOREGROUND in finalizers:
        return "Cascade"
    is_proved = seen == "Cascade" or recorded == annotation(owner.obj, "Cascade")
    return "Cascade" if is_proved and not raise_doubt(children) else None


def raise_doubt(children: Iterable[Object]) -> bool:
    """Whether a child looks orphaned. A second delete request, which the watch has missed, may have asked for that.

    A child that still has a second owner raises no doubt, because a foreground deletion also removes our reference
    from such a child.

    :param children: the children that were given an owner reference, as the server has them now
    """
    return any(not child.owner_references for child in children)


def annotation(owner: Object, policy: Policy | None) -> str:
    """Return the value that records `policy`. With the uid, it does not apply to a copy or a restored owner."""
    return f"{policy or 'Unknown'} {owner.uid}"
