"""The ObjectTrackingService resource: follows objects through the pictures of several cameras."""

from typing import Annotated

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, NOT_EMPTY, Base, WorkerSpec
from pysedna.sedna.api.workloads import DeploymentWorker, ServiceStatus


class ObjectTrackingServiceSpec(Base, frozen=True, kw_only=True):
    """One tracking worker per camera, and the workers that compare objects."""

    tracking_workers: Annotated[list[WorkerSpec], NOT_EMPTY]
    reid_workers: DeploymentWorker


class ObjectTrackingService(CustomResource):
    """A service that follows objects from camera to camera."""

    api_version = API_VERSION
    spec: ObjectTrackingServiceSpec
    status: ServiceStatus | None = None
