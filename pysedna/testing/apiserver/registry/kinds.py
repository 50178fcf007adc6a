"""The kinds that the cluster serves: the stable built-in kinds, and the kinds defined by CustomResourceDefinitions."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from informers import Json
from informers.objects import plural_of
from pysedna.testing.apiserver.builtin.kinds import BUILT_IN, BuiltIn
from pysedna.testing.apiserver.registry.jsonpath import JSONPath
from pysedna.testing.apiserver.registry.schema import StructuralSchema
from pysedna.testing.apiserver.store import ResourceType

READ_VERBS = ("get", "list", "watch")
WRITE_VERBS = ("create", "delete", "deletecollection", "patch", "update")


@dataclass(frozen=True, slots=True)
class Kind:
    """One served version of a resource.

    For a custom resource, `custom` holds the schema, printer columns and scale subresource of this version.
    """

    resource: ResourceType
    version: str
    singular: str
    list_kind: str
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    subresources: tuple[str, ...] = ()
    returns_deleted: bool = False
    """Whether the response to a delete is the object instead of a Status."""
    review: bool = False
    """Whether this is a review kind, such as SubjectAccessReview.

    Creating an object of such a kind returns an answer in its status, but stores nothing.
    """
    custom: CustomVersion | None = field(default=None, compare=False)

    @property
    def api_version(self) -> str:
        group = self.resource.group
        return f"{group}/{self.version}" if group else self.version

    def serve(self, stored: Json) -> Json:
        """Return a stored object in this version. It only loses the fields that this version lacks."""
        if self.custom is None or stored["apiVersion"] == self.api_version:
            return stored
        return self.custom.schema.prune(stored)[0] | {"apiVersion": self.api_version}

    @property
    def verbs(self) -> list[str]:
        if self.review:
            return ["create"]
        without = {"deletecollection"} if self.resource.plural == "namespaces" else set()
        return sorted({*READ_VERBS, *WRITE_VERBS} - without)


def _to_kind(kind: BuiltIn) -> Kind:
    resource = kind.resource
    return Kind(
        resource,
        resource.version,
        resource.kind.lower(),
        f"{resource.kind}List",
        kind.short_names,
        kind.categories,
        kind.subresources,
        kind.returns_deleted,
    )


SERVED: tuple[Kind, ...] = tuple(map(_to_kind, BUILT_IN.values()))
"""The built-in kinds whose objects are stored."""


def _review(group: str, kind: str) -> Kind:
    resource = ResourceType(group, "v1", kind, plural_of(kind), namespaced=kind.startswith("Local"))
    return Kind(resource, "v1", kind.lower(), f"{kind}List", review=True)


REVIEWS: tuple[Kind, ...] = (
    _review("authentication.k8s.io", "SelfSubjectReview"),
    _review("authorization.k8s.io", "LocalSubjectAccessReview"),
    _review("authorization.k8s.io", "SelfSubjectAccessReview"),
    _review("authorization.k8s.io", "SelfSubjectRulesReview"),
    _review("authorization.k8s.io", "SubjectAccessReview"),
)


class Kinds:
    """The served kinds by group, version and plural. Not thread-safe: used on the server's thread only."""

    def __init__(self, kinds: Iterable[Kind] = SERVED + REVIEWS) -> None:
        self._kinds: dict[tuple[str, str, str], Kind] = {}
        self.generation = 0
        """A counter that increases when the served kinds change.

        The counter is part of the URLs of the OpenAPI documents, so that clients notice when their copy is outdated.
        """
        for kind in kinds:
            self.add(kind)

    def add(self, kind: Kind) -> None:
        self._kinds[kind.resource.group, kind.version, kind.resource.plural] = kind
        self.generation += 1

    def remove(self, qualified: str) -> None:
        """Stop serving a resource in all versions."""
        self._kinds = {key: kind for key, kind in self._kinds.items() if kind.resource.qualified != qualified}
        self.generation += 1

    def find(self, group: str, version: str, plural: str) -> Kind | None:
        return self._kinds.get((group, version, plural))

    def named(self, qualified: str) -> list[Kind]:
        """Return all served versions of the resource with this qualified name, such as `deployments.apps`."""
        return [kind for kind in self._kinds.values() if kind.resource.qualified == qualified]

    def __iter__(self) -> Iterator[Kind]:
        return iter(self._kinds.values())

    def groups(self) -> dict[str, list[str]]:
        """Return the versions of each group, with the preferred version first."""
        groups: dict[str, list[str]] = {}
        for group, version, _ in self._kinds:
            versions = groups.setdefault(group, [])
            if version not in versions:
                versions.append(version)
        return {group: sorted(versions, key=version_priority) for group, versions in groups.items()}


def version_priority(version: str) -> tuple[int, int, int, str]:
    """Return a key that sorts API versions by priority: v2, v1, v1beta2, v1alpha1, and then any other name."""
    match = re.fullmatch(r"v(\d+)(?:(alpha|beta)(\d+))?", version)
    if match is None:
        return (3, 0, 0, version)
    stage = {None: 0, "beta": 1, "alpha": 2}[match[2]]
    return (stage, -int(match[1]), -int(match[3] or 0), version)


def built_in(kind: str) -> Kind:
    """Return the built-in kind with this name."""
    return next(served for served in SERVED if served.resource.kind == kind)


@dataclass(frozen=True, slots=True)
class Column:
    """A printer column of a custom resource."""

    name: str
    type: str
    path: JSONPath
    format: str = ""
    description: str = ""
    priority: int = 0


@dataclass(frozen=True, slots=True)
class Scale:
    """The dotted paths of the fields that a scale subresource exposes: desired replicas, current replicas, selector."""

    spec: str
    status: str
    selector: str


@dataclass(frozen=True, slots=True)
class CustomVersion:
    """The schema, printer columns and scale subresource of one version of a CustomResourceDefinition."""

    schema: StructuralSchema
    openapi: Json
    columns: tuple[Column, ...]
    scale: Scale | None
