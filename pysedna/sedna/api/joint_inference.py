"""The JointInferenceService resource: a small model at the edge that sends hard examples to a big one in the cloud."""

from typing import Annotated

from msgspec import Meta

from pysedna.controller import CustomResource
from pysedna.crds import rule
from pysedna.sedna.api.common import (
    API_VERSION,
    MAX_INT32,
    Base,
    DisconnectedNode,
    HardExampleMining,
    KeyValue,
    OpenObject,
    Reference,
    WorkerSpec,
)
from pysedna.sedna.api.workloads import ServiceStatus

type _Replicas = Annotated[int, Meta(ge=1, le=MAX_INT32, extra_json_schema={"format": "int32"})]


class HorizontalPodAutoscaling(Base, frozen=True, kw_only=True):
    """Autoscaling of a worker's pods. `metrics` and `behavior` have the same format as in autoscaling/v2."""

    max_replicas: _Replicas
    min_replicas: _Replicas | None = None
    metrics: list[OpenObject] | None = None
    behavior: OpenObject | None = None


type _Scaling = Annotated[
    HorizontalPodAutoscaling | None,
    rule(
        "!has(self.minReplicas) || self.minReplicas <= self.maxReplicas",
        "minReplicas must be less than or equal to maxReplicas",
    ),
]


class EdgeWorker(WorkerSpec, frozen=True, kw_only=True):
    """The worker at the edge."""

    model: Reference
    hard_example_mining: HardExampleMining
    hpa: _Scaling = None


class CloudWorker(WorkerSpec, frozen=True, kw_only=True):
    """The worker in the cloud."""

    model: Reference
    hpa: _Scaling = None


class JointInferenceServiceSpec(Base, frozen=True, kw_only=True):
    """The edge worker and the cloud worker."""

    edge_worker: EdgeWorker
    cloud_worker: CloudWorker


class JointInferenceServiceStatus(ServiceStatus, frozen=True, kw_only=True):
    """The observed state of the service, and the metrics that the edge worker has reported."""

    metrics: list[KeyValue] | None = None
    disconnected_nodes: list[DisconnectedNode] | None = None


class JointInferenceService(CustomResource):
    """An inference service with an edge worker and a cloud worker."""

    api_version = API_VERSION
    spec: JointInferenceServiceSpec
    status: JointInferenceServiceStatus | None = None
