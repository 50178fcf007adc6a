"""The labels and annotations of a child, and what they prove about whose child an object is. Pure.

Marks are copied by a backup, by ``kubectl get -o yaml``, and by controllers that pass annotations on to an object of
another kind. So they also name the object for which they were written. Only marks that still sit on that object, with
the uid of the owner, allow a deletion.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Literal, NamedTuple

from informers import Json, Object, ObjectKey
from pysedna.controller.helpers.ownership import owner_reference

Adopt = bool | Literal["controlled"]

CONTROLLER = "pysedna.io/controller"  # the label that the caches select, and an annotation
OWNER = "pysedna.io/owner"  # an annotation, because a key does not fit into a label
OWNER_UID = "pysedna.io/owner-uid"
WRITTEN_FOR = "pysedna.io/written-for"
DIGEST = "pysedna.io/digest"
PARTS = "pysedna.io/part-digests"  # see `changes`
COMPLETED = "completed.pysedna.io/"  # and the name of a reconciler: an annotation of the owner, see `kinds.job`
PROPAGATION = "pysedna.io/deletion"  # an annotation of the owner, see `propagation`
PAUSED = "pysedna.io/paused"  # set by users, see `pause`. It counts as a mark so that it is never copied to a child
SECRETS = "secrets.pysedna.io/"  # and the name of a reconciler: an annotation of the owner, see `kinds.secret`
REPLACING = "replacing.pysedna.io/"  # likewise, see `kinds.stateful_set.succession`
HELD_FOR = "pysedna.io/held-for"  # a label of a pod, see `kinds.stateful_set.pods`
WHEN_DELETED = "pysedna.io/when-deleted"  # an annotation of a StatefulSet, see `kinds.stateful_set.succession`
REQUESTED_SIZE = "pysedna.io/requested-size"  # an annotation of a claim, see `kinds.stateful_set.claims`
_TRACKING = (
    CONTROLLER,
    OWNER,
    OWNER_UID,
    WRITTEN_FOR,
    DIGEST,
    PARTS,
    PROPAGATION,
    PAUSED,
    WHEN_DELETED,
    REQUESTED_SIZE,
)
_IN_MESSAGE = 5  # children


class ChildId(NamedTuple):
    """The identity of a child. It has no API version, because all versions show the same object."""

    group: str
    kind: str
    key: ObjectKey

    @classmethod
    def of(cls, obj: Object) -> ChildId:
        return cls(obj.api_version.rpartition("/")[0], obj.kind, obj.key)

    @property
    def mark(self) -> str:
        """The value of `WRITTEN_FOR`, such as "Deployment.apps shop/web"."""
        return f"{self.kind}{'.' if self.group else ''}{self.group} {self.key}"

    def __str__(self) -> str:
        return f"{self.kind} {self.key}"


@dataclass(frozen=True)
class Owner:
    """An object, as the owner of the children of one reconciler. `adopt` is the option of `Manager.reconciler`."""

    obj: Object
    reconciler: str
    adopt: Adopt = False

    @cached_property
    def is_deleted(self) -> bool:
        """Whether the deletion of the object has begun."""
        return self.obj.deletion_timestamp is not None

    @cached_property
    def reference(self) -> Json:
        """The controller reference that its children get. It is shared, so it must not be changed."""
        return owner_reference(self.obj)

    def can_be_referenced(self, namespace: str) -> bool:
        """Whether an object in `namespace`, which is "" at cluster scope, can have an owner reference to it."""
        return self.obj.namespace in ("", namespace)

    def is_referenced_by(self, child: Object) -> bool:
        """Whether the garbage collector would delete `child` with it."""
        return any(reference.uid == self.obj.uid for reference in child.owner_references)

    def annotations(self, child: ChildId) -> dict[str, str]:
        """Return the marks for a child."""
        return {CONTROLLER: self.reconciler, OWNER: str(self.obj.key), OWNER_UID: self.obj.uid, WRITTEN_FOR: child.mark}

    def __str__(self) -> str:
        return f"{self.obj.kind} {self.obj.key}"


class Relation(enum.Enum):
    """What a stored object is to an owner. All but `FOREIGN` can become its child when they are desired."""

    OWN = "own"  # ours to update and delete
    RESTORED = "restored"  # has the owner's name, but not its uid
    HANDED_OVER = "handed over"  # has a reference to the owner, but no marks
    FREE = "free"  # may be adopted, but is not listed as a child until then
    RELOCATED = "relocated"  # free if the owner that it names, in another namespace, no longer exists
    FOREIGN = "foreign"


LISTED = (Relation.OWN, Relation.RESTORED, Relation.HANDED_OVER)


def relation(child: Object, owner: Owner) -> Relation:
    """Return what `child` is to `owner`. The first row that fits decides.

    ======================================================  ===========  =======================================
    the object has                                          relation     for example
    ======================================================  ===========  =======================================
    another controller                                      FOREIGN      a pod of a ReplicaSet
    all annotations of this owner, written for this object  OWN          a child that a reconcile has created
    the label and annotation of another reconciler          FOREIGN      a child of a second operator
    a reference to the owner, and copied marks              FREE         ``kubectl get -o yaml`` with a new name
    a reference to the owner                                HANDED_OVER  a child of an earlier operator
    marks with the owner's key                              RESTORED     a child from a backup
    marks with both names, copied from another namespace    FREE         a child restored apart from its owner
    marks with both names, but another owner namespace      RELOCATED    the ClusterRole of a restored namespace
    no owner in its marks, or copied ones, with adopt=True  FREE         an object of a Helm release
    anything else                                           FOREIGN      an object with the same name
    ======================================================  ===========  =======================================

    A reference must be the controller reference, except with ``adopt=True``. "Both names" are those of the owner and of
    the object. If a whole namespace was restored under another name, its marks have the new key, see `owner_key`.
    If just one of the label and the annotation names another reconciler, HANDED_OVER and RESTORED become FREE.
    """
    marks, controller = child.annotations, child.controller
    if controller is not None and controller.uid != owner.obj.uid:
        return Relation.FOREIGN
    expected = owner.annotations(ChildId.of(child))
    if [*map(marks.get, expected)] == [*expected.values()]:
        return Relation.OWN
    if other_reconciler_of(child, owner):
        return Relation.FOREIGN
    marked_by = {child.labels.get(CONTROLLER), marks.get(CONTROLLER)}
    only_ours = marked_by <= {None, owner.reconciler}
    written_for = _written_for(child, marks)
    is_copy = written_for != child.key
    if controller is not None or (owner.adopt is True and owner.is_referenced_by(child)):
        if is_copy and owner_key(child) != owner.obj.key:
            return Relation.FREE
        return Relation.HANDED_OVER if only_ours else Relation.FREE
    if owner_key(child) == owner.obj.key:
        return Relation.RESTORED if only_ours else Relation.FREE
    named = _key(marks.get(OWNER))
    if named is not None and written_for is not None and (named.name, written_for.name) == (owner.obj.name, child.name):
        return Relation.FREE if is_copy else Relation.RELOCATED
    return Relation.FREE if owner.adopt is True and (named is None or is_copy) else Relation.FOREIGN


def other_reconciler_of(child: Object, owner: Owner) -> str | None:
    """Return the name of another reconciler whose child this is. None if one of its two marks was edited."""
    name = child.labels.get(CONTROLLER)
    return name if name != owner.reconciler and name == child.annotations.get(CONTROLLER) else None


def owner_key(child: Object) -> ObjectKey | None:
    """Return the key of the owner that the marks name. If a namespace was restored as another, it is in that one."""
    marks = child.annotations
    owner, written_for = _key(marks.get(OWNER)), _written_for(child, marks)
    if owner is None or written_for is None:
        return None
    if written_for == child.key:
        return owner
    moved_together = (written_for.name, written_for.namespace) == (child.name, owner.namespace)
    return ObjectKey(child.namespace, owner.name) if moved_together else None


def explain_foreign_child(child: Object, owner: Owner) -> str:
    """Explain why `owner` cannot have `child`, and what to do."""
    what, controller = ChildId.of(child), child.controller
    if rival := other_reconciler_of(child, owner):
        return (
            f"{what} belongs to the reconciler {rival}: use another name. "
            f"If that reconciler no longer exists, remove the label {CONTROLLER}; the manifest then overwrites it"
        )
    start = f"{what} already exists and does not belong to {owner}"
    if controller is None:
        other = f" but to {named}" if (named := owner_key(child)) else ""
        also = "" if _written_for(child, child.annotations) == child.key else f" and without {WRITTEN_FOR}"
        return (
            f"{start}{other}: use another name, or hand it over with the annotation {OWNER}={owner.obj.key}{also}. "
            "The manifest then replaces its content, other keys and fields are lost, and it is deleted with its owner"
        )
    if (controller.kind, controller.name) == (owner.obj.kind, owner.obj.name):
        return f"{start} but to an earlier one of that name; the garbage collector is about to remove it"
    return f"{start} but to {controller.kind} {controller.name}: use another name"


def finalizer_of(reconciler: str) -> str:
    """Return the finalizer of the reconciler with this name."""
    return f"pysedna.io/{reconciler}"


def name_some(children: Sequence[ChildId]) -> str:
    """Return the first few of `children` for a message, and the number of the others."""
    more = f" and {len(children) - _IN_MESSAGE} more" if len(children) > _IN_MESSAGE else ""
    return ", ".join(map(str, children[:_IN_MESSAGE])) + more


def without_tracking(metadata: Mapping[str, Any]) -> Json:
    """Return a copy of `metadata` whose labels and annotations have no marks."""
    result = dict(metadata)
    for part in ("labels", "annotations"):
        if isinstance(values := metadata.get(part), Mapping) and any(map(_is_mark, values)):
            result[part] = {name: value for name, value in values.items() if not _is_mark(name)}
    return result


def is_tracked(obj: Object) -> bool:
    """Whether `without_tracking` would remove anything."""
    return CONTROLLER in obj.labels or any(map(_is_mark, obj.annotations))


def _is_mark(name: str) -> bool:
    return name in _TRACKING or name.startswith((COMPLETED, SECRETS, REPLACING))


def _written_for(child: Object, annotations: Mapping[str, str]) -> ObjectKey | None:
    """Return the key of the object for which the marks were written; None if that is of another kind."""
    if (mark := annotations.get(WRITTEN_FOR)) is None:
        return child.key
    if mark == ChildId.of(child).mark:
        return child.key
    key = _key(mark.partition(" ")[2])
    return key if key is not None and ChildId.of(child)._replace(key=key).mark == mark else None


def _key(text: str | None) -> ObjectKey | None:
    try:
        return ObjectKey.parse(text) if text else None
    except ValueError:
        return None
