"""Compares the children that a job wants with those that exist, and says what to do. Pure.

Names decide: a missing name is a child to create, and an existing one is never created a second time. There is one rule
per kind of child.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Any, TypeAlias

from informers import Object, ObjectKey
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SERVICE, GroupVersionKind
from pysedna.sedna.jobs.children import deployments, labels, services
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, may_run, pod_state
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.workload import Children
from pysedna.sedna.jobs.reconcile.observed import Observed, is_newer, name_taken


@dataclass(frozen=True, slots=True)
class Create:
    """Create a missing child."""

    kind: GroupVersionKind
    manifest: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Replace:
    """Replace a child by the manifest, which has the resourceVersion that it is based on. `why` is for the event."""

    kind: GroupVersionKind
    manifest: Mapping[str, Any]
    why: str


@dataclass(frozen=True, slots=True)
class Patch:
    """Apply a merge patch, which has the resourceVersion that it is based on. `why` is for the event."""

    kind: GroupVersionKind
    key: ObjectKey
    patch: Mapping[str, Any]
    why: str
    subresource: str | None = None


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete the child with this uid, but not another object of the same name. `why` is for the event."""

    kind: GroupVersionKind
    key: ObjectKey
    uid: str
    why: str


Action: TypeAlias = Create | Replace | Patch | Delete


def starts_workers(actions: Sequence[Action]) -> bool:
    """Whether these actions start new workers."""
    return any(isinstance(action, Create) and action.kind in (POD, DEPLOYMENT) for action in actions)


def key_of(action: Action) -> ObjectKey:
    """The object that an action changes."""
    if isinstance(action, Create | Replace):
        metadata = action.manifest["metadata"]
        return ObjectKey(metadata.get("namespace", ""), metadata["name"])
    return action.key


def diff(wanted: Children, observed: Observed, job: Job[Any]) -> list[Action]:
    """What brings the children of an unfinished job closer to what it wants. Nothing if the job is being deleted."""
    if job.deleting:
        return []
    return [
        *service_actions(wanted, observed, job),
        *deployment_actions(wanted, observed, job),
        *autoscaler_actions(wanted, observed, job),
        *pod_actions(wanted, observed, job),
    ]


def leftovers(pods: Iterable[Object], job: Job[Any]) -> list[Action]:
    """Deletes the workers of a finished job that still run. Pods that have ended are kept for their logs."""
    return deletions([pod for pod in pods if is_active(pod)], job, "the job has finished")


def deletions(pods: Iterable[Object], job: Job[Any], why: str) -> list[Action]:
    """Deletes these pods, unless the job itself is being deleted. `why` is for the event."""
    return [] if job.deleting else [Delete(POD, pod.key, pod.uid, why) for pod in pods if _may_change(pod, job)]


def names_taken(wanted: Children, observed: Observed, job: Job[Any]) -> list[Problem]:
    """Names of children that other objects have. Pods of an earlier job are reported by `old_workers`."""
    earlier = {(POD, pod.name) for pod in observed.earlier}
    return [
        name_taken(kind, observed.taken[kind, name], job)
        for kind, manifests in wanted.items()
        for name in manifests
        if (kind, name) in observed.taken and (kind, name) not in earlier
    ]


def old_pods(manifest: Mapping[str, Any], observed: Observed, job: Job[Any]) -> list[Object]:
    """The pods that must stop before this Deployment is created.

    A Deployment with the strategy Recreate waits for its own old pods only. After it was deleted, or its service, the
    next one does not know about them.
    """
    if not deployments.is_recreated(manifest) or manifest["metadata"]["name"] in observed.of(DEPLOYMENT):
        return []
    worker = labels.worker_of(manifest["metadata"]["labels"], job.kind)
    pods = (*observed.earlier, *observed.pods)
    return [pod for pod in pods if labels.worker_of(pod.labels, job.kind) == worker and may_run(pod)]


def service_actions(wanted: Children, observed: Observed, job: Job[Any]) -> list[Action]:
    """Creates missing Services and repairs those that do not select the workers."""
    live = observed.of(SERVICE)
    result: list[Action] = []
    for name, manifest in wanted.get(SERVICE, {}).items():
        found = live.get(name)
        if found is None:
            if (SERVICE, name) not in observed.taken:
                result.append(Create(SERVICE, manifest))
        elif _may_change(found, job):
            patch = services.repair(found, manifest)
            if patch is not None:
                result.append(Patch(SERVICE, found.key, patch, "it did not select the workers of the job"))
    return result


def deployment_actions(wanted: Children, observed: Observed, job: Job[Any]) -> list[Action]:
    """Creates missing Deployments, and replaces templates that are out of date or were rolled back by hand."""
    live = observed.of(DEPLOYMENT)
    result: list[Action] = []
    for name, manifest in wanted.get(DEPLOYMENT, {}).items():
        found = live.get(name)
        if found is None:
            if (DEPLOYMENT, name) not in observed.taken and not old_pods(manifest, observed, job):
                result.append(Create(DEPLOYMENT, manifest))
        elif _may_change(found, job) and deployments.template_hash(found, job.kind) != _hash(manifest, job):
            updated = deployments.update(found, manifest)
            result.append(Replace(DEPLOYMENT, updated, "its pod template did not match the spec of the service"))
        elif _may_change(found, job) and (scaled := deployments.scale(found, manifest)) is not None:
            result.append(Replace(DEPLOYMENT, scaled, "the spec of the service has another number of replicas"))
    return result


def surplus(names: Set[str], observed: Observed, job: Job[Any]) -> list[Action]:
    """Deletes the Deployments of workers that the spec no longer has. `names` are those of the Deployments it has."""
    return [
        Delete(DEPLOYMENT, found.key, found.uid, "the spec no longer has this worker")
        for name, found in observed.of(DEPLOYMENT).items()
        if name not in names and _may_change(found, job)
    ]


def autoscaler_actions(wanted: Children, observed: Observed, job: Job[Any]) -> list[Action]:
    """Creates and updates autoscalers, and deletes those that the spec no longer asks for."""
    live, desired = observed.of(AUTOSCALER), wanted.get(AUTOSCALER, {})
    result: list[Action] = []
    for name, manifest in desired.items():
        found = live.get(name)
        if found is None:
            if (AUTOSCALER, name) not in observed.taken:
                result.append(Create(AUTOSCALER, manifest))
        elif _may_change(found, job) and labels.spec_hash_of(found, job.kind) != _hash(manifest, job):
            metadata = {**manifest["metadata"], "resourceVersion": found.resource_version}
            result.append(Replace(AUTOSCALER, {**manifest, "metadata": metadata}, "the limits have changed"))
    result.extend(
        Delete(AUTOSCALER, found.key, found.uid, "the spec no longer has limits for this worker")
        for name, found in live.items()
        if name not in desired and _may_change(found, job)
    )
    return result


def pod_actions(wanted: Children, observed: Observed, job: Job[Any]) -> list[Action]:
    """Deletes pods that are out of date, and creates missing ones when no old pod is left.

    Until then no new pod starts, because old workers would talk to the new ones: the address of the job's Service does
    not change.
    """
    pods, desired = observed.of(POD), wanted.get(POD, {})
    outdated = {name: why for name, pod in pods.items() if (why := _replacement_reason(pod, desired.get(name), job))}
    if outdated:
        return [
            Delete(POD, pods[name].key, pods[name].uid, why)
            for name, why in outdated.items()
            if _may_change(pods[name], job)
        ]
    if observed.earlier or any(_is_leaving(pod, job) for pod in pods.values()):
        return []
    return [
        Create(POD, manifest)
        for name, manifest in desired.items()
        if name not in pods and (POD, name) not in observed.taken
    ]


def _replacement_reason(pod: Object, manifest: Mapping[str, Any] | None, job: Job[Any]) -> str:
    """Why a pod must be replaced; empty if it may stay."""
    if manifest is None or labels.spec_hash_of(pod, job.kind) != _hash(manifest, job):
        return "the spec of the job has changed"
    if not labels.is_selected(pod, job, manifest["metadata"]["labels"][labels.type_label(job.kind)]):
        return "its labels were changed, so the Service of the job does not select it"
    if pod.deletion_timestamp is None and pod_state(pod) is PodState.STOPPING:
        return "it has ended after it was marked for eviction"  # the deletion that was announced may never come
    return ""


def _is_leaving(pod: Object, job: Job[Any]) -> bool:
    """Whether a pod of an older spec is still stopping. The spec may have been changed back to it meanwhile."""
    return pod.deletion_timestamp is not None and may_run(pod) and labels.generation_of(pod) < job.generation


def _may_change(found: Object, job: Job[Any]) -> bool:
    return found.deletion_timestamp is None and not is_newer(found, job)


def _hash(manifest: Mapping[str, Any], job: Job[Any]) -> str:
    return str(manifest["metadata"]["labels"][labels.hash_label(job.kind)])
