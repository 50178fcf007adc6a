"""`KindRules`: hooks that customize how the children of one kind are handled."""

from collections.abc import Callable, Collection, Sequence
from typing import ClassVar, NamedTuple

from informers import Json, Object
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.result import Outcome
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.rules import plan
from pysedna.controller.children.rules.plan import Write
from pysedna.controller.children.rules.replacement import Replacement, replacement
from pysedna.controller.loop.watching.watches import Owns


class OtherRequests(NamedTuple):
    """Additional RBAC verbs that the rules of a kind need, on a subresource or on objects that are not children."""

    kind: tuple[str, str]
    verbs: Sequence[str]
    subresource: str = ""


class Postponed(Exception):
    """Raised by `KindRules` if a child has to wait, which is not a failure. The message says what the child awaits."""


class KindRules:
    """The rules for an ordinary kind, such as a ConfigMap. A kind with special needs overrides some of the methods.

    An instance lasts for one reconcile. The methods are listed in the order in which a reconcile calls them.
    """

    confidential_field: ClassVar[str] = ""
    """The name of a top-level map whose values must not be hashed, because a digest would let readers guess them."""
    needs_current_view: ClassVar[bool] = False
    """Whether to apply a manifest only if the child's generation has not changed since the reconcile function started.

    A reconcile function may copy fields from the stored child, such as the replicas. If the child changes meanwhile,
    applying the manifest would undo that change. For most kinds, undoing such a change does little harm.
    """
    record_prefix: ClassVar[str] = ""
    """The prefix of the owner annotation in which this kind keeps its state, or "" if it keeps no state.

    The name of the annotation is this prefix followed by the name of the reconciler.
    """

    def __init__(self, client: ChildClient) -> None:
        self._client, self._owner = client, client.owner

    # Permissions

    @staticmethod
    def annotates_owner(owns: Owns) -> bool:
        """Return whether the reconciler annotates the owner if it has children of this kind with the options `owns`."""
        return False

    @staticmethod
    def other_requests(owns: Owns) -> list[OtherRequests]:
        """Return the extra permissions that children with the options `owns` require in their namespaces."""
        return []

    # The start of a reconcile

    def before_function(self) -> None:
        """Repair this kind's annotation on the owner. Called for each owned kind, before the user's function runs."""

    # One child

    def is_from_earlier_cleanup(self, stored: Object) -> bool:
        """Return whether `stored` has to be hidden from `finalize`, because an earlier cleanup has created it."""
        return False

    @staticmethod
    def normalize(manifest: Json) -> None:
        """Change a manifest in place, before its digest is computed. Raise ValueError if the manifest is invalid."""

    def other_inputs(self, child: ChildId) -> object:
        """Return the data that these rules read for a child, apart from its manifest and the stored child.

        A reconcile skips a child that was up to date if this data, the manifest and the stored child are all unchanged.
        See `findings`.
        """
        return None

    def before_stage(self, stage: Sequence[tuple[Desired, Object | None]]) -> None:
        """Inspect the desired and the stored children of this kind in a stage, before any of them is written."""

    def before_update(self, child: Desired, stored: Object) -> Desired:
        """Return the desired state to write in place of `child`. Called for an existing child that needs a write."""
        return child

    def keep_stored_values(self, child: Desired, stored: Object) -> Desired:
        """Return `child` with the values of `stored` that an update must not change. This method sends no request."""
        return child

    def next_write(self, child: Desired, stored: Object | None) -> Write | None:
        """See `plan.next_write`."""
        return plan.next_write(self._owner.latest, child, stored)

    @staticmethod
    def replacement(stored: Object, manifest: Json) -> Replacement:
        """Describe what happens to pods and data if the child `stored` is deleted and created from `manifest`."""
        return replacement(stored)

    def before_deletion(self, child: Desired, stored: Object) -> None:
        """Prepare for the deletion of `stored`, which is being replaced. If this method raises, nothing is deleted."""

    def before_creation(self, child: Desired, creation: Write) -> Write:
        """Return the write to send in place of `creation`."""
        return creation

    def needs_follow_up(self, child: Desired, stored: Object) -> bool:
        """Return whether `follow_up` has to be called, even if `stored` itself needs no write."""
        return False

    def follow_up(self, child: Desired, stored: Object) -> str:
        """Write related objects once `stored` is up to date. Return what `stored` still waits for, or ""."""
        return ""

    def stand_in(self, child: Desired) -> Object | None:
        """Return a placeholder object for a `child` that does not exist and that `next_write` does not create.

        The reconcile function receives the placeholder instead of the stored child.
        """
        return child.read

    def before_pruning(self, stored: Object, owns: Owns) -> None:
        """Prepare for the deletion of `stored`, which will not be replaced. If this method raises, `stored` stays.

        This method is also called for a child that our finalizer deletes. If ``owns.is_partial`` is true, `stored` may
        lack fields.
        """

    # State that a kind keeps in an annotation of the owner

    def after_apply(self, outcomes: Collection[Outcome], *, is_complete: bool) -> None:
        """Update this kind's annotation on the owner after a call of `Context.apply_children`.

        :param outcomes: the outcomes of all children of this kind that have been declared so far
        :param is_complete: whether the reconcile function has declared all desired children
        """

    def after_prune(self, outcomes: Collection[Outcome]) -> None:
        """Update this kind's annotation on the owner after pruning.

        :param outcomes: the outcomes of the children of this kind that are still desired
        """

    def after_opt_out(self) -> None:
        """Clean up this kind's annotation on an owner that has opted out, after its children have been pruned."""
        self.after_prune(())

    def after_deletion(self, is_cascade: Callable[[], bool]) -> None:
        """Clean up the objects that are listed in this kind's annotation on the owner.

        This method is called for an owner that is being deleted, after our finalizer has deleted its children.

        :param is_cascade: returns whether the owner's deletion is known to cascade. Calling it may send requests
        """
