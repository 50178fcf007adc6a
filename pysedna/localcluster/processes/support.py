"""What process nodes cannot do for a container. Pure functions."""

from __future__ import annotations

from informers.objects.views import JsonView
from pysedna.localcluster.processes.probes import LIVENESS, READINESS, STARTUP
from pysedna.localcluster.processes.refusal import Refusal


def check(pod: JsonView, container: JsonView, *, uid: int) -> None:
    """Raise Refusal if a container asks for more than a process of the user `uid` can have."""
    context = {**(pod["spec"].get("securityContext") or {}), **(container.get("securityContext") or {})}
    user = context.get("runAsUser")
    if user not in (None, uid):
        raise Refusal(f"runAsUser {user}: process nodes run everything as the user of the cluster, {uid}")
    if context.get("runAsNonRoot") and uid == 0:
        raise Refusal("runAsNonRoot: process nodes run everything as the user of the cluster, and that is root")
    if context.get("privileged"):
        raise Refusal("process nodes do not support privileged containers")
    if context.get("readOnlyRootFilesystem"):
        raise Refusal("process nodes do not support readOnlyRootFilesystem")
    if added := (context.get("capabilities") or {}).get("add"):
        raise Refusal(f"process nodes cannot add capabilities, got {', '.join(added)}")
    for kind in (STARTUP, READINESS, LIVENESS):
        if "grpc" in (container.get(kind) or {}):
            raise Refusal(f"{kind}: process nodes do not support grpc, use exec, httpGet or tcpSocket")
