"""Writes the status of a pod, both for simulated nodes and for nodes that run pods as processes."""

from collections.abc import Mapping
from typing import Any

from informers import Object
from informers.kinds import POD
from pysedna.controller import Context
from pysedna.testing.apiserver.workloads import same_status


def write_pod_status(context: Context, pod: Object, status: Mapping[str, Any]) -> None:
    """Write a pod's status if it differs from the current status.

    :raises ConflictError: if the pod has changed since `pod` was read.
    :raises NotFoundError: if the pod no longer exists.
    """
    if same_status(status, pod.to_dict().get("status") or {}):
        return
    metadata = {"resourceVersion": pod.resource_version, "uid": pod.uid}
    patch = {"metadata": metadata, "status": dict(status)}
    context.client.resource(POD).patch(pod.key, patch, subresource="status")
