"""`Pruner` deletes the children that the module `retention` has selected. Their kinds determine the order."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from informers import Json, Object
from pysedna.controller.children import fields, plan, propagation, retention, tracking
from pysedna.controller.children.client import ChildClient
from pysedna.controller.children.failures import WriteFailures
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.order import CRD, defined_kind
from pysedna.controller.children.pause import is_paused
from pysedna.controller.children.plan import Write
from pysedna.controller.children.propagation import Policy
from pysedna.controller.children.result import Outcome
from pysedna.controller.children.retention import Retention, Stored
from pysedna.controller.children.retries import FailedWrite
from pysedna.controller.children.tracking import ChildId
from pysedna.controller.errors import Cancelled
from pysedna.controller.loop.caches import get_live

_NOT_DESIRED, _OWNER_DELETED = "it is no longer desired", "its owner is being deleted"
_OPTED_OUT = "its owner has opted out"


class Pruner:
    """Deletes the children of one owner during one reconcile. If one deletion fails, the others are still sent."""

    def __init__(self, client: ChildClient, failures: WriteFailures) -> None:
        self.left: list[ChildId] | None = None
        """The children that are no longer desired but are not deleted. None until `prune` has run."""
        self.waits_for: ChildId | None = None
        """A child that has to be gone before the remaining children are deleted."""
        self.policy: Policy | None = None
        """The owner's deletion policy. None if the owner is not being deleted, or if the policy is not known."""
        self.may_delete_outside = False
        """Whether we may delete the children outside the namespace of a deleted owner. Set by `find_policy`."""
        self.has_pruned_all = False
        """Whether `finalize` has pruned all children because the reconciler's `manages` function rejects the owner."""
        self._client, self._owner, self._failures = client, client.owner, failures
        self._engine = client.owner.engine

    def prune(
        self,
        stored: Sequence[Stored],
        desired: Mapping[ChildId, Outcome],
        listed: Mapping[tuple[str, str], Collection[str]],
        *,
        only_obstacles: bool,
    ) -> list[FailedWrite]:
        """Delete the `stored` children that are not `desired`.

        :param listed: the uids of the children that `Context.children` has returned, by group and kind. If `listed` has
            an entry for a kind but lacks the uid of a child, the reconcile function has not seen that child. Such a
            child is not deleted, and the next reconcile decides about it
        :param only_obstacles: delete only the children that block the write of a desired child
        :return: the deletions that have failed
        """
        owner = self._owner.latest
        ids = [child.id for child in stored]
        # Drop the retry backoffs of children that are gone. Keep the backoff that is stored under the owner's own id,
        # which delays the next attempt after `Context.update_status` has failed.
        self._client.memory.retain({ChildId.of(owner.obj), *desired, *ids})
        # The server may show one object under two ids, for example in two API groups. Do not prune a desired child
        # under its other id.
        uids = {outcome.stored.uid for outcome in desired.values() if outcome.stored is not None}
        undesired = [child for child, child_id in zip(stored, ids, strict=True) if child_id not in desired]
        surplus = [child for child in undesired if child.obj.uid not in uids]
        surplus = [child for child in surplus if child.obj.uid in listed.get(child.id[:2], [child.obj.uid])]
        if not surplus:
            self.left = []
            return []
        obsolete, left = retention.prunable(owner, surplus, [child for child in stored if child.id in desired])
        unwritten = [outcome for outcome in desired.values() if outcome.error or outcome.waiting]
        # A desired child may be the replacement for an old child that holds data. If the desired child is being
        # deleted, keep the old child, or else both children would be lost.
        is_leaving = any(each.stored is not None and each.stored.deletion_timestamp for each in desired.values())
        to_delete = retention.deletable_now(obsolete, unwritten, only_obstacles=only_obstacles, keep_data=is_leaving)
        self.left = sorted(child.id for child in left)
        self._update_references(left, stored)
        return self._delete([child for child in to_delete if not self.is_orphaned(child)], stored, _NOT_DESIRED)

    def find_policy(self, seen: Policy | None, applied: Collection[Outcome] = ()) -> None:
        """Determine the owner's deletion policy, if it matters for any child, and record it in an owner annotation.

        The policy is often known only from the watch events that this process has seen. The annotation preserves the
        policy across a restart of the operator.

        :param seen: the deletion policy that the watch events of the owner have shown, if any
        :param applied: the children that this reconcile has written
        """

        def record(current: Object) -> Json | None:
            self.policy = propagation.decide(replace(owner, obj=current), self._read_witnesses(children), seen)
            value = propagation.annotation(current, self.policy)
            is_recorded = value == current.annotations.get(tracking.PROPAGATION)
            return None if is_recorded else {"metadata": {"annotations": {tracking.PROPAGATION: value}}}

        owner, children = self._owner.latest, [*self._children(applied).values()]
        if not owner.is_deleted or self.policy is not None:
            return
        if self._client.memory.unanswered or self._to_finalize(children):
            self._owner.update(record)
            self.may_delete_outside = self.policy == "Cascade"
            # If the reconciler's `manages` function returns False for the owner, its children have to be pruned whether
            # or not it is deleted. So we may delete them even if the deletion policy is unknown. We do not write
            # "Cascade" into the owner's annotation in this case, because other reconcilers of the owner would trust
            # that value.
            if self.policy is None and self._engine.has_opted_out(self._owner.obj):
                self.may_delete_outside = not propagation.raise_doubt(self._read_witnesses(children))

    def is_cascade(self, seen: Policy | None) -> bool:
        """Return whether the owner's deletion is known to cascade, even if `find_policy` has not set `policy`."""
        witnesses = self._read_witnesses(self._engine.kinds.stored(self._owner.latest))
        return (self.policy or propagation.decide(self._owner.latest, witnesses, seen)) == "Cascade"

    def is_orphaned(self, child: Stored) -> bool:
        """Return whether `child` must be kept because the owner was, or may have been, deleted with policy Orphan."""
        owner = self._owner.latest
        if not owner.is_deleted or child.retention is Retention.KEEP:
            return False
        if not owner.can_be_referenced(child.obj.namespace):
            # `may_delete_outside` can be true although the deletion policy is unknown. This happens if the reconciler's
            # `manages` function returns False for the owner. An unknown policy might be Orphan. So to avoid losing
            # data, keep a StatefulSet whose deletion would also delete its PersistentVolumeClaims.
            return not self.may_delete_outside or (self.policy is None and retention.deletes_claims(child.obj))
        return propagation.ORPHAN in owner.obj.finalizers or not owner.is_referenced_by(child.obj)

    def finalize(self, applied: Collection[Outcome] = ()) -> None:
        """Delete the children that the garbage collector cannot delete, or would delete in the wrong order.

        This method is also called for an owner that is not being deleted, if the reconciler's `manages` function now
        returns False for it. The garbage collector does nothing in that case, so the children are pruned as if none of
        them were desired.
        """
        owner, kinds = self._owner.latest, self._engine.kinds
        stored = self._children(applied)
        for child, kind in self._client.memory.unanswered.items():
            if child not in stored and (obj := get_live(self._client.resource(kind), child.key)) is not None:
                stored[child] = Stored(obj, kinds[kind].owns)
        children = [*stored.values()]
        self._update_references(children, children)
        if not owner.is_deleted:
            self._delete_or_raise(retention.prunable(owner, children, ())[0], children, _OPTED_OUT)
            self.has_pruned_all = True
            return
        to_delete = self._to_finalize(children)
        if self.policy is None and (kept := sorted(child.id for child in to_delete if self.is_orphaned(child))):
            self._owner.warn(
                "ChildrenKept",
                f"kept {tracking.name_some(kept)}: the operator cannot tell whether the object was deleted with "
                "--cascade=orphan. If they and their data are no longer needed, delete them by hand",
            )
        to_delete = [child for child in to_delete if not self.is_orphaned(child)]
        # A child with the annotation pysedna.io/paused must not be deleted yet. Make the owner's deletion wait for that
        # child, because nothing would delete the child once the owner is gone. Delete no other child meanwhile, because
        # one of them may be the Namespace that contains the paused child.
        if paused := [child.id for child in to_delete if is_paused(child.obj)]:
            self.waits_for = min(paused)
        else:
            self._delete_or_raise(to_delete, children, _OWNER_DELETED)

    def delete_late_children(self) -> None:
        """Delete children that appeared after the owner was finalized. A timed-out create request can cause that."""
        owner = self._owner.latest
        stored = self._engine.kinds.stored(owner)
        if not owner.is_deleted:
            self._delete_or_raise(retention.prunable(owner, stored, ())[0], stored, _OPTED_OUT)
            return
        late = [
            child
            for child in self._to_finalize(stored)
            if not owner.can_be_referenced(child.obj.namespace)
            if fields.was_created_by(child.obj.to_dict(), owner.reconciler)  # skips a child restored from a backup
        ]
        self._delete_or_raise(late, stored, "its owner has been deleted")

    def _to_finalize(self, children: Sequence[Stored]) -> list[Stored]:
        owner = self._owner.latest
        return retention.to_finalize(owner, children, has_opted_out=self._engine.has_opted_out(owner.obj))

    def _children(self, applied: Collection[Outcome]) -> dict[ChildId, Stored]:
        cached = {child.id: child for child in self._engine.kinds.stored(self._owner.latest)}
        return cached | {each.id: Stored(each.stored, each.owns) for each in applied if each.stored is not None}

    def _read_witnesses(self, children: Sequence[Stored]) -> Iterator[Object]:
        """Read from the server and yield each child to which we gave an owner reference.

        Orphaning removes these references, and the cache may not show the removal yet.
        """
        owner = self._owner.latest
        for child in children:
            if owner.can_be_referenced(child.obj.namespace):
                live = get_live(self._client.resource((child.obj.api_version, child.obj.kind)), child.id.key)
                is_ours = live is not None and tracking.relation(live, owner) is tracking.Relation.OWN
                if live is not None and is_ours and Stored(live, child.owns).retention is not Retention.KEEP:
                    yield live

    def _update_references(self, children: Sequence[Stored], stored: Sequence[Stored]) -> None:
        """Update the owner references so that the garbage collector deletes these `children` with their owner.

        If a child must outlive its owner, remove its owner reference instead.

        :param stored: all children of the owner
        """
        owner, kept = self._owner.latest, [child for child in stored if child.retention is Retention.KEEP]
        outliving = {child.id for child in retention.with_namespaces(kept, stored)}
        for child in children:
            if retention.is_deletable(child.obj, owner):
                change = plan.release if child.id in outliving else plan.update_reference
                self._client.change(child.obj, partial(change, owner))

    def _delete_or_raise(self, to_delete: Sequence[Stored], children: Sequence[Stored], cause: str) -> None:
        """Delete children, and raise if a deletion fails.

        Once the owner is finalized, nothing retries these deletions. So a failure must stop the finalization.
        """
        self._failures.escalate(self._delete(to_delete, children, cause))

    def _delete(self, to_delete: Sequence[Stored], children: Sequence[Stored], cause: str) -> list[FailedWrite]:
        """Delete some of the owner's `children`, and return the deletions that have failed."""
        definitions = [child.obj for child in children if to_delete and child.id[:2] == CRD]
        defined = {kind for crd in definitions if (kind := defined_kind(crd))}
        gone: set[ChildId] = set()
        failed: list[FailedWrite] = []

        def delete(child: Stored) -> None:
            if self._client.change(child.obj, partial(self._deletion, child, cause)) is None:
                gone.add(child.id)

        order = retention.deletion_order(to_delete, defined)
        for number, wave in enumerate(order, start=1):
            failed += self._failures.send({("delete", each.id): partial(delete, each) for each in wave}).values()
            # A custom object may have a finalizer, and the controller that removes it may be one of our workloads. If
            # we deleted that workload now, the custom object would be stuck. So if any workload is still to be deleted,
            # wait until the custom objects are gone.
            remaining = [child for child in wave if child.id[:2] in defined and child.id not in gone]
            for child in remaining:
                self._client.expect_deletion(child.obj)
            if remaining and any(retention.runs_pods(child.id) for later in order[number:] for child in later):
                self.waits_for = min(child.id for child in remaining)
                break
        return failed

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
        rules_for(*child.id[:2])(self._client).before_pruning(current, child.owns)
        return plan.deletion(current, cause)
