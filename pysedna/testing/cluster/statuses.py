"""Writes the status of a pod and plans its next update, for simulated nodes and for nodes that run processes."""

from collections.abc import Mapping
from typing import Any

from informers import Object
from informers.kinds import POD
from pysedna.controller import Context, Result
from pysedna.testing.apiserver.workloads import same_status

_LONGEST_WAIT_SECONDS = 5.0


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


def requeue_at(due: float, now: float) -> Result:
    """Return a result that reconciles a pod again at `due` or earlier. Both arguments are Unix times in seconds.

    A test may set the wall clock back for a while, as `assert_converges` does. A delay that is computed meanwhile can
    be years too long, so a node never waits for more than a few seconds before it reads the clock again.
    """
    return Result(requeue_after=min(max(0.0, due - now), _LONGEST_WAIT_SECONDS))
