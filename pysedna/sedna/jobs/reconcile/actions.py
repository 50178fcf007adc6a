"""What a reconcile does to the children of a job, as values: `diff` decides, `executor` carries out."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

from informers import ObjectKey
from informers.kinds import DEPLOYMENT, POD, GroupVersionKind


@dataclass(frozen=True, slots=True)
class Create:
    """Create a missing child."""

    kind: GroupVersionKind
    manifest: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Replace:
    """Replace a child by the manifest, which has the resourceVersion that it is based on. `why` is for the event."""

    kind: GroupVersionKind
    manifest: Mapping[str, Any]
    why: str


@dataclass(frozen=True, slots=True)
class Patch:
    """Apply a merge patch, which has the resourceVersion that it is based on. `why` is for the event."""

    kind: GroupVersionKind
    key: ObjectKey
    patch: Mapping[str, Any]
    why: str
    subresource: str | None = None


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete the child with this uid, but not another object of the same name. `why` is for the event."""

    kind: GroupVersionKind
    key: ObjectKey
    uid: str
    why: str


Action: TypeAlias = Create | Replace | Patch | Delete


def starts_workers(actions: Sequence[Action]) -> bool:
    """Whether these actions start new workers."""
    return any(isinstance(action, Create) and action.kind in (POD, DEPLOYMENT) for action in actions)


def key_of(action: Action) -> ObjectKey:
    """The object that an action changes."""
    if isinstance(action, Create | Replace):
        metadata = action.manifest["metadata"]
        return ObjectKey(metadata.get("namespace", ""), metadata["name"])
    return action.key
