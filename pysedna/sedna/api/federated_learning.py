"""The FederatedLearningJob resource: trainers that keep their data, and an aggregator that combines their results."""

from typing import Annotated

from msgspec import Meta

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import (
    API_VERSION,
    NOT_EMPTY,
    Base,
    Condition,
    DisconnectedNode,
    Reference,
    Time,
    WorkerSpec,
)
from pysedna.sedna.api.workloads import CompletionStatus


class AggregationWorker(WorkerSpec, frozen=True, kw_only=True):
    """The worker that combines the trainers' weights into the model."""

    model: Reference


class TrainingWorker(WorkerSpec, frozen=True, kw_only=True):
    """A worker that trains on its own dataset."""

    dataset: Reference


class S3Transmitter(Base, frozen=True, kw_only=True):
    """Weights are sent through an S3 store."""

    agg_data_path: Annotated[str, Meta(min_length=1)]
    credential_name: str | None = None


class WebSocketTransmitter(Base, frozen=True, kw_only=True):
    """Weights are sent to the aggregator over WebSocket."""


class Transmitter(Base, frozen=True, kw_only=True):
    """How weights are sent: through `s3` if it is set, otherwise over WebSocket."""

    s3: S3Transmitter | None = None
    ws: WebSocketTransmitter | None = None


class FederatedLearningJobSpec(Base, frozen=True, kw_only=True):
    """The aggregation worker and the training workers."""

    aggregation_worker: AggregationWorker
    training_workers: Annotated[list[TrainingWorker], NOT_EMPTY]
    pretrained_model: Reference | None = None
    transmitter: Transmitter | None = None


class FederatedLearningCondition(Condition, frozen=True, kw_only=True):
    """A condition of the job. Types: Pending, Training, Complete, Failed, SpecChanged."""

    last_probe_time: Time | None = None


class FederatedLearningJobStatus(CompletionStatus, frozen=True, kw_only=True):
    """The observed state."""

    conditions: list[FederatedLearningCondition] | None = None
    disconnected_nodes: list[DisconnectedNode] | None = None


class FederatedLearningJob(CustomResource):
    """A job that trains a model on distributed data that stays on its nodes."""

    api_version = API_VERSION
    spec: FederatedLearningJobSpec
    status: FederatedLearningJobStatus | None = None
