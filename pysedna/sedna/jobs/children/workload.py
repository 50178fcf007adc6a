"""Derives the children of a job from its workers: their names, their manifests, and checks that they can run.

A job that runs to completion has one pod per worker. A Sedna service has one Deployment per worker. We call that pod or
Deployment the worker's *workload*.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from informers import GroupVersionKind
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SERVICE
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.checks import PortUser, check_ports
from pysedna.sedna.jobs.children.deployments import autoscaler, check_autoscaling, deployment
from pysedna.sedna.jobs.children.downloads.containers import CacheUser
from pysedna.sedna.jobs.children.environment import variables
from pysedna.sedna.jobs.children.exclusive import holds_exclusively
from pysedna.sedna.jobs.children.job import Job, limits_of
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.pods import bare_pod, pod_template, with_defaults
from pysedna.sedna.jobs.children.problems import INVALID_SPEC, Problem
from pysedna.sedna.jobs.children.references import ResolvedReferences, Version, storage_of
from pysedna.sedna.jobs.children.services import service
from pysedna.sedna.jobs.children.storage import Storage
from pysedna.sedna.jobs.children.worker import Worker

type Children = Mapping[GroupVersionKind, Mapping[str, Mapping[str, Any]]]
"""Manifests by kind and name."""


@dataclass(frozen=True, slots=True)
class Workload:
    """The pod or Deployment that runs a worker.

    `template` is the worker's template with defaults filled in. `spec_hash` is a hash of the parts of the job's spec
    that determine the worker. A live pod or Deployment is out of date if it is labeled with a different hash. `node` is
    the only node on which the worker can run, or an empty string if the worker is not pinned to one node.

    A rollout sets the other fields. `version` takes the place of the current version of the worker's Model. `keep` is
    the spec hash of the template whose downloads must stay on the node. `saved` is a complete pod template from an
    earlier spec, which is used as it is. `deadline` is the number of seconds that a new pod may take to become ready.
    """

    kind: GroupVersionKind
    name: str
    template: Mapping[str, Any]
    spec_hash: str
    worker: Worker
    node: str = ""
    version: Version | None = None
    keep: str | None = None
    saved: Mapping[str, Any] | None = None
    deadline: int | None = None

    @property
    def slot(self) -> labels.Slot:
        """The type and the index of the worker."""
        return self.worker.type, str(self.worker.index or 0)

    def storage(self, found: ResolvedReferences) -> Storage | Problem:
        """Return how the worker's pods get their inputs. A saved template already includes all of that."""
        if self.saved is not None:
            return Storage()
        return storage_of(self.worker.inputs, found.with_version(self.worker.model, self.version))

    def is_recreated(self, job: Job[Any]) -> bool:
        """Return whether the old pod of a Deployment must stop before a new pod starts."""
        if self.worker.at_edge or self.worker.exclusive:
            return True
        given = (self.template.get("metadata") or {}).get("labels") or {}
        return holds_exclusively(self.template["spec"], {**given, **_own_labels(job, self)})


def workload_name(job: Job[Any], worker: Worker, kind: GroupVersionKind) -> str:
    """Return the name of a worker's pod or Deployment. The name never changes, so no worker can be created twice."""
    if kind == POD:
        return names.pod_name(job.name, worker.type, worker.index or 0)
    return names.deployment_name(job.name, worker.type, worker.index)


def child_names(job: Job[Any], workers: Iterable[Worker], kind: GroupVersionKind) -> list[tuple[GroupVersionKind, str]]:
    """Return the kind and name of each child that the job has or will have. `kind` is Pod or Deployment."""
    result: list[tuple[GroupVersionKind, str]] = []
    for worker in workers:
        result.append((kind, workload_name(job, worker, kind)))
        if worker.port is not None:
            result.append((SERVICE, names.service_name(job.name, worker.type)))
        if worker.autoscaling is not None:
            result.append((AUTOSCALER, names.autoscaler_name(workload_name(job, worker, kind))))
    return result


def workloads_of(job: Job[Any], workers: Iterable[Worker], kind: GroupVersionKind) -> list[Workload]:
    """Return the pods or Deployments that run the workers.

    Each result has a hash of the relevant parts of the job's spec, and is replaced when that hash changes. The hash of
    a Deployment covers only its own worker, so a change to one worker does not restart the others. Workers that run as
    plain pods share one hash, so a change to one worker replaces all of them. As an exception, the pod of an
    `independent` worker has its own hash.
    """
    restart_policy = "OnFailure" if kind == POD else None
    templates = [
        (worker, with_defaults(worker.template, restart_policy=restart_policy, host_network=worker.host_network))
        for worker in workers
    ]
    parts = [_hashed_part(worker, template) for worker, template in templates]
    shared = spec_hash(parts)
    return [
        Workload(
            kind,
            workload_name(job, worker, kind),
            template,
            shared if kind == POD and not worker.independent else spec_hash(part),
            worker,
        )
        for (worker, template), part in zip(templates, parts, strict=True)
    ]


def _hashed_part(worker: Worker, template: Mapping[str, Any]) -> dict[str, Any]:
    """Return everything whose change replaces a worker. A change of this format would replace all running workers."""
    values = worker.environment if worker.replace_on is None else worker.replace_on
    return {"template": template, "inputs": msgspec.to_builtins(worker.inputs), "shape": values or None}


def check(job: Job[Any], workloads: Sequence[Workload], stages: Sequence[str]) -> Problem | None:
    """Return why these workloads can never run, or None if no such problem is found.

    :param stages: the types of the workers that run one after the other, and so can use the same port of a node.
    """
    first = list(workloads[: limits_of(job.spec).parallelism])
    simultaneous = [
        [workload for workload in first if workload.worker.type == stage or workload.worker.type not in stages]
        for stage in stages
    ] or [first]
    services = [
        names.service_name(job.name, workload.worker.type) for workload in workloads if workload.worker.port is not None
    ]
    apps = [names.app_label(job.name, workload.worker.type) for workload in workloads if workload.kind == DEPLOYMENT]
    return (
        names.check_names(job.name, services=services, labels=[job.name, *apps])
        or next(filter(None, map(_check_ports, simultaneous)), None)
        or next(
            filter(
                None, (check_autoscaling(workload.worker.type, workload.worker.autoscaling) for workload in workloads)
            ),
            None,
        )
        or next(filter(None, map(_check_restart_policy, workloads)), None)
    )


def _check_ports(workloads: Sequence[Workload]) -> Problem | None:
    return check_ports([PortUser(each.name, each.template["spec"], each.worker.port) for each in workloads])


def _check_restart_policy(workload: Workload) -> Problem | None:
    """Return a problem if a worker must succeed, but its pod has the restart policy Always and so never finishes."""
    endless = workload.kind == POD and workload.template["spec"]["restartPolicy"] == "Always"
    if not (endless and workload.worker.must_succeed):
        return None
    return Problem(
        INVALID_SPEC,
        f"restartPolicy of {workload.name}: must be OnFailure or Never, got Always (the worker would never succeed)",
    )


def manifests(
    job: Job[Any], workloads: Iterable[Workload], found: ResolvedReferences
) -> tuple[Children, dict[str, Problem]]:
    """Return the manifests of a job's children, and the problems of the workloads that cannot be created.

    The problems are keyed by the name of the workload.
    """
    children: dict[GroupVersionKind, dict[str, Mapping[str, Any]]] = {
        SERVICE: {},
        DEPLOYMENT: {},
        POD: {},
        AUTOSCALER: {},
    }
    problems: dict[str, Problem] = {}
    for workload in workloads:
        worker = workload.worker
        if worker.port is not None:
            children[SERVICE][names.service_name(job.name, worker.type)] = service(job, worker.type, worker.port)
        if worker.autoscaling is not None:
            scaler = autoscaler(job, worker.type, workload.name, worker.autoscaling)
            children[AUTOSCALER][scaler["metadata"]["name"]] = scaler
        storage = workload.storage(found)
        if isinstance(storage, Problem):
            problems[workload.name] = storage
            continue
        children[workload.kind][workload.name] = _manifest(job, workload, storage)
    return children, problems


def template_of(job: Job[Any], workload: Workload, found: ResolvedReferences) -> Mapping[str, Any] | None:
    """Return the complete template of a worker's pods, or None if one of the worker's inputs is unusable."""
    storage = workload.storage(found)
    return None if isinstance(storage, Problem) else _template(job, workload, storage)


def cache_user(job: Job[Any], workload: Workload) -> CacheUser:
    """Return how a worker uses the node's cache. The name stays the same when the job is edited."""
    worker, revision = workload.worker, "" if workload.keep is None else workload.spec_hash
    edition = worker.edition or job.uid
    return CacheUser(f"{job.kind}/{job.name}/{worker.type}", edition, revision, workload.keep or "")


def _own_labels(job: Job[Any], workload: Workload) -> dict[str, str]:
    worker, is_pod = workload.worker, workload.kind == POD
    return {
        **labels.selector(job, worker.type, (worker.index or 0) if is_pod else worker.index),
        labels.hash_label(job.kind): workload.spec_hash,
        **({} if is_pod else {labels.APP: names.app_label(job.name, worker.type)}),
    }


def _template(job: Job[Any], workload: Workload, storage: Storage) -> Mapping[str, Any]:
    return workload.saved or pod_template(
        workload.template,
        own_labels=_own_labels(job, workload),
        environment=variables(workload.worker.environment),
        storage=storage,
        cache_user=cache_user(job, workload),
    )


def _manifest(job: Job[Any], workload: Workload, storage: Storage) -> dict[str, Any]:
    worker, template = workload.worker, _template(job, workload, storage)
    if workload.kind == POD:
        return bare_pod(job, workload.name, template)
    recreate = workload.is_recreated(job)
    return deployment(
        job,
        workload.name,
        worker,
        template,
        spec_hash=workload.spec_hash,
        recreate=recreate,
        deadline=workload.deadline,
    )
