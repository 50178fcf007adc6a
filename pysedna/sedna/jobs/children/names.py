"""The names of children. A name follows from the job's name, the worker's type and its index.

So a worker cannot exist twice, even if two managers act at once: the API server answers AlreadyExists. The prefixes are
those of upstream (`<job>-<worker type>-`, `<service>-deployment-<worker type>`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from pysedna.sedna.jobs.children.problems import INVALID_NAME, NAME_TOO_LONG, Problem

LABEL_LIMIT = 63  # of a label value, and of the name of a Service
_SERVICE = re.compile(r"[a-z]([-a-z0-9]*[a-z0-9])?")


def pod_name(job: str, worker_type: str, index: int, attempt: int = 0) -> str:
    """The pod of one worker of a job. `attempt` counts the pods of this worker that have failed."""
    return f"{job}-{worker_type}-{index}" + (f"-{attempt}" if attempt else "")


def attempt_of(pod: str, first: str) -> int:
    """The attempt in the name of a pod. `first` is the name of the first pod of the same worker."""
    attempt = pod.removeprefix(f"{first}-")
    return int(attempt) if attempt.isdecimal() else 0


def deployment_name(service: str, worker_type: str, index: int | None = None) -> str:
    """The Deployment of one worker of a service.

    Upstream has bare pods for workers with an index. Their Deployments are named so that the names of the pods begin as
    there.
    """
    return f"{service}-deployment-{worker_type}" if index is None else f"{service}-{worker_type}-{index}"


def autoscaler_name(deployment: str) -> str:
    """The HorizontalPodAutoscaler of a Deployment."""
    return f"hpa-{deployment}"


def service_name(job: str, worker_type: str) -> str:
    """The Service in front of a worker."""
    return f"{job}-{worker_type}"


def service_host(name: str, namespace: str) -> str:
    """The host name of a Service, without the cluster domain, so that EdgeMesh resolves it too."""
    return f"{name}.{namespace}"


def service_address(job: str, namespace: str, worker_type: str, port: int) -> str:
    """Host and port of the Service in front of a worker."""
    return f"{service_host(service_name(job, worker_type), namespace)}:{port}"


def app_label(service: str, worker_type: str) -> str:
    """The value of the label `app.sedna.io` on a Deployment. Upstream capitalizes two of the worker types."""
    return f"{service}-{worker_type.capitalize() if worker_type in ('cloud', 'edge') else worker_type}-svc"


def worker_name(prefix: str, job: str, index: int | None = None) -> str:
    """The variable WORKER_NAME. A replacement has the name of the worker that it replaces."""
    return f"{prefix}-{job}" if index is None else f"{prefix}-{job}-{index}"


def check_names(job: str, *, services: Iterable[str], labels: Iterable[str]) -> Problem | None:
    """The problem of a job's name from which Kubernetes accepts no names of Services or label values.

    `services` and `labels` are such names and values; each contains the name of the job.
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
