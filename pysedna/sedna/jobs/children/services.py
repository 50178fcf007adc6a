"""The Service in front of a worker."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from informers import Object
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.job import Job

PORT_NAME = "tcp-0"  # EdgeMesh needs `<protocol>-<suffix>`


def service(job: Job[Any], worker_type: str, port: int) -> dict[str, Any]:
    """The Service of the workers of one type."""
    selector = labels.selector(job, worker_type)
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": labels.metadata(job, names.service_name(job.name, worker_type), selector),
        "spec": {
            "type": "ClusterIP",
            "selector": selector,
            "ports": [{"name": PORT_NAME, "protocol": "TCP", "port": port, "targetPort": port}],
        },
    }


def repair(live: Object, desired: Mapping[str, Any]) -> dict[str, Any] | None:
    """The merge patch that makes a Service select its workers again; None if it does.

    Only the selector and the ports are compared. Other fields belong to the cluster and to the user.
    """
    spec, wanted = live.get("spec") or {}, desired["spec"]
    patch: dict[str, Any] = {}
    selector = spec.get("selector") or {}
    if selector != wanted["selector"]:
        patch["selector"] = {**dict.fromkeys(selector), **wanted["selector"]}
    if not _same_ports(spec.get("ports") or (), wanted["ports"]):
        patch["ports"] = wanted["ports"]
    return {"metadata": {"resourceVersion": live.resource_version}, "spec": patch} if patch else None


def _same_ports(live: Any, wanted: list[dict[str, Any]]) -> bool:
    return len(live) == len(wanted) and all(
        all(have.get(name) == value for name, value in want.items()) for have, want in zip(live, wanted, strict=True)
    )
