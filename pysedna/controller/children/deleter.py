"""`Deleter` sends the deletions that `rules.pruning` and `rules.ending` have chosen. It chooses no child itself."""

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from informers import Object
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.model.failed_write import FailedWrite
from pysedna.controller.children.model.order import CRD, defined_kind
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.requests.failures import WriteFailures
from pysedna.controller.children.rules import plan, retention
from pysedna.controller.children.rules.plan import Write
from pysedna.controller.children.rules.retention import Retention, Stored
from pysedna.controller.errors import Cancelled


class Deleted(NamedTuple):
    """The result of `Deleter.delete`."""

    failed: Sequence[FailedWrite] = ()
    waits_for: ChildId | None = None
    """A child that has to be gone before the remaining children are deleted."""


NOTHING_DELETED = Deleted()


class Deleter:
    """Deletes children of one owner, in the order that their kinds require."""

    def __init__(self, client: ChildClient, failures: WriteFailures) -> None:
        self._client, self._owner, self._failures = client, client.owner, failures

    def delete(self, to_delete: Sequence[Stored], children: Sequence[Stored], cause: str) -> Deleted:
        """Delete some of the owner's `children`. If one deletion fails, the others are still sent."""
        definitions = [child.obj for child in children if to_delete and child.id.group_kind == CRD]
        defined = {kind for crd in definitions if (kind := defined_kind(crd))}
        gone: set[ChildId] = set()
        failed: list[FailedWrite] = []

        def delete(child: Stored) -> None:
            if self._client.change(child.obj, partial(self._deletion, child, cause)) is None:
                gone.add(child.id)

        order = retention.deletion_order(to_delete, defined)
        for number, wave in enumerate(order, start=1):
            failed += self._failures.send_and_collect(
                {("delete", each.id): partial(delete, each) for each in wave}
            ).values()
            # A custom object may have a finalizer, and the controller that removes it may be one of our workloads. If
            # we deleted that workload now, the custom object would be stuck. So if any workload is still to be deleted,
            # wait until the custom objects are gone.
            remaining = [child for child in wave if child.id.group_kind in defined and child.id not in gone]
            for child in remaining:
                self._client.expect_deletion(child.obj)
            if remaining and any(retention.runs_pods(child.id) for later in order[number:] for child in later):
                return Deleted(failed, min(child.id for child in remaining))
        return Deleted(failed)

    def update_references(self, to_update: Sequence[Stored], children: Sequence[Stored]) -> None:
        """Update the owner references of some of the owner's `children`, so that the garbage collector deletes them.

        If a child must outlive its owner, remove its owner reference instead.
        """
        owner, kept = self._owner.latest, [child for child in children if child.retention is Retention.KEEP]
        outliving = {child.id for child in retention.with_namespaces(kept, children)}
        for child in to_update:
            if retention.is_deletable(child.obj, owner):
                change = plan.release if child.id in outliving else plan.update_reference
                self._client.change(child.obj, partial(change, owner))

    def _deletion(self, child: Stored, cause: str, current: Object) -> Write | None:
        """Prepare the deletion of `current`, the latest state of `child`, and return the write that deletes it.

        Return None if the child must no longer be deleted: it has meanwhile been paused, orphaned, given to another
        owner, or annotated so that we keep it.
        """
        owner = self._owner.latest
        if current.deletion_timestamp is not None or not retention.is_deletable(current, owner):
            return None
        if Stored(current, child.owns).retention is not child.retention or is_paused(current):
            return None
        if owner.can_be_referenced(current.namespace) and not owner.is_referenced_by(current):
            if owner.is_deleted:
                return None
            # The child has lost its owner reference. Either someone edited the child, or the owner was deleted with
            # `--cascade=orphan` and our cache does not show that yet. An orphan must be kept, so read the live owner.
            if (live := self._owner.read_live()) is None or live.deletion_timestamp is not None:
                raise Cancelled("the object has been deleted")
        rules_for(*child.id.group_kind)(self._client).before_pruning(current, child.owns)
        return plan.deletion(current, cause)
