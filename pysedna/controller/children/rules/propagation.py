"""Pure functions that determine whether an owner was deleted with its children or with ``--cascade=orphan``.

The garbage collector deletes only the children in the owner's namespace. Our finalizer deletes the other children, so
it has to know which deletion policy the user asked for. The server shows the policy as a finalizer on the owner,
"orphan" or "foregroundDeletion". The garbage collector removes that finalizer when it has done its work, often within
a few milliseconds, so we can easily miss it. We accept four proofs that a deletion cascades:

- The owner's deletion marker shows it, see `MarkerState`. Only this proof works if the operator was down.
- The watch event that the delete request caused shows no "orphan" finalizer.
- The owner has the "foregroundDeletion" finalizer.
- An annotation of the owner records that we had one of the other proofs earlier.

Orphaning removes the owner references of the children in the owner's namespace. So a child without its reference casts
doubt on a missing marker, which someone may have deleted by hand, and on a watch event, which a second delete request
may have followed. It does not outweigh both together. A child that still has its reference does not prove a cascade,
because the child may have been created while the other children were being orphaned.
"""

import enum
from collections.abc import Callable, Iterable
from typing import Literal, get_args

from informers import Event, Object, Reason
from pysedna.controller.children.model.tracking import PROPAGATION, Owner

type Policy = Literal["Cascade", "Orphan"]
ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"


class MarkerState(enum.Enum):
    """What the garbage collector has done with the deletion marker of a deleted owner, see the module `marker`."""

    REFERENCED = "the marker has its owner reference, so the deletion cascades in the background"
    ORPHANED = "the marker has lost its owner reference"
    COLLECTED = "the marker is gone, so the owner was deleted in the foreground or with its namespace"
    UNKNOWN = "there is no marker to read, or a later deletion of the namespace may have taken an orphaned marker along"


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


def decide(
    owner: Owner, children: Iterable[Object], seen: Policy | None, read_marker: Callable[[], MarkerState]
) -> Policy | None:
    """Return the deletion policy of `owner`, or None if the policy is uncertain.

    :param children: the children that were given an owner reference, as the server has them now. They are iterated
        only if the result depends on them
    :param seen: the deletion policy that the watch events of the owner have shown, if any
    :param read_marker: called only if the result depends on the marker
    """
    finalizers, known = owner.obj.finalizers, (seen, recorded(owner.obj))
    if ORPHAN in finalizers or "Orphan" in known:
        return "Orphan"
    if FOREGROUND in finalizers or (marker := read_marker()) is MarkerState.REFERENCED:
        return "Cascade"
    if marker is MarkerState.ORPHANED:
        return "Orphan"
    proofs = (marker is MarkerState.COLLECTED, "Cascade" in known)
    return "Cascade" if all(proofs) or (any(proofs) and not _raise_doubt(children)) else None


def _raise_doubt(children: Iterable[Object]) -> bool:
    """Return whether any child looks orphaned.

    Even if the owner's deletion began as a cascading deletion, a user may have deleted the owner again with
    ``--cascade=orphan``, and our watch may have missed that.

    A child looks orphaned if it has no owner reference at all. It is not enough that only the reference to the deleted
    owner is missing. A foreground deletion, which does cascade, removes that reference from children that have a second
    owner.

    :param children: the children that were given an owner reference, as the server has them now
    """
    return any(not child.owner_references for child in children)


def recorded(owner: Object) -> Policy | None:
    """Return the policy in the owner's annotation, or None."""
    value = owner.annotations.get(PROPAGATION)
    return next((policy for policy in get_args(Policy.__value__) if value == annotation(owner, policy)), None)


def annotation(owner: Object, policy: Policy | None) -> str:
    """Return the annotation value that records `policy`.

    The value includes the owner's uid, so that it does not apply to a copy of the owner or to a restored owner.
    """
    return f"{policy or 'Unknown'} {owner.uid}"
