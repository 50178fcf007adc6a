"""Finds the resource name and the scope of a kind without API discovery. No I/O."""

from collections.abc import Iterable
from typing import Any, NamedTuple

from informers import GroupVersionKind, Kind, ObjectLike, ResourceInfo, kind_of
from informers.objects import TRAITS, as_mapping, plural_of
from informers.support import expect

type Definition = ObjectLike | ResourceInfo

_CLUSTER_SCOPED = {
    *((GroupVersionKind(*kind).group, kind[1]) for kind, traits in TRAITS.items() if "cluster" in traits),
    # TokenReview and SubjectAccessReview are missing from the table TRAITS, which lists only kinds that are stored.
    ("authentication.k8s.io", "TokenReview"),
    ("authorization.k8s.io", "SubjectAccessReview"),
}


class GroupResource(NamedTuple):
    """The API group, resource name and scope by which RBAC refers to a kind."""

    group: str
    plural: str
    namespaced: bool


class Resources:
    """Looks up the resource name and scope of built-in kinds, and of the kinds in `definitions`.

    Any other kind is assumed to be namespaced and to have a regular plural.
    """

    def __init__(self, definitions: Iterable[Definition]) -> None:
        definitions = [*definitions]
        self._defined = dict(map(_entry, definitions))
        self._without_status = {kind for definition in definitions for kind in _without_status(definition)}

    def has_status(self, kind: Kind) -> bool:
        """Return whether a custom kind has the status subresource. Return True if the kind's CRD was not given."""
        return kind_of(kind) not in self._without_status

    def __getitem__(self, kind: Kind) -> GroupResource:
        group, name = kind_of(kind).group, kind_of(kind).kind
        regular = GroupResource(group, plural_of(name), (group, name) not in _CLUSTER_SCOPED)
        return self._defined.get((group, name), regular)


def _without_status(definition: Definition) -> list[tuple[str, str]]:
    if isinstance(definition, ResourceInfo):
        return [] if "status" in definition.subresources else [(definition.api_version, definition.kind)]
    spec = _spec(definition)
    versions = [version for version in spec.get("versions", ()) if "status" not in (version.get("subresources") or {})]
    return [(f"{spec['group']}/{version['name']}", spec["names"]["kind"]) for version in versions]


def _entry(definition: Definition) -> tuple[tuple[str, str], GroupResource]:
    if isinstance(definition, ResourceInfo):
        group = definition.group
        return (group, definition.kind), GroupResource(group, definition.plural, definition.namespaced)
    spec = _spec(definition)
    group, names = spec["group"], spec["names"]
    return (group, names["kind"]), GroupResource(group, names["plural"], spec["scope"] == "Namespaced")


def _spec(definition: ObjectLike) -> Any:
    fields = as_mapping(definition)
    expect(fields.get("kind") == "CustomResourceDefinition", "crds", "a list of CustomResourceDefinitions", definition)
    return fields["spec"]
