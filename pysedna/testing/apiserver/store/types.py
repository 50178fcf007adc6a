"""The types of the store's arguments and results: resource types, stored objects, events and delete options.

All are immutable. The dicts in them are shared between versions, watches and callers and must not be changed.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal

import msgspec

from informers import Json, ObjectKey
from pysedna.testing.apiserver.apply.schema import Schema

EventType = Literal["ADDED", "MODIFIED", "DELETED"]


@dataclass(frozen=True, slots=True)
class ResourceType:
    """Describes a kind to the store.

    Resource types with the same group and plural are the same resource: the versions of a CRD share their objects.
    """

    group: str
    version: str
    kind: str
    plural: str
    namespaced: bool = True
    subresources: frozenset[str] = frozenset()
    """If "status" is included, the main endpoint ignores changes to `status`, and the subresource all other changes."""
    generation: bool = False
    """Whether the server sets `metadata.generation`: 1 at creation, plus 1 per change outside metadata and status."""
    generation_metadata: str | None = None
    """A field of the metadata whose changes also increase the generation (the annotations of Deployments)."""
    status_metadata: bool = False
    """Whether the status subresource also updates metadata, as for most built-in kinds."""
    status_keeps: tuple[str, ...] = ()
    """Metadata that it does not update."""
    status_at_creation: bool = False
    """Whether an object may be created with a status (nodes); otherwise only the subresource sets it."""
    graceful: bool = False
    """Whether a delete first marks the object, and another delete with grace period 0 removes it (pods)."""
    unconditional_update: bool = True
    """Whether an update may omit the resourceVersion; the API server rejects that for custom resources."""
    fields: tuple[str, ...] = ()
    """Fields that field selectors support, in addition to metadata.name and metadata.namespace."""
    schema: Callable[[], Schema] | None = field(default=None, compare=False, repr=False)
    """Returns how managers share the fields of a custom resource; see `builtin.schemas.lazy_schema`."""

    api_version: str = field(init=False, compare=False, repr=False)
    qualified: str = field(init=False, compare=False, repr=False)
    """The resource with its group (`deployments.apps`, `pods`), as in messages; identifies it in the store."""

    def __post_init__(self) -> None:
        group, version = self.group, self.version
        object.__setattr__(self, "api_version", f"{group}/{version}" if group else version)
        object.__setattr__(self, "qualified", f"{self.plural}.{group}" if group else self.plural)

    def key(self, namespace: str, name: str) -> ObjectKey:
        """Return the key of an object; the namespace is ignored for cluster-scoped resources."""
        return ObjectKey(namespace if self.namespaced else "", name)


@dataclass(frozen=True, slots=True)
class Hooks:
    """Functions that extend a resource type. Returned objects may share parts with the arguments."""

    prepare: Callable[[Json, Json | None, str | None], Json] | None = None
    """(new, old or None, subresource or None) -> new with defaults. Raises `ApiError`. Runs before the generation
    is set.
    """
    deleting: Callable[[Json], Json] | None = None
    """Called with an object that is being marked for deletion (a namespace becomes Terminating)."""
    pending: Callable[[Json], bool] | None = None
    """Whether anything except `metadata.finalizers` delays the removal of an object (the spec of a namespace)."""


class Stored:
    """One version of one object. Each rendering (JSON, or another format) is created only once."""

    __slots__ = ("_renderings", "key", "object", "version")

    def __init__(self, key: ObjectKey, obj: Json, version: int) -> None:
        self.key = key
        self.object = obj
        self.version = version
        self._renderings: dict[str, bytes] = {}

    @property
    def raw(self) -> bytes:
        """The object as JSON."""
        return self.rendered("", lambda stored: msgspec.json.encode(stored.object))

    def rendered(self, name: str, render: Callable[["Stored"], bytes]) -> bytes:
        """Return the rendering `name`, created by `render` on the first call."""
        found = self._renderings.get(name)
        if found is None:
            found = self._renderings[name] = render(self)
        return found

    def __repr__(self) -> str:
        return f"Stored({str(self.key)!r}, version={self.version})"


class Event:
    """One write to one object. A DELETED event has the last state, with the version of the delete."""

    __slots__ = ("previous", "resource", "stored", "type", "version")

    def __init__(self, type: EventType, resource: ResourceType, stored: Stored, previous: Stored | None) -> None:
        self.version = stored.version
        self.type: EventType = type
        self.resource = resource
        self.stored = stored
        self.previous = previous

    def __repr__(self) -> str:
        return f"Event({self.type} {self.resource.qualified} {self.stored.key} @{self.version})"


@dataclass(frozen=True, slots=True)
class DeleteOptions:
    """Options of a delete. `propagation` is Background, Foreground, Orphan or None (the default). `grace_period` is
    in seconds.
    """

    propagation: str | None = None
    grace_period: int | None = None
    uid: str | None = None
    resource_version: str | None = None


@dataclass(frozen=True, slots=True)
class Deletion:
    """The result of a delete: the last state of the object, and whether it was removed or only marked."""

    stored: Stored
    gone: bool
