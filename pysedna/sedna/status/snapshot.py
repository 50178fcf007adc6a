"""The data model of the status page and of `pysedna status`.

A `Snapshot` holds the state of the jobs, nodes and managers at one moment. A `Finding` describes one problem in that
state. The status page reads both as JSON, with field names in camelCase. Times are RFC 3339 strings in UTC, and
durations are in seconds. A job is referred to by its `id`.
"""

from collections.abc import Mapping, Sequence
from typing import Literal

import msgspec

from pysedna.sedna.api.learning import TrainTrigger
from pysedna.sedna.jobs.rollouts import progress, records

type State = Literal["starting", "running", "suspended", "succeeded", "failed"]
type WorkerState = Literal["starting", "running", "trouble", "succeeded", "failed"]
ENDED = ("succeeded", "failed")
AT_REST = ("suspended", *ENDED)  # the states in which a job needs no workers
TERMINATING = "Terminating"  # the value of `WorkerPod.reason` while the worker's pod is being deleted


class _Value(msgspec.Struct, frozen=True, rename="camel"):
    """The base class of the types in this module. It makes them immutable and gives them camelCase JSON names."""


class Condition(_Value, frozen=True):
    """A condition in a job's status. `since` is the time at which the condition's status last changed."""

    type: str
    status: str
    since: str = ""
    reason: str = ""
    message: str = ""


class WorkerPod(_Value, frozen=True):
    """A pod of a job.

    `role` is a human-readable name that is unique within the job. `reason` and `message` say what keeps the worker from
    running. `container` and `image` identify the container that has the problem. `type` is the worker type from the
    pod's labels. `since` is when the pod entered its state.
    """

    role: str
    pod: str
    node: str
    state: WorkerState
    since: str
    restarts: int = 0
    reason: str = ""
    message: str = ""
    container: str = ""
    image: str = ""
    type: str = ""


class StoppingPod(_Value, frozen=True):
    """A worker pod that is terminating.

    `job` is the id of the pod's job. If `is_leftover`, that job is gone, and another job may have its id. `deadline` is
    the end of the pod's grace period.
    """

    namespace: str
    name: str
    node: str
    job: str
    deadline: str
    finalizers: tuple[str, ...] = ()
    is_leftover: bool = False


class Training(_Value, frozen=True):
    """The facts that determine when a job's next training starts.

    :param share: the fraction of the new samples that is used for training.
    :param used: the number of samples that earlier rounds have used.
    :param previous: the time at which the samples for the previous training were selected.
    :param enough: the time since which there have been enough new samples to trigger a training, or empty if that time
        is unknown.
    """

    trigger: TrainTrigger
    share: float
    used: int
    previous: str
    enough: str = ""


class Round(_Value, frozen=True):
    """The state of the current round of an incremental or lifelong learning job.

    :param since: when the round entered this stage and type.
    :param training: what the next training is waiting for. It is None if the spec is invalid, or if the number of used
        samples was not recorded.
    :param failures: how often this round has failed.
    :param failure: the condition of the most recent failure.
    :param poll_period: the seconds between a running inference worker's checks for a new model (a hot update).
    :param samples: while the training waits for samples, the number of new samples and the number that it needs.
    :param is_uncounted: whether the training waits for a Dataset whose samples have not been counted.
    """

    stage: str
    type: str
    since: str
    training: Training | None = None
    failures: int = 0
    failure: Condition | None = None
    poll_period: int = 0
    samples: tuple[int, int] | None = None
    is_uncounted: bool = False


class Job(_Value, frozen=True):
    """A job or service. `state`, `reason`, `message` and `since` come from the job's conditions.

    :param reason: why the job is not ready or keeps crashing, or "". `since` is then the start of that cause.
    :param workers: the job's workers. The aggregation or cloud worker comes first.
    :param downloads: the download pods that have not finished. They prepare a replacement, and are not workers.
    :param disconnected: maps each of the job's disconnected nodes to the time at which it was found disconnected.
    :param datasets: the names of the Datasets that the job uses.
    :param models: the names of the Models that the job uses.
    :param edited: the time at which the spec was changed, if the manager has not reconciled the change yet.
    :param deleted: the job's deletionTimestamp, if the job was deleted but `finalizers` keep it from being removed.
    """

    kind: str
    namespace: str
    name: str
    created: str
    state: State
    since: str
    conditions: tuple[Condition, ...] = ()
    workers: tuple[WorkerPod, ...] = ()
    disconnected: Mapping[str, str] = {}
    datasets: tuple[str, ...] = ()
    models: tuple[str, ...] = ()
    round: Round | None = None
    edited: str = ""
    deleted: str = ""
    finalizers: tuple[str, ...] = ()
    paused: bool = False
    downloads: tuple[WorkerPod, ...] = ()
    reason: str = ""
    message: str = ""

    @property
    def id(self) -> str:
        """The job's identifier, in the form KIND/NAMESPACE/NAME."""
        return f"{self.kind}/{self.namespace}/{self.name}"


class Site(_Value, frozen=True):
    """A worker that serves requests, as the package `jobs.rollouts` sees it.

    :param name: the name of the worker's job.
    :param worker: the type of the worker.
    :param on_trial: whether a new worker, or the previous worker after a rollback, has yet to prove that it works.
    :param obstacle: why the download for the Model's current version fails.
    :param failure: why a new worker has failed.
    :param by_edit: whether the failed worker came from an edit of the job.
    :param rollback_failure: why the previous worker has failed too.
    """

    job: str
    name: str
    worker: str
    node: str
    state: records.State
    on_trial: bool = False
    obstacle: str = ""
    failure: str = ""
    by_edit: bool = False
    rollback_failure: str = ""


class Halt(_Value, frozen=True):
    """The failure that has halted a rollout.

    :param site: the name of the site that failed first.
    :param sites: all sites at which the new version has failed.
    :param retry: the command that resumes the rollout.
    :param last_good_url: the URL to go back to, without its credentials and query, or "" if it is unknown.
    """

    site: str
    node: str
    cause: str
    sites: tuple[Site, ...]
    retry: tuple[str, ...]
    last_good_url: str = ""
    suspect: records.Suspect = "Model"


class Rollout(_Value, frozen=True):
    """How far the current version of a Model has come. See `jobs.rollouts.progress.Progress` for the groups of sites.

    :param since: when the rollout entered its phase: when it was started or resumed, was halted, or was completed.
    :param left_out: the names of the sites that the rollout does not wait for, by a word such as "offline".
    :param skip: the command that skips the site of the halt, or else the first site in `stuck` or `unready`.
    :param unready: the updated sites that are not ready, if the rollout has to wait for them.
    :param invalid: what is wrong with an annotation of the Model.
    """

    namespace: str
    model: str
    phase: progress.Phase
    since: str
    sites: int
    updated: int
    serving: int
    waiting: int = 0
    replacing: tuple[Site, ...] = ()
    left_out: Mapping[str, Sequence[str]] = {}
    halt: Halt | None = None
    stuck: tuple[Site, ...] = ()
    unready: tuple[Site, ...] = ()
    unprepared: tuple[Site, ...] = ()
    skip: tuple[str, ...] = ()
    invalid: str = ""
    paused: bool = False

    @property
    def id(self) -> str:
        """The Model's identifier, in the same form as that of a job. A finding about the rollout has the same id."""
        return f"Model/{self.namespace}/{self.model}"


class Dataset(_Value, frozen=True):
    """The state of a Dataset.

    :param ready: the Dataset's Ready condition.
    :param jobs: the ids of the jobs that use the Dataset.
    :param disconnected: if the Dataset's node is disconnected, maps the node's name to the time at which the node was
        found disconnected.
    :param samples: the number of samples that the local controller on `node` has counted.
    :param counted: the time at which `samples` last changed.
    """

    namespace: str
    name: str
    ready: Condition
    jobs: tuple[str, ...] = ()
    disconnected: Mapping[str, str] = {}
    node: str = ""
    samples: int | None = None
    counted: str = ""


class Link(_Value, frozen=True):
    """The connection of an edge node to the manager. `waiting` is the number of objects not delivered yet."""

    connected: bool
    since: str
    waiting: int = 0


class Node(_Value, frozen=True):
    """The state of a Node.

    `edge` says whether the node has KubeEdge's label of edge nodes. `link` is the connection of the node's local
    controller, or None if nothing is known about it, for example because no manager serves edge nodes.
    """

    name: str
    edge: bool
    ready: bool
    since: str
    message: str = ""
    link: Link | None = None


class Event(_Value, frozen=True):
    """An event that a controller recorded. `job` is empty if the event is not about an existing job."""

    time: str
    type: str
    reason: str
    job: str
    message: str
    count: int = 1


class ControllerLoad(_Value, frozen=True):
    """How busy a controller is.

    :param queue: the number of jobs that are waiting in the work queue.
    :param oldest: how long the oldest job in the queue has waited.
    :param run: the mean duration of a reconcile over the last five minutes.
    :param retries: the number of failed reconciles in the last five minutes.
    :param last_error: the latest error of a job that still exists, and whose last reconcile has failed.
    :param history: the length of the queue over the last five minutes, sampled every five seconds.
    """

    kind: str
    queue: int = 0
    oldest: float = 0.0
    run: float = 0.0
    retries: int = 0
    last_error: str = ""
    history: tuple[int, ...] = ()


class Unreadable(_Value, frozen=True):
    """A kind that the manager or the user cannot read. `missing` is true if the API server does not serve the kind."""

    name: str
    since: str
    message: str
    missing: bool = False


class Server(_Value, frozen=True):
    """The health of the API server.

    `ok` says whether the server responds, and `since` is the time at which `ok` last changed. `synced` says whether all
    objects have been read at least once.
    """

    ok: bool
    since: str
    message: str = ""
    synced: bool = True
    unreadable: tuple[Unreadable, ...] = ()


class Leader(_Value, frozen=True):
    """The manager that is the leader, and the time at which it became the leader. Unknown values are empty.

    If `name` is empty, `since` is the start of the period without a leader. `expired` is true if the Lease was watched
    for a full lease duration, and no manager renewed it in that time.
    """

    name: str = ""
    since: str = ""
    expired: bool = False


class ThisManager(_Value, frozen=True):
    """The manager that serves the page."""

    name: str
    version: str


class Snapshot(_Value, frozen=True):
    """The state of the cluster at one moment.

    :param nodes: the cluster's nodes, or an empty tuple if they cannot be read.
    :param datasets: only the Datasets that have a problem, or that an incremental or lifelong learning job uses.
    :param unchecked: the kinds of jobs or of rollout records that the user of `pysedna status` is not allowed to list.
    :param setbacks: the sites that have had to go back to the template that last worked.
    """

    cluster: str
    api: Server
    leader: Leader = Leader()
    jobs: tuple[Job, ...] = ()
    nodes: tuple[Node, ...] = ()
    events: tuple[Event, ...] = ()
    controllers: tuple[ControllerLoad, ...] = ()
    manager: ThisManager | None = None
    datasets: tuple[Dataset, ...] = ()
    stopping: tuple[StoppingPod, ...] = ()
    unchecked: tuple[Unreadable, ...] = ()
    rollouts: tuple[Rollout, ...] = ()
    setbacks: tuple[Site, ...] = ()


class Remedy(_Value, frozen=True):
    """A command that changes the cluster. `purpose` says what for, such as "To retry"."""

    purpose: str
    command: Sequence[str]


class Finding(_Value, frozen=True):
    """One problem, with the jobs that it affects and advice on how to fix it.

    :param id: an identifier that stays the same for as long as the problem lasts.
    :param message: the details, as the cluster reports them.
    :param advice: what the user should do.
    :param command: a read-only command that shows more details, as a list of arguments. For a paused job, the command
        resumes the job instead.
    :param jobs: the ids of the affected jobs.
    :param blocks: whether the problem keeps the workers of all jobs from being started or replaced.
    :param ended: whether the finding is about a job that has failed permanently.
    :param remedies: the commands among which the user can choose to solve the problem.
    :param namespace: the namespace of the problem, if the problem may affect no job.
    """

    id: str
    title: str
    message: str
    advice: str
    command: Sequence[str]
    since: str
    node: str = ""
    jobs: tuple[str, ...] = ()
    blocks: bool = False
    ended: bool = False
    remedies: tuple[Remedy, ...] = ()
    namespace: str = ""


def to_json(snapshot: Snapshot, findings: Sequence[Finding], notes: Sequence[Finding]) -> bytes:
    """Return the snapshot as JSON, with the keys `problems` for the findings, and `notes`.

    The `format` number in the JSON must be incremented when the structure changes in a way that breaks readers.
    """
    return msgspec.json.encode({"format": 1, **msgspec.structs.asdict(snapshot), "problems": findings, "notes": notes})
