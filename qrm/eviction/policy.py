"""`EvictionPolicy`: which pod the agent evicts when memory is low, and when it must not evict any. It does no I/O.

Only one pod is ever a candidate: the kubelet's first choice among those with the lowest priority. If it cannot be
evicted, the agent evicts nothing, and the kubelet protects the node as it would without the agent. Tenants can create
every obstacle to an eviction, so passing over a pod would let them choose another victim.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Collection
from dataclasses import dataclass

from qrm.eviction.ranking import PodInfo, kubelet_order
from qrm.qos import IGNORED

GRACE_SECONDS = 10
"""The longest grace period of an evicted pod, which may go on allocating. The kubelet would give it next to none."""

WINDOW_SECONDS = 300.0
"""How long an eviction is remembered. The kubelet reports memory pressure for as long after it has ended."""

MAX_EVICTIONS = 5
"""The most evictions within `WINDOW_SECONDS`."""

RETRY_SECONDS = 10.0
"""The time before a refused eviction is tried again."""


@dataclass(frozen=True, slots=True)
class Hold:
    """The decision to evict nothing for now."""

    reason: str


@dataclass(frozen=True, slots=True)
class _Eviction:
    at: float
    controller: tuple[str, str]
    """The namespace and the UID. Any pod can claim any UID as that of its controller."""
    present: frozenset[str]
    """The UIDs of the pods that were on the node. Any other pod of the same controller is a replacement."""


class EvictionPolicy:
    """Chooses victims, and remembers recent evictions. Not thread-safe.

    Each method takes `pods`, which are all pods on the node, or `now`, the seconds of a monotonic clock.
    """

    def __init__(self) -> None:
        self._evictions: deque[_Eviction] = deque(maxlen=MAX_EVICTIONS)
        self._last_victim = ""
        self._refused_at: dict[str, float] = {}

    def choose(self, pods: Collection[PodInfo], now: float) -> PodInfo | Hold:
        """Return the pod to evict, given that memory is low. Among equal priorities, the kubelet's order decides."""
        self._forget(pods, now)
        for info in pods:
            if info.pod.uid == self._last_victim and not info.ended:
                return Hold(f"waiting for {info} to end")
        if len(self._evictions) == MAX_EVICTIONS:
            return Hold(f"{MAX_EVICTIONS} pods were evicted within {WINDOW_SECONDS:.0f} s")
        order = [info for info in kubelet_order(pods) if info.priority_applies]
        critical = [info for info in pods if info.critical and info.holds_memory and info.pod.priority != IGNORED]
        first = min(order + critical, key=lambda info: info.pod.priority, default=None)
        if first is None or not any(info.pod.priority > first.pod.priority for info in order):
            return Hold("no pod can be evicted in favor of a more important one")
        obstacle = self._obstacle(first, now)
        return Hold(f"{first} {obstacle}") if obstacle else first

    def evicted(self, victim: PodInfo, pods: Collection[PodInfo], now: float) -> None:
        """Remember that the API server has accepted the eviction of `victim`."""
        self._last_victim = victim.pod.uid
        present = frozenset(info.pod.uid for info in pods)
        self._evictions.append(_Eviction(now, (victim.pod.namespace, victim.controller), present))

    def refused(self, victim: PodInfo, now: float) -> bool:
        """Remember that the eviction of `victim` has failed, and return whether that was the first time."""
        first = victim.pod.uid not in self._refused_at
        self._refused_at[victim.pod.uid] = now
        return first

    def _forget(self, pods: Collection[PodInfo], now: float) -> None:
        while self._evictions and now - self._evictions[0].at >= WINDOW_SECONDS:
            self._evictions.popleft()
        present = {info.pod.uid for info in pods}
        self._refused_at = {uid: at for uid, at in self._refused_at.items() if uid in present}

    def _obstacle(self, info: PodInfo, now: float) -> str:
        """Return why a pod cannot be evicted now; "" if it can."""
        if info.critical:
            return "is critical or static"
        if info.terminating and info.grace_seconds <= GRACE_SECONDS:  # an eviction shortens a longer grace period
            return "is already terminating"
        if now - self._refused_at.get(info.pod.uid, -math.inf) < RETRY_SECONDS:
            return "could not be evicted"
        if info.controller and any(
            eviction.controller == (info.pod.namespace, info.controller) and info.pod.uid not in eviction.present
            for eviction in self._evictions
        ):
            return f"replaces a pod that was evicted less than {WINDOW_SECONDS:.0f} s ago"
        return ""
