"""The order in which the kubelet evicts pods when memory is low, and whether it agrees with the OOM priorities.

The rule is `rankMemoryPressure` in the kubelet's `pkg/kubelet/eviction`: first the pods that use more memory than they
request, then by PriorityClass, then by how much they exceed their request. Critical pods are never evicted.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Self

from informers.objects import parse_quantity
from qrm.ceilings import MIRROR_KEY
from qrm.pods import STATUS_KEYS, Pod
from qrm.qos import IGNORED

_CRITICAL = 2_000_000_000  # the value of system-cluster-critical
_EMPTY = 1 << 20  # a cgroup with only a pause container, or with no process, uses less


@dataclass(frozen=True, slots=True, kw_only=True)
class PodInfo:
    """A pod, with all that matters for its eviction."""

    pod: Pod
    used: int = 0
    """The working set of the pod's cgroup, in bytes."""
    request: int = 0
    """The bytes of memory that the node has granted."""
    class_value: int = 0
    """The value of its PriorityClass, `spec.priority`."""
    static: bool = False
    controller: str = ""
    """The UID of the object that replaces the pod when it is gone; "" if there is none."""
    grace_seconds: int = 30
    """The grace period that it has been deleted with, or else the one that it asks for."""
    running: bool = True
    """Whether the status names a running container."""
    terminating: bool = False
    """Whether it has been deleted, and is in its grace period."""
    ended: bool = False
    """Whether all containers have exited for good."""

    @classmethod
    def from_object(cls, obj: Mapping[str, Any], pod: Pod) -> Self:
        """Return the `PodInfo` for an API object, of which `pod` was made. `used` is 0."""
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
        """Return the pod as if it were running and used what it requests. Without a request, any use is too much."""
        return replace(self, running=True, used=self.request or 1)

    def __str__(self) -> str:
        return f"{self.pod} (priority {self.pod.priority})"

    @property
    def critical(self) -> bool:
        """Whether the kubelet never evicts the pod."""
        return self.static or self.class_value >= _CRITICAL

    @property
    def holds_memory(self) -> bool:
        """Whether the end of the pod would free memory.

        The status is not enough: it shows no running container during a `postStart` hook, and the files of a volume in
        memory outlast the containers.
        """
        return not self.ended and (self.running or self.used >= _EMPTY)

    @property
    def priority_applies(self) -> bool:
        """Whether the OOM priority counts for evictions: the pod holds memory, and is neither critical nor ignored."""
        return self.holds_memory and not self.critical and self.pod.priority != IGNORED


def kubelet_order(pods: Iterable[PodInfo]) -> list[PodInfo]:
    """Return the pods that the kubelet may evict, the next victim first."""
    return sorted(
        (info for info in pods if not info.critical),
        key=lambda info: (info.used <= info.request, info.class_value, info.request - info.used),
    )


def spared(victim: PodInfo, others: Iterable[PodInfo]) -> PodInfo | None:
    """Return the least important of `others` if it should be evicted before `victim`, otherwise None."""
    less_important = (info for info in others if info.priority_applies and info.pod.priority < victim.pod.priority)
    return min(less_important, key=lambda info: info.pod.priority, default=None)


def memory_request(obj: Mapping[str, Any]) -> int:
    """Return the bytes that the node has granted a pod, as the kubelet's `GetResourceRequestQuantity` counts them.

    A resize changes the spec even if the node refuses it. So the spec of a container counts only if its status has no
    resources and the spec has never changed.
    """
    spec, status = obj["spec"], obj.get("status") or {}
    statuses = {each["name"]: each for key in STATUS_KEYS for each in status.get(key) or ()}
    changed = obj["metadata"].get("generation", 0) > 1

    def memory_in(part: Mapping[str, Any]) -> int:
        requests = part.get("allocatedResources") or (part.get("resources") or {}).get("requests") or {}
        return parse_quantity(requests.get("memory", 0))

    def request_of(container: Mapping[str, Any]) -> int:
        granted = statuses.get(container.get("name"), {})
        return memory_in(granted if changed or granted.keys() & {"allocatedResources", "resources"} else container)

    sidecars = startup = 0
    for container in spec.get("initContainers") or ():
        startup = max(startup, sidecars + request_of(container))
        if container.get("restartPolicy") == "Always":
            sidecars += request_of(container)
    total = memory_in(spec) or max(startup, sidecars + sum(map(request_of, spec["containers"])))
    return total + parse_quantity((spec.get("overhead") or {}).get("memory", 0)) if total else 0


def evicted_for_memory(obj: Mapping[str, Any]) -> bool:
    """Return whether the status of a pod says that the kubelet has evicted it because the node was low on memory.

    The phase does not tell: a pod that exits cleanly on SIGTERM ends as `Succeeded`.
    """
    status = obj.get("status") or {}
    messages = (part.get("message") or "" for part in (status, *(status.get("conditions") or ())))
    return any(message.startswith("The node was low on resource: memory") for message in messages)
