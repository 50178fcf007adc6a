"""The Deployment of a service's worker: its manifest, its update, its state and its autoscaler.

The number of replicas is written only if the spec of the service sets it. Otherwise the user or an autoscaler controls
the number of replicas.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from informers import Object
from pysedna.controller import readiness
from pysedna.sedna.api import HorizontalPodAutoscaling
from pysedna.sedna.jobs.children import labels, names, problems
from pysedna.sedna.jobs.children.downloads.containers import uses_node_cache
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.worker import Worker


def deployment(
    job: Job[Any],
    name: str,
    worker: Worker,
    template: Mapping[str, Any],
    *,
    spec_hash: str,
    recreate: bool,
    deadline: int | None,
) -> dict[str, Any]:
    """Return the Deployment of one worker.

    :param recreate: stop the old pod before a new pod starts.
    :param deadline: the seconds after which Kubernetes reports that the rollout is stuck, or None for the default.
    """
    selector = {
        **labels.selector(job, worker.type, worker.index),
        labels.APP: names.app_label(job.name, worker.type),
    }
    own_labels = {**selector, labels.hash_label(job.kind): spec_hash}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": labels.metadata(job, name, own_labels),
        "spec": {
            **({} if worker.replicas is None else {"replicas": worker.replicas}),
            **({} if deadline is None else {"progressDeadlineSeconds": deadline}),
            "selector": {"matchLabels": selector},
            "strategy": {"type": "Recreate"} if recreate else {"type": "RollingUpdate"},
            "template": template,
        },
    }


def update(live: Object, desired: Mapping[str, Any], kind: str) -> Mapping[str, Any]:
    """Return the live Deployment, updated to match the desired Deployment.

    The number of replicas is always updated. The template, the strategy and the deadline are updated in only two cases.
    One is that the worker's spec has changed, so that the two Deployments have different spec hashes. The other is that
    a policy rejects the live Deployment's pods for mounting the node's model cache. The selector is immutable, so it is
    kept. Whatever other clients have added outside the template is kept too.
    """
    desired_metadata, count = desired["metadata"], desired["spec"].get("replicas", _replicas_after_hold(live))
    is_current = template_hash(live, kind) == desired_metadata["labels"][labels.hash_label(kind)]
    is_current = is_current and not _has_lost_its_cache(live, desired)
    if is_current and count == _replicas_after_hold(live):
        return live
    result = _scaled(live.to_dict(), count)
    metadata = result["metadata"]
    if is_current:
        return result
    metadata["labels"] = {**(metadata.get("labels") or {}), **desired_metadata["labels"]}
    metadata["annotations"] = {**(metadata.get("annotations") or {}), **desired_metadata["annotations"]}
    spec, strategy = result["spec"], desired["spec"]["strategy"]
    spec["template"] = desired["spec"]["template"]
    if (deadline := desired["spec"].get("progressDeadlineSeconds")) is not None:
        spec["progressDeadlineSeconds"] = deadline
    if is_recreated(desired):
        spec["template"] = _as_new_revision(spec["template"], live)
    if (spec.get("strategy") or {}).get("type") != strategy["type"]:
        spec["strategy"] = strategy
    return result


def with_hold(deployment: Mapping[str, Any], limit: int | None) -> Mapping[str, Any]:
    """Return a Deployment or its manifest, scaled down to at most `limit` replicas, or scaled back if `limit` is None.

    Scaling down is the only way to keep a ReplicaSet from creating pods. Meanwhile an annotation such as "1/3" stores
    the current and the full number of replicas, so that any manager can end the hold. If someone scales a held
    Deployment to another number, that number becomes the full number.
    """
    full = _replicas_after_hold(deployment)
    count, note = (limit, f"{limit}/{full}") if limit is not None and limit < full else (full, None)
    if (count, note) == (replicas(deployment), _annotations(deployment).get(labels.HELD_REPLICAS)):
        return deployment
    return with_annotation(_scaled(deployment, count), labels.HELD_REPLICAS, note)


def with_annotation(deployment: Mapping[str, Any], name: str, value: str | None) -> Mapping[str, Any]:
    """Return a Deployment with an annotation set, or removed if `value` is None. Its pods are not restarted."""
    if _annotations(deployment).get(name) == value:
        return deployment
    body = _as_dict(deployment)
    annotations = {key: text for key, text in {**_annotations(body), name: value}.items() if text is not None}
    return {**body, "metadata": {**body["metadata"], "annotations": annotations}}


def is_held(live: Object) -> bool:
    """Return whether the function `with_hold` has scaled a Deployment down."""
    return replicas(live) != _replicas_after_hold(live)


def _replicas_after_hold(deployment: Mapping[str, Any]) -> int:
    count = replicas(deployment)
    note = re.fullmatch(rf"{count}/([0-9]{{1,9}})", _annotations(deployment).get(labels.HELD_REPLICAS, ""))
    return int(note[1]) if note else count


def _scaled(deployment: Mapping[str, Any], count: int) -> dict[str, Any]:
    """Return a Deployment that has this number of replicas and is not held."""
    body = _as_dict(with_annotation(deployment, labels.HELD_REPLICAS, None))
    return {**body, "spec": {**body["spec"], "replicas": count}}


def _annotations(deployment: Mapping[str, Any]) -> Mapping[str, str]:
    return deployment["metadata"].get("annotations") or {}


def _as_dict(deployment: Mapping[str, Any]) -> dict[str, Any]:
    return deployment.to_dict() if isinstance(deployment, Object) else dict(deployment)


def _has_lost_its_cache(live: Object, desired: Mapping[str, Any]) -> bool:
    """Return whether new pods are rejected because a policy now forbids the host path of the node's model cache."""
    had, has = (uses_node_cache(each["spec"]["template"]["spec"]) for each in (live, desired))
    return had and not has and are_pods_rejected(live)


def adopt(live: Object, job: Job[Any], *, spec_hash: str, recreate: bool) -> dict[str, Any]:
    """Return a copy of a Deployment that Sedna's Global Manager created, with `spec_hash` added as an annotation.

    The hash shows which version of the worker's spec the Deployment runs. In the Deployments that we create, the hash
    is a label of the pod template. Adding that label to an existing Deployment would restart its pods.
    """
    result: dict[str, Any] = live.to_dict()
    added = {labels.GENERATION: str(job.generation), labels.ADOPTED: spec_hash}
    result["metadata"]["annotations"] = {**live.annotations, **added}
    if recreate:
        result["spec"]["strategy"] = {"type": "Recreate"}
    return result


def is_recreated(deployment: Mapping[str, Any]) -> bool:
    """Return whether the Deployment stops its old pods before it starts new pods."""
    return bool((deployment["spec"].get("strategy") or {}).get("type") == "Recreate")


def _as_new_revision(template: Mapping[str, Any], live: Object) -> dict[str, Any]:
    """Return the template with an annotation that makes it differ from all earlier templates of this Deployment.

    Suppose that a template is changed from A to B, and quickly back to A. The Deployment reuses the ReplicaSet of A,
    whose old pod may still be terminating. Even with the strategy Recreate, a Deployment waits only for the pods of its
    other ReplicaSets, so two copies of the worker would run at once. With the annotation, the Deployment creates a new
    ReplicaSet, and waits for the old pod.
    """
    metadata = template["metadata"]
    annotations = {**(metadata.get("annotations") or {}), labels.ROLL: str(live.generation)}
    return {**template, "metadata": {**metadata, "annotations": annotations}}


def template_hash(live: Object, kind: str) -> str:
    """Return the spec hash of a Deployment, or an empty string if it has none.

    The hash is read from the labels of the pod template, so `kubectl rollout undo` restores the earlier hash along with
    the template. A Deployment that Sedna's Global Manager created has no such label. Its hash is read from the
    annotation that the function `adopt` has set.
    """
    metadata = ((live.get("spec") or {}).get("template") or {}).get("metadata") or {}
    return str((metadata.get("labels") or {}).get(labels.hash_label(kind)) or live.annotations.get(labels.ADOPTED, ""))


def replicas(deployment: Mapping[str, Any]) -> int:
    """Return the number of replicas in the spec of a Deployment."""
    count = (deployment.get("spec") or {}).get("replicas")
    return 1 if count is None else int(count)


def max_unavailable(live: Object, replicas: int) -> int:
    """Return how many of `replicas` pods a rolling update stops without waiting for a new pod to become available."""
    limit = ((live["spec"].get("strategy") or {}).get("rollingUpdate") or {}).get("maxUnavailable", "25%")
    return replicas * int(limit.removesuffix("%")) // 100 if isinstance(limit, str) else int(limit)


def is_available(live: Object) -> bool:
    """Return whether all replicas are rolled out and available. A Deployment that is scaled to 0 is not available."""
    return replicas(live) > 0 and not is_held(live) and readiness(live).ready


def are_pods_rejected(live: Object) -> bool:
    """Return whether the API server rejects the new pods of a Deployment."""
    return readiness(live).message.startswith("FailedCreate")


def rollout_problem(live: Object) -> Problem | None:
    """Return why the rollout is stuck, or None if it is not stuck.

    Unlike `readiness`, this function also reports a problem if the API server rejects the Deployment's pods.
    """
    state = readiness(live)
    message = f"Deployment {live.name}: {state.message}"
    if state.state == "Failed":
        return Problem(problems.PROGRESS_DEADLINE_EXCEEDED, message)
    return Problem("FailedCreate", message) if state.message.startswith("FailedCreate") else None


def check_autoscaling(worker_type: str, scaling: HorizontalPodAutoscaling | None) -> Problem | None:
    """Return a problem if `minReplicas` is greater than `maxReplicas`."""
    if scaling is None or scaling.min_replicas is None or scaling.min_replicas <= scaling.max_replicas:
        return None
    return Problem(
        problems.INVALID_SPEC,
        f"hpa of the {worker_type} worker: minReplicas ({scaling.min_replicas}) must be less than or equal to "
        f"maxReplicas ({scaling.max_replicas})",
    )


def autoscaler(job: Job[Any], worker_type: str, deployment: str, scaling: HorizontalPodAutoscaling) -> dict[str, Any]:
    """Return the HorizontalPodAutoscaler for the Deployment of one worker."""
    limits = msgspec.to_builtins(scaling)
    own_labels = {**labels.selector(job, worker_type), labels.hash_label(job.kind): spec_hash(limits)}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": names.autoscaler_name(deployment), "labels": own_labels},
        "spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment}, **limits},
    }


def json_patch(live: Object, changed: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the operations that turn a Deployment into `changed`, provided that only its status has changed meanwhile.

    A Deployment whose pods are rejected changes its status many times per second, so a write that requires a certain
    resourceVersion would keep failing. The patch requires a certain generation instead, which covers the Deployment's
    spec and annotations.
    """
    yield {"op": "test", "path": "/metadata/uid", "value": live.uid}
    yield {"op": "test", "path": "/metadata/generation", "value": live.generation}
    before = live.to_dict()
    for path, old, new in (
        ("/spec", before["spec"], changed["spec"]),
        ("/metadata/labels", live.labels, changed["metadata"].get("labels") or {}),
        ("/metadata/annotations", live.annotations, _annotations(changed)),
    ):
        for name in sorted(name for name in {*old, *new} if old.get(name) != new.get(name)):
            field = f"{path}/{name.replace('~', '~0').replace('/', '~1')}"
            yield {"op": "add", "path": field, "value": new[name]} if name in new else {"op": "remove", "path": field}
