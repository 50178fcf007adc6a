"""A small model of what a cluster does with workloads. Pure.

`moves` returns one step of the workload controllers, the scheduler and the kubelet, so that a controller sees the
states in between. A Deployment owns its pods directly and replaces them all once the first is ready, there is one node,
and a Job does not retry. A StatefulSet follows the order of the real controller, since operators depend on it.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

from informers.objects.views import Json

BROKEN = "cannot-start"
"""With this text in a container, a pod fails. In a node selector or an affinity, it is not scheduled."""
NODE = "node"
_REVISION, _TEMPLATE_HASH = "controller-revision-hash", "pod-template-hash"
_CLAIM = "PersistentVolumeClaim"
_SOURCES = {
    f"{kind[0].lower()}{kind[1:]}{end}": kind for kind in ("ConfigMap", "Secret") for end in ("", "Ref", "KeyRef")
}


class Move(NamedTuple):
    """A request. `fields` are the new status, or a merge patch."""

    verb: Literal["create", "patch", "bind", "report", "delete", "remove"]
    obj: Json
    fields: Json | None = None


def moves(objects: Sequence[Json], now: str) -> Iterator[Move]:
    """Yield what happens next. `now` is a timestamp."""
    for obj in objects:
        if _is_deleted(obj):
            continue
        match obj["apiVersion"], obj["kind"]:
            case "v1", "Pod":
                yield from _pod(obj, now)
            case "v1", "PersistentVolumeClaim":
                size = obj.get("spec", {}).get("resources", {}).get("requests", {})
                yield from _report(obj, phase="Bound", capacity=size)
            case "apps/v1", "Deployment" | "DaemonSet":
                yield from _replicated(obj, _pods_of(obj, objects))
            case "apps/v1", "StatefulSet":
                yield from _stateful_set(obj, objects)
            case "batch/v1", "Job":
                yield from _job(obj, _pods_of(obj, objects), now)


def terminations(objects: Sequence[Json]) -> Iterator[Move]:
    """Yield the end of the pods that are terminating."""
    return (Move("remove", obj) for obj in objects if obj["metadata"].get("deletionGracePeriodSeconds"))


def is_broken(pod: Json) -> bool:
    """Whether the pod cannot start."""
    return is_unschedulable(pod) or BROKEN in json.dumps([*map(pod["spec"].get, ("initContainers", "containers"))])


def is_unschedulable(pod: Json) -> bool:
    """Whether no node fits the pod."""
    return BROKEN in json.dumps([*map(pod["spec"].get, ("nodeSelector", "affinity"))])


def has_finished(obj: Json) -> bool:
    """Whether this is a Job or a pod that has succeeded or failed."""
    if obj["kind"] == "Job":
        return _has_condition(obj, "Complete") or _has_condition(obj, "Failed")
    return obj["kind"] == "Pod" and _phase(obj) in ("Succeeded", "Failed")


def sources(value: object) -> Iterator[tuple[str, str]]:
    """Yield the kinds and names of the ConfigMaps and Secrets that the spec of a pod refers to."""
    if isinstance(value, list):
        for item in value:
            yield from sources(item)
    elif isinstance(value, dict):
        for field, item in value.items():
            if field in _SOURCES and isinstance(item, dict):
                yield _SOURCES[field], item.get("name") or item.get("secretName", "")
            else:
                yield from sources(item)


def blocking_pods(objects: Sequence[Json]) -> Iterator[Json]:
    """Yield the outdated pods that a StatefulSet would replace if they were ready (kubernetes/kubernetes#67250)."""
    for obj in objects:
        if (obj["apiVersion"], obj["kind"]) == ("apps/v1", "StatefulSet") and _is_ordered(obj) and _rolls(obj):
            yield from (pod for pod in _pods_of(obj, objects) if is_broken(pod) and not _is_updated(pod, obj))


# Pods


def _pod(pod: Json, now: str) -> Iterator[Move]:
    spec, phase = pod.get("spec", {}), _phase(pod)
    restarts = spec.get("restartPolicy", "Always") == "Always"
    if not spec.get("containers") or has_finished(pod):
        return
    if is_unschedulable(pod):
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        yield from _report(pod, phase="Pending", conditions=[condition])
    elif phase == "Pending":
        if not spec.get("nodeName"):
            yield Move("bind", pod)
        crashes = restarts and is_broken(pod)
        state: Json = {"waiting": {"reason": "CrashLoopBackOff"}} if crashes else {"running": {"startedAt": now}}
        yield _pod_status(pod, "Running", state, ready=not is_broken(pod))
    elif not restarts:
        state = {"terminated": {"exitCode": int(is_broken(pod)), "finishedAt": now}}
        yield _pod_status(pod, "Failed" if is_broken(pod) else "Succeeded", state, ready=False)


def _pod_status(pod: Json, phase: str, state: Json, *, ready: bool) -> Move:
    common = {"ready": ready, "state": state, "restartCount": 0, "imageID": ""}
    containers = [
        {"name": each["name"], "image": each.get("image", ""), **common} for each in pod["spec"]["containers"]
    ]
    conditions = [each for each in pod.get("status", {}).get("conditions", ()) if "/" in each["type"]]  # of gates
    conditions += [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": str(ready)}]
    name = pod["metadata"].get("generateName") or pod["metadata"]["name"]
    address = "10.{}.{}.{}".format(*zlib.crc32(name.encode()).to_bytes(4))
    status = {"phase": phase, "podIP": address, "conditions": conditions, "containerStatuses": containers}
    return Move("report", pod, status)


def _new_pod(owner: Json, labels: Json, name: str = "", **spec: object) -> Move:
    template, parent = owner["spec"]["template"], owner["metadata"]
    infix = "job-" * (owner["kind"] == "Job")  # pods are compared by prefix, and a Deployment may have the same name
    metadata = {
        **({"name": name} if name else {"generateName": f"{parent['name']}-{infix}"}),
        "namespace": parent["namespace"],
        "labels": template.get("metadata", {}).get("labels", {}) | labels,
        "annotations": template.get("metadata", {}).get("annotations", {}),
        "ownerReferences": [_reference(owner)],
    }
    node = {} if is_unschedulable(template) else {"nodeName": NODE}
    return Move(
        "create", {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": node | template["spec"] | spec}
    )


# Deployments, DaemonSets and Jobs


def _replicated(obj: Json, pods: Sequence[Json]) -> Iterator[Move]:
    spec, count = obj["spec"], obj["spec"].get("replicas", 1)
    alive = [pod for pod in pods if not _is_deleted(pod) and not has_finished(pod)]
    new = [pod for pod in alive if _is_updated(pod, obj)]
    old = [pod for pod in pods if not _is_updated(pod, obj)]
    ready, has_rolled = sum(map(_is_ready, alive)), sum(map(_is_ready, new)) >= count
    if obj["kind"] == "DaemonSet":
        counts = {"currentNumberScheduled": min(len(alive), 1), "updatedNumberScheduled": len(new)}
        status: Json = {
            "desiredNumberScheduled": 1,
            "numberReady": min(ready, 1),
            "numberAvailable": min(ready, 1),
            **counts,
        }
    else:
        progress = {"status": "True", "reason": "NewReplicaSetAvailable" if has_rolled else "ReplicaSetUpdated"}
        if any(is_broken(pod) and pod.get("status", {}).get("conditions") for pod in new):
            progress = {"status": "False", "reason": "ProgressDeadlineExceeded"}
        conditions = [{"type": "Available", "status": str(ready >= count)}, {"type": "Progressing", **progress}]
        unavailable = max(count, len(alive)) - ready
        counts = {"replicas": len(alive), "updatedReplicas": len(new), "unavailableReplicas": unavailable}
        status = {"readyReplicas": ready, "availableReplicas": ready, "conditions": conditions, **counts}
    yield from _report(obj, observedGeneration=obj["metadata"]["generation"], **status)
    recreates = spec.get("strategy", {}).get("type") == "Recreate"
    if not (recreates and old):
        wanted = min(count, 1) if any(map(_is_ready, old)) and not any(map(_is_ready, new)) else count
        yield from (_new_pod(obj, {_TEMPLATE_HASH: _revision(obj)}) for _ in range(wanted - len(new)))
    to_delete = new[count:] + [pod for pod in old if recreates or has_rolled or not _is_ready(pod)]
    yield from (Move("delete", pod) for pod in to_delete if not _is_deleted(pod))


def _job(job: Json, pods: Sequence[Json], now: str) -> Iterator[Move]:
    if job["spec"].get("suspend") or has_finished(job):
        return
    phases = [_phase(pod) for pod in pods]
    count, succeeded, failed = job["spec"].get("completions", 1), phases.count("Succeeded"), phases.count("Failed")
    status = {"startTime": job.get("status", {}).get("startTime", now), "succeeded": succeeded, "failed": failed}
    ended = {"status": "True", "lastTransitionTime": now}
    if failed:
        yield from _report(job, **status, conditions=[{"type": "Failed", "reason": "BackoffLimitExceeded", **ended}])
    elif succeeded >= count:
        yield from _report(job, **status, completionTime=now, conditions=[{"type": "Complete", **ended}])
    else:
        yield from _report(job, **status, active=count - succeeded)
        yield from (_new_pod(job, {"job-name": job["metadata"]["name"]}) for _ in range(count - len(pods)))


# StatefulSets


def _stateful_set(obj: Json, objects: Sequence[Json]) -> Iterator[Move]:
    spec, name = obj["spec"], obj["metadata"]["name"]
    near = [other for other in objects if other["metadata"].get("namespace") == obj["metadata"]["namespace"]]
    named = [pod for pod in near if pod["kind"] == "Pod" and _ordinal(pod, name) is not None]
    for pod in named:
        references = pod["metadata"].get("ownerReferences") or []
        if not any(each.get("controller") for each in references) and not _is_deleted(pod):
            yield Move("patch", pod, {"metadata": {"ownerReferences": [*references, _reference(obj)]}})
            return
    pods = {number: pod for pod in _pods_of(obj, near) if (number := _ordinal(pod, name)) is not None}
    yield from _stateful_status(obj, [*pods.values()])
    claims = {other["metadata"]["name"]: other for other in near if other["kind"] == _CLAIM}
    if spec.get("persistentVolumeClaimRetentionPolicy", {}).get("whenScaled") == "Delete":
        for template in spec.get("volumeClaimTemplates", ()):
            for claim in claims.values():
                number = _ordinal(claim, f"{template['metadata']['name']}-{name}")
                if number is not None and number >= spec["replicas"] and number not in pods:
                    yield Move("delete", claim)
    yield from _scale_and_roll(obj, pods, claims)


def _stateful_status(obj: Json, pods: Sequence[Json]) -> Iterator[Move]:
    update, ready = _revision(obj), sum(map(_is_ready, pods))
    revisions = [pod["metadata"].get("labels", {}).get(_REVISION) for pod in pods if not _is_deleted(pod)]
    has_rolled = revisions.count(update) == ready == len(pods) == obj["spec"]["replicas"]
    # With OnDelete, the real controller never advances the current revision.
    current = update if has_rolled and _rolls(obj) else obj.get("status", {}).get("currentRevision", update)
    counts = {"currentReplicas": revisions.count(current), "updatedReplicas": revisions.count(update)}
    counts |= {"replicas": len(pods), "readyReplicas": ready, "availableReplicas": ready}
    generation = obj["metadata"]["generation"]
    return _report(obj, observedGeneration=generation, currentRevision=current, updateRevision=update, **counts)


def _scale_and_roll(obj: Json, pods: dict[int, Json], claims: dict[str, Json]) -> Iterator[Move]:
    """Create the missing pods upwards, then delete the surplus and the outdated ones downwards."""
    count, ordered = obj["spec"]["replicas"], _is_ordered(obj)
    for number in range(count):
        if number not in pods:
            yield from _new_member(obj, number, claims)
        elif has_finished(pods[number]):
            yield Move("delete", pods[number])
        if ordered and not (number in pods and _is_ready(pods[number])):
            return
    for number in sorted((number for number in pods if number >= count), reverse=True):
        if not _is_deleted(pods[number]):
            yield Move("delete", pods[number])
        if ordered:
            return
    partition = obj["spec"]["updateStrategy"].get("rollingUpdate", {}).get("partition", 0)
    for pod in map(pods.get, reversed(range(partition, count))) if _rolls(obj) else ():
        if pod and not _is_deleted(pod) and not _is_updated(pod, obj):
            yield Move("delete", pod)
            return
        if not pod or not _is_ready(pod):
            return


def _new_member(obj: Json, number: int, claims: dict[str, Json]) -> Iterator[Move]:
    spec, name = obj["spec"], f"{obj['metadata']['name']}-{number}"
    follows = spec.get("persistentVolumeClaimRetentionPolicy", {}).get("whenDeleted") == "Delete"
    volumes = [*spec["template"]["spec"].get("volumes", ())]
    for template in spec.get("volumeClaimTemplates", ()):
        claim = f"{template['metadata']['name']}-{name}"
        volumes.append({"name": template["metadata"]["name"], "persistentVolumeClaim": {"claimName": claim}})
        if claim not in claims:
            metadata = template["metadata"] | {"name": claim, "namespace": obj["metadata"]["namespace"]}
            metadata["labels"] = metadata.get("labels", {}) | spec["selector"].get("matchLabels", {})
            metadata["ownerReferences"] = [_reference(obj)] * follows
            yield Move("create", {"apiVersion": "v1", "kind": _CLAIM, "metadata": metadata, "spec": template["spec"]})
        elif _is_deleted(claims[claim]):
            return
    labels = {"statefulset.kubernetes.io/pod-name": name, "apps.kubernetes.io/pod-index": str(number)}
    yield _new_pod(obj, labels | {_REVISION: _revision(obj)}, name, volumes=volumes, subdomain=spec.get("serviceName"))


def _ordinal(obj: Json, prefix: str) -> int | None:
    start, _, number = obj["metadata"]["name"].rpartition("-")
    return int(number) if start == prefix and number.isdigit() else None


def _is_ordered(obj: Json) -> bool:
    return bool(obj["spec"]["podManagementPolicy"] == "OrderedReady")


def _rolls(obj: Json) -> bool:
    return bool(obj["spec"]["updateStrategy"]["type"] == "RollingUpdate")


# Reading and writing objects


def _report(obj: Json, **status: object) -> Iterator[Move]:
    status = {name: value for name, value in status.items() if value}
    if _without_empty(status) != _without_empty(obj.get("status", {})):
        yield Move("report", obj, status)


def _without_empty(value: object) -> object:
    """Return a value without what the server adds or drops, such as the null timestamps of a condition."""
    if isinstance(value, dict):
        return {name: _without_empty(item) for name, item in value.items() if item}
    return [*map(_without_empty, value)] if isinstance(value, list) else value


def _pods_of(owner: Json, objects: Sequence[Json]) -> list[Json]:
    pods = (obj for obj in objects if obj["kind"] == "Pod")
    uid = owner["metadata"]["uid"]
    return [pod for pod in pods if any(each["uid"] == uid for each in pod["metadata"].get("ownerReferences", ()))]


def _reference(owner: Json) -> Json:
    identity = {"name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "controller": True,
        "blockOwnerDeletion": True,
        **identity,
    }


def _revision(obj: Json) -> str:
    digest = f"{zlib.crc32(json.dumps(obj['spec']['template'], sort_keys=True).encode()):08x}"
    return f"{obj['metadata']['name']}-{digest}" if obj["kind"] == "StatefulSet" else digest


def _is_updated(pod: Json, owner: Json) -> bool:
    label = _REVISION if owner["kind"] == "StatefulSet" else _TEMPLATE_HASH
    return bool(pod["metadata"].get("labels", {}).get(label) == _revision(owner))


def _is_ready(pod: Json) -> bool:
    return not _is_deleted(pod) and _has_condition(pod, "Ready")


def _is_deleted(obj: Json) -> bool:
    return "deletionTimestamp" in obj["metadata"]


def _phase(pod: Json) -> str:
    return str(pod.get("status", {}).get("phase", "Pending"))


def _has_condition(obj: Json, name: str) -> bool:
    return any((each["type"], each["status"]) == (name, "True") for each in obj.get("status", {}).get("conditions", ()))
