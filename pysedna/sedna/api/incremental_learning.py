"""The IncrementalLearningJob resource: retrains, evaluates and deploys a model whenever there is new data."""

from typing import Annotated

from msgspec import Meta

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, Base, HardExampleMining, Reference, WorkerSpec
from pysedna.sedna.api.learning import OUTPUT_KEYS, LearningDataset, LearningStatus, OutputDir, TrainSpec, Trigger


class EvalSpec(WorkerSpec, frozen=True, kw_only=True):
    """The worker that compares the new model with the deployed one."""

    initial_eval_model: Reference | None = None


class DeployedModel(Reference, frozen=True, kw_only=True):
    """The Model that the inference worker uses.

    If `hotUpdateEnabled` is true and `outputDir` is in an S3 store, the worker loads a new model without restarting.
    """

    hot_update_enabled: bool | None = None
    poll_period_seconds: Annotated[int, Meta(ge=1, extra_json_schema={"format": "int64"})] = 60


class DeploySpec(WorkerSpec, frozen=True, kw_only=True):
    """The inference worker, and the trigger that decides when a new model is deployed to it."""

    model: DeployedModel
    trigger: Trigger
    hard_example_mining: HardExampleMining


class IncrementalLearningJobSpec(Base, frozen=True, kw_only=True):
    """The dataset, the models, and the workers for the three stages: training, evaluation and deployment."""

    initial_model: Reference
    dataset: LearningDataset
    train_spec: TrainSpec
    eval_spec: EvalSpec
    deploy_spec: DeploySpec
    output_dir: OutputDir
    credential_name: str | None = None

    @property
    def ignores_hot_update(self) -> bool:
        """Whether `hotUpdateEnabled` is ignored because `outputDir` is on the node.

        The local controller overwrites the model without truncating it, so a running worker could load a damaged file.
        """
        return bool(self.deploy_spec.model.hot_update_enabled) and self.output_dir.startswith("/")

    @property
    def updates_hot(self) -> bool:
        """Whether the inference worker loads a new model without restarting."""
        return bool(self.deploy_spec.model.hot_update_enabled) and not self.ignores_hot_update


class IncrementalLearningJob(CustomResource):
    """A job that improves a model with hard examples from the edge."""

    api_version = API_VERSION
    spec: Annotated[IncrementalLearningJobSpec, OUTPUT_KEYS]
    status: LearningStatus | None = None
