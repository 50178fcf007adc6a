"""Computes the desired children that a reconcile passes to `apply_children`. Does no I/O.

For a child that must be created, the desired object is its manifest. For a child that stays, the desired object is the
stored child itself. A child that is not desired is deleted.

To find out whether a running worker is up to date, we compare only its spec hash (a hash of the parts of the job's spec
that determine the worker). We never compare the worker with its manifest, because the manifests can change with each
release of the manager.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Any, TypeAlias

from informers import GroupVersionKind, Object
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SERVICE
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.exclusive import lacks_room
from pysedna.sedna.jobs.children.hub_downloads import has_other_commit
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import PodState, may_run, pod_state
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.workload import Children
from pysedna.sedna.jobs.reconcile.observed import Observed, name_taken

ByName: TypeAlias = Mapping[str, Mapping[str, Any]]
"""Manifests and stored children of one kind, by name."""


def pods(planned: ByName, live: Mapping[str, Object], observed: Observed, job: Job[Any]) -> ByName:
    """Return the pods that are up to date and, once no old pod is left, the manifests of the missing pods.

    New pods are not created until the old pods have stopped. Old and new workers use the same Service address to reach
    each other, so an old worker that is still running could connect to a new worker.
    """
    kept = {name: pod for name, pod in live.items() if name in planned and _is_current(pod, planned[name], job)}
    has_old = len(kept) < len(live) or observed.earlier or any(_is_leaving(pod, job) for pod in kept.values())
    return kept if has_old else {**planned, **kept}


def deployments_of(planned: ByName, names: Container[str], observed: Observed, job: Job[Any]) -> ByName:
    """Return the desired Deployments, given the `names` of the Deployments that the spec asks for.

    An existing Deployment stays as it is if its manifest cannot be built at the moment.
    """
    live = {name: found for name, found in observed.of(DEPLOYMENT).items() if name in names}
    new = {name: manifest for name, manifest in planned.items() if not old_pods(manifest, observed, job)}
    if any(name not in names and not found.deletion_timestamp for name, found in observed.of(DEPLOYMENT).items()):
        # `apply_children` does not delete a Deployment if the API server rejects a new Deployment in the same call. An
        # invalid new Deployment could thus keep an obsolete Deployment running forever. So only delete the obsolete
        # Deployments now, and create the new Deployments in a later reconcile.
        new = {}
    return new | {
        name: _updated(found, planned[name], observed, job) if name in planned else found
        for name, found in live.items()
    }


def _updated(live: Object, manifest: Mapping[str, Any], observed: Observed, job: Job[Any]) -> Mapping[str, Any]:
    """Return the updated Deployment. If the node has no room for the new pod, switch to the strategy Recreate."""
    updated = deployments.update(live, manifest, job.kind)
    if updated is not live or deployments.is_recreated(live):
        return updated
    if not any(labels.spec_hash_of(pod, job.kind) == _hash(manifest, job) and lacks_room(pod) for pod in observed.pods):
        return live
    body = live.to_dict()
    return {**body, "spec": {**body["spec"], "strategy": {"type": "Recreate"}}}


def old_pods(manifest: Mapping[str, Any], observed: Observed, job: Job[Any]) -> list[Object]:
    """Return the pods that must stop before the Deployment in `manifest` is created.

    A Deployment with the strategy Recreate stops its old pods before it starts new pods. But suppose that a user
    deletes the Deployment, and the controller creates another. The new Deployment does not own the pods of the deleted
    Deployment, and does not wait for them. So the controller delays creating the new Deployment until those pods have
    stopped. The same applies if the user deletes and recreates the whole Sedna service.
    """
    if not deployments.is_recreated(manifest) or manifest["metadata"]["name"] in observed.of(DEPLOYMENT):
        return []
    worker = labels.worker_of(manifest["metadata"]["labels"], job.kind)
    found = (*observed.earlier, *observed.pods)
    return [pod for pod in found if labels.worker_of(pod.labels, job.kind) == worker and may_run(pod)]


def children(planned: Children, observed: Observed) -> dict[GroupVersionKind, ByName]:
    """Return all desired children: the children in the job's `Plan`, and the existing children that are kept.

    If `planned` has no entry for a kind, the existing children of that kind are kept. Existing Services are always
    kept. A planned child is skipped if another object already has its name.
    """
    desired = {**observed.owned, **planned, SERVICE: {**observed.of(SERVICE), **planned.get(SERVICE, {})}}
    return {
        kind: {name: child for name, child in desired[kind].items() if (kind, name) not in observed.taken}
        for kind in (SERVICE, DEPLOYMENT, AUTOSCALER, POD)
        if kind in observed.owned
    }


def new(desired: Children, observed: Observed) -> list[tuple[GroupVersionKind, str]]:
    """Return the kind and name of each desired child that does not exist yet."""
    return [(kind, name) for kind, each in desired.items() for name in each if name not in observed.of(kind)]


def changes(desired: Children, observed: Observed, job: Job[Any]) -> bool:
    """Return whether applying `desired` would delete an existing child or change the spec of a child."""

    def is_changed(kind: GroupVersionKind, live: Object) -> bool:
        child = desired.get(kind, {}).get(live.name)
        if child is not None and kind in (SERVICE, AUTOSCALER):
            return labels.spec_hash_of(live, job.kind) != _hash(child, job)
        return child is not live and live.deletion_timestamp is None

    return any(is_changed(kind, live) for kind, each in observed.owned.items() for live in each.values())


def names_taken(planned: Children, observed: Observed, job: Job[Any]) -> list[Problem]:
    """Return a problem for each desired child that cannot be created because another object has its name.

    No problem is returned if the name is taken by a pod of an earlier job of the same name, because the function
    `old_workers` reports such pods.
    """
    earlier = {(POD, pod.name) for pod in observed.earlier}
    return [
        name_taken(kind, observed.taken[kind, name], job)
        for kind, manifests in planned.items()
        for name in manifests
        if (kind, name) in observed.taken and (kind, name) not in earlier
    ]


def _is_current(pod: Object, manifest: Mapping[str, Any], job: Job[Any]) -> bool:
    """Return whether a pod can be kept.

    A pod is kept if it has the same spec hash as `manifest`, and does not use another commit of a model from a hub. The
    pod must have the labels by which its Service selects it. A pod that has ended because of an eviction is not kept.
    """
    return (
        labels.spec_hash_of(pod, job.kind) == _hash(manifest, job)
        and labels.is_selected(pod, job, manifest["metadata"]["labels"][labels.type_label(job.kind)])
        and not (pod.deletion_timestamp is None and pod_state(pod) is PodState.STOPPING)
        and not has_other_commit(pod, manifest)
    )


def _is_leaving(pod: Object, job: Job[Any]) -> bool:
    """Return whether a pod of an older generation of the job is still terminating.

    Such a pod can have the current spec hash, if the spec was changed and then changed back.
    """
    return pod.deletion_timestamp is not None and may_run(pod) and labels.generation_of(pod) < job.generation


def _hash(manifest: Mapping[str, Any], job: Job[Any]) -> str:
    return str((manifest["metadata"].get("labels") or {}).get(labels.hash_label(job.kind), ""))
