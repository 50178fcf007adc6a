"""The ReidJob resource: re-identifies an object in recorded feature vectors."""

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.api.workloads import JobStatus, JobWorker


class ReidJobSpec(JobWorker, frozen=True, kw_only=True):
    """The worker that re-identifies objects, described by the fields of a Kubernetes Job."""

    kafka_support: bool | None = None


class ReidJob(CustomResource):
    """A job that re-identifies objects."""

    api_version = API_VERSION
    spec: ReidJobSpec
    status: JobStatus | None = None
