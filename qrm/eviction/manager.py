"""`EvictionManager`: reports the kubelet's evictions, and can evict the least important pod before the kubelet acts.

The manager has its own thread, so a slow API server never delays the agent's reaction to an OOM kill.
"""

import logging
import threading
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import NamedTuple

from informers import ApiError, Client, ConflictError, Event, InformersError, NotFoundError, TooManyRequestsError
from informers.kinds import POD
from qrm.errors import QrmError
from qrm.eviction.memory import MemoryMeter
from qrm.eviction.policy import GRACE_SECONDS, RETRY_SECONDS, EvictionPolicy, Hold
from qrm.eviction.ranking import evicted_for_memory, spared
from qrm.pod_info import PodInfo
from qrm.pod_sources import ApiPods
from qrm.pods import Pod
from qrm.reports.events import Record
from workqueue.clock import Clock, MonotonicClock

POLL_SECONDS = 1.0
"""The time between two measurements of the available memory. The kubelet measures every 10 s."""

_TIMEOUT_SECONDS = 5.0
_log = logging.getLogger(__name__)


class EvictionKind(NamedTuple):
    """The labels of the Prometheus counter of evictions."""

    by: str
    """Who evicted the pod: "agent" or "kubelet"."""
    in_order: bool
    """False if a less important pod was still running, and should have been evicted instead."""


class EvictionManager:
    """Watches the pods of a node for evictions. Call `start` only once, and before you start the pod source `pods`.

    :param evict_below: evict pods when the available memory falls below this many bytes. With None, the manager only
        reports the kubelet's evictions.
    """

    def __init__(
        self,
        client: Client,
        pods: ApiPods,
        meter: MemoryMeter,
        record: Record,
        *,
        evict_below: int | None = None,
        clock: Clock | None = None,
    ) -> None:
        self._client = client
        self._source = pods
        self._meter = meter
        self._record = record
        self._evict_below = evict_below
        self._clock = clock or MonotonicClock()
        self._policy = EvictionPolicy()
        self._allowed = False
        self._problem = self._hold = ""
        self._thread = threading.Thread(target=self._run, name="qrm-evictions", daemon=True)
        self._condition = threading.Condition()  # guards the attributes below
        self._stopping = False
        self._pods: dict[str, PodInfo] = {}
        self._deleted: dict[str, PodInfo] = {}  # pods that are gone from the API server, but may still hold memory
        kinds = (EvictionKind("agent", True), EvictionKind("kubelet", True), EvictionKind("kubelet", False))
        self._counts = dict.fromkeys(kinds, 0)

    def start(self) -> None:
        """Start watching the pods, and start the eviction thread if `evict_below` is set."""
        self._registration = self._source.add_handler(self._on_event)
        if self._evict_below is not None:
            self._thread.start()

    def stop(self) -> None:
        """Stop evicting. If a request to the API server is in progress, wait up to 5 s for it to finish."""
        with self._condition:
            self._stopping = True
            self._condition.notify_all()
        if self._thread.is_alive():
            self._thread.join()

    def counts(self) -> Mapping[EvictionKind, int]:
        """Return how many pods were evicted because memory was low."""
        with self._condition:
            return dict(self._counts)

    def check(self) -> str:
        """Return a message if evictions are disabled, or if the next eviction has to wait. Otherwise return "".

        :raises QrmError: evictions are enabled, but do not work
        """
        if self._problem:
            raise QrmError(self._problem)
        return "off: the kubelet evicts in its own order" if self._evict_below is None else self._hold

    def _on_event(self, event: Event, pod: Pod) -> None:
        info = PodInfo.from_object(event.object, pod)
        with self._condition:
            if event.new is None:
                self._pods.pop(info.pod.uid, None)
                if self._evict_below is not None:
                    self._deleted[info.pod.uid] = replace(info, running=False, terminating=True, grace_seconds=0)
            else:
                self._pods[info.pod.uid] = info
            before = event.held if event.new is None else event.old
            if before is None or evicted_for_memory(before) or not evicted_for_memory(event.object):
                return
            other = spared(info, self._pods.values())
            self._counts[EvictionKind("kubelet", other is None)] += 1
        if other is not None:
            message = f"the kubelet evicted {info} although {other} was running; see `pysedna qrm explain`"
            self._warn(info, "EvictedOutOfOrder", message)

    def _run(self) -> None:
        while True:
            problem, bug = "", None
            try:
                self._synchronize()
            except (QrmError, InformersError, OSError) as error:
                problem = str(error)
            except Exception as error:  # noqa: BLE001 - the thread must survive to notice when memory is low again
                problem, bug = f"{type(error).__name__}: {error}", error
            if problem and problem != self._problem:
                _log.warning("cannot evict: %s", problem, exc_info=bug)
            self._problem = problem
            with self._condition:
                if not self._stopping:
                    # An eviction request can fail on our side, for example by timing out, although the API server has
                    # evicted the pod. So wait longer after a failure. This gives the pod cache time to show the
                    # eviction, so that we do not evict a second pod needlessly.
                    self._clock.wait(self._condition, RETRY_SECONDS if problem else POLL_SECONDS)
                if self._stopping:
                    return

    def _synchronize(self) -> None:
        """Measure the memory, and evict at most one pod."""
        assert self._evict_below is not None
        complete = self._registration.has_synced() and not self._source.problem()
        pods = self._present()
        self._check_access()
        if not complete:
            return  # the pod cache might be outdated, and a missing pod could be the one that should be evicted
        if not any(info.priority_applies for info in pods):
            return
        memory = self._meter.node(pods)
        if self._evict_below > memory.capacity // 2:
            raise QrmError(
                f"--evict-below: {self._evict_below >> 20} MiB is more than half of the {memory.capacity >> 20} MiB "
                "that pods can use on this node"
            )
        hold = ""
        if memory.available < self._evict_below:
            choice = self._policy.choose(self._meter.pods(pods), self._clock.now())
            if isinstance(choice, Hold):
                hold = f"memory is low, but {choice.reason}"
            else:
                self._evict(choice, pods, memory.available)
                # `_hold` is the last logged reason for not evicting, and keeps that reason from being logged twice.
                # Return here so that `_hold` is not reset, or the same reason would be logged after every attempt.
                return
        if hold and hold != self._hold:
            _log.info("%s", hold)
        self._hold = hold

    def _present(self) -> list[PodInfo]:
        """Return the pods on the node. A force-deleted pod is included until its memory has been freed."""
        with self._condition:
            pods, deleted = list(self._pods.values()), dict(self._deleted)
        if not deleted:
            return pods
        measured = self._meter.pods([*pods, *deleted.values()])
        freed = {info.pod.uid for info in measured if info.pod.uid in deleted and not info.holds_memory}
        with self._condition:
            self._deleted = {uid: info for uid, info in self._deleted.items() if uid not in freed}
        return pods + [info for uid, info in deleted.items() if uid not in freed]

    def _check_access(self) -> None:
        """Raise QrmError if the agent lacks permission to evict pods, so that this is noticed before memory is low."""
        if not self._allowed:
            action = {"verb": "create", "resource": "pods", "subresource": "eviction"}
            reviews = self._client.resource("authorization.k8s.io/v1", "SelfSubjectAccessReview")
            review = reviews.create({"metadata": {}, "spec": {"resourceAttributes": action}}, timeout=_TIMEOUT_SECONDS)
            self._allowed = review["status"]["allowed"]
        if not self._allowed:
            raise QrmError("this account may not create pods/eviction: install the component deploy/qrm/eviction")

    def _evict(self, victim: PodInfo, pods: Collection[PodInfo], available: int) -> None:
        pod, now = victim.pod, self._clock.now()
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"namespace": pod.namespace, "name": pod.name},
            "deleteOptions": {
                "preconditions": {"uid": pod.uid},
                "gracePeriodSeconds": min(victim.grace_seconds, GRACE_SECONDS),
            },
        }
        try:
            self._client.resource(POD).create(eviction, subresource="eviction", timeout=_TIMEOUT_SECONDS)
        except NotFoundError, ConflictError:  # the pod is gone, or was replaced by a pod with the same name
            self._policy.rejected(victim, now)
        except ApiError as error:
            if self._policy.rejected(victim, now):
                self._warn(victim, "EvictionBlocked", f"memory is low, but {victim} cannot be evicted: {error.message}")
            if not isinstance(error, TooManyRequestsError):  # 429 means that a PodDisruptionBudget blocks the eviction
                raise
        else:
            self._policy.evicted(victim, pods, now)
            with self._condition:
                self._counts[EvictionKind("agent", True)] += 1
            message = f"evicted {victim}, the least important pod: the node had {available >> 20} MiB of memory left"
            self._warn(victim, "Evicted", message)

    def _warn(self, info: PodInfo, reason: str, message: str) -> None:
        _log.warning("pod %s: %s", info.pod, message)
        metadata = {"namespace": info.pod.namespace, "name": info.pod.name, "uid": info.pod.uid}
        self._record({"apiVersion": "v1", "kind": "Pod", "metadata": metadata}, "Warning", reason, message)
