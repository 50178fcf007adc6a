"""The Dataset resource: the location of a worker's data."""

from typing import Annotated

from pysedna.controller import CustomResource
from pysedna.crds import rule
from pysedna.sedna.api.common import (
    API_VERSION,
    Base,
    Count,
    DisconnectedNode,
    Format,
    Int64,
    Name,
    ReferenceCondition,
    Time,
    Url,
)


class DatasetSpec(Base, frozen=True, kw_only=True):
    """The location of the data.

    `format` is free text that is passed to the workers. Samples are counted only if the format is txt or csv.
    """

    url: Url
    format: Format
    node_name: Name
    credential_name: str | None = None


_KEYS = rule(
    "has(self.credentialName) || !self.url.startsWith('s3://') || !(self.format in ['csv', 'txt', 'CSV', 'TXT'])",
    "credentialName is required to count the samples in an S3 store",
)


class DatasetStatus(Base, frozen=True, kw_only=True):
    """The number of samples that the node's local controller has counted, and whether jobs can use the data.

    `location` identifies the node and the URL at which the samples were counted.
    """

    number_of_samples: Count | None = None
    location: str | None = None
    update_time: Time | None = None
    conditions: list[ReferenceCondition] | None = None
    observed_generation: Int64 | None = None
    disconnected_nodes: list[DisconnectedNode] | None = None


class Dataset(CustomResource):
    """A dataset on the disk of a node or in remote storage."""

    api_version = API_VERSION
    spec: Annotated[DatasetSpec, _KEYS]
    status: DatasetStatus | None = None
