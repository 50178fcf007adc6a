"""`EvictionPolicy`: decides which pod the agent evicts when memory is low, and when it must wait. It does no I/O.

At any time, only one pod is a candidate for eviction. Among the pods with the lowest priority, the candidate is the pod
that the kubelet would evict first. If this candidate cannot be evicted, the agent evicts nothing, and the kubelet
protects the node as usual. The agent does not move on to the next pod, because tenants can block the eviction of their
own pods, for example with a PodDisruptionBudget. Moving on would let a tenant redirect the eviction to another pod.
"""

import math
from collections import deque
from collections.abc import Collection
from dataclasses import dataclass

from qrm.eviction.ranking import kubelet_order
from qrm.pod_info import PodInfo
from qrm.qos import IGNORED

GRACE_SECONDS = 10
"""The longest grace period that the agent gives an evicted pod.

The period is short because the pod might keep allocating memory while it shuts down. For comparison, the kubelet gives
an evicted pod almost no grace period.
"""

WINDOW_SECONDS = 300.0
"""How many seconds an eviction is remembered. The kubelet takes equally long to clear the MemoryPressure condition."""

MAX_EVICTIONS = 5
"""The maximum number of evictions within `WINDOW_SECONDS`."""

RETRY_SECONDS = 10.0
"""The seconds to wait before a rejected eviction is tried again."""


@dataclass(frozen=True, slots=True)
class Hold:
    """The decision to evict nothing for now."""

    reason: str


@dataclass(frozen=True, slots=True)
class _Eviction:
    at: float
    controller: tuple[str, str]
    """The controller of the evicted pod, such as its ReplicaSet, as (namespace, UID).

    The namespace is included because a pod in another namespace could copy the UID into its own owner reference, and
    so pose as the replacement of the evicted pod.
    """
    present: frozenset[str]
    """The UIDs of the pods that were on the node at the time of the eviction.

    The set tells replacements from older pods. A pod replaces the evicted pod if it has the same controller, and its
    UID is not in this set.
    """


class EvictionPolicy:
    """Chooses the pods to evict, and remembers recent evictions. Not thread-safe.

    In all methods, `pods` must be all pods on the node, and `now` is the time of a monotonic clock in seconds.
    """

    def __init__(self) -> None:
        self._evictions: deque[_Eviction] = deque(maxlen=MAX_EVICTIONS)
        self._last_victim = ""
        self._rejected_at: dict[str, float] = {}

    def choose(self, pods: Collection[PodInfo], now: float) -> PodInfo | Hold:
        """Return the pod to evict, or a `Hold` if no pod should be evicted now. Call this method when memory is low.

        If several pods have the lowest priority, the pod that the kubelet would evict first is chosen.
        """
        self._forget(pods, now)
        for info in pods:
            if info.pod.uid == self._last_victim and not info.ended:
                return Hold(f"waiting for {info} to end")
        if len(self._evictions) == MAX_EVICTIONS:
            return Hold(f"{MAX_EVICTIONS} pods were evicted within {WINDOW_SECONDS:.0f} s")
        order = [info for info in kubelet_order(pods) if info.priority_applies]
        critical = [info for info in pods if info.critical and info.holds_memory]
        first = min(order + critical, key=_rank, default=None)
        if first is None or not any(_rank(info) > _rank(first) for info in order):
            return Hold("no pod can be evicted in favor of a more important one")
        obstacle = self._obstacle(first, now)
        return Hold(f"{first} {obstacle}") if obstacle else first

    def evicted(self, victim: PodInfo, pods: Collection[PodInfo], now: float) -> None:
        """Remember that the API server has accepted the eviction of `victim`."""
        self._last_victim = victim.pod.uid
        present = frozenset(info.pod.uid for info in pods)
        self._evictions.append(_Eviction(now, (victim.pod.namespace, victim.controller), present))

    def rejected(self, victim: PodInfo, now: float) -> bool:
        """Remember that the eviction of `victim` has failed. Return whether this is the first failure for that pod."""
        first = victim.pod.uid not in self._rejected_at
        self._rejected_at[victim.pod.uid] = now
        return first

    def _forget(self, pods: Collection[PodInfo], now: float) -> None:
        while self._evictions and now - self._evictions[0].at >= WINDOW_SECONDS:
            self._evictions.popleft()
        present = {info.pod.uid for info in pods}
        self._rejected_at = {uid: at for uid, at in self._rejected_at.items() if uid in present}

    def _obstacle(self, info: PodInfo, now: float) -> str:
        """Return the reason why a pod cannot be evicted now, or "" if it can be evicted."""
        if info.critical:
            return "is critical or static"
        # A pod that is already terminating is still worth evicting if its grace period exceeds GRACE_SECONDS, because
        # the eviction shortens the grace period.
        if info.terminating and info.grace_seconds <= GRACE_SECONDS:
            return "is already terminating"
        if now - self._rejected_at.get(info.pod.uid, -math.inf) < RETRY_SECONDS:
            return "could not be evicted"
        if info.controller and any(
            eviction.controller == (info.pod.namespace, info.controller) and info.pod.uid not in eviction.present
            for eviction in self._evictions
        ):
            return f"replaces a pod that was evicted less than {WINDOW_SECONDS:.0f} s ago"
        return ""


def _rank(info: PodInfo) -> int:
    """Return how important a pod is when the candidate is chosen.

    Any tenant may use the class `system-node-critical`, with which a pod has no priority. Such a pod counts with its
    ceiling, so that no more important pod is evicted to make room for it.
    """
    return info.pod.ceiling if info.pod.priority == IGNORED else info.pod.priority
