"""The types of the store's arguments and results: resource types, stored objects, events and delete options.

All these types are immutable. Their dicts are shared between versions, watches and callers, and must not be changed.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal

import msgspec

from informers import Json, ObjectKey
from pysedna.testing.apiserver.apply.schema import Schema

type EventType = Literal["ADDED", "MODIFIED", "DELETED"]


@dataclass(frozen=True, slots=True)
class ResourceType:
    """Describes a kind to the store.

    Two resource types with the same group and plural refer to the same stored objects. This is how all versions of a
    CRD share their objects.
    """

    group: str
    version: str
    kind: str
    plural: str
    namespaced: bool = True
    subresources: frozenset[str] = frozenset()
    """The names of the subresources.

    If "status" is included, a write to the object itself ignores changes to `status`. A write to the status subresource
    changes only `status` and, if `status_metadata` is set, the metadata.
    """
    generation: bool = False
    """Whether the server maintains `metadata.generation`.

    The generation starts at 1, and increases by 1 with each change outside metadata and status.
    """
    generation_metadata: str | None = None
    """A metadata field whose changes also increase the generation, such as "annotations" for Deployments."""
    status_metadata: bool = False
    """Whether the status subresource also updates metadata, as for most built-in kinds."""
    status_keeps: tuple[str, ...] = ()
    """The metadata fields that the status subresource does not update, even if `status_metadata` is set."""
    status_at_creation: bool = False
    """Whether the status of a new object is kept, as for Nodes. If not, only the status subresource can set it."""
    graceful: bool = False
    """Whether the kind has graceful deletion, as pods do.

    The first delete only marks the object for deletion, and another delete with a grace period of 0 removes it.
    """
    unconditional_update: bool = True
    """Whether an update may omit the resourceVersion. This is False for custom resources, as in a real API server."""
    fields: tuple[str, ...] = ()
    """Fields that field selectors support, in addition to metadata.name and metadata.namespace."""
    schema: Callable[[], Schema] | None = field(default=None, compare=False, repr=False)
    """For a custom resource, a function that returns its server-side apply schema (`builtin.schemas.lazy_schema`)."""

    api_version: str = field(init=False, compare=False, repr=False)
    qualified: str = field(init=False, compare=False, repr=False)
    """The plural with its group, such as `deployments.apps` or `pods`.

    This name identifies the resource in the store and in error messages.
    """

    def __post_init__(self) -> None:
        group, version = self.group, self.version
        object.__setattr__(self, "api_version", f"{group}/{version}" if group else version)
        object.__setattr__(self, "qualified", f"{self.plural}.{group}" if group else self.plural)

    def key(self, namespace: str, name: str) -> ObjectKey:
        """Return the key of an object; the namespace is ignored for cluster-scoped resources."""
        return ObjectKey(namespace if self.namespaced else "", name)


@dataclass(frozen=True, slots=True)
class Hooks:
    """Functions that the store calls to apply the rules of one resource type.

    The objects that a hook returns may share parts with the hook's arguments.
    """

    prepare: Callable[[Json, Json | None, str | None], Json] | None = None
    """Validates a new or updated object, and returns it with its defaults. Raises `ApiError` to reject the write.

    The arguments are the new object, the old object or None, and the subresource or None. On an update, the hook runs
    before the generation is increased.
    """
    to_served: Callable[[Json, str], Json] = lambda stored, api_version: stored
    """Returns a stored object in the API version of an update, which is how the update sees its old object."""
    to_stored: Callable[[Json], Json] = lambda obj: obj
    """Returns a prepared object as it is stored."""
    deleting: Callable[[Json], Json] | None = None
    """Adjusts an object that is being marked for deletion. For example, a namespace's phase becomes Terminating."""
    pending: Callable[[Json], bool] | None = None
    """Returns whether anything besides `metadata.finalizers` delays an object's removal.

    For example, a namespace also waits for its `spec.finalizers`.
    """


class Stored:
    """One version of one object. The object's encodings, such as its JSON, are computed once and then cached."""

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

    def rendered(self, name: str, render: Callable[[Stored], bytes]) -> bytes:
        """Return the cached encoding with this name. If there is none yet, call `render` to compute it."""
        found = self._renderings.get(name)
        if found is None:
            found = self._renderings[name] = render(self)
        return found

    def __repr__(self) -> str:
        return f"Stored({str(self.key)!r}, version={self.version})"


class Event:
    """One write to one object. A DELETED event holds the object's last state, with the version of the deletion."""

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
    """The options of a delete.

    `propagation` is Background, Foreground, Orphan or None (the default). `grace_period` is in seconds.
    """

    propagation: str | None = None
    grace_period: int | None = None
    uid: str | None = None
    resource_version: str | None = None


@dataclass(frozen=True, slots=True)
class Deletion:
    """The result of a delete: the last state of the object, and whether it was removed or only marked for deletion."""

    stored: Stored
    gone: bool
