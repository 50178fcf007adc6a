"""`PodInfo`: a `Pod`, together with the details that matter for its eviction."""

from collections.abc import Mapping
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
