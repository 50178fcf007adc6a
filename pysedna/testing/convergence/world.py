"""The cluster of one run: an API server, its garbage collector, the time, and a record of who made each object."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from informers import ApiError, ObjectKey
from informers.kinds import JOB, NAMESPACE
from informers.objects.views import Json
from pysedna.apiserver.builtin.kinds import BUILT_IN
from pysedna.apiserver.garbage.collector import GarbageCollector
from pysedna.apiserver.garbage.object_graph import ObjectGraph
from pysedna.apiserver.store import Event
from pysedna.controller import Controller
from pysedna.controller.children.marks import OWNER_UID
from pysedna.testing.convergence.scenario import Scenario
from pysedna.testing.convergence.states import title
from pysedna.testing.fake_client import FakeClient, backend_of
from workqueue.testing import FakeClock

_SERVER_FIELDS = ("uid", "resourceVersion", "generation", "creationTimestamp", "managedFields")


class SimulatedClock(FakeClock):
    """A clock that a wait advances at once. `shift` moves the time of day along."""

    def __init__(self, shift: Callable[[float], None]) -> None:
        super().__init__()
        self._shift = shift

    def advance(self, seconds: float) -> None:
        super().advance(seconds)
        self._shift(seconds)

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        self.advance(timeout or 0.0)
        return False

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        self.advance(timeout or 0.0)
        return event.is_set()


@dataclass
class Record:
    """An object and its origin."""

    obj: Json
    creator: Controller | None
    owned: bool
    """Whether it has ever had an owner."""
    manifest: Json
    """What the steps have written to it."""
    request: bytes = b"{}"
    """The body with which a controller has created it."""
    applier: str = ""
    """The field manager with which a step has applied it."""
    repeatable: bool = True
    """Whether creating it again restores it. That is not so for a namespace's content or an initial status."""

    @property
    def metadata(self) -> Json:
        """The current metadata."""
        metadata: Json = self.obj["metadata"]
        return metadata

    @property
    def kind(self) -> tuple[str, str]:
        """API version and kind."""
        return self.obj["apiVersion"], self.obj["kind"]

    @property
    def key(self) -> ObjectKey:
        """Namespace and name."""
        return ObjectKey(self.metadata.get("namespace", ""), self.metadata["name"])

    def edit(self) -> Json | None:
        """Return a patch of a field that the controller has set and that a real server lets others change."""
        section = "data" if self.kind == ("v1", "ConfigMap") else "spec"
        for name, value in (json.loads(self.request).get(section) or {}).items():
            mutable = section == "data" or name == "replicas" or self.kind not in BUILT_IN
            if mutable and type(value) in (int, str) and name in self.obj.get(section, ()):
                current = self.obj[section][name]
                return {section: {name: current + 1 if isinstance(current, int) else f"{current}-edited"}}
        return None


class World:
    """Everything that survives a crash of the controller."""

    def __init__(self, scenario: Scenario, clock: SimulatedClock) -> None:
        self.client = FakeClient(*scenario.objects, kinds=scenario.kinds, clock=clock)
        self.server = backend_of(self.client)
        self.records: dict[str, Record] = {}
        """By uid, in the order of creation."""
        self.deleted_kinds: set[tuple[str, str]] = set()
        """The kinds of which the user has deleted an object."""
        self.reactions = 0
        """How often steps have played a part of the cluster, by writing a status or to a controller's object."""
        self.writer: tuple[Controller | None, bytes] = (None, b"")
        """The controller whose request is being served, and its body."""
        self._inputs: list[str] | None = None
        graph = ObjectGraph(self.server.registry)
        self._collector = GarbageCollector(self.client, graph, clock)
        self.server.listeners += [graph.on_commit, self._on_commit]
        for kind in self.server.registry.kinds if scenario.objects else ():
            for stored in () if kind.review else self.server.store.list(kind.resource).items:
                obj = stored.object
                repeatable = not obj.get("status") and obj["kind"] != "Namespace"
                self.records[obj["metadata"]["uid"]] = Record(obj, None, False, obj, repeatable=repeatable)

    @contextmanager
    def as_user(self, inputs: list[str]) -> Iterator[None]:
        """Attribute the changes in the block to the user, and describe them in `inputs`."""
        self._inputs = inputs
        try:
            yield
        finally:
            self._inputs = None

    def _on_commit(self, event: Event) -> None:
        obj, (creator, body) = event.stored.object, self.writer
        metadata = obj["metadata"]
        record = self.records.setdefault(metadata["uid"], Record({}, creator, False, {}, body))
        old, record.obj = record.obj, obj
        record.repeatable &= record.kind != NAMESPACE
        record.owned |= bool(metadata.get("ownerReferences"))
        if self._inputs is not None:
            deleted = event.type == "DELETED" or "deletionTimestamp" in metadata
            self._inputs.append(f"{'delete' if deleted else 'change' if old else 'create'} {title(obj)}")
            self.reactions += bool(record.creator or (old and old.get("status") != obj.get("status")))
            self.reactions += "orphan" in (metadata.get("finalizers") or ())  # it keeps what has been made so far
            record.manifest = _with_changes(record.manifest, old, obj)
            manager = self.server.actions[-1].query.get("fieldManager") if self.server.actions else None
            for entry in json.loads(event.stored.raw)["metadata"].get("managedFields") or ():
                if (entry.get("manager"), entry["operation"]) == (manager, "Apply"):
                    record.applier = entry["manager"]
        if event.type == "DELETED":
            del self.records[metadata["uid"]]
            if record.creator is None:
                self.deleted_kinds.add(record.kind)

    def collect_garbage(self) -> list[Record]:
        """Run the garbage collector, and finish the deletion of pods and namespaces. Return what is gone."""
        version, before = None, dict(self.records)
        while version != self.server.store.version:
            version = self.server.store.version
            self._collector.step()
            for record in [*self.records.values()]:
                if record.metadata.get("deletionGracePeriodSeconds"):
                    self.client.resource(record.kind).delete(record.key, grace_period=0)
            for record in [*self.records.values()]:
                if record.kind == NAMESPACE and "deletionTimestamp" in record.metadata:
                    self._empty(record)
        return [record for uid, record in before.items() if uid not in self.records]

    def _empty(self, namespace: Record) -> None:
        content = [record for record in self.records.values() if record.key.namespace == namespace.key.name]
        for record in content:
            if "deletionTimestamp" not in record.metadata:
                self.client.resource(record.kind).delete(record.key, propagation="Background")
        if not content and namespace.obj.get("spec", {}).get("finalizers"):
            self.client.resource(NAMESPACE).replace(namespace.obj | {"spec": {}}, subresource="finalize")

    def shift_counters(self) -> None:
        """Use up a uid, a generated name and some resource versions."""
        resource = self.client.resource("v1", "ConfigMap")
        resource.delete(resource.create({"metadata": {"generateName": "shift-", "namespace": "default"}}).key)
        self.deleted_kinds.clear()

    def touch(self, kind: tuple[str, str], key: ObjectKey) -> None:
        """Give an object a new resource version, if it exists."""
        with suppress(ApiError):
            for value in ("true", None):
                self.client.resource(kind).patch(key, {"metadata": {"labels": {"pysedna.io/conflict": value}}})

    def create_again(self, record: Record) -> None:
        """Create a deleted object as the user had written it."""
        metadata = {name: value for name, value in record.manifest["metadata"].items() if name not in _SERVER_FIELDS}
        resource, manifest = self.client.resource(record.kind), record.manifest | {"metadata": metadata}
        with self.as_user([]):
            if record.applier:  # or its next apply would conflict
                resource.apply(manifest, field_manager=record.applier)
            else:
                resource.create(manifest)

    def children(self) -> list[Record]:
        """Return the objects that a controller could restore: it has made them for an owner, and no step wrote them."""
        return [
            record
            for record in self.records.values()
            if record.creator and not record.manifest and "deletionTimestamp" not in record.metadata
            if not (record.kind == JOB and record.obj.get("status", {}).get("succeeded"))  # it does not run again
            if record.metadata.get("ownerReferences")
            or record.metadata.get("annotations", {}).get(OWNER_UID) in self.records
        ]


def _with_changes(base: Json, old: Json, new: Json) -> Json:
    """Return `base` with the changes that lead from `old` to `new`."""
    result = {key: value for key, value in base.items() if key in new or key not in old}
    for key, value in new.items():
        if value != old.get(key):
            nested = isinstance(value, dict) and isinstance(old.get(key), dict)
            result[key] = _with_changes(base.get(key) or {}, old[key], value) if nested else value
    return result
