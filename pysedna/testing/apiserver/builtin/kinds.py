"""The built-in kinds of the stable Kubernetes APIs, with the properties that the store and API discovery need."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from informers.objects import TRAITS, plural_of
from pysedna.testing.apiserver.store.types import ResourceType


@dataclass(frozen=True, slots=True)
class BuiltIn:
    """A built-in kind. `subresources` lists only the subresources that this project supports."""

    resource: ResourceType
    short_names: tuple[str, ...]
    categories: tuple[str, ...]
    subresources: tuple[str, ...]
    returns_deleted: bool
    """Whether a delete returns the object instead of a Status."""


_POD_FIELDS = (
    "spec.nodeName",
    "spec.restartPolicy",
    "spec.schedulerName",
    "spec.serviceAccountName",
    "status.nominatedNodeName",
    "status.phase",
    "status.podIP",
)
_EVENT_FIELDS = (
    "involvedObject.apiVersion",
    "involvedObject.fieldPath",
    "involvedObject.kind",
    "involvedObject.name",
    "involvedObject.namespace",
    "involvedObject.resourceVersion",
    "involvedObject.uid",
    "reason",
    "reportingComponent",
    "type",
)
_FIELDS: Mapping[tuple[str, str], tuple[str, ...]] = {
    ("", "Event"): _EVENT_FIELDS,
    ("", "Namespace"): ("status.phase",),
    ("", "Node"): ("spec.unschedulable",),
    ("", "Pod"): _POD_FIELDS,
    ("", "Secret"): ("type",),
    ("", "Service"): ("spec.clusterIP", "spec.type"),
    ("apps", "ReplicaSet"): ("status.replicas",),
    ("certificates.k8s.io", "CertificateSigningRequest"): ("spec.signerName",),
    ("events.k8s.io", "Event"): tuple(
        field.replace("involvedObject", "regarding").replace("Component", "Controller") for field in _EVENT_FIELDS
    ),
}

_STATUS_KEEPS: Mapping[str, tuple[str, ...]] = {
    "Deployment": ("labels",),
    "Pod": ("deletionTimestamp", "ownerReferences"),
}


def _parse_kind(api_version: str, kind: str, words: Sequence[str]) -> BuiltIn:
    group, version = split_api_version(api_version)
    lists = {name: tuple(values.split(",")) for name, _, values in (word.partition("=") for word in words)}
    subresources = lists.get("subresources", ())
    resource = ResourceType(
        group,
        version,
        kind,
        plural_of(kind),
        namespaced="cluster" not in words,
        subresources=frozenset({"status", "finalize"} & set(subresources)),
        generation="generation" in words,
        generation_metadata={"Deployment": "annotations", "EndpointSlice": "labels"}.get(kind),
        status_metadata=kind != "CustomResourceDefinition",
        status_keeps=_STATUS_KEEPS.get(kind, ()),
        status_at_creation=kind == "Node",
        graceful=kind == "Pod",
        unconditional_update="conditional_update" not in words,
        fields=_FIELDS.get((group, kind), ()),
    )
    short_names, categories = lists.get("short_names", ()), lists.get("categories", ())
    return BuiltIn(resource, short_names, categories, subresources, "returns_deleted" in words)


def split_api_version(api_version: str) -> tuple[str, str]:
    """Return the group ("" for the core group) and the version."""
    group, _, version = api_version.rpartition("/")
    return group, version


BUILT_IN: Mapping[tuple[str, str], BuiltIn] = {kind: _parse_kind(*kind, words) for kind, words in TRAITS.items()}
"""The built-in kinds by apiVersion and kind."""
