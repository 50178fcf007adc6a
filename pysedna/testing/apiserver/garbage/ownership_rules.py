"""The rules of garbage collection as pure functions: when to delete a dependent, and how to finish deleting an owner.

The rules are the same as in Kubernetes. An object stays while one of its owners exists, and is deleted when all its
owners are gone. An owner that is deleted in the foreground waits for the dependents that block its deletion. If an
owner is deleted with the orphan policy, the references to that owner are first removed from the dependents.
"""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from informers import Object

FOREGROUND = "foregroundDeletion"
ORPHAN = "orphan"
type Propagation = Literal["Background", "Foreground", "Orphan"]


class Owner(enum.Enum):
    """The state of an owner."""

    SOLID = "exists"
    ABSENT = "gone"
    WAITING = "deleted in the foreground, waits for its dependents"


@dataclass(frozen=True, slots=True)
class Leave:
    """Leave the object as it is."""


@dataclass(frozen=True, slots=True)
class Release:
    """Keep the object, but remove its references to these owners (by uid)."""

    uids: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Unblock:
    """Set `blockOwnerDeletion` to false for these owners (by uid), so that an ownership cycle does not deadlock."""

    uids: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete the object."""

    propagation: Propagation


@dataclass(frozen=True, slots=True)
class OwnerStep:
    """The next step in the deletion of an owner.

    `examine` lists the dependents that the collector must process. `release` lists the dependents that must first lose
    their reference to the owner. `done` is the finalizer that can now be removed from the owner, if there is one.
    """

    examine: tuple[Object, ...] = ()
    release: tuple[Object, ...] = ()
    done: str = ""


def judge(
    obj: Object, owners: Mapping[str, Owner], dependents: Sequence[Object]
) -> Leave | Release | Delete | tuple[Unblock, Delete]:
    """Return what the collector must do with an object, given the state of each of its owners (by uid).

    `obj` must be the server's current version of the object.
    """
    references = obj.owner_references
    if not references or is_deleted_in_foreground(obj) or obj.deletion_timestamp is not None:
        return Leave()
    states = {reference.uid: owners.get(reference.uid, Owner.SOLID) for reference in references}
    gone = tuple(uid for uid, owner in states.items() if owner is not Owner.SOLID)
    if not gone:
        return Leave()
    if len(gone) < len(states):
        return Release(gone)
    waiting = tuple(uid for uid in gone if states[uid] is Owner.WAITING)
    if waiting and dependents:
        delete = Delete("Foreground")
        # An object that is deleted in the foreground waits until its dependents are gone. If two objects own each
        # other, each would wait for the other forever. Such a cycle is possible if a dependent of `obj` is already
        # being deleted in the foreground. To break the cycle, tell the owners of `obj` not to wait for `obj`.
        cycle = any(is_deleted_in_foreground(dependent) for dependent in dependents)
        return (Unblock(waiting), delete) if cycle else delete
    return Delete(_propagation(obj))


def owner_step(owner: Object, dependents: Sequence[Object]) -> OwnerStep:
    """Return the next step for an owner that is being deleted and has these dependents."""
    if owner.deletion_timestamp is None:
        return OwnerStep()
    if ORPHAN in owner.finalizers:
        return OwnerStep(release=tuple(dependents)) if dependents else OwnerStep(done=ORPHAN)
    if FOREGROUND in owner.finalizers:
        blocking = tuple(dependent for dependent in dependents if blocks(dependent, owner.uid))
        return (
            OwnerStep(examine=tuple(dependents)) if blocking else OwnerStep(examine=tuple(dependents), done=FOREGROUND)
        )
    return OwnerStep()


def blocks(dependent: Object, uid: str) -> bool:
    """Return whether the dependent blocks the foreground deletion of the owner with this uid."""
    return any(reference.uid == uid and reference.block_owner_deletion for reference in dependent.owner_references)


def is_deleted_in_foreground(obj: Object) -> bool:
    """Return whether the object is being deleted and waits for its dependents."""
    return obj.deletion_timestamp is not None and FOREGROUND in obj.finalizers


def needs_collector(obj: Object) -> bool:
    """Return whether the object is being deleted and has a finalizer that only the garbage collector removes."""
    return obj.deletion_timestamp is not None and bool({FOREGROUND, ORPHAN} & set(obj.finalizers))


def _propagation(obj: Object) -> Propagation:
    if ORPHAN in obj.finalizers:
        return "Orphan"
    return "Foreground" if FOREGROUND in obj.finalizers else "Background"
