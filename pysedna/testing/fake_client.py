"""`FakeClient`: a `Client` for unit tests, backed by a store in memory instead of a server.

The client, its resources and their argument checks are the real ones; only the backend differs. The store, the
defaults and the validation of built-in kinds are those of the embedded cluster. There are no controllers and no garbage
collector, namespaces need not exist, and only the metadata of custom resources is validated.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from informers.key import ObjectKey, as_key
from informers.objects.object import Object
from informers.objects.source import FieldCache, ObjectSource
from informers.rest.client import Client
from pysedna.apiserver.builtin.kinds import BUILT_IN, plural_of, split_api_version
from pysedna.apiserver.builtin.shapes import lazy_shape
from pysedna.apiserver.store import ResourceType
from pysedna.testing.fake_backend import Action, FakeBackend
from workqueue.clock import Clock, MonotonicClock

__all__ = [
    "Action",
    "FakeClient",
    "KindLike",
    "derive",
    "kinds_of",
]


class FakeClient(Client):
    """A client of a cluster that contains only `objects`. Supports everything that a `Client` does, except as noted
    here.

    Objects are dicts or `Object`s with apiVersion and kind. Fields that a server would set (uid, resourceVersion,
    creationTimestamp, defaults) are added if they are missing. Objects may be incomplete, such as a pod without
    containers, but a value of the wrong type raises BadRequestError, and an invalid name or label InvalidError.

    `kinds` adds kinds to the built-in ones and those of the objects: pairs of api_version and kind,
    `pysedna.apiserver.store.ResourceType`s, or CustomResourceDefinitions. Uids and generated names are sequential, so
    that test runs are reproducible. `clock` (for the timeouts of watches) and `now` (epoch seconds for timestamps) can
    be replaced.

    Server-side apply works as in a cluster. An object has managedFields from its first apply on; like any client, this
    one shows them only if it is created with `managed_fields`. JSON patches raise UnsupportedMediaTypeError, and so do
    strategic merge patches of custom resources.
    """

    def __init__(
        self,
        *objects: Mapping[str, Any] | Object,
        kinds: Iterable[KindLike] = (),
        clock: Clock | None = None,
        now: Callable[[], float] = time.time,
        managed_fields: bool = False,
    ) -> None:
        known = {name: kind.resource for name, kind in BUILT_IN.items()}
        known |= {(kind.api_version, kind.kind): kind for kind in kinds_of(kinds)}
        plain = [Object.from_dict(obj).to_dict() for obj in objects]
        for obj in plain:
            named = _named(obj)
            namespaced = bool(obj["metadata"].get("namespace"))
            known.setdefault(named, derive(*named, namespaced=namespaced))
        self._fake = FakeBackend(known.values(), plain, clock=clock or MonotonicClock(), now=now)
        super().__init__(self._fake, managed_fields=managed_fields)

    @classmethod
    def _from_source(cls, *args: Any, **kwargs: Any) -> Any:
        raise TypeError("create a FakeClient with its constructor: it does not connect to a server")

    @property
    def actions(self) -> Sequence[Action]:
        """All requests so far, in order, including failed ones; a snapshot."""
        with self._fake.changed:
            return tuple(self._fake.actions)

    @property
    def writes(self) -> Sequence[Action]:
        """The write requests among `actions`."""
        return tuple(action for action in self.actions if action.is_write)

    def clear_actions(self) -> None:
        """Clear the recorded requests."""
        with self._fake.changed:
            self._fake.actions.clear()

    def fail_next(self, verb: str, kind: str, error: Exception, *, times: int = 1, applied: bool = False) -> None:
        """Make the next `times` requests with this verb and kind raise `error`; ``*`` matches any verb or kind.

        Verbs are create, get, list, watch, update (or replace), patch, delete and deletecollection. With `applied`,
        the request takes effect first, and only its response is lost.
        """
        self._fake.fail_next(verb, kind, error, times=times, applied=applied)

    def stored(self, api_version: str, kind: str, key: ObjectKey | str | None = None) -> Sequence[Object]:
        """Return the stored objects of a kind, or the one with this key, sorted by key. Not recorded in `actions`;
        never fails.
        """
        resource = self._fake.kind(api_version, kind)
        wanted = None if key is None else as_key(key)
        source = ObjectSource(api_version, kind, FieldCache())
        with self._fake.changed:
            found = self._fake.store.list(resource).items
            return tuple(
                Object.from_bytes(one.raw, source=source) for one in found if wanted is None or one.key == wanted
            )

    def compact(self) -> None:
        """Remove the history, so that watches and lists from older versions raise ExpiredError."""
        with self._fake.changed:
            self._fake.store.compact()
            self._fake.changed.notify_all()

    def drop_watches(self, error: Exception | None = None) -> None:
        """End all open watches after their queued events, with an error or as if they had timed out."""
        self._fake.drop_watches(error)


def _named(obj: Mapping[str, Any]) -> tuple[str, str]:
    api_version, kind = obj.get("apiVersion"), obj.get("kind")
    if not isinstance(api_version, str) or not isinstance(kind, str):
        raise ValueError(f"apiVersion and kind are required: {obj!r}")
    if not obj["metadata"].get("name"):
        raise ValueError(f"metadata.name is required: {obj!r}")
    return api_version, kind


KindLike = ResourceType | tuple[str, str] | Mapping[str, Any]


def derive(api_version: str, kind: str, *, namespaced: bool = True) -> ResourceType:
    """Return the likely type of a custom resource: with a regular plural and a status subresource."""
    group, version = split_api_version(api_version)
    return ResourceType(
        group,
        version,
        kind,
        plural_of(kind),
        namespaced=namespaced,
        subresources=frozenset({"status"}),
        generation=True,
        unconditional_update=False,
    )


def kinds_of(kinds: Iterable[KindLike]) -> list[ResourceType]:
    """Return the types for the `kinds` argument: types, (api_version, kind), or CustomResourceDefinitions.

    Raises TypeError for anything else.
    """
    found: list[ResourceType] = []
    for kind in kinds:
        if isinstance(kind, ResourceType):
            found.append(kind)
        elif isinstance(kind, tuple):
            found.append(derive(*kind))
        elif isinstance(kind, Mapping) and kind.get("kind") == "CustomResourceDefinition":
            found += _defined(kind)
        else:
            raise TypeError(
                f"kinds: expected a ResourceType, (api_version, kind) or a CustomResourceDefinition, got {kind!r}"
            )
    return found


def _defined(definition: Mapping[str, Any]) -> list[ResourceType]:
    spec = definition["spec"]
    return [
        ResourceType(
            spec["group"],
            version["name"],
            spec["names"]["kind"],
            spec["names"]["plural"],
            namespaced=spec.get("scope", "Namespaced") == "Namespaced",
            subresources=frozenset({"status"} & (version.get("subresources") or {}).keys()),
            generation=True,
            unconditional_update=False,
            fields=tuple(one["jsonPath"].lstrip(".") for one in version.get("selectableFields") or ()),
            shape=lazy_shape((version.get("schema") or {}).get("openAPIV3Schema")),
        )
        for version in spec["versions"]
        if version.get("served", True)
    ]
