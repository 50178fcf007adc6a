"""The Model resource: the location and the metrics of a model."""

from typing import Literal

import msgspec

from pysedna.controller import CustomResource
from pysedna.sedna.api.common import API_VERSION, Base, Count, Format, Int64, KeyValue, ReferenceCondition, Time, Url


class ModelSpec(Base, frozen=True, kw_only=True):
    """The location of the model. `credential_name` is the name of a Secret with the credentials for its store."""

    url: Url
    format: Format
    device_soc_versions: list[str] | None = msgspec.field(default=None, name="device_soc_versions")
    credential_name: str | None = None


class ModelRollout(Base, frozen=True, kw_only=True):
    """How many workers with this model are up to date, and how many are ready. `progress` is a text such as "3/8"."""

    phase: Literal["Running", "Complete", "Halted"]
    sites: Count
    updated_sites: Count
    serving_sites: Count | None = None
    progress: str


class ModelStatus(Base, frozen=True, kw_only=True):
    """The metrics that training and evaluation have reported, whether jobs can use the model, and its rollout."""

    update_time: Time | None = None
    metrics: list[KeyValue] | None = None
    conditions: list[ReferenceCondition] | None = None
    rollout: ModelRollout | None = None
    observed_generation: Int64 | None = None


class Model(CustomResource):
    """A model file or directory."""

    api_version = API_VERSION
    spec: ModelSpec
    status: ModelStatus | None = None
