"""Pure functions that determine whether an owner was deleted with its children or with ``--cascade=orphan``.

The garbage collector deletes only the children in the owner's namespace. Our finalizer deletes the other children, so
it has to know which deletion policy the user asked for. The server shows the policy as a finalizer on the owner,
"orphan" or "foregroundDeletion". The garbage collector removes that finalizer when it has done its work, often within
a few milliseconds, so we can easily miss it. We accept three proofs that a deletion cascades:

- The watch event that the delete request caused shows no "orphan" finalizer.
- The owner has the "foregroundDeletion" finalizer.
- An annotation of the owner records that we saw such a watch event or the "foregroundDeletion" finalizer earlier.

Orphaning removes the owner references of the children in the owner's namespace. So if such a child has no reference,
the deletion might not be a cascade after all. A child that still has its reference does not prove a cascade, because
the child may have been created while the other children were being orphaned.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from informers import Event, Object, Reason
from pysedna.controller.children.tracking import PROPAGATION, Owner

Policy = Literal["Cascade", "Orphan"]
ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"


def after_event(seen: Policy | None, event: Event) -> Policy | None:
    """Return the deletion policy that is known after `event`, given that earlier events have shown the policy `seen`.

    A delete request sets the object's deletionTimestamp, and adds the finalizer "orphan" if the user asked to orphan
    the children. So the watch event in which the deletionTimestamp first appears shows the policy. We can miss that
    version of the object if the informer relists, or if one event combines several changes. A later version shows the
    policy only if the garbage collector has not yet removed the finalizer "orphan" or "foregroundDeletion".
    """
    finalizers = event.object.finalizers
    if seen == "Orphan" or ORPHAN in finalizers:
        return "Orphan"
    is_first = event.reason is Reason.WATCH and event.old is not None and event.old.deletion_timestamp is None
    return "Cascade" if is_first or FOREGROUND in finalizers else seen


def decide(owner: Owner, children: Iterable[Object], seen: Policy | None) -> Policy | None:
    """Return the deletion policy of `owner`, or None if the policy is uncertain.

    The policy is uncertain if nothing proves it, or if we saw a cascading deletion but a child looks orphaned.

    :param children: the children that were given an owner reference, as the server has them now. They are iterated
        only if the result depends on them
    :param seen: the deletion policy that the watch events of the owner have shown, if any
    """
    finalizers, recorded = owner.obj.finalizers, owner.obj.annotations.get(PROPAGATION)
    if ORPHAN in finalizers or seen == "Orphan" or recorded == annotation(owner.obj, "Orphan"):
        return "Orphan"
    if FOREGROUND in finalizers:
        return "Cascade"
    is_proved = seen == "Cascade" or recorded == annotation(owner.obj, "Cascade")
    return "Cascade" if is_proved and not raise_doubt(children) else None


def raise_doubt(children: Iterable[Object]) -> bool:
    """Return whether any child looks orphaned.

    Even if the owner's deletion began as a cascading deletion, a user may have deleted the owner again with
    ``--cascade=orphan``, and our watch may have missed that.

    A child looks orphaned if it has no owner reference at all. It is not enough that only the reference to the deleted
    owner is missing. A foreground deletion, which does cascade, removes that reference from children that have a second
    owner.

    :param children: the children that were given an owner reference, as the server has them now
    """
    return any(not child.owner_references for child in children)


def annotation(owner: Object, policy: Policy | None) -> str:
    """Return the annotation value that records `policy`.

    The value includes the owner's uid, so that it does not apply to a copy of the owner or to a restored owner.
    """
    return f"{policy or 'Unknown'} {owner.uid}"
