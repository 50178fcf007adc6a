"""`JobRows`: the jobs of a snapshot. It takes half a millisecond to describe one, so descriptions are used again."""

from __future__ import annotations

from informers import Object
from pysedna.sedna.status.observe import Warnings, job_of
from pysedna.sedna.status.snapshot import Job

Pairs = list[tuple[Object, list[Object]]]
"""Jobs, each with the pods whose labels have its name."""


class JobRows:
    """Remembers the rows of the last call. Not thread-safe."""

    def __init__(self) -> None:
        self._rows: dict[str, tuple[tuple[str, ...], Job]] = {}

    def update(self, pairs: Pairs, warnings: Warnings, now: float) -> tuple[Job, ...]:
        """The jobs by kind, namespace and name."""
        rows = {}
        for job, pods in pairs:
            versions = (job.resource_version, *(f"{pod.uid} {pod.resource_version}" for pod in pods))
            old = self._rows.get(job.uid)
            is_true = old is not None and old[0] == versions and _is_settled(old[1])
            rows[job.uid] = old if old is not None and is_true else (versions, job_of(job, pods, warnings, now))
        self._rows = rows
        return tuple(sorted((row for _, row in rows.values()), key=lambda row: row.id))


def _is_settled(job: Job) -> bool:
    """Whether the row depends neither on the time nor on warnings."""
    return all(worker.state not in ("starting", "trouble") for worker in job.workers)
