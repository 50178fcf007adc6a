"""Report the pods whose annotations do not give a valid OOM priority."""

from collections.abc import Collection

from qrm.pods import Pod
from qrm.reports.events import Record, warn


class InvalidAnnotations:
    """Records an Event for each change that makes the annotations of a pod invalid.

    Only one thread may call `update`. Any thread may read `count`.
    """

    def __init__(self, record: Record) -> None:
        self._record = record
        self._problems: dict[str, str] = {}  # by the uid of the pod

    @property
    def count(self) -> int:
        """How many pods have invalid annotations."""
        return len(self._problems)

    def update(self, pods: Collection[Pod]) -> None:
        """Report the pods whose annotations have become invalid. `pods` are all pods on the node."""
        known, self._problems = self._problems, {pod.uid: pod.problem for pod in pods if pod.problem}
        for pod in pods:
            if pod.problem and pod.problem != known.get(pod.uid):
                warn(self._record, pod, "InvalidOOMPriority", f"{pod.problem}; using {pod.priority}")
