"""`Pod`: what this package knows about a pod on the node."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from qrm.qos import priority_of

__all__ = ["Pod"]

_STATUSES = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod on this node."""

    namespace: str
    name: str
    uid: str
    annotations: Mapping[str, str] = field(default_factory=dict)
    containers: Mapping[str, str] = field(default_factory=dict)
    """The running containers, also init, sidecar and ephemeral ones: {name: ID without the runtime's prefix}."""
    node_critical: bool = False
    """Whether its priority class is `system-node-critical`."""
    priority: int = field(init=False)
    """The OOM priority that the pod gets on the node. It is derived from the other fields."""
    problem: str = field(init=False)
    """Why `priority` is not what the annotations ask for; "" if it is."""

    def __post_init__(self) -> None:
        priority, problem = priority_of(self.annotations, node_critical=self.node_critical)
        object.__setattr__(self, "priority", priority)
        object.__setattr__(self, "problem", problem)

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    @classmethod
    def from_object(cls, pod: Mapping[str, Any]) -> Self:
        """Return the `Pod` for an API object.

        :param pod: a v1 Pod as JSON; its status has the IDs of the containers
        """
        metadata, status = pod["metadata"], pod.get("status") or {}
        running = {
            container["name"]: container["containerID"].rpartition("://")[2]
            for key in _STATUSES
            for container in status.get(key) or ()
            if container.get("containerID") and "running" in (container.get("state") or {})
        }
        return cls(
            namespace=metadata.get("namespace", ""),
            name=metadata["name"],
            uid=metadata["uid"],
            annotations=metadata.get("annotations") or {},
            containers=running,
            node_critical=(pod.get("spec") or {}).get("priorityClassName") == "system-node-critical",
        )
