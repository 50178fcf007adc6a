"""Works out what a change means for pods and data. No I/O.

The rules follow the workload controllers of kube-controller-manager. A pod is *outdated* if it was created from an
older pod template than the workload's current template. An outdated pod restarts, unless a paused rollout, a partition
or the OnDelete strategy blocks its update. So a change can restart pods without touching the template, for example by
resuming a paused rollout. If the stored objects do not show whether a pod is outdated, the rules assume that it is.
"""

import enum
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice, pairwise

from informers import Json, Object
from informers.objects import TRAITS
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.model.stateful_sets import (
    by_ordinal,
    deletes_claims,
    ordinals,
    partition,
    pod_name,
    revision_of,
    templates,
)
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.rules.replacement import Replacement
from pysedna.controller.children.rules.retention import DATA, runs_pods
from pysedna.controller.diff.recording import RecordedObject, Recording

JOB, STATEFUL_SET = ("batch", "Job"), ("apps", "StatefulSet")
_ROLLING = (("apps", "DaemonSet"), ("apps", "Deployment"), STATEFUL_SET)
_AUTOSCALER = ("autoscaling", "HorizontalPodAutoscaler")
_BUILT_IN_GROUPS = frozenset(api_version.rpartition("/")[0] for api_version, _ in TRAITS)
_PLACEMENT = ("nodeName", "nodeSelector", "affinity", "tolerations")
_NAMED = 5  # how many pods or PersistentVolumeClaims a reason lists by name
_RELEASED = "an earlier change of the template has not reached {} yet, and nothing would hold it back"
_ADOPTED = "it adopts pods that are already running, and restarts those that have another template"


class Effect(enum.StrEnum):
    """A consequence of a change that people want to know beforehand."""

    RESTART = "pods restart"
    STOP = "pods stop"
    KEEP = "pods keep running"
    RUN = "Job runs"
    RUN_AGAIN = "Job runs again"
    DELETE_DATA = "data is deleted"
    KEEP_CLAIMS = "claims are kept"


HARMLESS = (Effect.KEEP, Effect.KEEP_CLAIMS)

type Effects = dict[Effect, str]
"""Maps each effect to its reason. The reason is empty if the changed fields already explain the effect."""


@dataclass(frozen=True, slots=True)
class Dependents:
    """The metadata of a workload's stored pods, and of the PersistentVolumeClaims in the workload's namespace."""

    pods: Sequence[Object] = ()
    claims: Sequence[Object] = ()


NO_DEPENDENTS = Dependents()


def depends_on_pods(child: ChildId, entry: RecordedObject) -> bool:
    """Return whether the function `effects` needs the workload's pods in order to judge the change in `entry`."""
    if entry.after is None or child.group_kind not in _ROLLING:
        return False
    return entry.before is None or (child.group_kind == STATEFUL_SET and _changes_spec(entry))


def depends_on_claims(child: ChildId, entry: RecordedObject) -> bool:
    """Return whether the function `effects` needs the PersistentVolumeClaims in order to judge the change."""
    return child.group_kind == STATEFUL_SET and entry.is_deleted and entry.propagation != "Orphan"


def effects(child: ChildId, entry: RecordedObject, dependents: Dependents = NO_DEPENDENTS) -> Effects:
    """Return what happens to pods and data when the object `child` changes from `entry.before` to `entry.after`."""
    if entry.is_deleted and (child.group_kind in DATA or (child.group_kind == ("", "Secret") and entry.after is None)):
        return dict.fromkeys([*[Effect.STOP] * (child.kind == "Namespace"), Effect.DELETE_DATA], "")
    if not runs_pods(child) or not _changes_spec(entry):
        return {}
    if child.group == "batch":
        return dict.fromkeys(_of_job(child.kind, entry), "")
    if entry.before is None:
        return _of_creation(child, entry.after.get("spec", {}), dependents.pods) if entry.after else {}
    if entry.is_deleted:
        return _of_deletion(child, entry, dependents)
    return _of_update(child, entry.before, (entry.after or {})["spec"], dependents.pods)


def unknown_consequences(child: ChildId, entry: RecordedObject, recording: Recording, *, is_owner: bool) -> str:
    """Return why a change may have effects that `effects` cannot predict, or "" if there is no such reason.

    :param is_owner: whether `child` is the reconciled object itself
    """
    if is_owner:
        return "the function changes the object itself, and may do more in its next reconcile"
    if child.group_kind == _AUTOSCALER and entry.after is not None and _changes_spec(entry):
        return f"{child} may scale its workload down"
    # The effects of a custom object depend on its controller, so they are normally unknown. The exception is an object
    # whose CRD is not installed yet. Such an object is new, so it has no pods or data that the change could harm.
    if child.group not in _BUILT_IN_GROUPS and not recording.creates_definition(child):
        return f"{child} is a custom object, so only its own controller knows what happens to pods and data"
    return ""


def replacement_of(entry: RecordedObject) -> Replacement:
    """Return the consequences of deleting the stored object `entry.before` and creating `entry.after` in its place."""
    stored = Object.from_dict(entry.before or {})
    return rules_for(*ChildId.of(stored).group_kind).replacement(stored, entry.after or {})


def _changes_spec(entry: RecordedObject) -> bool:
    return entry.is_new or (entry.before or {}).get("spec") != (entry.after or {}).get("spec")


def _of_job(kind: str, entry: RecordedObject) -> Iterator[Effect]:
    """Yield the effects for a Job or a CronJob."""
    active = (entry.before or {}).get("status", {}).get("active")
    new = (entry.after or {}).get("spec", {})
    if active and entry.is_deleted:
        if entry.propagation != "Orphan":
            yield Effect.STOP
    elif active and kind == "Job":
        has_new_deadline = new.get("activeDeadlineSeconds") != (entry.before or {})["spec"].get("activeDeadlineSeconds")
        if new.get("suspend") or new.get("parallelism", 1) < active or has_new_deadline:
            yield Effect.STOP
    if kind == "Job" and entry.is_new and entry.after is not None:
        yield Effect.RUN if entry.before is None else Effect.RUN_AGAIN


def _of_creation(child: ChildId, new: Json, pods: Sequence[Object]) -> Effects:
    """Return the effects of creating a workload.

    A new workload adopts matching objects that have no controller. A deletion with ``--cascade=orphan`` or a restore
    from a backup can leave such objects behind.
    """
    if child.group_kind == STATEFUL_SET:
        ownerless = by_ordinal(child.key.name, [pod for pod in pods if pod.controller is None])
        running = [range(ordinal, ordinal + 1) for ordinal in ownerless]
        restart = {Effect.RESTART: _ADOPTED} if any(_is_released(new, each) for each in ownerless) else {}
        return restart | _of_scaling(child, new, running)
    if child.kind == "Deployment":  # a Deployment adopts ReplicaSets, whose names start with the Deployment's name
        adopted = [pod for pod in pods if pod.controller and pod.controller.name.rpartition("-")[0] == child.key.name]
    else:
        adopted = [pod for pod in pods if pod.controller is None]
    return {Effect.RESTART: _ADOPTED} if adopted else {}


def _of_deletion(child: ChildId, entry: RecordedObject, dependents: Dependents) -> Effects:
    """Return the effects of deleting a workload, and of creating its replacement if there is one."""
    before, new = entry.before or {}, (entry.after or {}).get("spec")
    old, is_orphaning = before["spec"], entry.propagation == "Orphan"
    result: Effects = {}
    if is_orphaning and new is None:
        result = {Effect.KEEP: ""}
    elif is_orphaning and new and (child.group_kind != STATEFUL_SET or replacement_of(entry).outcome == "pods adopted"):
        result = _of_update(child, before, new, dependents.pods) or {Effect.KEEP: ""}
    elif old.get("replicas") != 0 or before.get("status", {}).get("replicas"):
        result = {Effect.RESTART if new and new.get("replicas") != 0 else Effect.STOP: ""}
        if new and child.group_kind == STATEFUL_SET:
            result |= _of_scaling(child, new, _running(old, new, by_ordinal(child.key.name, dependents.pods)))
    if not is_orphaning and templates(old) and deletes_claims(old):
        result[Effect.DELETE_DATA] = "its retention policy has whenDeleted: Delete"
    # The retention policy is Retain, but it may have been Delete earlier. The policy Delete makes the StatefulSet the
    # owner of its PersistentVolumeClaims. After a switch to Retain, Kubernetes removes these owner references with a
    # delay, and never from a claim that has no pod. A claim that keeps the reference is deleted with the StatefulSet.
    elif not is_orphaning and (owned := [each.name for each in dependents.claims if _is_owned(each, before)]):
        names = _some(owned, len(owned))
        result[Effect.DELETE_DATA] = f"the garbage collector deletes the claims that it still owns: {names}"
    elif templates(old) and Effect.DELETE_DATA not in result:
        result[Effect.KEEP_CLAIMS] = ""
    return result


def _of_update(child: ChildId, before: Json, new: Json, pods: Sequence[Object]) -> Effects:
    old = before["spec"]
    if child.group_kind == STATEFUL_SET:
        return _of_stateful_set(child, before, new, by_ordinal(child.key.name, pods))
    if child.kind == "Pod":
        return {Effect.RESTART: ""} if _images(old) != _images(new) else {}
    result = _of_rollout(before, new) if child.group_kind in _ROLLING else {}
    if new.get("replicas", 0) < old.get("replicas", 0):
        result[Effect.STOP] = ""
    elif child.kind == "DaemonSet" and _placement(old) != _placement(new):  # OnDelete does not prevent these deletions
        result[Effect.STOP] = "it deletes its pods from the nodes on which they may no longer run"
    elif new.get("paused") and old.get("strategy") != new.get("strategy") and _has_surge(before):
        result[Effect.STOP] = "even while it is paused, it removes the pods that exceed maxSurge"
    return result


# Deployments and DaemonSets


def _of_rollout(before: Json, new: Json) -> Effects:
    old, status = before["spec"], before.get("status", {})
    if _is_held(new) or new.get("replicas") == 0 or (old.get("replicas") == 0 and not status.get("replicas")):
        return {}
    if old["template"] != new["template"]:
        return {Effect.RESTART: ""}
    if _is_observed(before):
        updated = status.get("updatedReplicas", 0) + status.get("updatedNumberScheduled", 0)
        is_pending = updated < status.get("replicas", 0) + status.get("currentNumberScheduled", 0)
    else:
        is_pending = _is_held(old)
    return {Effect.RESTART: _RELEASED.format("all pods")} if is_pending else {}


def _is_held(spec: Json) -> bool:
    return bool(spec.get("paused")) or spec.get("updateStrategy", {}).get("type") == "OnDelete"


def _has_surge(workload: Json) -> bool:
    return bool(workload.get("status", {}).get("replicas", 0) > workload["spec"].get("replicas", 0))


def _placement(spec: Json) -> list[object]:
    return [spec["template"].get("spec", {}).get(name) for name in _PLACEMENT]


def _images(pod_spec: Json) -> list[str]:
    return [each["image"] for each in (*pod_spec.get("initContainers", ()), *pod_spec["containers"])]


def _is_observed(workload: Json) -> bool:
    """Return whether the workload's status describes its current spec, according to observedGeneration."""
    observed = workload.get("status", {}).get("observedGeneration")
    return observed is not None and observed == workload["metadata"]["generation"]


# StatefulSets


def _of_stateful_set(child: ChildId, before: Json, new: Json, pods: dict[int, Object]) -> Effects:
    old, status = before["spec"], before.get("status", {})
    current_revision, update_revision = (str(status.get(name, "")) for name in ("currentRevision", "updateRevision"))

    def is_outdated(ordinal: int) -> bool:
        # If the StatefulSet's status lags behind its spec, we cannot tell whether the pod has the latest revision.
        # If the old spec blocked the pod's update (with a partition or OnDelete), assume that the pod is outdated.
        # Any other pod gets updated with or without the previewed change, so do not report its restart.
        if not _is_observed(before):
            return not _is_released(old, ordinal)
        if (pod := pods.get(ordinal)) is not None and pod.deletion_timestamp is None:
            return revision_of(pod) != update_revision
        # The pod is missing or terminating, and is about to be created again. If the pod's ordinal is below the
        # partition, the new pod gets the old revision.
        return not _is_released(old, ordinal) and current_revision != update_revision

    running = _running(old, new, pods)
    released = [group for group in running if _is_released(new, group.start)]
    result: Effects = {}
    if released and old["template"] != new["template"]:
        result[Effect.RESTART] = ""
    elif outdated := [group for group in released if is_outdated(group.start)]:
        result[Effect.RESTART] = _RELEASED.format(_some_pods(child, outdated))
    return result | _of_scaling(child, new, running)


def _running(old: Json, new: Json, pods: dict[int, Object]) -> list[range]:
    """Return the ordinals that have a pod or are about to get one, in groups that the change affects in the same way.

    A spec may ask for two billion replicas, so we look only at the first ordinal of each group.
    """
    borders = {*pods, *(ordinal + 1 for ordinal in pods)}
    for spec in (old, new):
        borders |= {ordinals(spec).start, ordinals(spec).start + partition(spec), ordinals(spec).stop}
    return [range(start, stop) for start, stop in pairwise(sorted(borders)) if start in pods or start in ordinals(old)]


def _of_scaling(child: ChildId, new: Json, running: Sequence[range]) -> Effects:
    """Return what happens to the pods outside the new range of ordinals, and to their PersistentVolumeClaims.

    When a StatefulSet with ``whenScaled: Delete`` is scaled down, Kubernetes makes each surplus pod the owner of that
    pod's claims. The garbage collector then deletes the claims together with the pod. This works for a pod that is
    running or terminating. The claims of a pod that is already gone are kept, even if the policy changes to Delete.
    """
    removed = [group for group in running if group.start not in ordinals(new)]
    if removed and templates(new) and deletes_claims(new, "whenScaled"):
        reason = f"whenScaled: Delete deletes the claims of {_some_pods(child, removed)}"
        return {Effect.STOP: "", Effect.DELETE_DATA: reason}
    return {Effect.STOP: ""} if removed else {}


def _is_released(spec: Json, ordinal: int) -> bool:
    """Return whether the update strategy in `spec` lets the StatefulSet controller update the pod with this ordinal."""
    return not _is_held(spec) and ordinal in ordinals(spec)[partition(spec) :]


def _is_owned(claim: Object, owner: Json) -> bool:
    return any(reference.uid == owner["metadata"]["uid"] for reference in claim.owner_references)


def _some_pods(child: ChildId, groups: Sequence[range]) -> str:
    return _some((pod_name(child.key.name, ordinal) for group in groups for ordinal in group), sum(map(len, groups)))


def _some(names: Iterable[str], count: int) -> str:
    return ", ".join(islice(names, _NAMED)) + (f" and {count - _NAMED} more" if count > _NAMED else "")
