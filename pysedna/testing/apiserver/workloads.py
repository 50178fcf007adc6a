"""A small model of how a cluster runs workloads. All functions except `send` are pure.

A "move" is one request that a controller, the scheduler or a kubelet would send. `step` yields the next moves for a
single workload. Both the embedded cluster and the test helper `assert_converges` call `step`, and each simulates the
nodes with its own code. `step` advances only one step at a time, so that an operator sees the intermediate states.

The model is simplified. A Deployment owns its pods directly, without a ReplicaSet. In a rollout, it starts one new pod,
and replaces all remaining pods at once when that pod is ready. A Job does not retry failed pods. A StatefulSet,
however, creates and deletes its pods in the same order as the real controller, because operators depend on that order.
"""

import json
import zlib
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Literal, NamedTuple

from informers import Client, Json, LabelSelector, ObjectKey

BROKEN = "cannot-start"
"""A string that a test can put into a pod spec to prevent the pod from starting.

If the string appears anywhere in the definition of a container, the pod fails. If it appears in the pod's node selector
or affinity, the pod is not scheduled.
"""
NODE = "node"
_REVISION, _TEMPLATE_HASH = "controller-revision-hash", "pod-template-hash"
_CLAIM = "PersistentVolumeClaim"
_SOURCES = {
    f"{kind[0].lower()}{kind[1:]}{end}": kind for kind in ("ConfigMap", "Secret") for end in ("", "Ref", "KeyRef")
}


class Move(NamedTuple):
    """One request that a controller, the scheduler or a kubelet would send.

    The verb "report" writes the status given in `fields`. The verb "patch" sends `fields` as a merge patch.
    """

    verb: Literal["create", "patch", "bind", "report", "delete", "remove"]
    obj: Json
    fields: Json | None = None


def send(client: Client, move: Move) -> None:
    """Send the API request that `move` describes.

    Raises ApiError if the request fails, for example because `move.obj` was replaced by a new object of the same name.
    """
    verb, obj, fields = move
    metadata, resource = obj["metadata"], client.resource(obj["apiVersion"], obj["kind"])
    key = ObjectKey(metadata.get("namespace", ""), metadata.get("name", ""))
    if verb == "create":
        resource.create(obj)
    elif verb == "patch":
        resource.patch(key, fields or {})
    elif verb == "bind":
        binding = {"apiVersion": "v1", "kind": "Binding", "target": {"name": NODE}}
        resource.create(binding | {"metadata": key._asdict()}, subresource="binding")
    elif verb == "report":
        status = dict.fromkeys(obj.get("status", ())) | (fields or {})
        resource.patch(key, {"metadata": {"uid": metadata["uid"]}, "status": status}, subresource="status")
    else:
        resource.delete(key, uid=metadata["uid"], grace_period=0 if verb == "remove" else None)


def step(
    obj: Json,
    objects: Sequence[Json],
    now: str,
    *,
    nodes: Sequence[str],
    is_stuck: Callable[[Json], bool] = lambda _: False,
) -> Iterator[Move]:
    """Yield the next requests (moves) that the controller of a workload or a PersistentVolumeClaim would send.

    :param objects: the objects to search for the pods and PersistentVolumeClaims of `obj`, sorted with the oldest first
    :param now: the current time, as an RFC 3339 timestamp
    :param nodes: the nodes on which a DaemonSet runs
    :param is_stuck: a function that returns whether a pod will never be ready. If a Deployment has such a pod, the
        Deployment immediately counts as having exceeded its progress deadline.
    """
    match obj["apiVersion"], obj["kind"]:
        case "v1", "PersistentVolumeClaim":
            size = obj.get("spec", {}).get("resources", {}).get("requests", {})
            yield from report(obj, phase="Bound", capacity=size)
        case "apps/v1", "Deployment":
            yield from _deployment(obj, _selected_by(obj, _pods_of(obj, objects)), is_stuck)
        case "apps/v1", "DaemonSet":
            yield from _daemon_set(obj, _pods_of(obj, objects), nodes)
        case "apps/v1", "StatefulSet":
            yield from _stateful_set(obj, objects)
        case "batch/v1", "Job":
            yield from _job(obj, _pods_of(obj, objects), now)


def is_broken(pod: Json) -> bool:
    """Return whether the pod cannot start, because it is unschedulable or a container contains "cannot-start"."""
    return is_unschedulable(pod) or BROKEN in json.dumps([*map(pod["spec"].get, ("initContainers", "containers"))])


def is_unschedulable(pod: Json) -> bool:
    """Return whether no node fits the pod, because its node selector or affinity contains the string `BROKEN`."""
    return BROKEN in json.dumps([*map(pod["spec"].get, ("nodeSelector", "affinity"))])


def has_finished(obj: Json) -> bool:
    """Return whether the object is a Job or a pod that has succeeded or failed."""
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
    """Yield the pods that block a StatefulSet's rolling update because they have an old revision and cannot start.

    The StatefulSet controller waits for such a pod to become ready before it replaces the pod, so the update never
    continues (kubernetes/kubernetes#67250).
    """
    for obj in objects:
        if (obj["apiVersion"], obj["kind"]) == ("apps/v1", "StatefulSet") and _is_ordered(obj) and _rolls(obj):
            yield from (pod for pod in _pods_of(obj, objects) if is_broken(pod) and not _is_updated(pod, obj))


# Pods


def _new_pod(owner: Json, labels: Json, name: str = "", **spec: object) -> Move:
    template, parent = owner["spec"]["template"], owner["metadata"]
    # The test helper `assert_converges` identifies a pod with a generated name by the pod's name prefix. A Job and a
    # Deployment can have the same name, so add "job-" to the prefix of a Job's pods to distinguish them from the
    # Deployment's pods.
    infix = "job-" * (owner["kind"] == "Job")
    metadata = {
        **({"name": name} if name else {"generateName": f"{parent['name']}-{infix}"}),
        "namespace": parent["namespace"],
        "labels": template.get("metadata", {}).get("labels", {}) | labels,
        "annotations": template.get("metadata", {}).get("annotations", {}),
        "finalizers": template.get("metadata", {}).get("finalizers", []),
        "ownerReferences": [_reference(owner)],
    }
    return Move("create", {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"] | spec})


# Deployments, DaemonSets and Jobs


def _deployment(obj: Json, pods: Sequence[Json], is_stuck: Callable[[Json], bool]) -> Iterator[Move]:
    count, alive = obj["spec"].get("replicas", 1), [*filter(_is_active, pods)]
    new, old = _by_revision(obj, pods)
    ready, has_rolled = sum(map(_is_ready, alive)), sum(map(_is_ready, new)) >= count
    progress = {"status": "True", "reason": "NewReplicaSetAvailable" if has_rolled else "ReplicaSetUpdated"}
    if any(map(is_stuck, new)):
        progress = {"status": "False", "reason": "ProgressDeadlineExceeded"}
    yield from report(
        obj,
        observedGeneration=obj["metadata"]["generation"],
        replicas=len(alive),
        updatedReplicas=len(new),
        readyReplicas=ready,
        availableReplicas=ready,
        unavailableReplicas=max(count, len(alive)) - ready,
        conditions=[{"type": "Available", "status": str(ready >= count)}, {"type": "Progressing", **progress}],
    )
    if not (obj["spec"].get("paused") and old):
        yield from _replace(obj, new, old, count)


def _daemon_set(obj: Json, pods: Sequence[Json], nodes: Sequence[str]) -> Iterator[Move]:
    on_node: dict[str, list[Json]] = {node: [] for node in nodes}
    for pod in pods:
        on_node.setdefault(pod["spec"].get("nodeName", ""), []).append(pod)
    # During a rollout, a node can have both an old and a new pod. As in Kubernetes, the status counts only the oldest
    # pod on each node. A node therefore does not count as updated until its old pod is deleted.
    oldest = [pod for node in nodes for pod in islice(filter(_is_active, on_node[node]), 1)]
    ready = sum(map(_is_ready, oldest))
    yield from report(
        obj,
        observedGeneration=obj["metadata"]["generation"],
        desiredNumberScheduled=len(nodes),
        currentNumberScheduled=len(oldest),
        updatedNumberScheduled=sum(_is_updated(pod, obj) for pod in oldest),
        numberReady=ready,
        numberAvailable=ready,
    )
    for node, present in on_node.items():
        yield from _replace(obj, *_by_revision(obj, present), count=int(node in nodes), nodeName=node)


def _by_revision(obj: Json, pods: Sequence[Json]) -> tuple[list[Json], list[Json]]:
    """Return two lists: the active pods with the current pod template, and all pods with any other template.

    A pod is active if it has not finished and is not being deleted. In the first list, the ready pods come first.
    """
    revision, new, old = _revision(obj), list[Json](), list[Json]()
    for pod in pods:
        if pod["metadata"].get("labels", {}).get(_TEMPLATE_HASH) != revision:
            old.append(pod)
        elif _is_active(pod):
            new.append(pod)
    return sorted(new, key=_is_ready, reverse=True), old


def _replace(obj: Json, new: Sequence[Json], old: Sequence[Json], count: int, **spec: object) -> Iterator[Move]:
    """Yield the requests (moves) that replace the old pods with `count` new pods.

    Old pods that are ready are kept until all new pods are ready, unless the strategy is Recreate.
    """
    recreates = obj["spec"].get("strategy", {}).get("type") == "Recreate"
    ready = sum(map(_is_ready, new))
    if not (recreates and old):
        desired = min(count, 1) if any(map(_is_ready, old)) and not ready else count
        yield from (_new_pod(obj, {_TEMPLATE_HASH: _revision(obj)}, "", **spec) for _ in range(desired - len(new)))
    outdated = [pod for pod in old if recreates or ready >= count or not _is_ready(pod)]
    yield from (Move("delete", pod) for pod in (*new[count:], *outdated) if not _is_deleted(pod))


def _job(job: Json, pods: Sequence[Json], now: str) -> Iterator[Move]:
    if has_finished(job):
        return
    if job["spec"].get("suspend"):
        yield from report(job, conditions=[{"type": "Suspended", "status": "True", "reason": "JobSuspended"}])
        yield from (Move("delete", pod) for pod in pods if _is_active(pod))
        return
    # A running pod gets the phase Failed when someone deletes it. In this model, a single failed pod fails the whole
    # Job. So that deleting a pod does not fail the Job, ignore the failed pods that are being deleted.
    phases = [_phase(pod) for pod in pods if not (_is_deleted(pod) and _phase(pod) == "Failed")]
    parallelism = job["spec"].get("parallelism", 1)
    count = job["spec"].get("completions", max(parallelism, 1))
    succeeded, failed = phases.count("Succeeded"), phases.count("Failed")
    status = {"startTime": job.get("status", {}).get("startTime", now), "succeeded": succeeded, "failed": failed}
    ended = {"status": "True", "lastTransitionTime": now}
    if failed:
        yield from report(job, **status, conditions=[{"type": "Failed", "reason": "BackoffLimitExceeded", **ended}])
    elif succeeded >= count:
        complete = {"type": "Complete", "reason": "CompletionsReached", **ended}
        yield from report(job, **status, completionTime=now, conditions=[complete])
    else:
        active = min(parallelism, count - succeeded)
        yield from report(job, **status, active=active, ready=sum(map(_is_ready, pods)))
        missing = succeeded + active - len(phases)
        yield from (_new_pod(job, {"job-name": job["metadata"]["name"]}) for _ in range(missing))


# StatefulSets


def _stateful_set(obj: Json, objects: Sequence[Json]) -> Iterator[Move]:
    spec, name = obj["spec"], obj["metadata"]["name"]
    near = [other for other in objects if other["metadata"].get("namespace") == obj["metadata"]["namespace"]]
    named = [pod for pod in near if pod["kind"] == "Pod" and _ordinal(pod, name) is not None]
    for pod in named:
        references = pod["metadata"].get("ownerReferences") or []
        is_orphan = _controller_uid(pod) is None and not _is_deleted(pod)
        if is_orphan and LabelSelector.from_dict(spec["selector"]).matches(pod["metadata"].get("labels", {})):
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
    current = update if has_rolled else obj.get("status", {}).get("currentRevision", update)
    counts = {"currentReplicas": revisions.count(current), "updatedReplicas": revisions.count(update)}
    counts |= {"replicas": len(pods), "readyReplicas": ready, "availableReplicas": ready}
    generation = obj["metadata"]["generation"]
    return report(obj, observedGeneration=generation, currentRevision=current, updateRevision=update, **counts)


def _scale_and_roll(obj: Json, pods: dict[int, Json], claims: dict[str, Json]) -> Iterator[Move]:
    """Create the missing pods in ascending ordinal order, then delete surplus and outdated pods in descending order."""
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
    if _rolls(obj):
        yield from _roll(obj, [pods.get(number) for number in range(count)])


def _roll(obj: Json, members: Sequence[Json | None]) -> Iterator[Move]:
    """Delete all outdated pods that are not ready, and as many ready outdated pods as maxUnavailable allows."""
    rolling = obj["spec"]["updateStrategy"].get("rollingUpdate", {})
    limit = rolling.get("maxUnavailable", 1)
    if isinstance(limit, str):
        limit = max(1, len(members) * int(limit.removesuffix("%")) // 100)
    budget = max(0, limit - sum(pod is None or not _is_ready(pod) for pod in members))
    released = filter(None, reversed(members[rolling.get("partition", 0) :]))
    outdated = [pod for pod in released if not _is_deleted(pod) and not _is_updated(pod, obj)]
    yield from (Move("delete", pod) for pod in outdated if not _is_ready(pod))
    yield from (Move("delete", pod) for pod in islice(filter(_is_ready, outdated), budget))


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


def same_status(status: object, other: object) -> bool:
    """Return whether two statuses are equal apart from empty values, which the server may add or drop.

    Examples of such values are zeros and null timestamps.
    """
    return _without_empty(status) == _without_empty(other)


def report(obj: Json, **status: object) -> Iterator[Move]:
    """Yield the request (move) that replaces the status of `obj`, unless `obj` already has this status."""
    if not same_status(status, obj.get("status", {})):
        yield Move("report", obj, {name: value for name, value in status.items() if value})


def _without_empty(value: object) -> object:
    if isinstance(value, dict):
        return {name: stated for name, item in value.items() if (stated := _without_empty(item))}
    return [*map(_without_empty, value)] if isinstance(value, list) else value


def _pods_of(owner: Json, objects: Sequence[Json]) -> list[Json]:
    pods = (obj for obj in objects if obj["kind"] == "Pod")
    uid = owner["metadata"]["uid"]
    return [pod for pod in pods if _controller_uid(pod) == uid]


def _controller_uid(obj: Json) -> str | None:
    return next((each["uid"] for each in obj["metadata"].get("ownerReferences") or () if each.get("controller")), None)


def _selected_by(owner: Json, pods: Sequence[Json]) -> list[Json]:
    """Return the pods that match the selector, and all terminating pods, which a ReplicaSet never releases."""
    selector = LabelSelector.from_dict(owner["spec"]["selector"])
    return [pod for pod in pods if _is_deleted(pod) or selector.matches(pod["metadata"].get("labels", {}))]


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


def _is_active(pod: Json) -> bool:
    return not _is_deleted(pod) and not has_finished(pod)


def _is_deleted(obj: Json) -> bool:
    return "deletionTimestamp" in obj["metadata"]


def _phase(pod: Json) -> str:
    return str(pod.get("status", {}).get("phase", "Pending"))


def _has_condition(obj: Json, name: str) -> bool:
    return any((each["type"], each["status"]) == (name, "True") for each in obj.get("status", {}).get("conditions", ()))
