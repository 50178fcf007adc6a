"""Finds the edge nodes of a job, whose local controllers have to know it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import Observed


def edge_nodes(job: Job[Any], workloads: Iterable[Workload], observed: Observed) -> Sequence[str]:
    """The nodes of the workers at the edge: those that the templates name, or else those that the pods are bound to."""
    nodes: dict[str, None] = {}
    for workload in workloads:
        if not workload.worker.at_edge:
            continue
        named = workload.template["spec"].get("nodeName")
        if named:
            nodes[named] = None
            continue
        for pod in observed.pods_of(workload, job):
            bound = (pod.get("spec") or {}).get("nodeName")
            if bound and labels.spec_hash_of(pod, job.kind) in (workload.spec_hash, ""):  # "": adopted Deployment
                nodes[bound] = None
    return list(nodes)
