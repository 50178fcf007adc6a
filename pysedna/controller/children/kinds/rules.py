"""`KindRules`: the places at which a kind of children can differ from the others."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import ClassVar, NamedTuple

from informers import Json, Object
from pysedna.controller.children import plan
from pysedna.controller.children.client import ChildClient
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.plan import Write
from pysedna.controller.children.replacement import Replacement, replacement
from pysedna.controller.children.result import Outcome
from pysedna.controller.loop.watches import Owns


class OtherRequests(NamedTuple):
    """Verbs that the rules of a kind use on other objects than their children, or on a subresource."""

    kind: tuple[str, str]
    verbs: Sequence[str]
    subresource: str = ""


class Postponed(Exception):
    """Raised by `KindRules` if a child has to wait. That is no failure. The message says what the child waits for."""


class KindRules:
    """The rules for an ordinary kind, such as a ConfigMap. A kind that needs more overrides some of the methods.

    An instance lasts for one reconcile. The methods are in the order in which a reconcile calls them.
    """

    confidential_field: ClassVar[str] = ""
    """A top-level map whose values must not be hashed, because a digest would let readers guess them."""
    needs_current_view: ClassVar[bool] = False
    """Whether a manifest may be applied only to the generation that the child had when the function was called.

    A function may copy fields from the stored child, such as the replicas. If the child changes meanwhile, the manifest
    would undo that change. For most kinds, that does little harm.
    """
    record_prefix: ClassVar[str] = ""
    """If the kind keeps a record in an annotation of the owner: its name, without the name of the reconciler."""

    def __init__(self, client: ChildClient) -> None:
        self._client, self._owner = client, client.owner

    # Permissions

    @staticmethod
    def annotates_owner(owns: Owns) -> bool:
        """Whether children with these options make the reconciler write an annotation of their owner."""
        return False

    @staticmethod
    def other_requests(owns: Owns) -> list[OtherRequests]:
        """Return the further requests that children with these options need in their namespace."""
        return []

    # One child

    @staticmethod
    def normalize(manifest: Json) -> None:
        """Change a manifest in place, before its digest is computed."""

    def before_stage(self, stored: Sequence[tuple[Desired, Object]]) -> None:
        """Look at the existing children of this kind in a stage, before any child of the stage is written."""

    def before_update(self, child: Desired, stored: Object) -> Desired:
        """Return what to write in place of `child`, which exists and needs a write."""
        return child

    def keep_stored_values(self, child: Desired, stored: Object) -> Desired:
        """Return `child` with the values of `stored` that an update must not touch. This sends no request."""
        return child

    def next_write(self, child: Desired, stored: Object | None) -> Write | None:
        """See `plan.next_write`."""
        return plan.next_write(self._owner.latest, child, stored)

    @staticmethod
    def replacement(stored: Object, manifest: Json) -> Replacement:
        """Describe what happens to pods and data if the child `stored` is deleted and created from `manifest`."""
        return replacement(stored)

    def before_deletion(self, child: Desired, stored: Object) -> None:
        """Prepare the replacement of `stored`. If this raises, nothing is deleted."""

    def before_creation(self, child: Desired, creation: Write) -> Write:
        """Return the write to send in place of `creation`."""
        return creation

    def needs_follow_up(self, child: Desired, stored: Object) -> bool:
        """Whether `follow_up` has to be called, even if `stored` itself needs no write."""
        return False

    def follow_up(self, child: Desired, stored: Object) -> str:
        """Write other objects after `stored` is up to date. Return what `stored` still waits for, or ""."""
        return ""

    def stand_in(self, child: Desired) -> Object | None:
        """Return what the function sees of a child that does not exist, and that `next_write` does not create."""
        return child.read

    # The record in the owner

    def after_apply(self, outcomes: Collection[Outcome], *, is_complete: bool) -> None:
        """Update the record after a call of `Context.apply_children`.

        :param outcomes: those of all desired children of this kind so far
        :param is_complete: whether no further child is desired
        """

    def after_prune(self, outcomes: Collection[Outcome]) -> None:
        """Update the record when all children of this kind are pruned, except for those of `outcomes`."""

    def after_deletion(self, is_cascade: Callable[[], bool]) -> None:
        """Clean up what the record names, when the children of a deleted owner have been dealt with.

        :param is_cascade: returns whether the deletion is proved to cascade. It may send requests
        """
