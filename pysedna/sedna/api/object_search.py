"""The ObjectSearchService resource: searches for an object in the pictures of several cameras."""

from typing import Annotated

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, NOT_EMPTY, Base, WorkerSpec
from pysedna.sedna.api.workloads import DeploymentWorker, ServiceStatus


class ObjectSearchServiceSpec(Base, frozen=True, kw_only=True):
    """The worker that receives user queries, one tracking worker per camera, and the workers that compare objects."""

    user_worker: WorkerSpec
    tracking_workers: Annotated[list[WorkerSpec], NOT_EMPTY]
    reid_workers: DeploymentWorker


class ObjectSearchService(CustomResource):
    """A service that finds an object in the pictures of several cameras."""

    api_version = API_VERSION
    spec: ObjectSearchServiceSpec
    status: ServiceStatus | None = None
