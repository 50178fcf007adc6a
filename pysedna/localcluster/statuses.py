"""Compares and writes statuses. The API server drops most empty fields, so these do not count as a change."""

from collections.abc import Mapping
from typing import Any

from informers import Object
from informers.kinds import POD
from pysedna.controller import Context


def same_status(status: Any, other: Any) -> bool:
    """Whether two statuses differ only in empty fields, such as `readyReplicas: 0`."""
    return bool(_without_empty(status) == _without_empty(other))


def _without_empty(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: stated for name, content in value.items() if (stated := _without_empty(content))}
    return [_without_empty(item) for item in value] if isinstance(value, list) else value


def write_pod_status(context: Context, pod: Object, status: Mapping[str, Any]) -> None:
    """Replace the status of this version of a pod, if it differs. Raises ConflictError, NotFoundError."""
    if same_status(status, pod.to_dict().get("status") or {}):
        return
    metadata = {"resourceVersion": pod.resource_version, "uid": pod.uid}
    patch = {"metadata": metadata, "status": dict(status)}
    context.client.resource(POD).patch(pod.key, patch, subresource="status")
