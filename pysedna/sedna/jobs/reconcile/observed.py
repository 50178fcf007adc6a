"""The objects that a reconcile finds for a job.

The library says which objects are children of the job. Those that an earlier job of its name has left do not count.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import Any

from informers import GroupVersionKind, Object
from informers.kinds import POD
from pysedna.sedna.jobs.children import labels, problems
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import lingering_message, node_name
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.workload import Children, Workload, manifests


@dataclass(frozen=True, slots=True)
class Observed:
    """The live objects that concern a job.

    - `owned`: its children by kind and name. It lacks the kinds that the cluster does not serve
    - `taken`: objects of other owners under names that the job needs
    - `pods`: the pods that were made for the job, also those that have lost their owner
    - `download_pods`: its pods that only download, by name. They are in neither `owned` nor `pods`
    - `earlier`: pods that may still run for an earlier job of the same name
    - `known`: the uids of all pods whose labels name the job
    - `ended`: by uid, the Unix time at which this manager first saw that a pod had ended. The times in the status of a
      pod are of no use for that, because they come from the clock of its node
    """

    owned: Mapping[GroupVersionKind, Mapping[str, Object]] = field(default_factory=dict)
    taken: Mapping[tuple[GroupVersionKind, str], Object] = field(default_factory=dict)
    pods: Sequence[Object] = ()
    earlier: Sequence[Object] = ()
    known: Set[str] = frozenset()
    ended: Mapping[str, float] = field(default_factory=dict)
    download_pods: Mapping[str, Object] = field(default_factory=dict)

    def of(self, kind: GroupVersionKind) -> Mapping[str, Object]:
        """The job's children of one kind, by name."""
        return self.owned.get(kind, {})

    def pods_of(self, workload: Workload, job: Job[Any]) -> list[Object]:
        """The pods of a workload, up to date or not."""
        if workload.kind == POD:
            pod = self.of(POD).get(workload.name)
            return [pod] if pod is not None else []
        worker, kind = workload.worker, job.kind
        index = None if worker.index is None else str(worker.index)
        return [pod for pod in self.pods if labels.worker_of(pod.labels, kind) == (worker.type, index)]


@dataclass(frozen=True, slots=True)
class Rollout:
    """The replacements of workers that wait for downloads; see `rollouts`.

    :param held: the names of the workloads that must stay as they are, each with the reason.
    :param download_pods: the desired pods that download, by name.
    :param requeue_after: seconds until such a pod that has failed is replaced.
    """

    held: Mapping[str, Problem] = field(default_factory=dict)
    download_pods: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    requeue_after: float | None = None


@dataclass(frozen=True, slots=True)
class JobSnapshot:
    """All that a reconcile knows about a job.

    :param workloads: the pods or Deployments that the spec asks for.
    :param references: the Models, Datasets and Secrets that they refer to.
    :param observed: the children that exist.
    :param now: the time as RFC 3339.
    :param problem: what keeps workers from being created: a mistake in the spec or, once the plan is executed, whatever
        has stood in its way.
    :param outdated: names the Models and Datasets that were edited during the run. `references` has them as they were.
    :param run_inputs: the value for `status.inputs` once the run has started; None if the job needs no such record.
    :param rollout: the workers that are not replaced yet, because the model of a successor has not been downloaded.
    """

    job: Job[Any]
    workloads: Sequence[Workload]
    references: ResolvedReferences
    observed: Observed
    now: str
    problem: Problem | None = None
    outdated: Problem | None = None
    run_inputs: Mapping[str, Any] | None = None
    rollout: Rollout = field(default_factory=Rollout)

    def manifests(self, workloads: Sequence[Workload]) -> tuple[Children, dict[str, Problem]]:
        """Return the children for these workloads, and by name why others cannot be created or replaced now."""
        children, reasons = manifests(self.job, workloads, self.references)
        held = [workload for workload in workloads if workload.name in self.rollout.held]
        ready = {kind: dict(each) for kind, each in children.items()}
        for workload in held:
            del ready[workload.kind][workload.name]
        return ready, reasons | {workload.name: self.rollout.held[workload.name] for workload in held}


def is_for(child: Object, job: Job[Any]) -> bool:
    """Whether an object was made for this job, and not for an earlier one of the same name."""
    owned = child.controller is not None and child.controller.uid == job.uid
    return owned or child.labels.get(labels.uid_label(job.kind)) == job.uid


def old_workers(pods: Sequence[Object]) -> list[Problem]:
    """The problem of pods that must stop before new workers start, if there are any."""
    detail = "; ".join(lingering_message(pod) for pod in pods)
    return [Problem(problems.OLD_WORKERS, f"waiting for old workers to stop: {detail}")] if detail else []


def name_taken(kind: GroupVersionKind, child: Object, job: Job[Any]) -> Problem:
    """The problem of a name that the job needs and that another object has."""
    owner = child.controller
    of_earlier = owner is not None and (owner.kind, owner.name) == (job.kind, job.name)
    if child.deletion_timestamp is not None or of_earlier:
        return Problem(problems.NAME_TAKEN, f"waiting for the old {kind[1]} {child.name} to be deleted")
    whose = f"is owned by {owner.kind} {owner.name}" if owner is not None else "does not belong to this job"
    return Problem(
        problems.NAME_TAKEN, f"{kind[1]} {child.name} already exists and {whose}: use another name for the job"
    )


def edge_nodes(snapshot: JobSnapshot) -> Sequence[str]:
    """The nodes of the workers at the edge: those that the templates name, or else those that the pods are bound to."""
    job = snapshot.job
    nodes: dict[str, None] = {}
    for workload in snapshot.workloads:
        if not workload.worker.at_edge:
            continue
        named = workload.template["spec"].get("nodeName")
        if named:
            nodes[named] = None
            continue
        for pod in snapshot.observed.pods_of(workload, job):
            bound = node_name(pod)
            if bound and labels.spec_hash_of(pod, job.kind) in (workload.spec_hash, ""):  # "": adopted Deployment
                nodes[bound] = None
    return list(nodes)
