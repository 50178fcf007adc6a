"""Which children a reconcile names. Pure.

A manifest is named for a child that is to be created, and the stored child for one that stays. A child that is not
named is deleted. Running workers are never compared with their manifests, which also depend on the release of the
manager: only their spec hash counts.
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


def pods(wanted: ByName, live: Mapping[str, Object], observed: Observed, job: Job[Any]) -> ByName:
    """The pods that are up to date and, when no old pod is left, the missing ones.

    Old workers would talk to the new ones, because the address of the job's Service does not change.
    """
    kept = {name: pod for name, pod in live.items() if name in wanted and _is_current(pod, wanted[name], job)}
    has_old = len(kept) < len(live) or observed.earlier or any(_is_leaving(pod, job) for pod in kept.values())
    return kept if has_old else {**wanted, **kept}


def deployments_of(wanted: ByName, names: Container[str], observed: Observed, job: Job[Any]) -> ByName:
    """The Deployments of the workers with these `names`. One that cannot be built now stays as it is."""
    live = {name: found for name, found in observed.of(DEPLOYMENT).items() if name in names}
    new = {name: manifest for name, manifest in wanted.items() if not old_pods(manifest, observed, job)}
    if any(name not in names and not found.deletion_timestamp for name, found in observed.of(DEPLOYMENT).items()):
        new = {}  # deletions come first: the library keeps an old Deployment for as long as a new one is refused
    return new | {
        name: _updated(found, wanted[name], observed, job) if name in wanted else found for name, found in live.items()
    }


def _updated(live: Object, manifest: Mapping[str, Any], observed: Observed, job: Job[Any]) -> Mapping[str, Any]:
    """The Deployment as it should be. If its node has no room for the new pod, the old one has to stop first."""
    updated = deployments.update(live, manifest, job.kind)
    if updated is not live or deployments.is_recreated(live):
        return updated
    if not any(labels.spec_hash_of(pod, job.kind) == _hash(manifest, job) and lacks_room(pod) for pod in observed.pods):
        return live
    body = live.to_dict()
    return {**body, "spec": {**body["spec"], "strategy": {"type": "Recreate"}}}


def old_pods(manifest: Mapping[str, Any], observed: Observed, job: Job[Any]) -> list[Object]:
    """The pods that must stop before this Deployment is created.

    A Deployment with the strategy Recreate waits for its own old pods only. After it was deleted, or its service, the
    next one does not know about them.
    """
    if not deployments.is_recreated(manifest) or manifest["metadata"]["name"] in observed.of(DEPLOYMENT):
        return []
    worker = labels.worker_of(manifest["metadata"]["labels"], job.kind)
    found = (*observed.earlier, *observed.pods)
    return [pod for pod in found if labels.worker_of(pod.labels, job.kind) == worker and may_run(pod)]


def children(planned: Children, observed: Observed) -> dict[GroupVersionKind, ByName]:
    """All children to name: those of a plan whose names are free, the kinds that it leaves out, and all Services."""
    named = {**observed.owned, **planned, SERVICE: {**observed.of(SERVICE), **planned.get(SERVICE, {})}}
    return {
        kind: {name: child for name, child in named[kind].items() if (kind, name) not in observed.taken}
        for kind in (SERVICE, DEPLOYMENT, AUTOSCALER, POD)
        if kind in observed.owned
    }


def new(named: Children, observed: Observed) -> list[tuple[GroupVersionKind, str]]:
    """Kind and name of the children that are to be created."""
    return [(kind, name) for kind, each in named.items() for name in each if name not in observed.of(kind)]


def changes(named: Children, observed: Observed, job: Job[Any]) -> bool:
    """Whether naming these children deletes one, or gives one another spec of the job."""

    def is_changed(kind: GroupVersionKind, live: Object) -> bool:
        child = named.get(kind, {}).get(live.name)
        if child is not None and kind in (SERVICE, AUTOSCALER):
            return labels.spec_hash_of(live, job.kind) != _hash(child, job)
        return child is not live and live.deletion_timestamp is None

    return any(is_changed(kind, live) for kind, each in observed.owned.items() for live in each.values())


def names_taken(wanted: Children, observed: Observed, job: Job[Any]) -> list[Problem]:
    """Names of children that other objects have. Pods of an earlier job are reported by `old_workers`."""
    earlier = {(POD, pod.name) for pod in observed.earlier}
    return [
        name_taken(kind, observed.taken[kind, name], job)
        for kind, manifests in wanted.items()
        for name in manifests
        if (kind, name) in observed.taken and (kind, name) not in earlier
    ]


def _is_current(pod: Object, manifest: Mapping[str, Any], job: Job[Any]) -> bool:
    """Whether a pod runs the spec, is selected by its Service, and has not ended for an eviction."""
    return (
        labels.spec_hash_of(pod, job.kind) == _hash(manifest, job)
        and labels.is_selected(pod, job, manifest["metadata"]["labels"][labels.type_label(job.kind)])
        and not (pod.deletion_timestamp is None and pod_state(pod) is PodState.STOPPING)
        and not has_other_commit(pod, manifest)
    )


def _is_leaving(pod: Object, job: Job[Any]) -> bool:
    """Whether a pod of an older spec is still stopping. The spec may have been changed back to it meanwhile."""
    return pod.deletion_timestamp is not None and may_run(pod) and labels.generation_of(pod) < job.generation


def _hash(manifest: Mapping[str, Any], job: Job[Any]) -> str:
    return str((manifest["metadata"].get("labels") or {}).get(labels.hash_label(job.kind), ""))
