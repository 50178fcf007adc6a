"""When a StatefulSet may be replaced, and what its successor inherits. Pure.

A replacement deletes the StatefulSet with the policy Orphan, and creates it again. That is safe only at rest:

- Its controller has observed the latest spec. A controller that is still at work may give a pod or a claim a reference
  to the StatefulSet after the garbage collector has orphaned the others, and that object would then be deleted.
- No rollout is held by a partition. The successor knows only one revision, so a pod below the partition would come back
  with the new template.
- The retention policy does not delete claims with the StatefulSet. If it does, we set ``whenDeleted: Retain`` first,
  and wait until the controller has observed that too.

The successor gets what an update would have kept: the fields that others have set, such as the annotation of ``kubectl
rollout restart``. It is computed before the deletion, because afterwards the function sees no StatefulSet, and would
have to guess every field that it copies from the child. Until the successor exists, a ControllerRevision holds it,
together with the predecessor. An annotation of the owner would not do, because the owner's author could then put any
field into the pods.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from informers import GroupVersionKind, Json, Object, ObjectKey
from pysedna.controller.children import changes, fields, marks, plan
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.kinds.stateful_set.pods import replacement
from pysedna.controller.children.marks import Owner
from pysedna.controller.children.plan import Write
from pysedna.controller.helpers.ownership import owner_reference

REVISION = GroupVersionKind("apps/v1", "ControllerRevision")
NOT_OBSERVED = "its controller has not seen its latest spec yet"

_POLICY = "persistentVolumeClaimRetentionPolicy"
# The field manager for our changes of the retention policy. If the user undoes the change of the immutable field, these
# changes then count as drift, and the manifest's policy is restored.
_MANAGER = "pysedna-replacement"
_INHERITING = "inheriting"  # in place of the digest, while we still manage fields that the manifest does not have


class Saved(NamedTuple):
    """The content of the ControllerRevision. `desired_spec` is the part of the successor's spec that is ours."""

    predecessor: Json
    successor: Json
    desired_spec: Json


def obstacle(child: Desired, stored: Object, new_spec: Json) -> str:
    """Return why `stored` is not at rest, so that no StatefulSet with `new_spec` may replace it yet; "" if it is."""
    status = stored.get("status", {})
    if status.get("observedGeneration") != stored.generation:
        return NOT_OBSERVED
    if not (partition := new_spec.get("updateStrategy", {}).get("rollingUpdate", {}).get("partition")):
        return ""
    if status.get("currentRevision") != status.get("updateRevision"):
        return f"the partition {partition} holds a rollout: finish the rollout by setting the partition to 0"
    if ("spec", "template") not in changes.unchanged(child, stored):
        return f"the partition {partition} would hold the new pod template: change the template in a separate step"
    return ""


def has_status_of_predecessor(stored: Object) -> bool:
    """Whether `stored` claims to have observed a generation that it has not reached.

    A slow controller retries its last write for the predecessor by name, so the write can land on the successor. The
    controller never lowers observedGeneration by itself, so the successor would neither be ready nor at rest.
    """
    return bool(stored.get("status", {}).get("observedGeneration", 0) > stored.generation)


def retain_claims(manager: str, stored: Object) -> Write | None:
    """Return the write that suspends ``whenDeleted: Delete``; None if `stored` does not have that policy.

    If someone other than `manager` has set the policy, no manifest can bring it back, so an annotation remembers it.
    """
    if stored["spec"].get(_POLICY, {}).get("whenDeleted") != "Delete":
        return None
    is_ours = fields.is_set_by(stored.to_dict(), ("f:spec", f"f:{_POLICY}", "f:whenDeleted"), manager)
    body = _policy_patch(stored, "Retain", suspended=None if is_ours else "Delete")
    return Write("patch", body, "updated", "its claims must be retained while it is replaced", manager=_MANAGER)


def restore_policy(child: Desired, stored: Object) -> Write | None:
    """Return the write that undoes `retain_claims`, for a StatefulSet that was not replaced after all."""
    if marks.WHEN_DELETED not in stored.annotations:
        return None
    body = _policy_patch(stored, _when_deleted(child.manifest["spec"], stored.to_dict()), suspended=None)
    return Write("patch", body, "restored", "it no longer has to be replaced", manager=_MANAGER)


def revision_key(stateful_set: ObjectKey) -> ObjectKey:
    """Return the key of the ControllerRevision that holds the predecessor of a StatefulSet."""
    return ObjectKey(stateful_set.namespace, f"{stateful_set.name}.predecessor")


def saving(owner: Owner, child: Desired, stored: Object, new: Json) -> Write:
    """Return the creation of the ControllerRevision that holds `stored` and its successor `new`."""
    key = revision_key(stored.key)
    metadata: Json = {"name": key.name, "namespace": key.namespace, "resourceVersion": ""}
    if owner.can_be_referenced(key.namespace):
        metadata["ownerReferences"] = [owner_reference(owner.obj, block_owner_deletion=False)]
    data = Saved(stored.to_dict() | {"status": None}, new, child.manifest["spec"])._asdict()
    body = {"metadata": metadata, "revision": stored.generation, "data": data}
    return Write("create", body, "created", "its StatefulSet is about to be replaced")


def saved_in(revision: Object | None, owner: Owner) -> Saved | None:
    """Return what `saving` has stored, unless that was for the child of another owner."""
    data = revision.to_dict().get("data", {}) if revision is not None else {}
    saved = Saved(*(data.get(name, {}) for name in Saved._fields))
    is_ours = saved.predecessor.get("metadata", {}).get("annotations", {}).get(marks.OWNER) == str(owner.obj.key)
    return saved if is_ours and saved.successor else None


def choices(body: Json, old: Json, new: Json) -> list[Json]:
    """Return what may be created in place of the deleted StatefulSet `old`, the best choice first.

    That is the saved successor `new`. The manifest `body` of this reconcile is applied afterwards. But if the user has
    meanwhile undone a change that would replace the pods, the predecessor comes back instead.
    """
    was, would = (replacement(Object.from_dict(old), each).outcome for each in (new, body))
    saved = [old] if (was, would) == ("pods replaced", "pods adopted") else [new, old]
    return [*(_with_identity_of(body, each) for each in saved), body]


def successor(owner: Owner, child: Desired, predecessor: Json) -> Json:
    """Return `child` with all labels, annotations and fields of `predecessor` that an update would keep."""
    body, manager = plan.body_of(owner, child, None), owner.reconciler
    body["metadata"]["annotations"][marks.PARTS] = changes.record(child)
    ours, theirs = fields.applied(predecessor, manager) or {}, fields.of_others(predecessor, manager)
    metadata = {name: marks.without_marks(predecessor["metadata"]).get(name, {}) for name in ("labels", "annotations")}
    result: Json = fields.after_apply({"metadata": metadata, "spec": predecessor["spec"]}, body, ours, theirs)
    spec, desired = dict(result.get("spec", {})), body.get("spec", {})
    if marks.WHEN_DELETED in predecessor["metadata"].get("annotations", {}):
        spec[_POLICY] = spec.get(_POLICY, {}) | {"whenDeleted": _when_deleted(desired, predecessor)}
    if desired.get("updateStrategy", {}).get("type") == "OnDelete":  # the default of rollingUpdate would be invalid
        spec["updateStrategy"] = desired["updateStrategy"]
    return result | {"spec": spec | {"replicas": desired.get("replicas", predecessor["spec"]["replicas"])}}


def inheriting(creation: Write, body: Json) -> Write:
    """Return the creation of `body`, which has more than the manifest. `disown` has to follow."""
    annotations = body["metadata"]["annotations"] | {marks.DIGEST: _INHERITING}
    return replace(creation, body=body | {"metadata": body["metadata"] | {"annotations": annotations}}, last=False)


def disown(owner: Owner, child: Desired, stored: Object, desired_spec: Json | None) -> Write | None:
    """Return the write that gives up the inherited fields of a new StatefulSet, or our next apply would remove them.

    The write also clears the digest, so that the *next* reconcile applies its manifest. This reconcile must not: its
    function has not seen the StatefulSet, and may have guessed the replicas.

    :param desired_spec: the spec of the manifest for which the StatefulSet was computed, if that is an earlier one
    """
    if stored.annotations.get(marks.DIGEST) != _INHERITING:
        return None
    manifest = plan.body_of(owner, child, stored) | ({"spec": desired_spec} if desired_spec else {})
    entries = fields.restrict(stored.to_dict(), manifest, owner.reconciler)
    metadata = {"managedFields": entries, "annotations": {marks.DIGEST: ""}, **plan.preconditions(stored)}
    return Write("patch", {"metadata": metadata}, "reassigned the fields of", "it has inherited some of them")


def _with_identity_of(body: Json, saved: Json) -> Json:
    """Return `saved` with the name and the owner of `body`. The owner may have been restored since, with a new uid."""
    metadata, kept = body["metadata"], saved["metadata"]
    labels = kept.get("labels", {}) | metadata["labels"]
    annotations = kept["annotations"] | metadata["annotations"] | {marks.PARTS: kept["annotations"][marks.PARTS]}
    return body | {"metadata": metadata | {"labels": labels, "annotations": annotations}, "spec": saved["spec"]}


def _when_deleted(desired_spec: Json, stored: Json) -> str:
    """Return the policy of the manifest, or else the policy that `retain_claims` has suspended."""
    return str(desired_spec.get(_POLICY, {}).get("whenDeleted", stored["metadata"]["annotations"][marks.WHEN_DELETED]))


def _policy_patch(stored: Object, when_deleted: str, *, suspended: str | None) -> Json:
    metadata = {"annotations": {marks.WHEN_DELETED: suspended}, **plan.preconditions(stored)}
    return {"metadata": metadata, "spec": {_POLICY: {"whenDeleted": when_deleted}}}
