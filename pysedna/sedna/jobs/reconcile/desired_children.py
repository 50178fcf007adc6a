"""Computes the desired children that a reconcile passes to `apply_children`. Does no I/O.

For a child that must be created, the desired object is its manifest. For a child that stays, the desired object is the
stored child itself. A child that is not desired is deleted.

To find out whether a running worker is up to date, we compare only its spec hash (a hash of the parts of the job's spec
that determine the worker). We never compare the worker with its manifest, because the manifests can change with each
release of the manager.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from informers import GroupVersionKind, Object
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SERVICE
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.downloads.results import has_other_commit
from pysedna.sedna.jobs.children.exclusive import lacks_room
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, may_run, pod_state
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.workload import Children, Workload
from pysedna.sedna.jobs.reconcile import deployment_holds
from pysedna.sedna.jobs.reconcile.observed import Observed, name_taken
from pysedna.sedna.jobs.reconcile.renumbering import running_at_other_positions

type ByName = Mapping[str, Mapping[str, Any]]
"""Manifests and stored children of one kind, by name."""


def pods(
    workloads: Iterable[Workload], planned: ByName, live: Mapping[str, Object], observed: Observed, job: Job[Any]
) -> ByName:
    """Return the pods that are up to date and, once no old pod is left, the manifests of the missing pods.

    New pods are not created until the old pods have stopped. Old and new workers use the same Service address to reach
    each other, so an old worker that is still running could connect to a new worker. A lost pod (see `lost_pods`) holds
    up only the new pod on its own node.

    :param planned: the manifests of those `workloads` that should have a pod now.
    :param live: the existing pods that these workloads keep or replace.
    """
    due = [workload for workload in workloads if workload.name in planned]
    kept = {
        workload.name: pod
        for workload in due
        if (pod := live.get(workload.name)) is not None and _is_current(pod, planned[workload.name], job)
        # An evicted pod stays until its replacement is due, so that users can see why the pod was evicted.
        if pod_state(pod) is not PodState.EVICTED or observed.evictions.is_delayed(workload)
    }
    if len(kept) < len(live) or observed.earlier or any(_is_leaving(pod, job) for pod in kept.values()):
        return kept
    return {**{each.name: planned[each.name] for each in due if not observed.lost_beside(each, job)}, **kept}


def deployments_of(workloads: Sequence[Workload], planned: ByName, observed: Observed, job: Job[Any]) -> ByName:
    """Return the desired Deployments of a service's workers.

    An existing Deployment stays as it is if its manifest cannot be built at the moment.
    """
    live, names = observed.of(DEPLOYMENT), {workload.name for workload in workloads}
    # `apply_children` does not delete a Deployment if the API server rejects a new Deployment in the same call. An
    # invalid new Deployment could thus keep an obsolete Deployment running forever. So only delete the obsolete
    # Deployments now, and create the new Deployments in a later reconcile.
    has_obsolete = any(name not in names and not found.deletion_timestamp for name, found in live.items())
    postponed = names - live.keys()
    if postponed and not has_obsolete:
        postponed &= running_at_other_positions(workloads, observed, job)
    desired: dict[str, Mapping[str, Any]] = {}
    for workload in workloads:
        found, manifest = live.get(workload.name), planned.get(workload.name)
        if found is not None:
            own = observed.pods_of(workload, job)
            desired[workload.name] = found if manifest is None else _updated(found, manifest, own, job)
        elif manifest is not None and workload.name not in postponed and not old_pods(workload, observed, job):
            desired[workload.name] = manifest
        # A new template and its hold must be written together, or the Deployment would create a pod in between.
        if desired.get(workload.name, found) is not found:
            desired[workload.name] = deployment_holds.adjusted(desired[workload.name], workload, observed, job)
    return desired


def pods_of_service(workloads: Sequence[Workload], planned: ByName, observed: Observed, job: Job[Any]) -> ByName:
    """Return the adopted pods that a service still needs. A service has no other pods as children.

    An adopted pod is replaced like an old pod of the worker's Deployment. With the strategy Recreate, the pod is
    deleted as soon as the Deployment exists. Otherwise the pod serves until the Deployment is available.

    :param planned: the manifests of the Deployments that can be applied now.
    """

    def is_replaced(workload: Workload) -> bool:
        live = observed.of(DEPLOYMENT).get(workload.name)
        if live is None or workload.name not in planned:
            return False
        return deployments.is_recreated(live) or deployments.is_available(live)

    return {
        pod.name: pod
        for workload in workloads
        if not is_replaced(workload)
        for pod in observed.adopted_pods(workload, job)
        if is_active(pod) and pod.name in observed.of(POD)
    }


def _updated(live: Object, manifest: Mapping[str, Any], own_pods: Sequence[Object], job: Job[Any]) -> Mapping[str, Any]:
    """Return the updated Deployment. If the node has no room for the new pod, switch to the strategy Recreate."""
    updated = deployments.update(live, manifest, job.kind)
    if updated is not live or deployments.is_recreated(live):
        return updated
    if not any(labels.spec_hash_of(pod, job.kind) == _hash(manifest, job) and lacks_room(pod) for pod in own_pods):
        return live
    body = live.to_dict()
    return {**body, "spec": {**body["spec"], "strategy": {"type": "Recreate"}}}


def old_pods(workload: Workload, observed: Observed, job: Job[Any]) -> list[Object]:
    """Return the pods that must stop before a worker's Deployment is created.

    A Deployment with the strategy Recreate stops its old pods before it starts new pods. But suppose that a user
    deletes the Deployment, and the controller creates another. The new Deployment does not own the pods of the deleted
    Deployment, and does not wait for them. So the controller delays creating the new Deployment until those pods have
    stopped. The same applies if the user deletes and recreates the whole Sedna service.

    An adopted pod is an exception. It is stopped only after the API server has accepted its successor's Deployment.
    """
    if workload.kind != DEPLOYMENT or workload.name in observed.of(DEPLOYMENT) or not workload.is_recreated(job):
        return []
    own = [pod for pod in observed.pods_of(workload, job) if labels.ADOPTED not in pod.annotations]
    return [*filter(may_run, [*observed.earlier_of(workload, job), *own]), *observed.lost_beside(workload, job)]


def children(planned: Children, observed: Observed, job: Job[Any]) -> dict[GroupVersionKind, ByName]:
    """Return all desired children: the children in the job's `Plan`, and the existing children that are kept.

    If `planned` has no entry for a kind, the existing children of that kind are kept. Existing Services are always
    kept. A Service from Sedna 0.6 also keeps its selector, because the pods of that version lack our labels. A planned
    child is skipped if another object already has its name.
    """
    services = observed.of(SERVICE)
    inherited = {name: service for name, service in services.items() if labels.has_old_labels(service.labels, job)}
    desired = {**observed.owned, **planned, SERVICE: {**services, **planned.get(SERVICE, {}), **inherited}}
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
    pod must have the labels by which its Service selects it. A pod that is about to be deleted is not kept.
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
