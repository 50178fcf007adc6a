"""The VideoAnalyticsJob resource: detects objects in a video."""

from __future__ import annotations

from pysedna.sedna.api.common import Reference, SednaResource
from pysedna.sedna.api.workloads import JobStatus, JobWorker


class VideoAnalyticsJobSpec(JobWorker, frozen=True, kw_only=True):
    """The model, and the worker that uses it."""

    model: Reference
    kafka_support: bool | None = None


class VideoAnalyticsJob(SednaResource, frozen=True, kw_only=True):
    """A job that detects objects in a video."""

    kind: str = "VideoAnalyticsJob"
    spec: VideoAnalyticsJobSpec
    status: JobStatus | None = None
