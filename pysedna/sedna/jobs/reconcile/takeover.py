"""Adopts the workers that Sedna's Global Manager has created, without restarting them. Does no I/O.

We call the pods and Deployments that Sedna's Global Manager has created *inherited*. Their controller reference has the
job's UID, but they lack our spec hash label, and most of them have random names. Each inherited object is matched once
with a worker of the spec, and the match is recorded in the object's labels and annotations. From then on, the object is
treated like any other child. An adopted object keeps its random name. When that object is gone, its replacement gets
the name that we normally give to the worker.

Sedna 0.6 and earlier versions use other label keys for two kinds of services. The selectors of such a service's
Deployments are immutable, so the service keeps these labels on all its later pods, in addition to our labels.

The API server, admission webhooks and Sedna's Global Manager all add fields to a pod. So when a pod is compared with a
worker, only the fields that the worker sets are compared.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from informers.objects import exact_quantity, unix_time
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.inherited_models import changed_models, variables_of
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pinning import node_names, pinned_node
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, pod_state
from pysedna.sedna.jobs.children.pods import with_defaults
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.worker import Worker
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.matching import maximum_matching
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed

_OUTDATED = "outdated"  # the placeholder spec hash for an adopted worker that runs an earlier spec or Model
# Sedna 0.6 puts this worker on the host network, where the worker reaches its local controller at localhost.
_ON_HOST_NETWORK = ("JointInferenceService", "edge")
# The environment variables that this manager and Sedna's Global Manager derive from a job's spec in the same way.
_SPEC_VARIABLES = ("DATASET_NAME", "MODEL_NAME", "PARTICIPANTS_COUNT", "TRANSMITTER", "HEM_NAME", "KAFKA_ENABLED")
_ORDERED = ("command", "args")
_QUANTITIES = ("resources", "sizeLimit", "divisor")


def take_over(snapshot: JobSnapshot) -> JobSnapshot:
    """Return the snapshot as it will be once the pods and Deployments of Sedna's Global Manager are adopted.

    Adopting an object means adding our labels and annotations to it. This function adds them only in memory, and
    `apply_children` writes them to the API server later. The rest of the reconcile uses the in-memory objects, so it
    keeps the adopted workers even if that write fails.
    """
    job, found, observed = snapshot.job, snapshot.references, snapshot.observed
    pods, live = dict(observed.of(POD)), dict(observed.of(DEPLOYMENT))
    workloads = [_with_deployment_name(workload, live, job) for workload in snapshot.workloads]
    if _comes_from_sedna_0_6(observed, job):
        workloads = [_as_in_sedna_0_6(workload, job) for workload in workloads]
    for workload in workloads:
        deployment = live.get(workload.name)
        if deployment is not None and deployment.deletion_timestamp is None and _is_inherited(deployment, job):
            is_current = _is_current(job, workload, deployment.to_dict()["spec"]["template"]["spec"], found)
            digest = workload.spec_hash if is_current else _OUTDATED
            manifest = deployments.adopt(deployment, job, spec_hash=digest, recreate=workload.is_recreated(job))
            live[workload.name] = Object.from_dict(manifest)

    pairs = _match(snapshot, workloads)
    # If one pod of a group is outdated, all pods of the group are. An earlier reconcile may have adopted that pod.
    marked = [pod for pod in pods.values() if pod.annotations.get(labels.ADOPTED) == _OUTDATED]
    slots = {labels.slot_of(pod.labels, job.kind) for pod in marked}
    slots |= {workload.slot for workload, pod in pairs if not _is_current(job, workload, pod.to_dict()["spec"], found)}
    outdated = {_group(workload) for workload in workloads if workload.slot in slots}
    for workload, pod in pairs:
        digest, worker = _OUTDATED if _group(workload) in outdated else workload.spec_hash, workload.worker
        added = {**labels.selector(job, worker.type, worker.index or 0), labels.hash_label(job.kind): digest}
        metadata = {
            "labels": {**pod.labels, **added},
            "annotations": {**pod.annotations, labels.GENERATION: str(job.generation), labels.ADOPTED: digest},
        }
        body = pod.to_dict()
        pods[pod.name] = Object.from_dict({**body, "metadata": {**body["metadata"], **metadata}})

    adopted = {labels.slot_of(pod.labels, job.kind): pod for pod in pods.values() if labels.ADOPTED in pod.annotations}
    return replace(
        snapshot,
        workloads=[
            workload if workload.name in live else _stand_in(workload, adopted.get(workload.slot), job)
            for workload in workloads
        ],
        observed=replace(
            observed,
            owned={**observed.owned, POD: pods, DEPLOYMENT: live},
            pods=[*({pod.name: pod for pod in observed.pods} | pods).values()],
        ),
    )


def outdated_pods(stored: JobSnapshot, adopted: JobSnapshot) -> dict[str, Object]:
    """Return the adopted pods that are outdated, but must be kept until an annotation records that fact.

    The workers of a group, such as a federation, must be replaced together. Suppose that pod A differs from the spec,
    and pod B of the same group matches the spec. If only the deletion of A succeeded, the next reconcile would have no
    way to tell that B must be replaced. So one reconcile annotates both pods as outdated, and the next deletes them.
    """
    pods = {
        name: pod
        for name, pod in adopted.observed.of(POD).items()
        if pod.annotations.get(labels.ADOPTED) == _OUTDATED and pod.deletion_timestamp is None
    }
    return pods if any(labels.ADOPTED not in stored.observed.of(POD)[name].annotations for name in pods) else {}


def _group(workload: Workload) -> str:
    """Return the key of the worker's group. If one worker of a group is outdated, the whole group is replaced.

    Workers that run as bare pods form a group if they have the same spec hash. A Deployment is a group of its own.
    """
    return workload.name if workload.kind == DEPLOYMENT else workload.spec_hash


def _match(snapshot: JobSnapshot, workloads: Sequence[Workload]) -> list[tuple[Workload, Object]]:
    """Pair the pods from Sedna's Global Manager with the workers that have neither a pod nor a Deployment yet.

    Sedna's Global Manager does not clean up duplicate pods or the pods of past rounds, so several pods can compete for
    one worker. The pods that get no worker are deleted.

    A pod belongs to one of the workers from which it differs least. If the job was edited and the pod differs from all
    workers, the pod comes from an earlier spec. Such a pod may also belong to any worker that no pod matches exactly.
    """
    job, pods, live = snapshot.job, snapshot.observed.of(POD), snapshot.observed.of(DEPLOYMENT)
    filled = {labels.worker_of(pod.labels, job.kind) for pod in pods.values()}
    vacant = {each.name: each for each in workloads if each.slot not in filled and each.name not in live}
    inherited = [pod for pod in pods.values() if _is_inherited(pod, job)]
    if not (vacant and inherited):
        return []
    candidates = sorted(_candidates(snapshot, workloads, inherited), key=_Candidate.rank)
    unchanged = {name for each in candidates if not each.drift for name in each.workloads}
    edited: defaultdict[str, list[str]] = defaultdict(list)
    for name, workload in vacant.items():
        if job.generation > 1 and name not in unchanged:
            edited[_generate_name(job, workload)].append(name)
    choices = {each.pod.name: [name for name in each.workloads if name in vacant] for each in candidates}
    for each in candidates:
        if each.drift:
            choices[each.pod.name] += edited[each.pod.metadata["generateName"]]
    return [(vacant[worker], pods[pod]) for pod, worker in maximum_matching(choices).items()]


@dataclass(frozen=True, slots=True)
class _Candidate:
    """An inherited pod, with the workers from which the pod differs least."""

    pod: Object
    workloads: list[str]  # the names of these workers' workloads, the most likely first
    drift: int  # between the pod and each of these workers

    def rank(self) -> tuple[bool, int, bool, int, float, str]:
        """Return a sort key. Of two pods that compete for a worker, the pod with the smaller key is kept."""
        is_running = pod_state(self.pod) is PodState.RUNNING
        created = unix_time(self.pod.metadata.get("creationTimestamp"), 0.0)
        return not is_active(self.pod), self.drift, not is_running, len(self.workloads), -created, self.pod.name


def _candidates(snapshot: JobSnapshot, workloads: Sequence[Workload], pods: Sequence[Object]) -> Iterator[_Candidate]:
    """Yield each inherited pod together with the workers that the pod may belong to.

    The name of a pod says that the pod is, for example, a trainer, but not which trainer. So this function compares the
    pod with the workers of that type, and selects the workers with the fewest differences.

    Comparing each pod with each worker would take quadratic time. So if some workers can run on the pod's node, the pod
    is compared only with those workers.
    """
    job, found = snapshot.job, snapshot.references
    of_type: defaultdict[str, dict[str, Worker]] = defaultdict(dict)
    on_node: defaultdict[tuple[str, str], list[str]] = defaultdict(list)  # the node of an unpinned worker is ""
    for each in workloads:
        prefix = _generate_name(job, each)
        of_type[prefix][each.name] = each.worker
        on_node[prefix, pinned_node(each.worker.template["spec"])].append(each.name)
    # If a pod matches two workers equally well, the worker whose template sets more values is the more likely one.
    values = {each.name: _differences(each.worker.template["spec"], {}) for each in workloads}
    for pod in pods:
        prefix, spec = pod.metadata.get("generateName", ""), pod.to_dict()["spec"]
        if workers := of_type[prefix]:
            near = [name for node in (*node_names(pod), "") for name in on_node[prefix, node]]
            ranked = sorted((drift(workers[name], spec, found), -values[name], name) for name in near or workers)
            least = ranked[0][0]
            yield _Candidate(pod, [name for count, _, name in ranked if count == least], least)


def _generate_name(job: Job[Any], workload: Workload) -> str:
    """Return the `generateName` that Sedna's Global Manager gives to the pod of a worker."""
    return f"{job.name}-{workload.worker.type}-"


def _with_deployment_name(workload: Workload, live: Mapping[str, Object], job: Job[Any]) -> Workload:
    """Return the workload with the name of the worker's Deployment, if that name has a random suffix.

    Sedna 0.6 generates such names. If a worker has several such Deployments, the newest is kept.
    """
    if workload.name in live:
        return workload
    found = [each for each in live.values() if each.metadata.get("generateName") == f"{workload.name}-"]
    newest = max(found, key=lambda each: (str(each.creation_timestamp), each.name), default=None)
    return workload if newest is None else replace(workload, name=newest.name)


def _comes_from_sedna_0_6(observed: Observed, job: Job[Any]) -> bool:
    children = [*observed.pods, *(child for each in observed.owned.values() for child in each.values())]
    templates = [deployment["spec"]["template"]["metadata"] for deployment in observed.of(DEPLOYMENT).values()]
    found = [*(child.labels for child in children), *(metadata.get("labels") or {} for metadata in templates)]
    return any(labels.has_old_labels(each, job) for each in found)


def _as_in_sedna_0_6(workload: Workload, job: Job[Any]) -> Workload:
    """Return the workload with the labels and the network that Sedna 0.6 gives to the worker's pods."""
    template, worker_type = workload.template, workload.worker.type
    if (job.kind, worker_type) == _ON_HOST_NETWORK and template["spec"].get("hostNetwork") is None:
        template = with_defaults(template, host_network=True)
    metadata = template.get("metadata") or {}
    own_labels = {**(metadata.get("labels") or {}), **labels.old_selector(job, worker_type)}
    return replace(workload, template={**template, "metadata": {**metadata, "labels": own_labels}})


def _stand_in(workload: Workload, pod: Object | None, job: Job[Any]) -> Workload:
    """Return the workload with its kind and name changed to match `pod`, the pod that was adopted for the worker.

    The workload is returned unchanged if `pod` is None. The workload of a Sedna service is also unchanged if the worker
    needs its Deployment now: because the pod has ended or is outdated, or because the worker has an autoscaler.
    """
    if pod is None:
        return workload
    is_current = is_active(pod) and labels.spec_hash_of(pod, job.kind) == workload.spec_hash
    if workload.kind == DEPLOYMENT and not (is_current and workload.worker.autoscaling is None):
        return workload
    return replace(workload, kind=POD, name=pod.name)


def _is_inherited(child: Object, job: Job[Any]) -> bool:
    return labels.GENERATION not in child.annotations and not labels.spec_hash_of(child, job.kind)


def _is_current(job: Job[Any], workload: Workload, pod_spec: Mapping[str, Any], found: ResolvedReferences) -> bool:
    """Return whether a pod or Deployment from Sedna's Global Manager matches the job's spec and Models.

    If the job was never edited, the child was created from the current spec, and any difference must come from an
    admission webhook. In that case the child is not compared with the spec. A Model may have been edited nevertheless,
    so a worker that serves Models is always compared with the Models.
    """
    worker = workload.worker
    if not worker.adoptable or (labels.models_hash(workload.spec_hash) and changed_models(worker, pod_spec, found)):
        return False
    return job.generation == 1 or not drift(worker, pod_spec, found)


def drift(worker: Worker, pod_spec: Mapping[str, Any], found: ResolvedReferences) -> int:
    """Return how many of the values that `worker` sets are missing or different in `pod_spec`."""
    # Sedna's Global Manager puts some workers on the host network and changes their DNS policy, whatever the spec says.
    desired = worker.template["spec"]
    count = _differences({**desired, "hostNetwork": desired.get("hostNetwork") or None, "dnsPolicy": None}, pod_spec)
    live = variables_of(pod_spec)
    count += sum(live.get(name) != value for name, value in worker.environment.items() if name in _SPEC_VARIABLES)
    return count + len(changed_models(worker, pod_spec, found))


def _differences(desired: Any, live: Any, *, quantity: bool = False) -> int:
    if desired in (None, {}, [], live) or not (desired or live):  # Go omits false, 0 and "" in JSON
        return 0
    if isinstance(desired, Mapping):
        fields = live if isinstance(live, Mapping) else {}
        unequal = [name for name in _ORDERED if (desired.get(name) or None) != fields.get(name)]
        return len(unequal) + sum(
            _differences(value, fields.get(name), quantity=quantity or name in _QUANTITIES)
            for name, value in desired.items()
        )
    if isinstance(desired, list):
        return sum(min(_differences(item, candidate) for candidate in live or [None]) for item in desired)
    if quantity:
        try:
            return exact_quantity(str(desired)) != exact_quantity(str(live))
        except ValueError, ArithmeticError:
            return 1
    return str(desired).rstrip("/") != str(live).rstrip("/")
