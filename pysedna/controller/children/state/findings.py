"""`Findings`: what the previous reconcile of an owner has found out about its children. This module does no I/O.

Most reconciles of an owner with many children are caused by a change to one child. To decode all other children again,
and to compare them with their manifests, would only repeat the previous reconcile.

A finding cannot hide a change. It belongs to one `Object` instance, which is immutable, and the cache has another
instance after any event or list. A manifest is recognized by a hash of all its bytes.

Only the findings that a reconcile has used are passed on to the next reconcile. So an owner never has more findings
than children, and the objects that the findings refer to are normally shared with the cache.
"""

import hashlib
from collections.abc import Callable, Hashable
from dataclasses import dataclass

import msgspec

from informers import Object
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.readiness import Readiness, child_readiness
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.rules.retention import keep_annotations
from pysedna.controller.loop.watching.watches import Owns


@dataclass(slots=True)
class Finding:
    """The ID, the readiness and other properties of a stored child. They are valid only for the version `obj`."""

    obj: Object
    id: ChildId
    is_listed: bool
    """Whether the child belongs to the owner, see `tracking.LISTED`."""
    is_paused: bool
    readiness: Readiness
    keep_annotations: dict[str, str]
    """The annotations that decide whether the child may be deleted, see `retention.retention`."""
    other_inputs: object = None
    """The result of `KindRules.other_inputs` at the time when the child was found to be up to date."""

    def judged(self, owns: Owns) -> tuple[Object, Readiness] | None:
        """Return the child with its known readiness, or None if the user's function `Owns.ready` decides on readiness.

        That function may depend on more than the child, so each reconcile has to call the function again.
        """
        return (self.obj, self.readiness) if owns.ready is None else None


class Findings:
    """The findings of one reconcile."""

    __slots__ = ("by_manifest", "by_uid")

    def __init__(self) -> None:
        self.by_uid: dict[str, Finding] = {}
        self.by_manifest: dict[Hashable, Finding] = {}
        """The children that needed no write, by the `fingerprint` of their manifests."""


class Examiner:
    """Makes the findings of one reconcile, and takes over those of the previous reconcile that still hold.

    :param owner: returns the latest known version of the owner
    """

    __slots__ = ("_owner", "current", "earlier")

    def __init__(self, earlier: Findings, owner: Callable[[], Owner]) -> None:
        self.earlier, self.current, self._owner = earlier, Findings(), owner

    def of(self, child: Object) -> Finding:
        """Return the finding about `child`. Decode the child only if this version has no finding yet."""
        found = self.current.by_uid.get(child.uid) or self.earlier.by_uid.get(child.uid)
        if found is None or found.obj is not child:
            is_listed = tracking.relation(child, self._owner()) in tracking.LISTED
            keep = keep_annotations(child)
            found = Finding(child, ChildId.of(child), is_listed, is_paused(child), child_readiness(child), keep)
        self.current.by_uid[child.uid] = found
        return found


def owner_inputs(owner: Owner) -> bytes:
    """Return a hash of the parts of `owner` that can change, and that decide whether a child needs a write."""
    metadata = tracking.without_tracking({"labels": dict(owner.obj.labels), "annotations": dict(owner.obj.annotations)})
    return hashlib.sha256(
        msgspec.json.encode([metadata, owner.obj.finalizers, owner.is_deleted, owner.has_marker])
    ).digest()


def fingerprint(child: object, encoded: bytes, of_owner: bytes) -> Hashable:
    """Return a hash of a desired child and its owner. The hash changes if the manifest to apply changes.

    :param child: an item that was passed to `Context.apply_children`. Its class may define its kind
    :param encoded: the JSON of `child`, or the identity of a stored child that was passed back
    :param of_owner: the result of `owner_inputs`
    """
    child_class: type = type(child)
    return child_class, hashlib.sha256(of_owner + encoded).digest()
