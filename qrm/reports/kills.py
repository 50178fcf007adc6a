"""Report OOM kills as Events, log messages and counters."""

import logging
import threading
from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from qrm.bpf import Kill
from qrm.oom.order import Container
from qrm.oom.verdict import KillVerdict, judge
from qrm.pods import Pod
from qrm.reports.events import Record, warn

_log = logging.getLogger(__name__)

_REMEMBERED = 100


class KillKind(NamedTuple):
    """The labels of the Prometheus counter of OOM kills."""

    namespace: str
    pod: str
    priority: int
    limit: str
    """Which memory limit was reached.

    The value is "own" for the limit of the container or its pod, "node" for the node's memory, "shared" for the limit
    of a cgroup with several pods, or "unknown".
    """
    in_order: bool
    """False if a less important pod was still running, and should have been killed instead."""


class KillReports:
    """Records an Event for each OOM kill.

    Thread-safe. The kill counters of a pod are dropped when the pod leaves the node.
    """

    def __init__(self, record: Record) -> None:
        self._record = record
        self._lock = threading.Lock()
        self._pods: dict[str, Pod] = {}
        self._kills: Counter[KillKind] = Counter()
        self._reported: deque[tuple[int, Container]] = deque(maxlen=_REMEMBERED)  # process IDs and their containers

    @property
    def kills(self) -> Mapping[KillKind, int]:
        """The number of OOM kills in each pod. Processes that are killed as a group count as one kill."""
        with self._lock:
            return dict(self._kills)

    def update(self, pods: Collection[Pod]) -> None:
        """Take note of all pods on the node, and drop the counters of the pods that have left."""
        with self._lock:
            self._pods = {pod.uid: pod for pod in pods}
            present = {(pod.namespace, pod.name) for pod in pods}
            self._kills = Counter({kind: n for kind, n in self._kills.items() if (kind.namespace, kind.pod) in present})

    def on_kills(self, kills: Iterable[Kill], containers: Iterable[Container]) -> None:
        """Report OOM kills. `containers` are the containers that were running before the first of the kills.

        When the kernel kills a whole cgroup, it announces a kill for each process, and sometimes for each thread. This
        method reports only the first of these kills.
        """
        running, ended = list(containers), set[Container]()
        for kill in kills:
            victim = judge(kill, running).victim
            if self._is_repeat(kill, victim):
                continue
            # `running` lists the containers as they were before the first kill. Leave out those that an earlier kill in
            # this loop has hit, so that they are not reported as less important containers that were spared. Always
            # keep the container that this kill hit, so that `judge` can attribute the kill to it.
            verdict = judge(kill, [container for container in running if container == victim or container not in ended])
            if verdict.victim is None:
                _log.info("%s", verdict.text)
                continue
            ended.add(verdict.victim)
            with self._lock:
                self._reported.append((kill.pid, verdict.victim))
                pod = self._pods.get(verdict.victim.uid)
                if pod is None:
                    continue
                kind = _kind(pod, kill, verdict)
                self._kills[kind] += 1
            reason = {"node": "; the node ran out of memory", "shared": f"; {kill.limit} reached its memory limit"}
            warn(self._record, pod, "OOMKilled", verdict.text + reason.get(kind.limit, ""))

    def _is_repeat(self, kill: Kill, victim: Container | None) -> bool:
        with self._lock:
            reported = list(self._reported)
        # If an earlier kill has ended the container, it is no longer among the running containers, and `victim` is
        # None. In that case, look for the container among those whose kills were already reported.
        victim = victim or judge(kill, [container for _, container in reported]).victim
        return victim is not None and any(
            container.cgroup == victim.cgroup and (container.oom_group or pid == kill.pid)
            for pid, container in reported
        )


def _kind(pod: Pod, kill: Kill, verdict: KillVerdict) -> KillKind:
    limit = "own" if verdict.own_limit else {"": "unknown", "/": "node"}.get(kill.limit, "shared")
    return KillKind(pod.namespace, pod.name, verdict.priority, limit, verdict.spared is None)
