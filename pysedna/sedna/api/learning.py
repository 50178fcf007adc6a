"""The types that incremental and lifelong learning share: the dataset, the trigger of a stage, and the conditions.

Local controllers evaluate the triggers on the edge nodes. The validation rules in this module make the API server
reject triggers that a local controller could not evaluate.
"""

from typing import Annotated, Literal

from msgspec import Meta

from pysedna.crds import rule
from pysedna.sedna.api.common import Base, Condition, DisconnectedNode, Int64, Name, Time, WorkerSpec

type TimeOfDay = Annotated[
    str, Meta(pattern="^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$", description="A time of day, from 00:00 to 24:00.")
]
type Metric = Annotated[
    str, Meta(pattern=r"^[^\[\]]+(\[[0-9]+\])?$", description="The name of a metric, or an element: `precision[0]`.")
]
type OutputDir = Annotated[
    str,
    Meta(
        min_length=1,
        description="A directory of the node, or an s3 URL.",
        extra_json_schema={"pattern": "^(/+[^/]|s3://[^/])"},
    ),
]
type Operator = Literal[">", ">=", "=", "==", "!=", "<=", "<", "gt", "ge", "eq", "ne", "le", "lt"]


OUTPUT_KEYS = rule(
    "has(self.credentialName) || !self.outputDir.startsWith('s3://')",
    "credentialName is required if outputDir is in an S3 store",
)


class LearningDataset(Base, frozen=True, kw_only=True):
    """The Dataset, and the share of its samples that is used for training; the rest is used for evaluation."""

    name: Name
    train_prob: Annotated[float, Meta(ge=0, le=1)]


class Timer(Base, frozen=True, kw_only=True):
    """The daily time window in which the stage may start. The window may span midnight."""

    start: TimeOfDay
    end: TimeOfDay


_NOT_A_MINUTE = rule("self.start != self.end", "start and end must differ; for the whole day, use 00:00 and 24:00")


class TriggerCondition(Base, frozen=True, kw_only=True):
    """The stage starts when `metric operator threshold` is true, for example `num_of_samples > 500`."""

    metric: Metric
    operator: Operator
    threshold: float


class Trigger(Base, frozen=True, kw_only=True):
    """The trigger that decides when a stage starts."""

    condition: TriggerCondition
    timer: Annotated[Timer | None, _NOT_A_MINUTE] = None
    check_period_seconds: Annotated[int, Meta(ge=1)] | None = None


class TrainCondition(TriggerCondition, frozen=True, kw_only=True):
    """Training starts when there are enough new samples, for example `num_of_samples > 500`."""

    metric: Literal["num_of_samples"]


class TrainTrigger(Trigger, frozen=True, kw_only=True):
    """The trigger that decides when training starts."""

    condition: TrainCondition


class TrainSpec(WorkerSpec, frozen=True, kw_only=True):
    """The worker that trains the model, and the trigger that starts the training."""

    trigger: TrainTrigger


class LearningCondition(Condition, frozen=True, kw_only=True):
    """A condition of one stage of a learning job.

    The types are Waiting, Ready, Starting, Running, Completed and Failed. `data` is a string that contains JSON.
    The conditions Ready and Stalled with the stage Summary describe the whole job.
    """

    stage: Literal["Train", "Eval", "Deploy", "Summary"]
    data: str | None = None


class LearningStatus(Base, frozen=True, kw_only=True):
    """The observed state. The last entry in `conditions` describes the current state of the job.

    While the job is waiting to train, `enoughSamplesTime` is the time at which the job's Dataset first had enough new
    samples to trigger a training.
    """

    conditions: list[LearningCondition] | None = None
    start_time: Time | None = None
    completion_time: Time | None = None
    enough_samples_time: Time | None = None
    observed_generation: Int64 | None = None
    disconnected_nodes: list[DisconnectedNode] | None = None
