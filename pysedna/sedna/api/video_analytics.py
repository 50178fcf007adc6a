"""The VideoAnalyticsJob resource: detects objects in a video."""

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, Reference
from pysedna.sedna.api.workloads import JobStatus, JobWorker


class VideoAnalyticsJobSpec(JobWorker, frozen=True, kw_only=True):
    """The model, and the worker that uses it."""

    model: Reference
    kafka_support: bool | None = None


class VideoAnalyticsJob(CustomResource):
    """A job that detects objects in a video."""

    api_version = API_VERSION
    spec: VideoAnalyticsJobSpec
    status: JobStatus | None = None
