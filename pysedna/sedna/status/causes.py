"""Finds out why a job does not run. Does no I/O.

The causes are taken from the job's conditions and the status of its pods, which contain messages from the controller,
the API server, the scheduler or the kubelet. The module `rejections` searches these messages for causes that can affect
several jobs.
"""

import re
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from informers.objects import CRASH_LOOP, unix_time
from pysedna.sedna.api.common import CRASHING
from pysedna.sedna.jobs.children.problems import NORMAL
from pysedna.sedna.jobs.reconcile.readiness import cause
from pysedna.sedna.status.rejections import shared_causes
from pysedna.sedna.status.snapshot import ENDED, TERMINATING, Condition, Finding, Job, Node, WorkerPod

FAILED_FOR = 24 * 3600.0  # seconds for which a failed job is reported as a problem
WARNING_GRACE = 60.0  # seconds for which warnings about a new pod are normal

SEE_EVENTS = "Look at the job's events to find out more."
_CHECK_IMAGE = "Check the name of the image, the registry, and that the node may pull from it."
_ADVICE = {
    "ErrImagePull": _CHECK_IMAGE,
    "ImagePullBackOff": _CHECK_IMAGE,
    "NameTaken": "Use another name for the job, or wait if an old worker is being deleted.",
    "OldWorkersRunning": "Wait, or delete the old pods if their node does not come back. Their unsaved work is lost.",
    "WorkerRejected": "Change what the API server objects to. The manager tries again within a minute.",
    "RetryingFailedWorker": "Read the log of the failed pod. The manager tries again until backoffLimit is reached.",
    "ServerError": "Check the API server. The manager tries again within a minute.",
    "AutoscalingUnavailable": "Remove hpa from the spec, or install the autoscaling API.",
    "RecordUnreadable": "Run the version of the manager that has written the record, or discard the record.",
    "ModelInvalid": "Correct the Model.",
    "DatasetInvalid": "Correct the Dataset.",
    "NoKnowledgeBase": "Install the component deploy/knowledge-base.",
    "SecretInvalid": "Correct the Secret.",
    "InvalidURL": "Correct the URL in the Model, Dataset or job.",
    "HostPathForbidden": "Use another path of the node, or add this one to the manager's --allowed-host-path.",
    "ServiceAccountForbidden": "Set another serviceAccountName in the job's template.",
    "CredentialClash": "Use one Secret for all inputs of a worker.",
    "InputsChanged": "A job keeps the inputs with which it started. Undo the edit, or create the job again.",
    "AwayFromDataset": "Correct the node in the job's template or in the Dataset, unless both nodes have the file.",
}
_PROBLEMS = ("Pending", "InputsChanged", "AwayFromDataset")  # the condition types that indicate a problem
_SPEC = ("InvalidSpec", "NoTrainingWorkers", "NameTooLong", "InvalidName", "PortClash", "JobTooLarge")
_WORKER_PROBLEMS = {
    "CrashLoopBackOff": ("keeps crashing", "Read the log of the last run to see why it ended."),
    "ContainerExited": ("has exited", "Read the log of the container to see why it ended."),
    "WorkerEvicted": ("was stopped by its node", "Check the node's resources and ports. The manager replaces the pod."),
    "InvalidImageName": ("has an invalid image name", "Correct the name of the image in the job's template."),
    "ErrImageNeverPull": ("has no image", "Load the image onto the node, or change imagePullPolicy."),
    "CreateContainerConfigError": ("has an incomplete configuration", "Create what the container refers to."),
}


def causes(job: Job, nodes: Mapping[str, Node], now: float) -> list[Finding]:
    """Return a `Finding` for each problem of a job.

    If one cause affects several jobs, the findings for these jobs have the same id, so that they can be merged.

    :param nodes: the cluster's nodes by name, or an empty mapping if the nodes are unknown.
    """
    if job.state in ENDED:
        return list(_end_findings(job, now))
    if job.paused:  # the conditions of a paused job are not updated, so only its pods are examined
        return [_pause(job), *(finding for worker in job.workers for finding in _worker(job, worker, nodes, now))]
    found = [
        finding for condition in job.conditions if condition.type in _PROBLEMS for finding in _condition(job, condition)
    ]
    found += [finding for worker in job.workers for finding in _worker(job, worker, nodes, now)]
    # These conditions usually repeat the problems of the pods, so they are used only if no other problem was found.
    for type_ in ("Failed", CRASHING):
        found = found or [each for one in job.conditions if one.type == type_ for each in _condition(job, one)]
    return found or list(_failures(job))


def _began(job: Job, reason: str, otherwise: str) -> str:
    """Return since when a job has had a problem with this reason, if that problem determines the job's state."""
    return job.since if job.reason and cause(reason) == cause(job.reason) else otherwise


def _pause(job: Job) -> Finding:
    message, advice = "No worker is started, replaced or stopped.", "Remove the annotation to let the job go on."
    command = ("kubectl", "annotate", job.kind.lower(), job.name, "-n", job.namespace, "pysedna.io/paused-")
    return Finding(f"{job.id}: paused", f"{job.name} is paused", message, advice, command, job.since, jobs=(job.id,))


def _failures(job: Job) -> Iterator[Finding]:
    """Yield a finding if the current round of a learning job has failed repeatedly.

    A learning job retries a failed round of training, evaluation and deployment. During each retry, the job's state
    looks normal, so the earlier failures would go unnoticed without this finding.
    """
    if job.round is not None and job.round.failures > 1 and (last := job.round.failure) is not None:
        title = f"The current round of {job.name} has failed {job.round.failures} times"
        yield job_finding(job, title, last.message, f"The manager keeps trying. {SEE_EVENTS}", since=last.since)


def _end_findings(job: Job, now: float) -> Iterator[Finding]:
    failed = next(
        (
            condition
            for condition in reversed(job.conditions)
            if condition.type == "Failed" and condition.status == "True"
        ),
        None,
    )
    if job.state == "failed" and failed is not None and now - unix_time(failed.since, now) < FAILED_FOR:
        advice = "The job has ended. To run it again, correct the cause and create a new job."
        yield job_finding(job, f"{job.name} has failed", failed.message, advice, since=failed.since, ended=True)


def _condition(job: Job, condition: Condition) -> Iterator[Finding]:
    if condition.status != "True" or condition.reason in NORMAL:
        return
    since = _began(job, condition.reason, condition.since)
    if shared := shared_causes(condition.message, job, since):
        yield from shared
        return
    title = f"{job.name} runs, but not as its spec says" if job.state == "running" else f"{job.name} cannot start"
    title = f"{job.name} keeps failing" if condition.type == CRASHING else title
    advice = "Correct the job's spec." if condition.reason in _SPEC else _ADVICE.get(condition.reason, SEE_EVENTS)
    yield job_finding(job, title, condition.message, advice, since=since)


def _worker(job: Job, worker: WorkerPod, nodes: Mapping[str, Node], now: float) -> Iterator[Finding]:
    if worker.state in ENDED:
        return
    node = nodes.get(worker.node)
    if node is not None and not node.ready:
        yield lost_node(node, job)
    elif worker.node and nodes and node is None:
        yield _missing_node(worker, job)
    elif worker.state == "trouble":
        yield from _worker_problems(job, replace(worker, since=_began(job, worker.reason, worker.since)))
    elif worker.reason not in ("", TERMINATING) and now - unix_time(worker.since, now) > WARNING_GRACE:
        title = f"{worker_name(worker)} of {job.name} does not start"
        yield from shared_causes(worker.message, job, worker.since) or [worker_finding(job, worker, title, SEE_EVENTS)]


def _worker_problems(job: Job, worker: WorkerPod) -> Iterator[Finding]:
    if worker.reason in ("ImagePullBackOff", "ErrImagePull") and worker.image:
        quoted = re.search(r'image "([^"]+)"', worker.message)  # it may be the image of a volume
        title = f"Image {quoted[1] if quoted and worker.image not in quoted[1] else worker.image} cannot be pulled"
        command = ("kubectl", "describe", "pod", worker.pod, "-n", job.namespace)
        yield Finding(title, title, worker.message, _CHECK_IMAGE, command, worker.since, worker.node, (job.id,))
        return
    if shared := shared_causes(worker.message, job, worker.since):
        yield from shared
        return
    verb, advice = _WORKER_PROBLEMS.get(worker.reason, ("does not run", SEE_EVENTS))
    if "OOMKilled" in worker.message:
        advice = "The container ran out of memory. Raise its memory limit, or make the batches smaller."
    yield worker_finding(job, worker, f"{worker_name(worker)} of {job.name} {verb}", advice)


def lost_node(node: Node, job: Job | None = None) -> Finding:
    """Return the finding for a node that is not ready. If `job` is given, the finding lists it as affected."""
    title = f"Node {node.name} is not ready"
    advice = (
        f"Check its power, its network and its kubelet{' (EdgeCore)' if node.edge else ''}. Workers there may still be "
        "running. If the node will not return, remove its workers from their jobs, and delete the Node."
    )
    command = ("kubectl", "describe", "node", node.name)
    return Finding(title, title, node.message, advice, command, node.since, node.name, (job.id,) if job else ())


def _missing_node(worker: WorkerPod, job: Job) -> Finding:
    title = f"Node {worker.node} does not exist"
    advice = "Correct nodeName in the job's template, or add the node. A worker that is not pinned moves by itself."
    since = worker.since if worker.state == "starting" else ""  # nothing says when a Node was deleted
    return Finding(title, title, "", advice, ("kubectl", "get", "nodes"), since, worker.node, (job.id,))


def worker_finding(job: Job, worker: WorkerPod, title: str, advice: str) -> Finding:
    """Return a finding that concerns only this worker."""
    message = worker.message
    if worker.restarts:
        message += f" ({worker.restarts} restart{'s' if worker.restarts > 1 else ''})"
    command: Sequence[str] = ("kubectl", "describe", "pod", worker.pod, "-n", job.namespace)
    if worker.reason == CRASH_LOOP and worker.container:
        command = ("kubectl", "logs", worker.pod, "-n", job.namespace, "-c", worker.container, "--previous")
    elif worker.state == "starting" and worker.container and not worker.reason:  # an init container is running
        command = ("kubectl", "logs", worker.pod, "-n", job.namespace, "-c", worker.container)
    return Finding(f"{job.id}/{worker.pod}", title, message, advice, command, worker.since, worker.node, (job.id,))


def job_finding(
    job: Job, title: str, message: str, advice: str, *, since: str, node: str = "", ended: bool = False
) -> Finding:
    """Return a finding that concerns only this job."""
    command = ("kubectl", "describe", job.kind.lower(), job.name, "-n", job.namespace)
    return Finding(f"{job.id}: {title}", title, message, advice, command, since, node, (job.id,), ended=ended)


def worker_name(worker: WorkerPod) -> str:
    """Return the role of a worker, capitalized for use at the start of a sentence."""
    return worker.role[:1].upper() + worker.role[1:]
