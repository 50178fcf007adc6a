"""Types that the Sedna resources share: references, conditions, key-value pairs and workers.

These structs are used to decode objects, and `pysedna.sedna.api.crds` generates the CRDs from them, so the types and
the CRDs always match. The JSON field names are the same as in Sedna. None means that a field is absent, and absent
fields are omitted when a struct is encoded. Pod templates remain plain mappings, so the fields that the controllers do
not read reach the pods unchanged.
"""

from collections.abc import Iterable, Mapping
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from informers import GroupVersionKind
from pysedna.sedna.api import pod_template

GROUP = "sedna.io"
VERSION = "v1alpha1"
API_VERSION = f"{GROUP}/{VERSION}"
CATEGORY = "sedna"  # the CRD category of Models, Datasets and all job kinds, so that `kubectl get sedna` lists them
MODEL = GroupVersionKind(API_VERSION, "Model")
DATASET = GroupVersionKind(API_VERSION, "Dataset")

_OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}

MAX_INT32 = 2**31 - 1  # the API server does not enforce `format: int32`

type Name = Annotated[str, Meta(min_length=1, max_length=253)]
type Url = Annotated[str, Meta(min_length=1, description="A path on the node, or an s3, http, https or hf URL.")]
type Format = Annotated[str, Meta(min_length=1)]
type Time = Annotated[str, Meta(extra_json_schema={"format": "date-time"})]
type Count = Annotated[int, Meta(ge=0, le=MAX_INT32, extra_json_schema={"format": "int32"})]
type Int64 = Annotated[int, Meta(ge=0, extra_json_schema={"format": "int64"})]
type ConditionStatus = Literal["True", "False", "Unknown"]
type OpenObject = Annotated[dict[str, Any], Meta(extra_json_schema=_OPEN)]

# The annotation NOT_EMPTY makes the API server reject an empty list. The Python decoder accepts an empty list on
# purpose, because an object with such a list may have been stored under a more lenient CRD, such as Sedna's own. The
# controller has to decode that object to be able to report the empty list in a condition.
NOT_EMPTY = Meta(extra_json_schema={"minItems": 1})

type PodTemplate = Annotated[dict[str, Any], Meta(extra_json_schema=pod_template.SCHEMA)]


class Base(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """Base class of all parts of the Sedna resources: immutable, camelCase in JSON, ignores unknown fields."""


class Reference(Base, frozen=True, kw_only=True):
    """The name of another object in the same namespace."""

    name: Name


class WorkerSpec(Base, frozen=True, kw_only=True):
    """A worker, whose pods are created from a template. Raises ValueError if the template is invalid."""

    template: PodTemplate

    def __post_init__(self) -> None:
        pod_template.check(self.template)


class KeyValue(Base, frozen=True, kw_only=True):
    """A key-value pair."""

    key: Annotated[str, Meta(min_length=1)]
    value: str


class HardExampleMining(Base, frozen=True, kw_only=True):
    """The algorithm with which a worker detects hard examples, which are inputs that its model is unsure about.

    `name` selects an algorithm of the worker's library, and `parameters` are passed to that algorithm.
    """

    name: Annotated[str, Meta(min_length=1)]
    parameters: list[KeyValue] | None = None


class Condition(Base, frozen=True, kw_only=True):
    """A condition of an object. All kinds have the type Ready, and Stalled during a failure that no retry repairs."""

    type: str
    status: ConditionStatus
    last_heartbeat_time: Time | None = None
    last_transition_time: Time | None = None
    reason: str | None = None
    message: str | None = None
    observed_generation: Int64 | None = None


READY, STALLED, CRASHING, FIELDS_IGNORED = "Ready", "Stalled", "Crashing", "FieldsIgnored"
SUMMARY = "Summary"  # the stage of these conditions in a learning job, where every condition must have a stage


def is_summary(condition: Mapping[str, Any]) -> bool:
    """Return whether a condition is one of the four above, which describe a job of any kind as a whole.

    The stages of a learning job have conditions of the type Ready too. Those conditions are not part of the summary.
    """
    types = (READY, STALLED, CRASHING, FIELDS_IGNORED)
    return condition.get("type") in types and condition.get("stage", SUMMARY) == SUMMARY


def without_summary(conditions: Iterable[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the conditions that are specific to the object's kind."""
    return [condition for condition in conditions if not is_summary(condition)]


class ReferenceCondition(Condition, frozen=True, kw_only=True):
    """A condition of a Model or Dataset. The condition Ready is False while the URL, Secret or data is unusable."""


class DisconnectedNode(Base, frozen=True, kw_only=True):
    """A node that a job or Dataset needs, but whose local controller is not connected to the manager."""

    name: str
    since: Time
