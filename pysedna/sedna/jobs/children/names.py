"""The names of children. Each name is derived from the job's name, the worker's type and the worker's index.

Because the names are deterministic, a worker cannot be created twice, even if two managers act at once: the API server
answers the second request with AlreadyExists. The prefixes are the same as in upstream Sedna (`<job>-<worker type>-`,
`<service>-deployment-<worker type>`).
"""

import re
from collections.abc import Iterable

from pysedna.sedna.jobs.children.problems import INVALID_NAME, NAME_TOO_LONG, Problem

LABEL_LIMIT = 63  # the maximum length of a label value and of a Service name
_SERVICE = re.compile(r"[a-z]([-a-z0-9]*[a-z0-9])?")


def pod_name(job: str, worker_type: str, index: int, attempt: int = 0) -> str:
    """Return the name of a worker's pod. `attempt` counts the worker's earlier pods that still hold their names."""
    return f"{job}-{worker_type}-{index}" + (f"-{attempt}" if attempt else "")


def attempt_of(pod: str, first: str) -> int:
    """Return the attempt number in the name of a pod. `first` is the name of the first pod of the same worker."""
    attempt = pod.removeprefix(f"{first}-")
    return int(attempt) if attempt.isdecimal() else 0


def deployment_name(service: str, worker_type: str, index: int | None = None) -> str:
    """Return the name of the Deployment that runs one worker of a service.

    A worker has an index if there can be several workers of its type. Upstream Sedna runs such workers as pods without
    a Deployment, and such pods do not come back after the loss of a node. We use Deployments, and choose their names so
    that each pod's name starts with the prefix that upstream Sedna would use.
    """
    return f"{service}-deployment-{worker_type}" if index is None else f"{service}-{worker_type}-{index}"


def autoscaler_name(deployment: str) -> str:
    """Return the name of the HorizontalPodAutoscaler of a Deployment."""
    return f"hpa-{deployment}"


def service_name(job: str, worker_type: str) -> str:
    """Return the name of the Service in front of a worker."""
    return f"{job}-{worker_type}"


def service_host(name: str, namespace: str) -> str:
    """Return the host name of a Service.

    The cluster domain is omitted, so that EdgeMesh (the service mesh of KubeEdge) can resolve the name too.
    """
    return f"{name}.{namespace}"


def service_address(job: str, namespace: str, worker_type: str, port: int) -> str:
    """Return the `host:port` of the Service in front of a worker."""
    return f"{service_host(service_name(job, worker_type), namespace)}:{port}"


def app_label(service: str, worker_type: str) -> str:
    """Return the value of a Deployment's label `app.sedna.io`. As in Sedna, "cloud" and "edge" are capitalized."""
    return f"{service}-{worker_type.capitalize() if worker_type in ('cloud', 'edge') else worker_type}-svc"


def worker_name(prefix: str, job: str, index: int | None = None) -> str:
    """Return the value of the variable WORKER_NAME. The value stays the same when the worker is replaced."""
    return f"{prefix}-{job}" if index is None else f"{prefix}-{job}-{index}"


def check_names(job: str, *, services: Iterable[str], labels: Iterable[str]) -> Problem | None:
    """Return a problem if the job's name would lead to an invalid Service name or label value.

    `services` and `labels` are the Service names and label values to check. Each of them contains the name of the job.
    """
    for what, values in (("Service name", services), ("label value", labels)):
        for value in values:
            if len(value) > LABEL_LIMIT:
                most = LABEL_LIMIT - (len(value) - len(job))
                return Problem(
                    NAME_TOO_LONG,
                    f"metadata.name: must be no more than {most} characters, got {len(job)} "
                    f"(the {what} {value!r} would exceed {LABEL_LIMIT})",
                )
    for value in services:
        if not _SERVICE.fullmatch(value):
            return Problem(
                INVALID_NAME,
                f"metadata.name: must start with a lower-case letter and contain only lower-case letters, digits "
                f"and '-', got {job!r} (it is part of the Service name {value!r})",
            )
    return None
