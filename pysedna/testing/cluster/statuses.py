"""Writes the status of a pod, for both types of nodes."""

from collections.abc import Mapping
from typing import Any

from informers import Object
from informers.kinds import POD
from pysedna.controller import Context
from pysedna.testing.apiserver.workloads import same_status


def write_pod_status(context: Context, pod: Object, status: Mapping[str, Any]) -> None:
    """Replace the status of this version of a pod, if it differs. Raises ConflictError, NotFoundError."""
    if same_status(status, pod.to_dict().get("status") or {}):
        return
    metadata = {"resourceVersion": pod.resource_version, "uid": pod.uid}
    patch = {"metadata": metadata, "status": dict(status)}
    context.client.resource(POD).patch(pod.key, patch, subresource="status")
