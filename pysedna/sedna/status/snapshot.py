"""`Snapshot`: what is known about the jobs, nodes and managers at one moment, and `Finding`, what is wrong with them.

As JSON, with names in camelCase, this is what the status page reads. Times are RFC 3339 in UTC, durations seconds. A
job is referred to by its `id`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Literal

import msgspec

from pysedna.sedna.api.learning import TrainTrigger

State = Literal["starting", "running", "succeeded", "failed"]
WorkerState = Literal["starting", "running", "trouble", "succeeded", "failed"]
ENDED = ("succeeded", "failed")
TERMINATING = "Terminating"  # the reason of a worker whose pod is being deleted


class _Value(msgspec.Struct, frozen=True, rename="camel"):
    """The base of the types below."""


class Condition(_Value, frozen=True):
    """A condition of a job's status. `since`: when its status changed last."""

    type: str
    status: str
    since: str = ""
    reason: str = ""
    message: str = ""


class Worker(_Value, frozen=True):
    """A pod of a job.

    `role` is for people, and unique within the job. `reason` and `message` say what keeps the worker from running.
    `container` and `image` are those of the container that has the problem. `type` is that in the pod's labels.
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
    """A pod that is being deleted. `job` may be gone already. `deadline`: the end of the grace period."""

    namespace: str
    name: str
    node: str
    job: str
    deadline: str
    finalizers: tuple[str, ...] = ()


class Training(_Value, frozen=True):
    """What the next training waits for.

    `share`: the part of the new samples that is for training. `used`: the samples that earlier rounds have used.
    `previous`: when the last training took its samples. `enough`: since when there are enough new ones, if known.
    """

    trigger: TrainTrigger
    share: float
    used: int
    previous: str
    enough: str = ""


class Round(_Value, frozen=True):
    """The state of a job that learns in rounds. `training` is None if the spec is invalid.

    `failures`: how often this round has failed, and `failure` the last time. `poll_period`: that of hot updates.
    """

    stage: str
    type: str
    training: Training | None = None
    failures: int = 0
    failure: Condition | None = None
    poll_period: int = 0


class Job(_Value, frozen=True):
    """A job or service. `workers`: the one in the cloud comes first.

    `disconnected`: the nodes whose local controllers it misses, and since when. `datasets`: the names of those
    that it uses. `edited`: when its spec was changed, if the manager has yet to take that up. `deleted`: when it was
    deleted, if `finalizers` hold it.
    """

    kind: str
    namespace: str
    name: str
    created: str
    state: State
    since: str
    conditions: tuple[Condition, ...] = ()
    workers: tuple[Worker, ...] = ()
    disconnected: Mapping[str, str] = {}
    datasets: tuple[str, ...] = ()
    round: Round | None = None
    edited: str = ""
    deleted: str = ""
    finalizers: tuple[str, ...] = ()
    paused: bool = False

    @property
    def id(self) -> str:
        """KIND/NAMESPACE/NAME."""
        return f"{self.kind}/{self.namespace}/{self.name}"


class Dataset(_Value, frozen=True):
    """A Dataset. `ready`: its condition Ready; `jobs`: the ids of those that use it; `disconnected`: as for `Job`.

    `samples`: how many the local controller of `node` has counted, and `counted` when that number changed last.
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
    """The connection of an edge node to the manager. `waiting`: the number of objects not delivered yet."""

    connected: bool
    since: str
    waiting: int = 0


class Node(_Value, frozen=True):
    """A node. `edge`: at the edge, not in the cloud. `link` is None if no manager serves edge nodes."""

    name: str
    edge: bool
    ready: bool
    since: str
    message: str = ""
    link: Link | None = None


class Event(_Value, frozen=True):
    """Something that a controller reported. `job` is empty if it concerns none."""

    time: str
    type: str
    reason: str
    job: str
    message: str
    count: int = 1


class ControllerLoad(_Value, frozen=True):
    """How busy a controller is.

    `queue`: jobs that wait now; `oldest`: how long the first has waited. For the last five minutes: `run`, the mean
    duration of a reconcile; `retries`; and `history`, the length of the queue every five seconds.
    """

    kind: str
    queue: int = 0
    oldest: float = 0.0
    run: float = 0.0
    retries: int = 0
    last_error: str = ""
    history: tuple[int, ...] = ()


class Unreadable(_Value, frozen=True):
    """A kind that the API server does not let the manager or the user read. `missing`: it does not exist there."""

    name: str
    since: str
    message: str
    missing: bool = False


class Server(_Value, frozen=True):
    """The API server. `ok`: it responds, `since` that time. `synced`: all objects have been read at least once."""

    ok: bool
    since: str
    message: str = ""
    synced: bool = True
    unreadable: tuple[Unreadable, ...] = ()


class Leader(_Value, frozen=True):
    """The manager that acts, and since when. If `name` is empty, none has led since then. Unknown values are empty.

    `expired`: the lease was observed for its whole duration, and no manager renewed it.
    """

    name: str = ""
    since: str = ""
    expired: bool = False


class ThisManager(_Value, frozen=True):
    """The manager that serves the page."""

    name: str
    version: str


class Snapshot(_Value, frozen=True):
    """Everything that is known. `nodes` is empty if they cannot be read.

    `datasets`: only those in trouble, and those of jobs that learn in rounds. `unchecked`: the kinds of jobs that
    the user of `pysedna status` may not list.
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


class Finding(_Value, frozen=True):
    """One cause of trouble.

    `id` stays the same while it lasts. `message` is in the cluster's own words, `advice` says what to do, and
    `command` holds the arguments of a read-only command that shows more. `jobs`: the ids of the jobs that it affects.
    `blocks`: no worker of any job is started or replaced while it lasts. `ended`: a job has failed for good.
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


def to_json(snapshot: Snapshot, findings: Sequence[Finding]) -> bytes:
    """The snapshot with its `problems`, as JSON. `format` is raised when readers have to change."""
    return msgspec.json.encode({"format": 1, **msgspec.structs.asdict(snapshot), "problems": findings})
