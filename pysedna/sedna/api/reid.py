"""The ReidJob resource: finds the same object again in recorded features."""

from __future__ import annotations

from pysedna.sedna.api.common import SednaResource
from pysedna.sedna.api.workloads import JobStatus, JobWorker


class ReidJobSpec(JobWorker, frozen=True, kw_only=True):
    """The worker."""

    kafka_support: bool | None = None


class ReidJob(SednaResource, frozen=True, kw_only=True):
    """A job that re-identifies objects."""

    kind: str = "ReidJob"
    spec: ReidJobSpec
    status: JobStatus | None = None
