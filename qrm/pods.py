"""`Pod`: what this package knows about a pod on the node."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from qrm.ceilings import DEFAULT_CEILINGS, MIRROR_KEY, Ceilings
from qrm.qos import LAST, priority_of

STATUS_KEYS = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")
"""The fields of a pod's status that list its containers."""

_SYSTEM_CLASSES = ("system-cluster-critical", "system-node-critical")


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod on this node."""

    namespace: str
    name: str
    uid: str
    annotations: Mapping[str, str] = field(default_factory=dict)
    containers: Mapping[str, str] = field(default_factory=dict)
    """The running containers, including init, sidecar and ephemeral containers, as {name: container ID}.

    The IDs do not have the runtime's prefix, such as `containerd://`.
    """
    node_critical: bool = False
    """Whether the pod's priority class is `system-node-critical`."""
    critical: bool = False
    """Whether the pod is static or has a system priority class."""
    ceiling: int = LAST
    """The highest priority that the pod may have."""
    starting: bool = False
    """Whether a container may start at any moment, because the pod is pending or a container awaits a restart."""
    guaranteed: bool = False
    """Whether the kubelet protects the pod from the OOM killer, because the pod is Guaranteed or node-critical."""
    priority: int = field(init=False)
    """The OOM priority that the pod gets on the node. It is derived from the other fields."""
    automatic: bool = field(init=False)
    """Whether no annotation has asked for `priority`; see `qrm.oom.automatic`."""
    problem: str = field(init=False)
    """The reason why `priority` differs from what the pod asks for; "" if it does not differ."""

    def __post_init__(self) -> None:
        assigned = priority_of(
            self.annotations, ceiling=self.ceiling, critical=self.critical, node_critical=self.node_critical
        )
        object.__setattr__(self, "priority", assigned.priority)
        object.__setattr__(self, "automatic", assigned.automatic)
        object.__setattr__(self, "problem", assigned.problem)

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    @classmethod
    def from_object(cls, pod: Mapping[str, Any], ceilings: Ceilings = DEFAULT_CEILINGS) -> Self:
        """Return the `Pod` for an API object.

        :param pod: a v1 Pod as JSON; its status has the IDs of the containers
        :param ceilings: the highest priority in each namespace
        """
        metadata, status = pod["metadata"], pod.get("status") or {}
        statuses = [container for key in STATUS_KEYS for container in status.get(key) or ()]
        waiting = any("waiting" in (container.get("state") or {}) for container in statuses)
        running = {
            container["name"]: container["containerID"].rpartition("://")[2]
            for container in statuses
            if container.get("containerID") and "running" in (container.get("state") or {})
        }
        namespace, annotations = metadata.get("namespace", ""), metadata.get("annotations") or {}
        priority_class = (pod.get("spec") or {}).get("priorityClassName")
        return cls(
            namespace=namespace,
            name=metadata["name"],
            uid=metadata["uid"],
            annotations=annotations,
            containers=running,
            node_critical=priority_class == "system-node-critical",
            critical=priority_class in _SYSTEM_CLASSES or MIRROR_KEY in annotations,
            ceiling=ceilings.for_pod(namespace, annotations),
            starting=status.get("phase") == "Pending" or (status.get("phase") == "Running" and waiting),
            # A status that was written by hand might lack the QoS class. Assume the class that needs the most care.
            guaranteed=status.get("qosClass", "Guaranteed") == "Guaranteed" or priority_class == "system-node-critical",
        )
