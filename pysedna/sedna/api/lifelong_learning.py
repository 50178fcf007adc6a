"""The LifelongLearningJob resource: a job that learns new tasks without forgetting the tasks that it already knows."""

from typing import Annotated

import msgspec

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, Base, WorkerSpec
from pysedna.sedna.api.learning import OUTPUT_KEYS, LearningDataset, LearningStatus, OutputDir, TrainSpec


class LifelongLearningJobSpec(Base, frozen=True, kw_only=True):
    """The dataset, and the workers for the three stages: training, evaluation and deployment."""

    dataset: LearningDataset
    train_spec: TrainSpec
    eval_spec: WorkerSpec
    deploy_spec: WorkerSpec
    output_dir: OutputDir
    credential_name: str | None = None


class KnownModel(Base, frozen=True, kw_only=True):
    """A model in the knowledge base."""

    model_id: str = msgspec.field(name="modelID")
    average_precision: float
    number_of_train_samples: int


class KnownModels(Base, frozen=True, kw_only=True):
    """The models in the knowledge base."""

    number: int = msgspec.field(name="numberOfAIModels")
    models: list[KnownModel] | None = msgspec.field(name="listOfAIModels", default=None)


class KnownClasses(Base, frozen=True, kw_only=True):
    """The classes that the models know."""

    number: int = msgspec.field(name="numberOfAIClasses")
    classes: list[str] | None = msgspec.field(name="listOfAIClasses", default=None)


class UnseenSamples(Base, frozen=True, kw_only=True):
    """The numbers of samples that belong to tasks which the job has not learned yet."""

    number_of_labeled_unseen_sample: int
    number_of_unseen_sample: int


class KnowledgeBase(Base, frozen=True, kw_only=True):
    """What the job has learned."""

    models: KnownModels = msgspec.field(name="AIModels")
    classes: KnownClasses = msgspec.field(name="AIClasses")
    samples: UnseenSamples


class LifelongLearningJobStatus(LearningStatus, frozen=True, kw_only=True):
    """The observed state, and what the job has learned."""

    knowledge_base: KnowledgeBase | None = None


class LifelongLearningJob(CustomResource):
    """A job that learns new tasks while its model is in use."""

    api_version = API_VERSION
    spec: Annotated[LifelongLearningJobSpec, OUTPUT_KEYS]
    status: LifelongLearningJobStatus | None = None
