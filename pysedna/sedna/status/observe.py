"""Turns API objects into the parts of a `Snapshot`. Does no I/O.

The status page requires no login, so a snapshot must not reveal secrets. It contains no pod templates, and credentials
in URLs are removed from messages. Messages are also truncated to `LIMIT` characters.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from informers import Object
from informers.objects import CRASH_LOOP, container_statuses, failure_message, rfc3339, unix_time
from informers.redaction import redact
from pysedna.controller import is_paused
from pysedna.sedna.api.common import CRASHING, FIELDS_IGNORED, READY, is_summary, without_summary
from pysedna.sedna.api.learning import TrainTrigger
from pysedna.sedna.edge import stages
from pysedna.sedna.edge.claims import NOT_SENT
from pysedna.sedna.edge.disconnections import disconnected_nodes
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.downloads.download_pods import is_download_pod
from pysedna.sedna.jobs.children.pod_state import (
    PodState,
    clock_lag,
    eviction_message,
    has_crashed,
    node_name,
    pending_message,
    pod_problem,
    pod_state,
    restarts,
)
from pysedna.sedna.jobs.children.problems import AWAITING_COORDINATOR, CHECKING_MODEL, EVICTED, SCALED_TO_ZERO
from pysedna.sedna.jobs.dataset import NO_SAMPLES
from pysedna.sedna.jobs.learning.lifecycle import WAITS
from pysedna.sedna.jobs.learning.trigger import needed_samples
from pysedna.sedna.jobs.learning.workers import INFERENCE
from pysedna.sedna.jobs.reconcile.conditions import SUSPENDED
from pysedna.sedna.jobs.reconcile.crashes import repeated_crash
from pysedna.sedna.jobs.reconcile.readiness import RUNS
from pysedna.sedna.jobs.reconcile.service_status import STILL_SERVES
from pysedna.sedna.status.snapshot import (
    ENDED,
    TERMINATING,
    Condition,
    Dataset,
    Job,
    Link,
    Node,
    Round,
    State,
    StoppingPod,
    Training,
    WorkerPod,
    WorkerState,
)

LIMIT = 1000
EDGE = "node-role.kubernetes.io/edge"
ENDS: Mapping[str, State] = {"Succeeded": "succeeded", "Failed": "failed"}
ROLES = {
    "aggregation": "aggregator",
    "train": "trainer",
    "reid": "re-identification worker",
    "reidworker": "re-identification worker",
    "trackingworker": "tracking worker",
    "userworker": "user worker",
    "videoanalytics": "analysis worker",
    "fe": "feature extraction worker",
}
STUCK = 30.0
_STATES: Mapping[PodState, WorkerState] = {
    PodState.WAITING: "starting",
    PodState.STOPPING: "starting",  # a terminating pod is about to be replaced
    PodState.RUNNING: "running",
    PodState.SUCCEEDED: "succeeded",
    PodState.FAILED: "failed",
    PodState.EVICTED: "trouble",  # an evicted pod that has not been replaced waits for a delay
}

type Warnings = Mapping[tuple[str, str], tuple[str, str]]
"""Maps the UID of each pod to the reason and message of its latest Warning event."""
type Pairs = list[tuple[Object, list[Object]]]
"""A list of jobs, each paired with the pods that are labeled with the job's name."""


def clean(message: object) -> str:
    """Return a message with credentials removed from its URLs, truncated to `LIMIT` characters."""
    text = redact(str(message or ""))
    return text if len(text) <= LIMIT else text[: LIMIT - 3] + "..."


def is_stuck(jobs: Iterable[Job], now: float) -> bool:
    """Return whether any pod has been starting for `STUCK` seconds with no known reason.

    If there is such a pod, the caller should read the events of the pods, which might show why the pod does not start.
    """
    return any(
        worker.state == "starting" and not worker.reason and now - unix_time(worker.since, now) > STUCK
        for job in jobs
        for worker in job.workers
    )


def _belongs_to(pod: Object, job: Object) -> bool:
    """Return whether a pod with a job's name in its labels is not a leftover of a deleted job of that name.

    The pods of a restored job keep the earlier UID in their labels.
    """
    owner = pod.controller
    if job.uid in (pod.labels.get(labels.uid_label(job.kind)), owner and owner.uid):
        return True
    return owner is not None and owner.kind in ("Deployment", "ReplicaSet") and pod.deletion_timestamp is None


def job_of(obj: Object, pods: Iterable[Object], warnings: Warnings, now: float) -> Job:
    """Return the `Job` for a job or service, including its workers.

    :param pods: the pods that are labeled with the job's name.
    :param now: the current Unix time.
    """
    status = obj.get("status") or {}
    stored = without_summary(status.get("conditions") or ())
    summary = {each["type"]: _condition(each) for each in status.get("conditions") or () if is_summary(each)}
    created = str(obj.creation_timestamp or "")
    mine = [pod for pod in pods if _belongs_to(pod, obj)]
    if status.get("phase") == "Running" and not status.get("reason") and not has_new_spec(obj):
        mine = [pod for pod in mine if pod.deletion_timestamp is None]  # the job has gone on without these pods
    downloads = [pod for pod in mine if is_download_pod(pod, obj.kind) and pod_state(pod) is PodState.WAITING]
    mine = [pod for pod in mine if not is_download_pod(pod, obj.kind)]
    workers = _workers(obj.kind, _current(obj.kind, mine), warnings, now, is_crashing=CRASHING in summary)
    round = None
    if stored and stored[-1].get("stage"):
        state, current = _stage(stored[-1], workers)
        since, conditions, round = current.since, [current], _round(obj, stored)
    else:
        conditions = [_condition(condition) for condition in stored]
        state, since = _state(status, conditions, created)
    # A job of Sedna's own manager has no summary.
    shown = None if state in ENDED else summary.get(CRASHING) or summary.get(READY)
    since = shown.since if shown else since
    ages = [worker.since for worker in workers if worker.state == "running"]
    if shown and (shown.type, shown.status) == (READY, "True") and ages:
        since = min(since, max(ages))  # a pause changes Ready, although the workers keep running
    return Job(
        kind=obj.kind,
        namespace=obj.namespace,
        name=obj.name,
        created=created,
        state=state,
        since=since,
        reason=shown.reason if shown and (shown.type, shown.status) != (READY, "True") else "",
        message=shown.message if shown and shown.reason != RUNS.reason else "",
        conditions=(*(each for each in summary.values() if each.type == CRASHING or is_note(each)), *conditions),
        workers=workers,
        disconnected=disconnected_nodes(obj),
        datasets=tuple(dict.fromkeys(_references(obj.get("spec"), "dataset"))),
        models=tuple(dict.fromkeys(_references(obj.get("spec"), "model"))),
        round=round,
        edited=edit_time(obj) if has_new_spec(obj) else "",
        deleted=str(obj.deletion_timestamp or ""),
        finalizers=tuple(obj.finalizers) if obj.deletion_timestamp else (),
        paused=is_paused(obj),
        downloads=tuple(_worker(pod, "download", {}, now) for pod in downloads),
    )


def is_note(condition: Condition) -> bool:
    """Return whether a condition says something that a user should know, but that need not be a problem."""
    return condition.type == FIELDS_IGNORED or condition.reason == AWAITING_COORDINATOR


def _references(part: object, kind: str) -> Iterator[str]:
    """Yield the names of the Models or Datasets that a spec refers to.

    A reference is a field whose name ends with `kind`. For "model", examples are `model` and `initialModel`.
    """
    if isinstance(part, Mapping):
        for field, value in part.items():
            if field.lower().endswith(kind) and isinstance(value, Mapping) and value.get("name"):
                yield str(value["name"])
            elif field != "template":
                yield from _references(value, kind)
    elif isinstance(part, Sequence) and not isinstance(part, str):
        for item in part:
            yield from _references(item, kind)


def has_new_spec(job: Object) -> bool:
    """Return whether the status of a job describes an earlier generation of its spec.

    If upstream Sedna's CRDs are installed, the API server prunes `status.observedGeneration`, and the result is always
    False.
    """
    return bool(0 < ((job.get("status") or {}).get("observedGeneration") or 0) < job.generation)


def edit_time(obj: Object) -> str:
    """Return when the spec was last written, or an empty string if the object was read without its managedFields."""
    entries = obj["metadata"].get("managedFields") or ()
    return max((entry.get("time") or "" for entry in entries if "f:spec" in (entry.get("fieldsV1") or ())), default="")


def stopping_pods(pods: Iterable[Object], kinds: Iterable[str], pairs: Pairs) -> tuple[StoppingPod, ...]:
    """Return the terminating worker pods of the given job kinds, sorted by the end of their grace period."""
    with_job = {
        pod.uid
        for job, named in pairs
        for pod in named
        if pod.deletion_timestamp is not None
        if _belongs_to(pod, job) or str(pod.creation_timestamp) > str(job.creation_timestamp)
    }
    kind_by_label = {labels.name_label(kind): kind for kind in kinds}
    found = [
        StoppingPod(
            namespace=pod.namespace,
            name=pod.name,
            node=node_name(pod),
            job=f"{kind}/{pod.namespace}/{pod.labels[label]}",
            deadline=str(pod.deletion_timestamp),
            finalizers=tuple(pod.finalizers),
            is_leftover=pod.uid not in with_job,
        )
        for pod in pods
        if pod.deletion_timestamp is not None
        for label, kind in kind_by_label.items()
        if label in pod.labels
    ]
    return tuple(sorted(found, key=lambda pod: (pod.deadline, pod.namespace, pod.name)))


def datasets_of(datasets: Iterable[Object], jobs: Iterable[Job]) -> tuple[Dataset, ...]:
    """Return the Datasets that matter for a diagnosis.

    A Dataset matters if it has no samples, if it cannot be sent to its local controller, or if an incremental or
    lifelong learning job uses it.
    """
    users: dict[tuple[str, str], dict[str, Job]] = {}
    for job in jobs:
        for name in job.datasets:
            users.setdefault((job.namespace, name), {})[job.id] = job
    rows = []
    for obj in datasets:
        ready, away = _condition(_find(obj, "Ready") or {}), disconnected_nodes(obj)
        used_by, status = users.get((obj.namespace, obj.name), {}), obj.get("status") or {}
        if away or ready.reason in (NO_SAMPLES, NOT_SENT) or any(job.round for job in used_by.values()):
            node = (obj.get("spec") or {}).get("nodeName") or ""
            count = status.get("numberOfSamples"), status.get("updateTime") or ""
            rows.append(Dataset(obj.namespace, obj.name, ready, tuple(sorted(used_by)), away, node, *count))
    return tuple(rows)


def with_missing_samples(jobs: Iterable[Job], datasets: Iterable[Dataset]) -> tuple[Job, ...]:
    """Return the jobs, with `Round.samples` for each job whose next training waits for more samples."""
    counts = {job: dataset.samples for dataset in datasets for job in dataset.jobs}

    def completed(job: Job) -> Job:
        round = job.round
        if round is None or round.training is None or (round.stage, round.type) != (stages.TRAIN, stages.WAITING):
            return job
        if (count := counts.get(job.id)) is None:
            return replace(job, round=replace(round, is_uncounted=job.id in counts))
        new = count - round.training.used
        needed = needed_samples(round.training.trigger.condition, round.training.share)
        return replace(job, round=replace(round, samples=(new, needed))) if needed and 0 <= new < needed else job

    return tuple(map(completed, jobs))


def node_of(obj: Object, link: Link | None = None) -> Node:
    """Return the `Node` for an API object. `link` is the connection of the node's local controller to the manager."""
    ready = _find(obj, "Ready") or {}
    since = str(ready.get("lastTransitionTime") or obj.creation_timestamp or "")
    is_ready = ready.get("status") == "True"
    message = "" if is_ready else clean(ready.get("message"))
    return Node(obj.name, EDGE in obj.labels, is_ready, since, message, link)


def small_node(obj: Object) -> Object:
    """Return a Node with only the fields that `node_of` reads.

    This saves memory, because a full Node consists mostly of lists of images and addresses.
    """
    names = ("name", "uid", "resourceVersion", "creationTimestamp")
    metadata: dict[str, Any] = {name: obj.metadata.get(name) for name in names}
    metadata["labels"] = {EDGE: obj.labels[EDGE]} if EDGE in obj.labels else {}
    ready = _find(obj, "Ready")
    status = {"conditions": [ready] if ready is not None else []}
    small = {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}
    return Object.from_dict(small, source=obj.source)


def warnings_of(events: Iterable[Object]) -> Warnings:
    """Return the reason and message of the latest event about each pod, by the pod's namespace and UID.

    The UID alone would not do, because an event in any namespace can name that UID.
    """
    found: dict[tuple[str, str], tuple[str, tuple[str, str]]] = {}
    for event in events:
        pod = event.namespace, str((event.get("involvedObject") or {}).get("uid") or "")
        at = str(event.get("lastTimestamp") or event.get("eventTime") or "")
        if at >= found.get(pod, ("",))[0]:
            found[pod] = at, (str(event.get("reason") or ""), str(event.get("message") or ""))
    return {pod: warning for pod, (_, warning) in found.items()}


def _condition(condition: Mapping[str, Any]) -> Condition:
    since = condition.get("lastTransitionTime") or condition.get("lastHeartbeatTime") or ""
    type_, status, reason = (str(condition.get(name) or "") for name in ("type", "status", "reason"))
    return Condition(type_, status, str(since), reason, clean(condition.get("message")))


def _state(status: Mapping[str, Any], conditions: Sequence[Condition], created: str) -> tuple[State, str]:
    """Return the state of a job and the time at which that state began.

    Whether a job has ended is read from `status.phase`. A service never ends, and does not have that field.
    """
    ended = ENDS.get(str(status.get("phase")))
    if ended is not None:
        kinds = ("Failed",) if ended == "failed" else ("Complete", "Completed")
        end = next(
            (condition for condition in reversed(conditions) if condition.type in kinds and condition.status == "True"),
            None,
        )
        return ended, end.since if end else created
    absent = Condition("", "False")
    running, suspended = (
        next((condition for condition in reversed(conditions) if condition.type in types), absent)
        for types in (("Running", "Training"), (SUSPENDED,))
    )
    if suspended.status == "True":
        return "suspended", suspended.since or created
    since = max(running.since, suspended.since) or created  # a job that was resumed starts anew
    if running.reason == SUSPENDED:  # the job has a parallelism of 0, or the service has no replicas
        return "suspended", since
    serves = running.status == "True" or running.reason == SCALED_TO_ZERO or STILL_SERVES in running.message
    return "running" if serves else "starting", since


def _round(obj: Object, conditions: Sequence[Mapping[str, Any]]) -> Round:
    data = stages.data_of(stages.newest(conditions, stages.TRAIN, stages.WAITING))
    # No schema checks this JSON, and a value of another type would break the page for all jobs.
    base = {name: value for name, value in data.items() if type(value) is int and 0 <= value < 2**63}
    failed = next((condition for condition in reversed(conditions) if condition.get("type") == stages.FAILED), None)
    model = ((obj.get("spec") or {}).get("deploySpec") or {}).get("model") or {}
    return Round(
        *stages.state(conditions),
        since=_condition(conditions[-1]).since,
        training=_training(obj, conditions, base),
        failures=base.get("failures", 0),
        failure=None if failed is None else _condition(failed),
        poll_period=model.get("pollPeriodSeconds") or 0,
    )


def _training(obj: Object, conditions: Sequence[Mapping[str, Any]], base: Mapping[str, Any]) -> Training | None:
    """Return what the job's next training is waiting for.

    Returns None if the spec is invalid. Also returns None if upstream Sedna's manager began the round, because that
    manager does not record the number of used samples.
    """
    try:
        spec = obj.to_dict()["spec"]
        trigger = msgspec.convert(spec["trainSpec"]["trigger"], TrainTrigger)
        share, used = spec["dataset"]["trainProb"], base["samples"]
    except KeyError, msgspec.ValidationError:
        return None
    previous = _condition(stages.newest(conditions, stages.TRAIN, stages.READY) or {}).since
    enough = obj["status"].get("enoughSamplesTime") or ""
    return Training(trigger, share, used, previous or str(obj.creation_timestamp), enough)


def _stage(last: Mapping[str, Any], workers: Sequence[WorkerPod]) -> tuple[State, Condition]:
    """Return the state and the current condition of an incremental or lifelong learning job.

    The job's last condition describes the current state, and that condition's reason says what the job is waiting for.
    The module `causes` reports conditions of the type Pending as problems. So if the reason indicates a problem, the
    returned condition gets the type Pending. The type stays unchanged if the reason is part of normal operation (such
    as WorkersStarting), or if a worker already shows the same reason.

    A job whose inference worker serves is running, whatever the job is waiting for.
    """
    condition = _condition(last)
    known = {"", "WorkersStarting", "WaitingForResult", CHECKING_MODEL, *WAITS, *(worker.reason for worker in workers)}
    serves = any((worker.type, worker.state) == (INFERENCE, "running") for worker in workers)
    if last["type"] != stages.FAILED and condition.reason not in known:
        return "running" if serves else "starting", replace(condition, type="Pending")
    return "starting" if last["type"] in (stages.READY, stages.STARTING) and not serves else "running", condition


def _current(kind: str, pods: Sequence[Object]) -> list[Object]:
    """Return the pods that have not been replaced.

    A pod counts as replaced if it is terminating, has failed or was evicted, and its worker has a newer pod.
    """
    newest: dict[tuple[str | None, str | None], str] = {}
    for pod in pods:
        worker = labels.worker_of(pod.labels, kind)
        newest[worker] = max(newest.get(worker, ""), str(pod.creation_timestamp))
    return [
        pod
        for pod in pods
        if pod_state(pod) not in (PodState.STOPPING, PodState.FAILED, PodState.EVICTED)
        or str(pod.creation_timestamp) == newest[labels.worker_of(pod.labels, kind)]
    ]


def _workers(
    kind: str, pods: Sequence[Object], warnings: Warnings, now: float, *, is_crashing: bool
) -> tuple[WorkerPod, ...]:
    def order(pod: Object) -> tuple[bool, str, int, str]:
        type_, index = (part or "" for part in labels.worker_of(pod.labels, kind))
        return type_ not in ("aggregation", "cloud"), type_, int(index) if index.isdecimal() else 0, pod.name

    pods = sorted(pods, key=order)
    types = Counter(labels.worker_of(pod.labels, kind)[0] for pod in pods)
    found, numbers = [], Counter[str | None]()
    for pod in pods:
        type_, index = labels.worker_of(pod.labels, kind)
        role = ROLES.get(type_ or "", f"{type_} worker" if type_ else "worker")
        if index is not None and type_ != "aggregation":
            role = f"{role} {index}"
        elif types[type_] > 1:
            numbers[type_] += 1
            role = f"{role} {numbers[type_]}"
        found.append(replace(_worker(pod, role, warnings, now, is_crashing=is_crashing), type=type_ or ""))
    return tuple(found)


def _worker(pod: Object, role: str, warnings: Warnings, now: float, *, is_crashing: bool = False) -> WorkerPod:
    """Return the state of a pod. While its job `is_crashing`, a run between two crashes does not count as healthy."""
    phase, blocker, bad = pod_state(pod), pod_problem(pod), _bad_container(pod)
    state, reason, message = _STATES[phase], "", ""
    if (has_crashed(pod) or (is_crashing and blocker is None)) and (crash := repeated_crash(pod, now)):
        state, reason, message, bad = "trouble", CRASH_LOOP, crash.message, {"name": crash.container}
    elif blocker is not None:
        state, reason, message = "trouble", blocker.reason, blocker.message
    elif phase is PodState.FAILED:
        message = failure_message(pod)
    elif phase is PodState.EVICTED:
        reason, message = EVICTED, eviction_message(pod)
    elif phase is PodState.WAITING:
        waits = (bad.get("state") or {}).get("waiting") or {}
        from_status = waits.get("reason") or "", waits.get("message") or _progress(pod)
        reason, message = warnings.get((pod.namespace, pod.uid), from_status)
        bad = bad or _running_init_container(pod)
    elif phase is PodState.STOPPING:
        reason = TERMINATING
    return WorkerPod(
        role=role,
        pod=pod.name,
        node=node_name(pod),
        state=state,
        since=rfc3339(_since(pod, now)),
        restarts=restarts(pod),
        reason=reason,
        message=clean(message),
        container=str(bad.get("name") or ""),
        image=str(bad.get("image") or ""),
    )


def _progress(pod: Object) -> str:
    """Return a message that describes how far the startup of a pending pod has progressed."""
    if container := _running_init_container(pod):
        return f"pod {pod.name}: init container {container.get('name')} is still running"
    volumes = [volume.get("hostPath") or {} for volume in (pod.get("spec") or {}).get("volumes") or ()]
    paths = [volume["path"] for volume in volumes if volume.get("type") in ("Directory", "File")]
    needs = f"; it needs {', '.join(paths)} on the node" if paths else ""
    unaccepted = pending_message(pod, is_overdue=False)  # the findings about missing nodes and late pods give advice
    return unaccepted or f"node {node_name(pod)} has accepted pod {pod.name}, but not started it{needs}"


def _running_init_container(pod: Object) -> Mapping[str, Any]:
    """Return the status of the last running init container. Earlier running init containers are sidecars."""
    containers = (pod.get("status") or {}).get("initContainerStatuses") or ()
    return next((container for container in reversed(containers) if "running" in (container.get("state") or ())), {})


def _bad_container(pod: Object) -> Mapping[str, Any]:
    """Return the status of the first container that cannot start or has failed."""
    for container in container_statuses(pod.get("status") or {}):
        state = container.get("state") or {}
        is_stuck = (state.get("waiting") or {}).get("reason") not in (None, "ContainerCreating", "PodInitializing")
        if is_stuck or (state.get("terminated") or {}).get("exitCode"):
            return container
    return {}


def _since(pod: Object, now: float) -> float:
    """Return when a pod was deleted, last became ready or unready, or else was created, on the API server's clock."""
    if pod.deletion_timestamp is not None:  # this timestamp is the end of the grace period
        return unix_time(pod.deletion_timestamp, now) - int(pod.metadata.get("deletionGracePeriodSeconds") or 0)
    created = unix_time(pod.creation_timestamp, now)
    changed = unix_time((_find(pod, "Ready") or {}).get("lastTransitionTime"), None)
    return created if changed is None else max(created, changed + clock_lag(pod))


def _find(obj: Object, type_: str) -> Mapping[str, Any] | None:
    conditions = (obj.get("status") or {}).get("conditions") or ()
    return next((condition for condition in conditions if condition.get("type") == type_), None)


class JobRows:
    """A cache of `Job` values ("rows"), each of which takes half a millisecond to build. Not thread-safe."""

    def __init__(self) -> None:
        self._rows: dict[str, tuple[tuple[str, ...], Job]] = {}

    def update(self, pairs: Pairs, warnings: Warnings, now: float) -> tuple[Job, ...]:
        """Return the jobs sorted by kind, namespace and name. Cached `Job` values that are still valid are reused."""
        rows = {}
        for job, pods in pairs:
            versions = (job.resource_version, *(f"{pod.uid} {pod.resource_version}" for pod in pods))
            old = self._rows.get(job.uid)
            # The details of a starting worker also depend on Warning events.
            if old is not None and old[0] == versions and all(each.state != "starting" for each in old[1].workers):
                rows[job.uid] = old
            else:
                rows[job.uid] = versions, job_of(job, pods, warnings, now)
        self._rows = rows
        return tuple(sorted((row for _, row in rows.values()), key=lambda row: row.id))
