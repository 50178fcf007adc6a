"""Reads from pods and Deployments whether a site serves, and whether a template on trial works. Does no I/O.

A manager that is limited to some namespaces may not read Nodes. So a node counts as offline if its pods show it: the
node controller has marked a running pod as not ready, an old pod does not finish terminating, or a new pod is not
accepted.
"""

from collections.abc import Sequence
from dataclasses import replace

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from informers.objects import failure_message
from pysedna.controller import is_paused
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.pinning import node_names
from pysedna.sedna.jobs.children.pod_state import (
    PodState,
    has_crashed,
    is_active,
    is_admitted,
    is_cut_off,
    is_ready,
    may_run,
    node_name,
    pod_problem,
    pod_state,
    restarts,
)
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import ACCEPT_SECONDS, JobSnapshot, Observed
from pysedna.sedna.jobs.rollouts.records import Pods, State
from pysedna.sedna.jobs.rollouts.site import Health, Startup


def live_hash(workload: Workload, snapshot: JobSnapshot) -> str | None:
    """Return the spec hash of a worker's Deployment or bare pod, or None if the worker has to be created."""
    observed, job = snapshot.observed, snapshot.job
    if (deployment := observed.of(DEPLOYMENT).get(workload.name)) is not None:
        return deployments.template_hash(deployment, job.kind) if deployment.deletion_timestamp is None else None
    if workload.kind == POD:
        pods = [
            pod
            for pod in observed.pods_of(workload, job)
            if pod_state(pod) not in (PodState.STOPPING, PodState.EVICTED)
        ]
    else:
        pods = [*filter(is_active, observed.adopted_pods(workload, job))]
    return next((labels.spec_hash_of(pod, job.kind) for pod in pods), None)


def health(workload: Workload, snapshot: JobSnapshot, spec_hash: str | None, *, was_offline: bool) -> Health:
    """Return the state of a site, and of the site's pods that have `spec_hash`.

    :param was_offline: whether the site's record says so. The time for which a pod has not been accepted is lost when
        the manager restarts, and the site should not appear to have returned.
    """
    observed, kind = snapshot.observed, snapshot.job.kind
    deployment, pods = observed.of(DEPLOYMENT).get(workload.name), observed.pods_of(workload, snapshot.job)
    # The pods of a Deployment that was adopted from Sedna's Global Manager have no spec hash.
    adopted = deployment.annotations.get(labels.ADOPTED) if deployment is not None else None
    own = [pod for pod in pods if (labels.spec_hash_of(pod, kind) or adopted) == spec_hash]
    active = [*filter(is_active, own)]
    startup: Startup = "under way"
    if active and all(map(is_ready, active)) and (deployment is None or deployments.is_available(deployment)):
        startup, cause = "ready", ""
    elif cause := _error(replace(workload, spec_hash=spec_hash or ""), own, snapshot):
        startup = "error"
    else:
        cause = next(filter(None, (_wait(pod, observed) for pod in active)), "")
        stops_first = deployment is None or deployments.is_recreated(deployment)
        old = [*pods, *observed.earlier, *observed.stopping_beside(workload, snapshot.job)]
        startup = "behind old pods" if not active and stops_first and any(map(may_run, old)) else startup

    state: State = "Failing" if startup == "error" else "Starting"
    if deployment is not None and _is_idle(deployment):
        state = "Paused"
    elif _is_offline(workload, pods, snapshot, 0.0 if was_offline else ACCEPT_SECONDS):
        state = "Offline"
    elif any(map(is_ready, pods)):
        state = "Serving"
    uids = labels.spec_hash([pod.uid for pod in active])
    summary = Pods(uids=uids, restarts=sum(map(restarts, active)), are_ready=all(map(is_ready, active)))
    nodes = {node for pod in (*pods, *observed.lost_of(workload, snapshot.job)) for node in node_names(pod)}
    leaves = state == "Offline" and workload.node not in nodes
    return Health(
        state,
        startup,
        cause,
        summary,
        is_vacant=leaves or (state == "Paused" and not pods),
        restarts=min(map(restarts, filter(is_active, pods)), default=0),
        is_running=any(pod_state(pod) is PodState.RUNNING for pod in active),
        has_crashed=any(map(has_crashed, own)),
        has_ready_pod=any(map(is_ready, pods)),
    )


def _error(workload: Workload, pods: Sequence[Object], snapshot: JobSnapshot) -> str:
    """Return the error that keeps the pods of one template from running, or "" if the pods may only need more time.

    A pod that cannot be scheduled is no error, because a cluster autoscaler may be adding a node.
    """
    observed = snapshot.observed
    problems = [pod_problem(pod) for pod in pods if is_admitted(pod)]
    problems.append(observed.evictions.problem(workload))
    if (deployment := observed.of(DEPLOYMENT).get(workload.name)) is not None:
        stuck = deployments.rollout_problem(deployment)
        problems.append(stuck if stuck is not None and stuck.reason == "FailedCreate" else None)
    elif ended := [pod for pod in pods if pod_state(pod) in (PodState.FAILED, PodState.SUCCEEDED)]:
        return failure_message(ended[0])
    elif not pods:
        problems.append(observed.rejections.get(workload.name))
    return next((problem.message for problem in problems if problem is not None), "")


def _wait(pod: Object, observed: Observed) -> str:
    if (problem := pod_problem(pod)) is not None:
        return problem.message
    if pod_state(pod) is PodState.RUNNING:
        return "" if is_ready(pod) else f"pod {pod.name} runs, but is not ready"
    return observed.why_pending(pod) or f"the containers of pod {pod.name} have not started"


def _is_idle(deployment: Object) -> bool:
    is_scaled_to_zero = deployments.replicas(deployment) == 0 and not deployments.is_held(deployment)
    return is_scaled_to_zero or is_paused(deployment) or bool(deployment["spec"].get("paused"))


def _is_offline(workload: Workload, pods: Sequence[Object], snapshot: JobSnapshot, patience: float) -> bool:
    observed, job = snapshot.observed, snapshot.job
    downloads = observed.download_pods_of(workload, job)
    active = [*filter(is_active, pods)]
    silent = {node_name(pod) for pod in active if is_cut_off(pod)}
    silent |= {node_name(pod) for pod in (*active, *downloads) if observed.unaccepted.get(pod.uid, -1.0) >= patience}
    if nodes := {node_name(pod) for pod in active} - {""}:
        return nodes <= silent
    return any(map(may_run, observed.lost_of(workload, job)))
