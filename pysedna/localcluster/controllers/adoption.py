"""`ControllerRefManager`: decides which objects belong to a controlling object, and writes their owner references.

The selector of a ReplicaSet, say, and the owner references of the pods can disagree: someone changed the labels of a
pod, or created one by hand. Then the object is adopted or released. `decide_claim` has the rules; it is pure.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from informers import LabelSelector, NotFoundError, Object, retry_on_conflict
from informers.kinds import POD
from pysedna.controller.arguments import expect
from pysedna.controller.reconcile.predicates import parse_label_selector
from pysedna.controller.util.ownership import owner_reference

if TYPE_CHECKING:
    from informers import Client


class Claim(enum.Enum):
    """What an owner does with an object."""

    KEEP = "it belongs to the owner"
    IGNORE = "it belongs to another owner, or to none"
    ADOPT = "it has no controller, and the selector matches"
    RELEASE = "the owner controls it, but the selector does not match"


def decide_claim(owner: Object, selector: LabelSelector, obj: Object) -> Claim:
    """Decide what `owner` does with `obj`. An owner that is being deleted changes nothing."""
    matches, deleting = selector.matches(obj.labels), owner.deletion_timestamp is not None
    controller = obj.controller
    if controller is not None:
        if controller.uid != owner.uid:
            return Claim.IGNORE
        if matches:
            return Claim.KEEP
        return Claim.IGNORE if deleting else Claim.RELEASE
    elsewhere = bool(owner.namespace) and owner.namespace != obj.namespace
    if deleting or not matches or elsewhere or obj.deletion_timestamp is not None:
        return Claim.IGNORE
    return Claim.ADOPT


class ControllerRefManager:
    """Adopts and releases objects of one kind for `owner`. Create one per reconcile.

    It follows ``PodControllerRefManager`` of Kubernetes. Before the first adoption, the owner is read from the server:
    the cache may still have it although it has been deleted.

    :param client: in a reconcile, `context.client`
    :param owner: as read from the server or a cache
    :param selector: the owner's, in a form that `label_selector` takes
    :param kind: (api_version, kind) of the objects
    """

    def __init__(
        self,
        client: Client,
        owner: Object,
        selector: str | Mapping[str, Any] | LabelSelector,
        kind: tuple[str, str] = POD,
    ) -> None:
        expect(isinstance(owner, Object), "owner", "an informers.Object", owner)
        self._owner = owner
        self._selector = parse_label_selector(selector)
        self._owners = client.resource(owner.api_version, owner.kind)
        self._objects = client.resource(kind)
        self._may_adopt: bool | None = None

    def claim(self, objects: Iterable[Object]) -> list[Object]:
        """Return the objects that belong to the owner, after adopting and releasing some of them.

        Before a write, the current state of the object is read and decided on, again after a conflict. Blocks only
        then. Raises the first error of the client, except that an object may be gone already.

        :param objects: those that the owner controls and those without a controller; others are ignored
        """
        claimed = []
        for obj in objects:
            claim = decide_claim(self._owner, self._selector, obj)
            found = obj if claim is Claim.KEEP else None if claim is Claim.IGNORE else self._write(obj)
            if found is not None:
                claimed.append(found)
        return claimed

    def _owner_exists(self) -> bool:
        if self._may_adopt is None:
            try:
                live = self._owners.get(self._owner.key)
            except NotFoundError:
                self._may_adopt = False
            else:
                self._may_adopt = live.uid == self._owner.uid and live.deletion_timestamp is None
        return self._may_adopt

    def _write(self, obj: Object) -> Object | None:
        """Adopt or release `obj` as its current state demands; returns it if it belongs to the owner afterwards."""

        def attempt() -> Object | None:
            live = self._objects.get(obj.key)
            claim = decide_claim(self._owner, self._selector, live)
            if claim is Claim.KEEP:
                return live
            if live.uid != obj.uid or claim is Claim.IGNORE or (claim is Claim.ADOPT and not self._owner_exists()):
                return None
            references: list[Any] = live.to_dict()["metadata"].get("ownerReferences") or []
            references = [reference for reference in references if reference["uid"] != self._owner.uid]
            if claim is Claim.ADOPT:
                references.append(owner_reference(self._owner))
            metadata = {"resourceVersion": live.resource_version, "ownerReferences": references}
            changed = self._objects.patch(live.key, {"metadata": metadata})
            return changed if claim is Claim.ADOPT else None

        try:
            return retry_on_conflict(attempt)
        except NotFoundError:
            return None
