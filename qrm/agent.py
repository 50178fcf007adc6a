"""`Agent`: passes the pods of a node to the backends, and reacts to new containers and to OOM kills.

A backend makes the kernel follow the OOM priorities of pods. In a synchronization, the agent passes the current pods to
every backend.
"""

import logging
import threading
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Protocol

from qrm.bpf import Kill
from qrm.ceilings import MIRROR_KEY
from qrm.errors import QrmError
from qrm.oom.order import Container
from qrm.pod_sources import PodSource
from qrm.pods import Pod
from qrm.reports.events import Record
from qrm.reports.invalid_annotations import InvalidAnnotations
from qrm.reports.kills import KillKind, KillReports
from workqueue import ShutDown, WorkQueue
from workqueue.clock import Clock, MonotonicClock

PODS = "pods"
"""The key under which `AgentStatus.problems` holds the error of the `PodSource`."""

STARTS = "starts"
"""The key under which `AgentStatus.problems` holds the error of the `StartSource`, which reports new containers."""

SYNC_SECONDS = 5.0
"""The longest time between two synchronizations of the backends with the pods. Katalyst uses the same interval."""

SETTLE_SECONDS = 0.1
"""How long the agent waits after a pod has changed, so that one synchronization covers all changes in that time."""

RETRY_SECONDS = 1.0
"""The longest time between two synchronizations while a backend, the `PodSource` or the `StartSource` is failing."""

_STUCK_SECONDS = 60.0
_SYNC = "sync"
_log = logging.getLogger(__name__)


class Backend(Protocol):
    """A mechanism that makes the kernel follow the OOM priorities of pods.

    The agent calls one method at a time, but from several threads. Any method may raise a `QrmError` or an `OSError`.
    The agent then reports the error and tries again later.
    """

    def sync(self, pods: Collection[Pod]) -> None:
        """Apply the priorities of `pods`, which must be all pods on this node. Do nothing if `pods` is empty."""

    def remove(self, uid: str) -> None:
        """Remove the pod with this UID synchronously. An unknown UID is not an error."""

    def close(self) -> None:
        """Undo the changes that must not remain after the agent has stopped, and free all resources."""


class KillSource(Protocol):
    """A source of OOM kills, such as `qrm.bpf.KillObserver`."""

    @property
    def local_ids(self) -> bool:
        """Whether the process IDs that the kernel reports are valid in this process's PID namespace."""

    def wait(self, timeout: float) -> list[Kill]:
        """Wait for OOM kills and return them. Return an empty list if there is no kill within `timeout` seconds."""

    def complete(self, kills: Sequence[Kill]) -> Sequence[Kill]:
        """Return the kills, completed with all available details. Looking up the details takes extra time."""


class StartSource(Protocol):
    """Reports new containers before they appear in their pod's status, as `qrm.oom.starts.StartWatcher` does."""

    def wait(self, timeout: float) -> bool:
        """Wait at most `timeout` seconds, and return whether a container has started or was removed."""

    def entered(self) -> Collection[str]:
        """Return the cgroups of the containers that a new process has recently joined, for example through `exec`."""

    def complete(self, pods: Iterable[Pod]) -> list[Pod]:
        """Return the pods. Add to each pod the containers that have started but are not yet listed in its status."""


class Tracker(Backend, Protocol):
    """A backend that also provides the list of running containers, which the agent needs to report OOM kills.

    `ScoreAdjuster` plays this role if it is one of the backends. Otherwise, `ContainerTracker` does.
    """

    @property
    def containers(self) -> Sequence[Container]:
        """The running containers. Any thread may read this at any time."""

    def on_kills(self, pids: Iterable[int]) -> None:
        """React to the OOM kill of these processes.

        Unlike the methods of `Backend`, this method may be called while another method is running.
        """

    def on_entered(self, cgroups: Collection[str]) -> None:
        """React to new processes in these cgroups. This method may be called while another method is running."""


@dataclass(frozen=True, slots=True)
class AgentStatus:
    """A snapshot of an agent's problems and counters."""

    problems: Mapping[str, str]
    """{name of a part of the agent, such as a backend: its current error message}. The message is "" if it works."""
    pods: int
    invalid: int
    """The number of pods with invalid annotations."""
    kills: Mapping[KillKind, int]
    sync_age: float
    """Seconds since the agent last finished synchronizing its backends, or since its creation if it never has."""


class Agent:
    """Synchronizes all backends when a pod changes or a container starts, and at least every 5 s. Thread-safe.

    If a backend fails, the agent reports the error and tries again. The other backends keep working.

    :param tracker: the backend that is notified of each OOM kill immediately; must be one of `backends`
    :param record: records the Events about invalid annotations and OOM kills
    :param kills: the source of OOM kills; None if kills cannot be observed
    :param starts: the source of new containers; None if containers are known only from the status of their pod
    """

    def __init__(
        self,
        pods: PodSource,
        backends: Mapping[str, Backend],
        tracker: Tracker,
        record: Record,
        *,
        kills: KillSource | None = None,
        starts: StartSource | None = None,
        clock: Clock | None = None,
    ) -> None:
        self._pods = pods
        self._backends = backends
        self._tracker = tracker
        self._invalid, self._kill_reports = InvalidAnnotations(record), KillReports(record)
        self._kills = kills
        self._starts = starts
        self._clock = clock or MonotonicClock()
        self._queue = WorkQueue[str]("qrm", clock=self._clock)
        self._lock = threading.Lock()  # ensures that only one thread at a time calls the backends
        self._problems = dict.fromkeys((PODS, *backends), "not synchronized yet")
        if starts is not None:
            self._problems[STARTS] = ""
        self._has_pods = False
        self._count = 0
        self._applied: Collection[Pod] = ()
        self._synced_at = self._clock.now()
        self._stopping = threading.Event()
        self._threads: list[threading.Thread] = []

    def start(self) -> None:
        """Start the threads."""
        self._queue.add_after(_SYNC, SYNC_SECONDS)  # synchronize even if the pod source never reports any pods
        self._pods.start(self._on_pods_changed)
        targets = [("qrm-sync", self._run)]
        if self._kills is not None:
            targets.append(("qrm-kills", self._watch_kills))
        if self._starts is not None:
            targets.append(("qrm-starts", self._watch_starts))
        self._threads = [threading.Thread(target=target, name=name, daemon=True) for name, target in targets]
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        """Stop the threads, and close the backends so that they undo their temporary changes."""
        self._stopping.set()
        self._queue.shut_down()
        for thread in self._threads:
            thread.join()
        with self._lock:
            for name, backend in self._backends.items():
                try:
                    backend.close()
                except (QrmError, OSError) as error:
                    _log.error("cannot stop %s properly: %s", name, error)
        # Stop the source of pods last, because that can take seconds, and an impatient user might abort the shutdown
        # with a second Ctrl-C. By this point, the backends have already undone their changes, so an abort does no harm.
        self._pods.stop()

    def status(self) -> AgentStatus:
        """Return a snapshot of the agent's problems and counters."""
        return AgentStatus(
            problems=dict(self._problems),
            pods=self._count,
            invalid=self._invalid.count,
            kills=self._kill_reports.kills,
            sync_age=self._clock.now() - self._synced_at,
        )

    def check(self, name: str) -> None:
        """Raise QrmError if a part of the agent is failing. `name` is a key of `AgentStatus.problems`."""
        if problem := self._problems[name]:
            raise QrmError(problem)

    def check_alive(self) -> None:
        """Raise QrmError if no synchronization has finished for a minute. A restart may help in that case."""
        age = self.status().sync_age
        if age > _STUCK_SECONDS:
            raise QrmError(f"the last synchronization ended {age:.0f} s ago")

    def remove(self, uid: str) -> None:
        """Remove a pod from all backends synchronously. An unknown UID is not an error.

        :raises QrmError: a backend failed; the remaining backends were still called
        """
        problems = []
        with self._lock:
            for name, backend in self._backends.items():
                try:
                    backend.remove(uid)
                except (QrmError, OSError) as error:
                    problems.append(f"{name}: {error}")
        if problems:
            raise QrmError(f"cannot remove the pod with the UID {uid}: {'; '.join(problems)}")

    def _on_pods_changed(self) -> None:
        self._has_pods = True
        self._queue.add_after(_SYNC, SETTLE_SECONDS)

    def _run(self) -> None:
        while True:
            try:
                with self._queue.processing():
                    self._queue.add_after(_SYNC, SYNC_SECONDS)
                    self._sync()
                    if any(self._problems.values()):
                        self._queue.add_after(_SYNC, RETRY_SECONDS)
            except ShutDown:
                return

    def _sync(self) -> None:
        pods: Collection[Pod] = ()
        with self._record_failure(PODS):
            pods = self._pods.pods()
            if self._starts is not None:
                pods = self._starts.complete(pods)
            self._count = len(pods)
            self._kill_reports.update(pods)
            self._invalid.update(pods)
        if not self._problems[PODS]:
            if pods:
                pods = self._applied = [*pods, *self._deleted_but_running(pods)]
            for name, backend in self._backends.items():
                with self._record_failure(name), self._lock:
                    backend.sync(pods)
        self._synced_at = self._clock.now()

    def _deleted_but_running(self, listed: Collection[Pod]) -> list[Pod]:
        """Return the pods that were force-deleted but still have processes. These pods must keep their priority.

        The mirror pod of a static pod is left out. When a mirror pod is deleted, the kubelet recreates it with a new
        UID, and the running containers get their priority from that new pod.
        """
        uids = {container.uid for container in self._tracker.containers} - {pod.uid for pod in listed}
        return [
            replace(pod, starting=False)
            for pod in self._applied
            if pod.uid in uids and MIRROR_KEY not in pod.annotations
        ]

    @contextmanager
    def _record_failure(self, name: str) -> Iterator[None]:
        """Catch any exception in the `with` block, and record it as the problem of `name`, a backend or a source.

        Because the exception is caught, the other parts of the agent keep working. A problem is logged only when it
        appears, changes or ends, not on every failure.
        """
        problem, bug = "", None
        try:
            yield
        except (QrmError, OSError) as error:
            problem = str(error)
        except Exception as error:  # noqa: BLE001 - one backend must not stop the others
            problem, bug = f"{type(error).__name__}: {error}", error
        if problem and problem != self._problems[name]:
            _log.warning("%s: %s", name, problem, exc_info=bug)
        elif not problem and self._problems[name]:
            _log.info("%s: works", name)
        self._problems[name] = problem

    def _watch_starts(self) -> None:
        assert self._starts is not None
        while not self._stopping.is_set():
            with self._record_failure(STARTS):
                if self._starts.wait(0.5) and self._has_pods:
                    self._queue.add(_SYNC)
                if cgroups := self._starts.entered():
                    self._tracker.on_entered(cgroups)
            if self._problems[STARTS]:
                self._stopping.wait(RETRY_SECONDS)

    def _watch_kills(self) -> None:
        assert self._kills is not None
        while not self._stopping.is_set():
            try:
                kills = self._kills.wait(0.5)
                if kills:
                    self._react(kills, self._kills)
            except Exception:  # noqa: BLE001 - later kills must still be noticed
                _log.exception("cannot react to a kill")
                self._stopping.wait(1.0)

    def _react(self, kills: Sequence[Kill], source: KillSource) -> None:
        containers = self._tracker.containers
        try:
            # Let the tracker choose the next containers to kill before this kill is logged and reported, because the
            # kernel may kill again within milliseconds.
            self._tracker.on_kills([kill.pid for kill in kills if source.local_ids])
        finally:
            # `on_kills` has made only the urgent changes, so schedule a full sync of all backends. A sync needs memory,
            # and could cause another OOM kill if it ran now. So delay it until the killed process has freed its memory.
            # A container that survives the kill may lose many processes in a row. Use a longer delay in that case, so
            # that one sync covers several kills.
            ended = len(self._tracker.containers) < len(containers)
            self._queue.add_after(_SYNC, SETTLE_SECONDS if ended else RETRY_SECONDS)
            if not source.local_ids:
                containers = [replace(container, processes={}) for container in containers]
            self._kill_reports.on_kills(source.complete(kills), containers)
