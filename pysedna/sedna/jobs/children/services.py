"""The Service in front of a worker."""

from typing import Any

from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.job import Job

PORT_NAME = "tcp-0"  # EdgeMesh, the service mesh of KubeEdge, requires port names of the form `<protocol>-<suffix>`


def service(job: Job[Any], worker_type: str, port: int) -> dict[str, Any]:
    """Return the Service for the workers of one type. `spec.type` is not set, so that the user can change it."""
    selector = labels.selector(job, worker_type)
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": names.service_name(job.name, worker_type), "labels": selector},
        "spec": {
            "selector": selector,
            "ports": [{"name": PORT_NAME, "protocol": "TCP", "port": port, "targetPort": port}],
        },
    }
