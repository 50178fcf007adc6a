"""The HorizontalPodAutoscaler of a service's worker."""

from __future__ import annotations

from typing import Any

import msgspec

from pysedna.sedna.api import HorizontalPodAutoscaling
from pysedna.sedna.jobs.children import labels, names, problems
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.spec_hash import spec_hash


def check(worker_type: str, scaling: HorizontalPodAutoscaling | None) -> Problem | None:
    """The problem of limits that contradict each other."""
    if scaling is None or scaling.min_replicas is None or scaling.min_replicas <= scaling.max_replicas:
        return None
    return Problem(
        problems.INVALID_SPEC,
        f"hpa of the {worker_type} worker: minReplicas ({scaling.min_replicas}) must be less than or equal to "
        f"maxReplicas ({scaling.max_replicas})",
    )


def autoscaler(job: Job[Any], worker_type: str, deployment: str, scaling: HorizontalPodAutoscaling) -> dict[str, Any]:
    """The autoscaler of the Deployment of one worker."""
    limits = msgspec.to_builtins(scaling)
    own_labels = {**labels.selector(job, worker_type), labels.hash_label(job.kind): spec_hash(limits)}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": labels.metadata(job, names.autoscaler_name(deployment), own_labels),
        "spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment}, **limits},
    }
