"""The order in which the kubelet evicts pods when memory is low, and whether it agrees with the OOM priorities.

The rule is `rankMemoryPressure` in the kubelet's `pkg/kubelet/eviction`. Pods that use more memory than they request
are evicted first. Ties are broken by PriorityClass, and then by how far a pod's memory use exceeds its request.
Critical pods are never evicted.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Self

from qrm.ceilings import MIRROR_KEY
from qrm.memory_requests import memory_request
from qrm.pods import Pod
from qrm.qos import IGNORED

_CRITICAL = 2_000_000_000  # the value of system-cluster-critical
_EMPTY = 1 << 20  # bytes; a pod's cgroup that uses less than this contains at most the pause container


@dataclass(frozen=True, slots=True, kw_only=True)
class PodInfo:
    """A pod, together with the details that matter for its eviction."""

    pod: Pod
    used: int = 0
    """The working set of the pod's cgroup, in bytes."""
    request: int = 0
    """The memory request that the node has granted to the pod, in bytes."""
    class_value: int = 0
    """The value of the pod's PriorityClass, `spec.priority`."""
    static: bool = False
    controller: str = ""
    """The UID of the controller that would replace the pod after an eviction; "" if the pod has no controller."""
    grace_seconds: int = 30
    """The pod's `terminationGracePeriodSeconds`. For a terminating pod, this is the grace period of its deletion."""
    running: bool = True
    """Whether the pod's status lists a running container."""
    terminating: bool = False
    """Whether the pod has been deleted, and is in its grace period."""
    ended: bool = False
    """Whether all containers have exited and will not be restarted."""

    @classmethod
    def from_object(cls, obj: Mapping[str, Any], pod: Pod) -> Self:
        """Return the `PodInfo` for the API object `obj`, with `used` set to 0. `pod` is the `Pod` made from `obj`."""
        metadata, spec = obj["metadata"], obj["spec"]
        controller: Mapping[str, Any] = next(
            (owner for owner in metadata.get("ownerReferences") or () if owner.get("controller")), {}
        )
        return cls(
            pod=pod,
            request=memory_request(obj),
            class_value=spec.get("priority") or 0,
            static=MIRROR_KEY in pod.annotations,
            controller=controller.get("uid", ""),
            grace_seconds=metadata.get("deletionGracePeriodSeconds", spec.get("terminationGracePeriodSeconds", 30)),
            running=bool(pod.containers),
            terminating=bool(metadata.get("deletionTimestamp")),
            ended=(obj.get("status") or {}).get("phase") in ("Succeeded", "Failed"),
        )

    def estimated(self) -> Self:
        """Return a copy that describes the pod as running and as using exactly the memory that it requests.

        A pod without a memory request is assumed to use one byte. A real pod always uses some memory, so it exceeds a
        request of 0, and the kubelet evicts it earlier for that reason. One byte gives the copy the same effect.
        """
        return replace(self, running=True, used=self.request or 1)

    def __str__(self) -> str:
        return f"{self.pod} (priority {self.pod.priority})"

    @property
    def critical(self) -> bool:
        """Whether the pod is static or has a system priority class. The kubelet never evicts such pods."""
        return self.static or self.class_value >= _CRITICAL

    @property
    def holds_memory(self) -> bool:
        """Whether terminating the pod would free memory.

        The pod's status alone cannot answer this. The status shows no running container during a `postStart` hook, and
        the files in a memory-backed volume remain after the containers have exited.
        """
        return not self.ended and (self.running or self.used >= _EMPTY)

    @property
    def priority_applies(self) -> bool:
        """Whether the pod's OOM priority is taken into account for evictions.

        This is true if terminating the pod would free memory, the pod is not critical, and the pod has not opted out of
        OOM priorities by asking for the priority `IGNORED`.
        """
        return self.holds_memory and not self.critical and self.pod.priority != IGNORED


def kubelet_order(pods: Iterable[PodInfo]) -> list[PodInfo]:
    """Return the pods that the kubelet may evict, in the order in which it would evict them."""
    return sorted(
        (info for info in pods if not info.critical),
        key=lambda info: (info.used <= info.request, info.class_value, info.request - info.used),
    )


def spared(victim: PodInfo, others: Iterable[PodInfo]) -> PodInfo | None:
    """Return the least important pod in `others` that should be evicted before `victim`, or None if there is none."""
    less_important = (info for info in others if info.priority_applies and info.pod.priority < victim.pod.priority)
    return min(less_important, key=lambda info: info.pod.priority, default=None)


def evicted_for_memory(obj: Mapping[str, Any]) -> bool:
    """Return whether the status of a pod says that the kubelet has evicted it because the node was low on memory.

    The phase does not show an eviction reliably, because an evicted pod that exits cleanly on SIGTERM is `Succeeded`.
    """
    status = obj.get("status") or {}
    messages = (part.get("message") or "" for part in (status, *(status.get("conditions") or ())))
    return any(message.startswith("The node was low on resource: memory") for message in messages)
