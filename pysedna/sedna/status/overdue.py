"""Finds jobs and pods that have stayed in one state for too long, whatever the cause. Does no I/O.

Each state of a job or pod has a time limit for reaching the next state. A `Wait` represents such a limit. There is no
limit for a running worker, for a suspended job, or for a job that is waiting for its training trigger to be met.
Because of these limits, a stuck job is reported even if the module `causes` does not recognize the problem. The report
then contains the known facts and advice on where to look.
"""

import math
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from informers.objects import rfc3339, unix_time
from pysedna.sedna.api import KINDS
from pysedna.sedna.edge import stages
from pysedna.sedna.jobs.children.problems import CHECKING_MODEL, DOWNLOADING, NORMAL
from pysedna.sedna.jobs.dataset import NO_SAMPLES
from pysedna.sedna.jobs.learning.edge_controller import HOT_UPDATE_SECONDS
from pysedna.sedna.jobs.learning.trigger import earliest_start, is_met, training_samples
from pysedna.sedna.status.causes import SEE_EVENTS, job_finding, worker_finding, worker_name
from pysedna.sedna.status.snapshot import (
    ENDED,
    Dataset,
    Finding,
    Job,
    Node,
    Round,
    Snapshot,
    StoppingPod,
    Training,
    WorkerPod,
)

# The time limits, in seconds.
STOP = 30.0  # for a pod to disappear after its grace period
UNSEEN = 60.0  # for the manager to reconcile a new job or an edited spec
STEP = 120.0  # for a pod to start, and for a learning job to move from one state to the next
SLOW = 600.0  # for downloads, and for all workers of a job to start or to end

COUNT_INTERVAL = 60.0  # seconds between two sample counts by a local controller
# A local controller uses a fraction of each batch of new samples for training, and rounds the number down. The manager
# computes that fraction from the total, so the manager can get a higher number of training samples. We assume that the
# local controller's number is lower by at most the fraction ROUNDING. If the manager's number triggers a training but
# the lower number does not, the training may not be due yet. Its time limit is then SLOW seconds, not STEP seconds.
ROUNDING = 0.2
LISTED = 3  # maximum number of workers listed in one finding

_MANAGER = ("kubectl", "get", "pods", "-A", "-l", "app=pysedna-manager")
_STAGES = {stages.TRAIN: "training", stages.EVAL: "evaluation", stages.DEPLOY: "deployment"}


@dataclass(frozen=True, slots=True)
class Wait:
    """A step that should happen within `limit` seconds of `finding.since`, and the finding to report if it does not.

    If `is_symptom` is true and another problem is already reported for the job, that other problem is assumed to be the
    cause of the delay, and `finding` is not reported.
    """

    finding: Finding
    limit: float
    is_symptom: bool = False


def overdue(snapshot: Snapshot, explained: Iterable[str], now: float) -> list[Finding]:
    """Return the findings for all steps that are overdue at the Unix time `now`.

    :param explained: the ids of the jobs that already have other findings.
    """
    found, named = [], set(explained)
    for wait in sorted(_waits(snapshot), key=lambda wait: wait.is_symptom):
        is_late = now - unix_time(wait.finding.since, math.inf) >= wait.limit
        if is_late and not (wait.is_symptom and named.intersection(wait.finding.jobs)):
            found.append(wait.finding)
            named.update(wait.finding.jobs)
    return found


def _waits(snapshot: Snapshot) -> Iterator[Wait]:
    nodes = {node.name: node for node in snapshot.nodes}
    datasets = {(dataset.namespace, dataset.name): dataset for dataset in snapshot.datasets}
    ids = {job.id for job in snapshot.jobs}
    yield from (_for_pod_to_stop(pod, nodes, ids) for pod in snapshot.stopping)
    deadlines = {pod.job: pod.deadline for pod in sorted(snapshot.stopping, key=lambda pod: pod.deadline)}
    for job in snapshot.jobs:
        stopped = deadlines.get(job.id, "")  # the job's next step might have to wait until an old pod has stopped
        if job.deleted:
            yield _for_deletion(job, max(job.deleted, stopped))
        elif job.state not in ENDED and not job.paused:
            yield from _for_manager(job)
            if job.state == "suspended":
                continue
            yield from _for_pods_to_start(job, nodes)
            yield from _for_downloads(job, nodes)
            if job.round is None:
                yield from _for_workers(job, stopped)
            elif not any(condition.reason in NORMAL for condition in job.conditions):  # a wave has no time limit
                dataset = datasets.get((job.namespace, next(iter(job.datasets), "")))
                yield from _for_stage(job, job.round, dataset, stopped)


def _for_pod_to_stop(pod: StoppingPod, nodes: Mapping[str, Node], jobs: Container[str]) -> Wait:
    """Return the time limit (`Wait`) for a terminating pod to disappear.

    A pod with finalizers gets its own finding. All other pods on the same node share one finding.
    """
    command: Sequence[str] = ("kubectl", "describe", "pod", pod.name, "-n", pod.namespace)
    title, message = f"Pod {pod.name} in {pod.namespace} is not removed", f"Finalizers: {', '.join(pod.finalizers)}."
    advice = "Check the controllers that these finalizers belong to."
    if not pod.finalizers:
        title = f"Deleted pods do not stop on node {pod.node}"
        gone = ", which belongs to an earlier job of that name," if pod.job in jobs else ", whose job has been deleted,"
        message = f"Pod {pod.name} in {pod.namespace}{gone if pod.is_leftover else ''} is past its grace period."
        message += " Its containers may still run."
        advice = f"Force the deletion only if the node is gone for good. {_node_log(pod.node, pod.name, nodes)}"
        command = ("kubectl", "get", "pods", "-A", "-o", "wide", f"--field-selector=spec.nodeName={pod.node}")
    affected = () if pod.is_leftover else (pod.job,)
    return Wait(Finding(title, title, message, advice, command, pod.deadline, pod.node, affected), STOP)


def _for_deletion(job: Job, since: str) -> Wait:
    advice = "Check the controllers that these finalizers belong to. For foregroundDeletion, look at the job's pods."
    message = f"Finalizers: {', '.join(job.finalizers)}."
    return Wait(job_finding(job, f"{job.name} was deleted, but still exists", message, advice, since=since), STEP, True)


def _for_manager(job: Job) -> Iterator[Wait]:
    advice = "Check that a manager is running, and that its options --controllers and --namespace include the job."
    if job.state == "starting" and not job.conditions and not job.workers:
        title = f"No manager handles {job.kind}s"
        advice += "" if job.kind in KINDS else " The manager also needs the plug-in for this kind."
        yield Wait(Finding(title, title, "", advice, _MANAGER, job.created, jobs=(job.id,)), UNSEEN)
    elif job.edited:
        title, message = f"An edit of {job.name} has not been applied", "The status is that of an earlier spec."
        advice += " If so, read its log."
        yield Wait(Finding(job.id, title, message, advice, _MANAGER, job.edited, jobs=(job.id,)), UNSEEN, True)


def _for_pods_to_start(job: Job, nodes: Mapping[str, Node]) -> Iterator[Wait]:
    """Yield the time limit (`Wait`) within which each pending pod must start.

    A pod is skipped if it has a warning, or if its node is known to be missing or not ready. The module `causes`
    reports those pods.
    """
    for worker in job.workers:
        if worker.state != "starting" or worker.reason or _is_away(worker, nodes):
            continue
        advice = "Check that the scheduler is running."
        if worker.container:
            advice = "Read the log of the init container. A download may be slow, or its server may not respond."
        elif worker.node:
            advice = (
                f"A directory may be missing, or the image may be large. {_node_log(worker.node, worker.pod, nodes)}"
            )
        finding = worker_finding(job, worker, f"{worker_name(worker)} of {job.name} does not start", advice)
        yield Wait(finding, SLOW if worker.container else STEP)


def _for_downloads(job: Job, nodes: Mapping[str, Node]) -> Iterator[Wait]:
    """Yield the time limit (`Wait`) for each download pod. The download pods of a namespace share one finding."""
    if not any((condition.reason, condition.status) == (DOWNLOADING, "True") for condition in job.conditions):
        return  # the job's condition reports a download that fails
    title = f"Downloads for new workers in {job.namespace} do not finish"
    advice = "The old workers are kept. A download may be slow, or its server may not respond."
    for pod in job.downloads:
        if not _is_away(pod, nodes):
            yield Wait(replace(worker_finding(job, pod, title, advice), id=title), SLOW)


def _is_away(worker: WorkerPod, nodes: Mapping[str, Node]) -> bool:
    node = nodes.get(worker.node)
    return bool(worker.node and nodes) and (node is None or not node.ready)


def _for_workers(job: Job, stopped: str) -> Iterator[Wait]:
    """Yield the time limit (`Wait`) for a job or service. Incremental and lifelong learning jobs use `_for_stage`.

    While the job is starting, the time limit says how soon all workers must have started. Once all workers of one type
    have ended, a second time limit says how soon the whole job must end.
    """
    if job.state == "starting":
        title = f"{job.name} has not started yet"
        yield Wait(job_finding(job, title, job.message, SEE_EVENTS, since=max(job.since, stopped)), SLOW, True)
        return
    busy = [worker for worker in job.workers if worker.state not in ENDED]
    ended = [worker for worker in job.workers if all(worker.type != other.type for other in busy)]
    if ended:
        last = max(ended, key=lambda worker: worker.since)
        message = f"{worker_name(last)} has {last.state}."
        advice = "Read the log of the manager, which has neither ended the job nor started another worker."
        if busy:
            message += f" Still running: {', '.join(worker.role for worker in busy[:LISTED])}"
            message += f" and {len(busy) - LISTED} more." if len(busy) > LISTED else "."
            advice = "Read the logs of these workers. They may be waiting for one that has ended."
        finding = job_finding(job, f"{job.name} does not end", job.message or message, advice, since=last.since)
        yield Wait(finding, SLOW if busy or last.state == "failed" else STEP, True)


def _for_stage(job: Job, round: Round, dataset: Dataset | None, stopped: str) -> Iterator[Wait]:
    """Yield the time limit (`Wait`) for an incremental or lifelong learning job to reach its next state."""
    if (round.stage, round.type) == (stages.TRAIN, stages.WAITING):
        is_pending = any(condition.type == "Pending" for condition in job.conditions)
        is_explained = (
            is_pending or job.state == "starting" or (dataset is not None and dataset.node in job.disconnected)
        )
        if dataset is not None and round.training is not None and not is_explained:
            yield from _for_training(job, round.since, round.training, dataset)
        return
    stage, since, limit = _STAGES.get(round.stage, round.stage), round.since, STEP
    title, message = f"The {stage} of {job.name} does not go on", f"Its state is still {round.stage}/{round.type}."
    advice, node = "The next step is the manager's. Read its log and the job's events.", ""
    worker = next((worker for worker in job.workers if worker.type == round.stage.lower()), None)
    if round.type == stages.WAITING:
        node = dataset.node if dataset is not None else ""
        title, advice = f"The {stage} of {job.name} does not start", _local_log(node)
    elif any(condition.reason == CHECKING_MODEL for condition in job.conditions):
        limit, message, advice = SLOW, job.message, "Look at that pod. It reads both files on its node."
    elif round.type == stages.FAILED:
        limit = SLOW
    elif round.type in stages.AT_WORK and round.stage == stages.DEPLOY:
        limit += HOT_UPDATE_SECONDS + round.poll_period
        advice = "Read the log of the inference worker, which has not reported that it has loaded the new model."
    elif round.type in stages.AT_WORK and worker is not None:
        if worker.state == "starting" or (worker.state not in ENDED and round.type == stages.RUNNING):
            return  # a running worker has no time limit, and `_for_pods_to_start` covers a starting worker
        since, message = max(since, worker.since), f"{message} Pod {worker.pod} is {worker.state}."
        if worker.state == "succeeded":
            node, message = worker.node, f"Pod {worker.pod} has succeeded, but no result has been reported."
            advice = f"Check in the pod's log that it sends its result to LC_SERVER. {_local_log(node)}"
    yield Wait(job_finding(job, title, message, advice, since=max(since, stopped), node=node), limit, True)


def _for_training(job: Job, began: str, training: Training, dataset: Dataset) -> Iterator[Wait]:
    """Yield the time limit (`Wait`) for a training to start, in a round that has waited since `began`.

    A training is due when the new samples meet the trigger's condition and the trigger's timer allows a start.
    """
    since, name = max(began, dataset.counted), f"Dataset {dataset.name}"

    def wait(message: str, advice: str, since: str, limit: float) -> Wait:
        title = f"The training of {job.name} does not start"
        return Wait(job_finding(job, title, message, advice, since=since, node=dataset.node), limit)

    if dataset.ready.reason == NO_SAMPLES:
        return  # an empty Dataset has its own finding
    if dataset.samples is None:
        advice = f"Check that the manager serves edge nodes (--edge). {_local_log(dataset.node)}"
        yield wait(f"The samples of {name} have not been counted.", advice, max(since, dataset.ready.since), STEP)
        return
    if dataset.samples < training.used:
        message = f"{name} has {dataset.samples} samples, but earlier rounds have used {training.used}."
        advice = (
            f"Only lines after the first {training.used} count as new. Put the old lines back in front, or delete "
            "the Dataset and create it again, which resets that count and starts from the first line."
        )
        yield wait(message, advice, since, 0.0)
        return
    condition, timer = training.trigger.condition, training.trigger.timer
    most = training_samples(dataset.samples, training.used, training.share)
    loss = _rounding_loss(training, dataset)
    least = most - min(loss, int(most * ROUNDING))
    message = f"{name} has {dataset.samples - training.used} new samples, {most} of them for training."
    trigger = f"The trigger num_of_samples {condition.operator} {condition.threshold:.15g}"
    if is_met(condition, most):
        is_certain = is_met(condition, least)
        if is_certain and training.enough:
            since = max(began, training.enough)
        message += f" {trigger} is met."
        message += f" The timer allows a start from {timer.start} to {timer.end} UTC." if timer else ""
        advice = _local_log(dataset.node)
        if not is_met(condition, most - loss):
            advice += " It rounds down each batch of new samples, so it may count fewer."
        due = rfc3339(earliest_start(timer, unix_time(since, 0.0)))
        yield wait(message, advice, due, STEP if is_certain else SLOW)
    elif not training.share or (least > condition.threshold and not is_met(condition, math.inf)):
        advice = "Correct trainSpec.trigger or dataset.trainProb in the job's spec."
        yield wait(f"{message} {trigger} cannot be met by more samples.", advice, began, STEP)


def _rounding_loss(training: Training, dataset: Dataset) -> int:
    """Return the maximum number of training samples that a local controller may have lost to rounding.

    For each batch of new samples, the local controller computes how many are used for training, and rounds that number
    down. So each batch can lose up to one sample. At most one batch arrives every `COUNT_INTERVAL` seconds, so the
    result is the number of such intervals between the previous training and the latest sample count.
    """
    seconds = unix_time(dataset.counted, 0.0) - unix_time(training.previous, 0.0)
    return max(0, math.ceil(seconds / COUNT_INTERVAL))


def _local_log(node: str) -> str:
    return f"Read the log of the local controller on {f'node {node}' if node else 'the node of the Dataset'}."


def _node_log(name: str, pod: str, nodes: Mapping[str, Node]) -> str:
    """Return advice on where to find a node's log messages about a pod.

    If the node is unknown, it may run either EdgeCore or a kubelet, so the advice covers both.
    """
    if name in nodes and not nodes[name].edge:
        return f"Look at the pod's events, or run on {name}: journalctl -u kubelet -g {pod}"
    units = "-u edgecore" if name in nodes else "-u edgecore -u kubelet"
    return f"KubeEdge sends no pod events by default, so run on {name}: journalctl {units} -g {pod}"
