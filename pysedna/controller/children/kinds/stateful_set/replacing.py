"""Pure functions that decide when a StatefulSet may be replaced, and what its successor inherits.

A replacement deletes the old StatefulSet (the *predecessor*) with the policy Orphan, and creates a new StatefulSet (the
*successor*). That is safe only if all of these conditions hold:

- The StatefulSet controller has observed the latest spec. While that controller is still working, it may add an owner
  reference to a pod or a PersistentVolumeClaim after the garbage collector has orphaned the other objects. That pod or
  claim would then be deleted.
- No partition is holding back a rollout. The successor knows only the new pod template. So if a pod below the partition
  were recreated, it would get the new template, which the partition is meant to prevent.
- The retention policy does not delete claims with the StatefulSet. If it does, we set ``whenDeleted: Retain`` first,
  and wait until the controller has observed that change too.

The successor inherits everything that an update would have kept: the fields that other clients have set, such as the
annotation of ``kubectl rollout restart``. We compute the successor before the deletion. After the deletion, the
reconcile function sees no StatefulSet, and would have to guess every field that it normally copies from the child.

Until the successor is created, we save it in a ControllerRevision, together with the predecessor. Saving it in an
annotation of the owner would be unsafe, because anyone who can edit the owner could then put any field into the pods.

An annotation of the owner lists the names of the StatefulSets whose replacement has begun. If we find a
ControllerRevision for a StatefulSet that this annotation does not list, the revision is left over from another owner,
and we ignore it. A StatefulSet may also stop being desired in the middle of its replacement. The annotation then lets
us find the pods that it has left behind (see `pods`).
"""

import base64
import hashlib
import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

import msgspec

from informers import GroupVersionKind, Json, Object, ObjectKey
from pysedna.controller.children.kinds.stateful_set.pods import replacement
from pysedna.controller.children.model import stateful_sets, tracking
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.stateful_sets import RETENTION_POLICY, deletes_claims
from pysedna.controller.children.model.tracking import Owner, Relation
from pysedna.controller.children.model.unreadable import UnreadableRecord, annotate_command
from pysedna.controller.children.rules import changes, fields, plan
from pysedna.controller.children.rules.plan import Write
from pysedna.controller.helpers.changes import content_of
from pysedna.controller.helpers.ownership import owner_reference

REVISION = GroupVersionKind("apps/v1", "ControllerRevision")
NOT_OBSERVED = "its controller has not seen its latest spec yet"

# Before a replacement, we set a StatefulSet's claim retention policy to Retain, and use this field manager for that
# write. The reconciler has a different field manager, so to the reconciler the write looks like another client's edit.
# If the user cancels the replacement by reverting the manifest, the reconciler undoes that edit like any other, which
# restores the policy from the manifest.
_MANAGER = "pysedna-replacement"
_KEY = re.compile(r"[a-z0-9][a-z0-9.-]*/[a-z0-9][a-z0-9.-]*")
_WITHOUT_RECORD = "only the manifest says what the StatefulSet should be, so its pods may restart"
# A special value of the annotation that normally holds the manifest's digest. It means that we have created the
# StatefulSet with fields that its manifest lacks, and are still the field manager of those fields.
_INHERITING = "inheriting"


class Saved(NamedTuple):
    """The content of the ControllerRevision: the old StatefulSet (`predecessor`) and the new one (`successor`).

    :param desired_spec: the part of the successor's spec that comes from our manifest
    :param owner_digest: a digest of the owner's spec at the time when the successor was computed
    """

    predecessor: Json
    successor: Json
    desired_spec: Json
    owner_digest: str


def recorded(owner: Object, reconciler: str) -> set[ObjectKey]:
    """Return the keys of the StatefulSets whose replacement has begun and has not been cleaned up."""
    return {ObjectKey.parse(entry) for entry in _entries(owner, reconciler) if _KEY.fullmatch(entry)}


def check_readable(owner: Object, reconciler: str) -> None:
    """Raise UnreadableRecord if the owner's annotation has an entry that `recorded` cannot read."""
    if not all(map(_KEY.fullmatch, _entries(owner, reconciler))):
        name = tracking.REPLACING + reconciler
        record = f"the list of StatefulSets that are being replaced, in the annotation {name}"
        raise UnreadableRecord(record, annotate_command(owner, f"{name}-"), _WITHOUT_RECORD)


def recording(reconciler: str, key: ObjectKey, is_replaced: bool, owner: Object) -> Json | None:
    """Return the patch for the owner annotation that lists the StatefulSets that are being replaced.

    The patch adds `key` if `is_replaced` is true, and otherwise removes it. Return None if nothing would change.
    """
    entries = _entries(owner, reconciler)
    if (str(key) in entries) == is_replaced:
        return None
    value = " ".join(sorted(entries ^ {str(key)}))
    return {"metadata": {"annotations": {tracking.REPLACING + reconciler: value or None}}}


def _entries(owner: Object, reconciler: str) -> set[str]:
    return set(owner.annotations.get(tracking.REPLACING + reconciler, "").split())


def obstacle(child: Desired, stored: Object, new_spec: Json, pods: Iterable[Object]) -> str:
    """Return why it is not yet safe to replace `stored` by a StatefulSet with `new_spec`, or "" if it is safe.

    :param pods: the pods that match the selector of `stored`
    """
    status = stored.get("status", {})
    if status.get("observedGeneration") != stored.generation:
        return NOT_OBSERVED
    if not (partition := stateful_sets.partition(new_spec)):
        return ""
    # A StatefulSet may have adopted pods with an older template, for example after a restore. Its status then shows no
    # unfinished rollout. So also compare the revision in each pod's label with the latest revision.
    ours = [pod for pod in pods if pod.controller and pod.controller.uid == stored.uid and not pod.deletion_timestamp]
    revisions = {status.get("currentRevision"), *map(stateful_sets.revision_of, ours)}
    if revisions - {status.get("updateRevision"), None, ""}:
        return f"the partition {partition} holds a rollout: finish the rollout by setting the partition to 0"
    if ("spec", "template") not in changes.unchanged(child, stored):
        return f"the partition {partition} would hold the new pod template: change the template in a separate step"
    return ""


def has_status_of_predecessor(stored: Object) -> bool:
    """Return whether status.observedGeneration of `stored` is higher than metadata.generation.

    After a replacement, a slow StatefulSet controller may retry its last status write for the old StatefulSet. That
    write addresses the object by name, so it can land on the new StatefulSet. The controller never lowers
    observedGeneration by itself, so the new StatefulSet would never count as ready, or as safe to replace.
    """
    return bool(stored.get("status", {}).get("observedGeneration", 0) > stored.generation)


def retain_claims(manager: str, stored: Object) -> Write | None:
    """Return the write that changes ``whenDeleted: Delete`` to Retain, or None if `stored` does not have that policy.

    The policy Delete has to be restored later. If it comes from our manifest (its field manager is `manager`), the next
    apply restores it. If another client has set it, the returned write saves it in an annotation of the StatefulSet.
    """
    if not deletes_claims(stored["spec"]):
        return None
    is_ours = fields.is_set_by(stored.to_dict(), ("f:spec", f"f:{RETENTION_POLICY}", "f:whenDeleted"), manager)
    body = _policy_patch(stored, "Retain", suspended=None if is_ours else "Delete")
    return Write("patch", body, "updated", "its claims must be retained while it is replaced", manager=_MANAGER)


def restore_policy(child: Desired, stored: Object) -> Write | None:
    """Return the write that undoes `retain_claims`, for a StatefulSet that was not replaced after all."""
    if tracking.WHEN_DELETED not in stored.annotations:
        return None
    body = _policy_patch(stored, _when_deleted(child.manifest["spec"], stored.to_dict()), suspended=None)
    return Write("patch", body, "restored", "it no longer has to be replaced", manager=_MANAGER)


def may_have_switched_to_retain(stored: Object) -> bool:
    """Return whether `stored` has ``whenDeleted: Retain`` now, but may have had Delete earlier.

    While we create or replace a StatefulSet, we temporarily change the policy Delete to Retain. If an annotation of
    `stored` records such a temporary change, return False, because the user still wants the claims to be deleted.
    """
    spec = stored.to_dict()["spec"]
    is_retained = not deletes_claims(spec) and tracking.WHEN_DELETED not in stored.annotations
    return is_retained and stored.generation > 1 and bool(spec.get("volumeClaimTemplates"))


def revision_key(stateful_set: ObjectKey) -> ObjectKey:
    """Return the key of the ControllerRevision in which a StatefulSet is saved while it is replaced."""
    return ObjectKey(stateful_set.namespace, f"{stateful_set.name}.predecessor")


def saving(owner: Owner, child: Desired, stored: Object, new: Json) -> Write:
    """Return the write that saves the StatefulSet `stored` and its replacement `new` in a ControllerRevision."""
    key = revision_key(stored.key)
    metadata: Json = {"name": key.name, "namespace": key.namespace, "resourceVersion": ""}
    if owner.can_be_referenced(key.namespace):
        metadata["ownerReferences"] = [owner_reference(owner.obj, block_owner_deletion=False)]
    saved = Saved(stored.to_dict() | {"status": None}, new, child.manifest["spec"], _digest(owner))
    # The data of a ControllerRevision is immutable, and the server checks that by comparing bytes. The server also
    # re-encodes the JSON for every patch. With nested JSON, even the garbage collector's patch of the metadata could
    # therefore be rejected. So store the content as one base64 string.
    data = {"saved": base64.b64encode(msgspec.json.encode(saved)).decode()}
    body = {"metadata": metadata, "revision": stored.generation, "data": data}
    return Write("create", body, "created", "its StatefulSet is about to be replaced")


def saved_in(revision: Object | None, owner: Owner) -> Saved | None:
    """Return what the function `saving` stored in `revision`, or None if it belongs to another owner.

    :raises UnreadableRecord: the revision is damaged, or has the format of a later release
    """
    if revision is None:
        return None
    with suppress(ValueError, LookupError, TypeError, AttributeError):
        saved = msgspec.json.decode(base64.b64decode(revision["data"]["saved"]), type=Saved)
        if all(each["spec"]["selector"] and _parts(each) for each in (saved.predecessor, saved.successor)):
            return saved if saved.predecessor["metadata"]["annotations"][tracking.OWNER] == str(owner.obj.key) else None
    command = f"kubectl delete controllerrevision {revision.name} --namespace {revision.namespace}"
    raise UnreadableRecord(f"the saved StatefulSet in the ControllerRevision {revision.key}", command, _WITHOUT_RECORD)


def choices(owner: Owner, body: Json, saved: Saved) -> list[Json]:
    """Return the bodies from which a StatefulSet can be created again during a replacement, the best choice first.

    There are three candidates: the new StatefulSet that we saved before deleting the old one, the saved old
    StatefulSet, and `body`, which is the manifest of the current reconcile. Normally they are returned in this order.
    `body` comes last because it may contain guesses: the reconcile function had no StatefulSet to read values from.

    If the user has changed the manifest since the deletion, the saved new StatefulSet is outdated. Creating it could
    restart pods or delete claims, so it is left out, and the old StatefulSet is the best choice.
    """
    old, new = saved.predecessor, saved.successor
    was, would = (replacement(Object.from_dict(old), each).outcome for each in (new, body))
    is_edited = _digest(owner) != saved.owner_digest and _parts(body) != _parts(new)
    is_undone = (was, would) == ("pods replaced", "pods adopted")  # for example after a rollback of the operator
    return [*(_with_identity_of(body, each) for each in ([old] if is_edited or is_undone else [new, old])), body]


def retaining_claims(body: Json, desired_spec: Json) -> Json:
    """Return `body` with ``whenDeleted: Delete`` changed to Retain. With any other policy, return `body` itself.

    The owner might be deleted with ``--cascade=orphan`` just before we create the StatefulSet. The new StatefulSet
    would refer to an owner that no longer exists, so the garbage collector would delete it. With the policy Delete,
    the existing claims would be deleted too, although the user asked to keep them. So we create the StatefulSet with
    Retain. The policy Delete is restored later, after we have checked that the owner has not been deleted.
    """
    if not deletes_claims(body["spec"]):
        return body
    policy = body["spec"][RETENTION_POLICY]
    suspended = {} if "whenDeleted" in desired_spec.get(RETENTION_POLICY, {}) else {tracking.WHEN_DELETED: "Delete"}
    metadata = body["metadata"] | {"annotations": body["metadata"]["annotations"] | suspended}
    return body | {"metadata": metadata, "spec": body["spec"] | {RETENTION_POLICY: policy | {"whenDeleted": "Retain"}}}


def successor(owner: Owner, child: Desired, predecessor: Json) -> Json:
    """Return the StatefulSet that replaces `predecessor`.

    The result is the manifest of `child`, plus the labels, annotations and fields of `predecessor` that an update would
    have kept.
    """
    body, manager = plan.body_of(owner, child, None), owner.reconciler
    body["metadata"]["annotations"][tracking.PARTS] = changes.record(child)
    ours, theirs = fields.applied(predecessor, manager) or {}, fields.of_others(predecessor, manager)
    metadata = {
        name: tracking.without_tracking(predecessor["metadata"]).get(name, {}) for name in ("labels", "annotations")
    }
    result: Json = fields.after_apply({"metadata": metadata, "spec": predecessor["spec"]}, body, ours, theirs)
    spec, desired = dict(result.get("spec", {})), body.get("spec", {})
    if tracking.WHEN_DELETED in predecessor["metadata"].get("annotations", {}):
        spec[RETENTION_POLICY] = spec.get(RETENTION_POLICY, {}) | {"whenDeleted": _when_deleted(desired, predecessor)}
    # The fields copied from the old StatefulSet include the default value of rollingUpdate. With any other update
    # strategy, the server would reject that field.
    if desired.get("updateStrategy", {}).get("type", "RollingUpdate") != "RollingUpdate":
        spec["updateStrategy"] = desired["updateStrategy"]
    return result | {"spec": spec | {"replicas": desired.get("replicas", predecessor["spec"]["replicas"])}}


def inheriting(creation: Write, body: Json) -> Write:
    """Return the write that creates a StatefulSet from `body`, which has fields that the manifest lacks.

    Afterwards, the caller has to give up our ownership of those fields. The function `disown` returns the write for it.
    """
    annotations = body["metadata"]["annotations"] | {tracking.DIGEST: _INHERITING}
    return replace(creation, body=body | {"metadata": body["metadata"] | {"annotations": annotations}}, last=False)


def is_inheriting(stored: Object) -> bool:
    """Return whether we created `stored` with fields that its manifest lacks, and still manage those fields."""
    return bool(stored.annotations.get(tracking.DIGEST) == _INHERITING)


def disown(owner: Owner, child: Desired, stored: Object, saved: Saved | None) -> Write:
    """Return the write that gives up our ownership of a new StatefulSet's fields that are not in its manifest.

    If we kept managing these fields, our next apply would remove them.

    The write also clears the annotation with the manifest's digest, which makes the *next* reconcile apply its
    manifest. The manifest of the current reconcile must not be applied. It was computed while the StatefulSet did not
    exist, so the reconcile function could not read values such as the replicas, and may have guessed them.
    """
    manifest, present, entries = plan.body_of(owner, child, stored), stored.to_dict(), None
    if saved is not None and _parts(present) == _parts(saved.successor):
        manifest |= {"spec": saved.desired_spec}
    elif saved is not None and _parts(present) == _parts(saved.predecessor):
        entries = saved.predecessor["metadata"].get("managedFields")
    entries = entries or fields.restrict(present, manifest, owner.reconciler)
    metadata = {"managedFields": entries, "annotations": {tracking.DIGEST: ""}, **plan.preconditions(stored)}
    cause = "it has inherited some of them"
    return Write("patch", {"metadata": metadata}, "reassigned the fields of", cause, takes=Relation.OWN)


def _parts(stateful_set: Json) -> str:
    """Return the digests of the manifest from which a StatefulSet was made."""
    return str(stateful_set["metadata"].get("annotations", {}).get(tracking.PARTS, ""))


def _digest(owner: Owner) -> str:
    """Return a digest of the owner without its metadata and status. If the owner is a Secret, no value is hashed."""
    content = None if owner.obj.kind == "Secret" else content_of(owner.obj)
    return hashlib.sha256(msgspec.json.encode(content, order="sorted")).hexdigest()[:16]


def _with_identity_of(body: Json, saved: Json) -> Json:
    """Return the saved StatefulSet `saved` with the name and the owner of `body`.

    The owner may have been restored from a backup since the StatefulSet was saved, and would then have a new uid.
    """
    metadata, kept = body["metadata"], saved["metadata"]
    labels = kept.get("labels", {}) | metadata["labels"]
    annotations = kept["annotations"] | metadata["annotations"] | {tracking.PARTS: kept["annotations"][tracking.PARTS]}
    return body | {"metadata": metadata | {"labels": labels, "annotations": annotations}, "spec": saved["spec"]}


def _when_deleted(desired_spec: Json, stored: Json) -> str:
    """Return the whenDeleted policy of the manifest, or else the policy that `retain_claims` saved in an annotation."""
    saved = stored["metadata"]["annotations"][tracking.WHEN_DELETED]
    return str(desired_spec.get(RETENTION_POLICY, {}).get("whenDeleted", saved))


def _policy_patch(stored: Object, when_deleted: str, *, suspended: str | None) -> Json:
    metadata = {"annotations": {tracking.WHEN_DELETED: suspended}, **plan.preconditions(stored)}
    return {"metadata": metadata, "spec": {RETENTION_POLICY: {"whenDeleted": when_deleted}}}
