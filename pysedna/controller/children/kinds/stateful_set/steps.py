"""`StatefulSetRules`: changes a StatefulSet without losing its PersistentVolumeClaims or restarting its pods.

1. If the manifest asks for a larger volume, nothing is deleted. We enlarge the existing claims, and leave the stored
   claim template unchanged. See `claims`.
2. With ``replace=True``, a change to any other immutable field replaces the StatefulSet, as soon as that is safe. The
   new StatefulSet inherits the fields that other clients have set (see `replacing`), and adopts the pods that are
   compatible with its spec. During the replacement, the pods get a label, and an owner reference to the reconciled
   object, so that we do not lose track of them (see `pods`).
3. A new StatefulSet may find ownerless pods to adopt, for example after a restore. We create the StatefulSet with
   enough replicas for all of these pods. Otherwise its controller would delete the surplus pods, and with
   ``whenScaled: Delete`` their claims too.
4. After a change from ``whenDeleted: Delete`` to Retain, the StatefulSet controller leaves the StatefulSet's owner
   reference on some claims. So if a StatefulSet has Retain, we remove that reference from its claims. We check the
   claims each time that the StatefulSet has changed, and again before we delete the StatefulSet.

This module puts the steps in order. All state is in the cluster, and each step can be repeated after a crash.
"""

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial

from informers import (
    ApiError,
    ConflictError,
    Json,
    LabelSelector,
    NotFoundError,
    Object,
    ObjectKey,
    kind_of,
)
from informers.kinds import POD
from pysedna.controller.children.kinds.hooks import KindRules, OtherRequests, Postponed
from pysedna.controller.children.kinds.stateful_set import claims, pods, replacing
from pysedna.controller.children.kinds.stateful_set.claim_requests import ClaimRequests
from pysedna.controller.children.kinds.stateful_set.claims import CLAIM
from pysedna.controller.children.kinds.stateful_set.pod_requests import PodRequests
from pysedna.controller.children.kinds.stateful_set.records import ReplacementRecords
from pysedna.controller.children.kinds.stateful_set.replacing import REVISION
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.result import Outcome
from pysedna.controller.children.model.stateful_sets import (
    STATEFUL_SET,
    ordinals,
)
from pysedna.controller.children.model.tracking import DIGEST, HELD_FOR, REPLACING, ChildId
from pysedna.controller.children.model.unreadable import UnreadableRecord
from pysedna.controller.children.requests.client import ChildClient
from pysedna.controller.children.rules import plan
from pysedna.controller.children.rules.plan import Write
from pysedna.controller.children.rules.replacement import Replacement
from pysedna.controller.children.rules.retention import Retention, retention
from pysedna.controller.errors import ControllerError, TemporaryError
from pysedna.controller.loop.watching.caches import get_live
from pysedna.controller.loop.watching.watches import Owns

# Pods and claims are not watched, and some changes to them do not show in the status of their StatefulSet. So while we
# wait for them, we poll at growing intervals.
_FIRST_POLL, _LONGEST_POLL = 1.0, 30.0  # seconds
# How many interrupted replacements one reconcile cleans up. A user can list thousands in the owner's annotation.
_CLEANUPS = 20


class StatefulSetRules(KindRules):
    """The rules for StatefulSets, as described in the module docstring."""

    needs_current_view = True  # applying an outdated replica count could delete pods, and perhaps their claims
    record_prefix = REPLACING

    def __init__(self, client: ChildClient) -> None:
        super().__init__(client)
        self._memory, self._dry_run = client.memory, client.owner.attempt.dry_run
        self._claim_requests, self._pod_requests = ClaimRequests(client), PodRequests(client)
        self._records = ReplacementRecords(client)
        # In a dry run, the following attribute holds the new StatefulSets that would replace the old StatefulSets.
        self._previewed: dict[ChildId, Json] = {}

    @staticmethod
    def annotates_owner(owns: Owns) -> bool:
        """See `KindRules`."""
        return owns.replace

    @staticmethod
    def other_requests(owns: Owns) -> list[OtherRequests]:
        """See `KindRules`."""
        requests = [OtherRequests(POD, ["list"]), OtherRequests(kind_of(owns.kind), ["patch"], "status")]
        if owns.update:
            requests.append(OtherRequests(CLAIM, ["get", "list", "patch"]))
        if owns.replace:
            requests.append(OtherRequests(POD, ["get", "patch", "delete"]))
            requests.append(OtherRequests(REVISION, ["get", "create", "delete"]))
        return requests

    @staticmethod
    def normalize(manifest: Json) -> None:
        """See `KindRules`."""
        pods.check_numbers(manifest.get("spec", {}))
        claims.normalize_sizes(manifest)

    def other_inputs(self, child: ChildId) -> object:
        """Return a value that equals no other, because these rules also read the StatefulSet's pods and claims."""
        return object()

    def before_update(self, child: Desired, stored: Object) -> Desired:
        """Reject a manifest with an invalid volume size."""
        claims.check_sizes(child)
        return child

    def keep_stored_values(self, child: Desired, stored: Object) -> Desired:
        """Return `child` with the sizes and the inherited marks of the stored claim templates, which are immutable.

        If the manifest asks for a larger size, `follow_up` enlarges the PersistentVolumeClaims themselves.
        """
        return claims.with_stored_marks(claims.with_stored_sizes(child, stored), stored)

    def next_write(self, child: Desired, stored: Object | None) -> Write | None:
        """Return the next write.

        We may have created the StatefulSet with fields that its manifest lacks, for example fields inherited in a
        replacement. In that case, the next write gives up our ownership of those fields, see `replacing.disown`.
        """
        write = super().next_write(child, stored)
        if write is None or stored is None or write.takes or child.read or is_paused(stored):
            return write
        if replacing.is_inheriting(stored):
            disown = replacing.disown(self._owner.latest, child, stored, self._records.saved(child.id.key))
            return replace(disown, last=not self._dry_run)  # a dry run also shows the writes of the next reconcile
        return write

    # Replacing and creating

    @staticmethod
    def replacement(stored: Object, manifest: Json) -> Replacement:
        """See `KindRules`."""
        return pods.replacement(stored, manifest)

    def before_deletion(self, child: Desired, stored: Object) -> None:
        """Prepare for the deletion of `stored`, which is being replaced.

        Remove the owner references through which the garbage collector would delete the PersistentVolumeClaims. Save
        the new StatefulSet in a ControllerRevision. Give each pod a label, and an owner reference to the reconciled
        object (see `pods.hold`). If it is not yet safe to replace `stored`, the replacement is postponed.
        """
        self._memory.followed_up.pop(child.id, None)
        old = stored.to_dict()
        new = replacing.successor(self._owner.latest, child, old)
        self._client.check_creatable(child.kind, new)
        self._claim_requests.check_none_is_larger(child, stored)
        if self._dry_run:  # a dry run does not wait, but shows what will happen once the replacement is safe
            self._previewed[child.id] = new
        else:
            self._wait_until_replaceable(child, stored, new["spec"])
            self._claim_requests.detach(stored)
            self._records.forget_predecessor(stored)
            revision = ChildId(REVISION.group, REVISION.kind, replacing.revision_key(stored.key))
            saving = replacing.saving(self._owner.latest, child, stored, new)
            self._records.record(stored.key, is_replaced=True)
            self._client.send_checked(REVISION, revision, saving)
        for pod in self._pod_requests.select(stored.key, LabelSelector.from_dict(old["spec"]["selector"])):
            self._client.change(pod, partial(pods.hold, self._owner.latest, stored))

    def before_creation(self, child: Desired, creation: Write) -> Write:
        """Return the write that creates the StatefulSet, with enough replicas for the pods that it will adopt.

        While the StatefulSet did not exist, the reconcile function could not read it. So values in the function's
        manifest, such as the replicas, may be guesses. The next reconcile applies the manifest again, and scales the
        StatefulSet down if the function still asks for fewer replicas.
        """
        claims.check_sizes(child)
        if child.id in self._previewed:
            return replace(creation, body=plan.with_version(self._previewed[child.id], plan.ONLY_IF_ABSENT))
        if not creation.body.get("spec", {}).get("selector"):
            return creation  # the server will reject it
        if self._dry_run:
            return self._previewed_creation(child, creation)
        if saved := self._records.saved(child.id.key):
            return self._creation_of_successor(child, creation, saved)
        return self._creation_for_orphans(child, creation)

    def _previewed_creation(self, child: Desired, creation: Write) -> Write:
        """Return the write that creates a missing StatefulSet in a dry run.

        A dry run has no later reconcile, so the write already has the spec that the next reconcile would apply.
        """
        if self._records.saved(child.id.key):
            raise ControllerError(f"{child.id} is in the middle of a replacement")
        spec = creation.body["spec"]
        adopted = self._pod_requests.prepare_adoption(child, spec)
        return creation if "replicas" in spec else replace(creation, body=_with_replicas(creation.body, adopted))

    def _creation_of_successor(self, child: Desired, creation: Write, saved: replacing.Saved) -> Write:
        """Return the write that creates the StatefulSet saved by `before_deletion`, and not the current manifest."""
        body = self._first_creatable(child, replacing.choices(self._owner.latest, creation.body, saved))
        adopted = self._pod_requests.prepare_adoption(child, body["spec"])
        # If the user has changed ordinals.start, extra replicas would create pods that neither spec asks for.
        if ordinals(body["spec"]).start == ordinals(saved.predecessor["spec"]).start:
            body = _with_replicas(body, adopted)
        return replacing.inheriting(creation, self._for_existing_pods(child, body, saved.desired_spec))

    def _creation_for_orphans(self, child: Desired, creation: Write) -> Write:
        """Return the write that creates a StatefulSet outside a replacement.

        Its pods may exist already, for example after a restore. It then gets enough replicas to adopt them.
        """
        spec = creation.body["spec"]
        if not (adopted := self._pod_requests.prepare_adoption(child, spec)):
            return creation
        body = self._for_existing_pods(child, _with_replicas(creation.body, adopted), spec)
        return creation if body is creation.body else replacing.inheriting(creation, body)

    def _for_existing_pods(self, child: Desired, body: Json, desired_spec: Json) -> Json:
        """Check that the owner still exists, and return `body` with a policy that keeps the existing claims."""
        self._owner.check_alive()
        return replacing.retaining_claims(body, desired_spec) if child.owns.update else body

    def _first_creatable(self, child: Desired, choices: list[Json]) -> Json:
        """Return the first of `choices` that passes admission, or else the last choice.

        The admission rules may have changed since we deleted the old StatefulSet.
        """
        for body in choices[:-1]:
            try:
                self._client.check_creatable(child.kind, plan.with_version(body, {"resourceVersion": ""}))
                return body
            except ApiError as error:
                if error.retriable:
                    raise
        return choices[-1]

    def _wait_until_replaceable(self, child: Desired, stored: Object, new_spec: Json) -> None:
        self._correct_status(stored)
        selector = LabelSelector.from_dict(stored.to_dict()["spec"]["selector"])
        obstacle = replacing.obstacle(child, stored, new_spec, self._pod_requests.select(stored.key, selector))
        if not obstacle and (write := replacing.retain_claims(self._owner.engine.name, stored)):
            stored = self._client.send_checked(child.kind, child.id, write) or stored
            obstacle = replacing.NOT_OBSERVED
        if obstacle:
            self._claim_requests.enforce_retain(child, stored)
            # An earlier attempt to replace the StatefulSet may have added our label and an owner reference to the pods.
            # Remove both, because it may take a long time until the replacement is safe.
            self._pod_requests.release(stored)
            self._poll(child)
            raise Postponed(f"it has to be replaced, but {obstacle}")

    def _correct_status(self, stored: Object) -> None:
        """Make the StatefulSet controller rewrite the status of `stored`, if it describes the replaced StatefulSet."""
        if replacing.has_status_of_predecessor(stored) and not self._dry_run:
            patch = {"metadata": plan.preconditions(stored), "status": {"observedGeneration": None}}
            with suppress(ConflictError, NotFoundError):  # the StatefulSet has changed, so another reconcile follows
                self._client.resource((stored.api_version, stored.kind)).patch(stored.key, patch, subresource="status")

    # After the StatefulSet has been written

    def needs_follow_up(self, child: Desired, stored: Object) -> bool:
        """See `KindRules`. After an operator restart, the pods and claims of each StatefulSet are checked once."""
        if stored.deletion_timestamp is not None or is_paused(stored):
            return False
        if replacing.has_status_of_predecessor(stored):
            return True
        has_work = child.owns.replace or (child.owns.update and "volumeClaimTemplates" in stored["spec"])
        return has_work and self._memory.followed_up.get(child.id) != _state(child, stored)

    def follow_up(self, child: Desired, stored: Object) -> str:
        """Enforce ``whenDeleted: Retain``, finish a replacement, and resize the claims.

        Return a description of what the StatefulSet still waits for, or "".
        """
        self._memory.followed_up.pop(child.id, None)
        self._claim_requests.enforce_retain(child, stored)
        self._correct_status(stored)
        waiting = self._finish_replacement(child, stored) if child.owns.replace else ""
        is_done, resizing = self._claim_requests.resize(child, stored) if child.owns.update else (True, "")
        if stored.annotations.get(DIGEST) == "" and not child.read:
            waiting = waiting or "it has been created for existing pods, and the next reconcile applies its manifest"
        if waiting or not is_done:
            self._poll(child)
        else:
            self._memory.followed_up[child.id] = _state(child, stored)
            self._memory.waiting_since.pop(child.id, None)
        return waiting or resizing

    def _finish_replacement(self, child: Desired, stored: Object) -> str:
        """Clean up after a completed or cancelled replacement.

        Return a description of a pod that we still wait for, or "" if there is none.
        """
        self._records.forget_predecessor(stored)
        self._client.change(stored, partial(replacing.restore_policy, child))
        if waiting := self._pod_requests.release(stored):
            return waiting
        self._records.record(stored.key, is_replaced=False)
        return self._pod_requests.in_the_way(stored.key, stored.to_dict()["spec"])

    # Pruning

    def before_pruning(self, stored: Object, owns: Owns) -> None:
        """Enforce ``whenDeleted: Retain``, because the policy may have changed since we last applied `stored`.

        :raises TemporaryError: the StatefulSet controller has not processed the latest spec yet. It might still process
            an earlier spec with the policy Delete, and add the owner references to the claims again
        """
        if not owns.update:
            return  # we have no permission to edit claims
        complete = get_live(self._client.resource(STATEFUL_SET), stored.key) if owns.is_partial else stored
        if complete is None or complete.uid != stored.uid or not replacing.may_have_switched_to_retain(complete):
            return
        # Do not wait if observedGeneration is missing, because the cluster may have no StatefulSet controller at all.
        if not self._dry_run and 0 < complete.get("status", {}).get("observedGeneration", 0) < complete.generation:
            raise TemporaryError(f"{ChildId.of(stored)} cannot be deleted yet, because {replacing.NOT_OBSERVED}")
        self._claim_requests.release(complete)

    # Cleaning up interrupted replacements, in which the new StatefulSet will never be created

    def after_prune(self, outcomes: Collection[Outcome]) -> None:
        """Delete the leftover pods of a StatefulSet if its replacement was interrupted and it is no longer desired.

        The pods stay if an annotation or an option of `Owns` would have kept the StatefulSet from being pruned.
        """
        undesired = sorted(self._records.recorded() - {outcome.id.key for outcome in outcomes})
        for key in undesired[:_CLEANUPS]:
            self._abandon(key, [Retention.PRUNE], "its StatefulSet is no longer desired")
        if len(undesired) > _CLEANUPS:
            self._owner.delays.append(_LONGEST_POLL)

    def after_deletion(self, is_cascade: Callable[[], bool]) -> None:
        """Delete the pods that an interrupted replacement has left outside the owner's namespace.

        These pods cannot have a reference to the owner, so the garbage collector will not delete them.
        """
        for key in sorted(self._records.recorded()):
            if self._owner.latest.can_be_referenced(key.namespace):
                continue
            if is_cascade():
                self._abandon(key, [Retention.PRUNE, Retention.WITH_OWNER], "its owner is being deleted")
            else:
                message = f"kept the pods of StatefulSet {key}, which was being replaced. Delete them by hand"
                self._owner.warn("ChildrenKept", f"{message} if they are no longer needed")

    def _abandon(self, key: ObjectKey, deletable: Collection[Retention], cause: str) -> None:
        """Delete the pods and the ControllerRevision that an interrupted replacement has left behind.

        Nothing is deleted unless the `Retention` of the StatefulSet is in `deletable`.
        """
        kinds = self._owner.engine.kinds
        if not kinds[STATEFUL_SET].owns.replace or not kinds[STATEFUL_SET].cache.covers(key):
            return
        stored = get_live(self._client.resource(STATEFUL_SET), key)
        if stored is not None and stored.deletion_timestamp is None:
            return  # the StatefulSet was not pruned, so its pods stay too
        try:
            saved = self._records.saved(key)
        except UnreadableRecord as error:  # only the saved StatefulSet shows whether its pods must be kept
            self._owner.warn("RecordUnreadable", f"kept the pods of StatefulSet {key}: {error}")
            return
        annotations = saved.predecessor["metadata"]["annotations"] if saved else {}
        child = ChildId(STATEFUL_SET.group, STATEFUL_SET.kind, key)
        if retention(child, kinds[STATEFUL_SET].owns, annotations) not in deletable:
            return
        # `key` comes from an annotation of the owner, and anyone with write access to the owner can change it. So `key`
        # does not prove that the pods are ours. Also require our ControllerRevision, or a pod's reference to the owner.
        held = self._pod_requests.select(key, f"{HELD_FOR}={key.name}")
        for pod in (pod for pod in held if saved or self._owner.latest.is_referenced_by(pod)):
            self._client.change(pod, partial(pods.abandon, cause))
        if saved and (revision := get_live(self._client.resource(REVISION), replacing.revision_key(key))):
            self._client.change(revision, lambda current: plan.deletion(current, cause))
        self._records.record(key, is_replaced=False)

    def _poll(self, child: Desired) -> None:
        now = self._owner.attempt.clock.now()
        waited = now - self._memory.waiting_since.setdefault(child.id, now)
        self._owner.delays.append(min(max(waited / 2, _FIRST_POLL), _LONGEST_POLL))


def _with_replicas(body: Json, adopted: int) -> Json:
    """Return `body` with at least `adopted` replicas, because a StatefulSet deletes the pods beyond its replicas."""
    spec = body["spec"]
    return body | {"spec": spec | {"replicas": adopted}} if adopted > spec.get("replicas", 1) >= 0 else body


def _state(child: Desired, stored: Object) -> str:
    """Return a value that changes whenever the pods and claims have to be checked again."""
    # After a resize, the stored claim template keeps its old size. So a claim that is deleted and recreated starts too
    # small, and we have to enlarge it. Claims are not watched, but the claim's pod restarts too, and that changes the
    # StatefulSet's status. To notice such status changes, include the StatefulSet's resourceVersion in the result
    # whenever a stored claim template is smaller than desired.
    is_outdated = claims.with_stored_sizes(child, stored) is not child
    version = stored.resource_version if is_outdated else ""
    # Until the StatefulSet controller has seen the latest spec, it may still add owner references to the claims
    # according to the previous retention policy. So check the claims again afterwards.
    is_observed = stored.get("status", {}).get("observedGeneration") == stored.generation
    return f"{stored.uid} {stored.generation} {is_observed} {child.digest} {version}"
