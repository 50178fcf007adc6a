"""Writes the status of a pod, as a kubelet does."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from informers.kinds import POD
from pysedna.localcluster.statuses import same_status

if TYPE_CHECKING:
    from informers import Object
    from pysedna.controller import Context


def write(context: Context, pod: Object, status: Mapping[str, Any]) -> None:
    """Replace the status of this version of a pod, if it differs. Raises ConflictError, NotFoundError."""
    if same_status(status, pod.to_dict().get("status") or {}):
        return
    metadata = {"resourceVersion": pod.resource_version, "uid": pod.uid}
    patch = {"metadata": metadata, "status": dict(status)}
    context.client.resource(POD).patch(pod.key, patch, subresource="status")
