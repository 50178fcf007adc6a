"""Report a problem of a pod in an Event and in the log."""

import logging
from collections.abc import Callable, Mapping
from typing import Any, Literal

from qrm.pods import Pod

_log = logging.getLogger(__name__)

type Record = Callable[[Mapping[str, Any], Literal["Warning"], str, str], None]
"""Records an Event: `record(pod, "Warning", "Reason", "message")`. Must not block."""


def warn(record: Record, pod: Pod, reason: str, message: str) -> None:
    """Log a warning about `pod`, and record it as an Event."""
    _log.warning("pod %s: %s", pod, message)
    metadata = {"namespace": pod.namespace, "name": pod.name, "uid": pod.uid}
    record({"apiVersion": "v1", "kind": "Pod", "metadata": metadata}, "Warning", reason, message)
