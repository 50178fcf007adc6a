"""`FakeClient`: a `Client` for unit tests, which calls the API server of the embedded cluster without HTTP."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from informers import Client, CommandResult, Json, KeyLike, Kind, Object, ObjectKey, ObjectLike, kind_of
from informers.objects import KIND_RULE, FieldCache, ObjectSource, as_key, as_mapping, as_object, plural_of
from informers.support import checked
from pysedna.testing.apiserver.builtin.kinds import BUILT_IN
from pysedna.testing.apiserver.registry import crd
from pysedna.testing.apiserver.registry.managed_fields import with_managers
from pysedna.testing.apiserver.registry.schema import PRESERVE
from pysedna.testing.fake.backend import Action, FakeBackend
from workqueue.clock import Clock, MonotonicClock

__all__ = ["Action", "FakeClient"]

_VERSION: Json = {"served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object", PRESERVE: True}}}
_STATUS: Json = {"subresources": {"status": {}}}


class FakeClient(Client):
    """A client of a cluster that contains only `objects`, like controller-runtime's ``pkg/client/fake``.

    Defaults, validation, patches and subresources are those of `pysedna.testing.cluster.LocalCluster`, so it needs the
    extra ``localcluster``. But no controller runs, no webhook is called, and namespaces need not exist. Uids and
    generated names are sequential, so that tests are reproducible.

    >>> client = FakeClient({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "edge-0"}})
    >>> node = client.resource("v1", "Node").patch("edge-0", {"spec": {"unschedulable": True}})
    >>> [str(action) for action in client.writes]
    ['patch Node edge-0']

    :param objects: dicts or models, with apiVersion, kind and name. They may be incomplete, such as a pod without
        containers. What a server would set (uid, resourceVersion, creationTimestamp, defaults) is added if missing.
        The namespace of a namespaced kind defaults to "default", as with kubectl
    :param kinds: custom kinds to serve besides those of the objects: CustomResourceDefinitions, whose schemas are
        enforced, or model classes and pairs, which are namespaced, have a status and accept any field. Of a
        definition that needs a conversion webhook, only the storage version is served
    :param clock: times out watches; by default the monotonic clock
    :param now: returns epoch seconds, for timestamps
    :param managed_fields: keep ``metadata.managedFields`` in the returned objects
    :raises ValueError: an object lacks its apiVersion, kind or name
    :raises TypeError: `kinds` has something else
    :raises BadRequestError: a built-in object has a value of the wrong type
    :raises InvalidError: an object has an invalid name or label
    """

    @checked
    def __init__(
        self,
        *objects: ObjectLike,
        kinds: Iterable[Kind | ObjectLike] = (),
        clock: Clock | None = None,
        now: Callable[[], float] = time.time,
        managed_fields: bool = False,
    ) -> None:
        plain = [as_object(obj, "objects").to_dict() for obj in objects]
        served = [_served(kind) for kind in kinds]
        self._fake = FakeBackend(_definitions(served, plain), plain, clock=clock or MonotonicClock(), now=now)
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

    @checked
    def fail_next(self, verb: str, kind: str, error: Exception, *, times: int = 1, applied: bool = False) -> None:
        """Make the next matching requests raise an error.

        :param verb: create, get, list, watch, update (or replace), patch, delete, deletecollection, or ``*`` for any
        :param kind: a kind such as "Pod", or ``*`` for any
        :param error: what the requests raise
        :param times: how many requests fail
        :param applied: the request takes effect, and only its response is lost
        :raises ValueError: the verb is unknown, `kind` is a plural, or `times` is below 1
        """
        self._fake.fail_next(verb, kind, error, times=times, applied=applied)

    @checked
    def stored(self, api_version: str, kind: str, key: KeyLike | None = None) -> Sequence[Object]:
        """Return stored objects without their managed fields, sorted by key. Bypasses `actions` and `fail_next`.

        :param api_version: such as "apps/v1"
        :param kind: such as "Deployment"
        :param key: return only the object with this key, if it exists
        :raises KindNotFoundError: the kind is not served
        """
        resource = self._fake.kind(api_version, kind).resource
        wanted = None if key is None else as_key(key)
        source = ObjectSource(api_version, kind, FieldCache())
        with self._fake.changed:
            found = [item.object for item in self._fake.store.list(resource).items if wanted in (None, item.key)]
        return tuple(Object.from_bytes(msgspec.json.encode(with_managers(obj, None)), source=source) for obj in found)

    @checked
    def set_logs(self, pod: KeyLike, text: str) -> None:
        """Set what `logs` reads for a pod, whose log is empty until then.

        :param pod: an `ObjectKey` or "namespace/name"
        :param text: the log of each of its containers
        """
        self._fake.logs[as_key(pod)] = text

    @checked
    def on_exec(self, handler: Callable[[ObjectKey, Sequence[str]], CommandResult]) -> None:
        """Decide how commands end. By default they succeed without output. Each is recorded as ``create Pod/exec``.

        :param handler: called by `exec` with the key of an existing pod and the command
        """
        self._fake.on_exec = handler

    def compact(self) -> None:
        """Remove the history, so that watches and lists from older versions raise ExpiredError."""
        with self._fake.changed:
            self._fake.store.compact()
            self._fake.changed.notify_all()

    @checked
    def drop_watches(self, error: Exception | None = None) -> None:
        """End all open watches after their queued events.

        :param error: what the watches raise; without one, they end as if they had timed out
        """
        self._fake.drop_watches(error)


def backend_of(client: FakeClient) -> FakeBackend:
    """Return the server behind a fake client."""
    return client._fake


def _served(kind: Any) -> tuple[str, str] | Mapping[str, Any]:
    """Return an item of ``kinds`` as a pair, or as the fields of a CustomResourceDefinition."""
    return kind_of(kind) if KIND_RULE.accepts(kind) else as_mapping(kind)


def _kind_of(obj: Mapping[str, Any]) -> tuple[str, str]:
    api_version, kind = obj.get("apiVersion"), obj.get("kind")
    if not isinstance(api_version, str) or not isinstance(kind, str):
        raise ValueError(f"apiVersion and kind are required: {obj!r}")
    if not obj["metadata"].get("name"):
        raise ValueError(f"metadata.name is required: {obj!r}")
    return api_version, kind


def _definitions(kinds: list[tuple[str, str] | Mapping[str, Any]], objects: list[Json]) -> list[Json]:
    """Return the given definitions, and one without a schema for every other custom kind that is mentioned."""
    given = [kind for kind in kinds if not isinstance(kind, tuple)]
    given += [obj for obj in objects if _kind_of(obj)[1] == "CustomResourceDefinition" and "spec" in obj]
    defined = {(spec["group"], spec["names"]["kind"]): spec for spec in map(_spec_of, given)}
    scopes = {_kind_of(obj): "Namespaced" if obj["metadata"].get("namespace") else "Cluster" for obj in objects}
    scopes |= {kind: "Namespaced" for kind in kinds if isinstance(kind, tuple)}
    derived: dict[tuple[str, str], Json] = {}
    for (api_version, kind), scope in scopes.items():
        if (api_version, kind) not in BUILT_IN:
            group, _, version = api_version.rpartition("/")
            spec = {"group": group, "scope": scope, "names": {"kind": kind, "plural": plural_of(kind)}, "versions": []}
            derived.setdefault((group, kind), spec)["versions"].append({**_VERSION, "name": version, **_STATUS})
    return [
        crd.set_defaults({"metadata": {"name": f"{spec['names']['plural']}.{spec['group']}"}, "spec": spec})
        for spec in (derived | defined).values()
    ]


def _spec_of(definition: Mapping[str, Any]) -> Json:
    """Return the spec of a definition. Like an initial object, it may lack what a server requires."""
    if not isinstance(definition, Mapping) or definition.get("kind") != "CustomResourceDefinition":
        raise TypeError(f"kinds: expected (api_version, kind) or a CustomResourceDefinition, got {definition!r}")
    spec = (definition.to_dict() if isinstance(definition, Object) else definition)["spec"]
    return {"scope": "Namespaced", **spec, "versions": [_VERSION | version for version in spec["versions"]]}
