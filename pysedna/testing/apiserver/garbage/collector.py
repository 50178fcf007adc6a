"""The garbage collector: deletes objects whose owners are gone, for all kinds.

The module `ownership_rules` decides what to do with each object, based on the metadata in the `ObjectGraph`. The
collector writes through the API, so webhooks see the collector's writes. Each write has a precondition: the object must
still have the resource version that it had when the collector decided what to do with the object.
"""

import logging
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from informers import ConflictError, InformersError, KindNotFoundError, NotFoundError
from pysedna.testing.apiserver.garbage import ownership_rules as rules
from pysedna.testing.apiserver.garbage.object_graph import ObjectGraph, owner_uids
from workqueue import Clock, ShutDown, WorkQueue

if TYPE_CHECKING:
    from informers import Client, Object, OwnerReference
    from pysedna.testing.apiserver.store import Json

_log = logging.getLogger(__name__)
_WORKERS = 4


class _Item(NamedTuple):
    """An object to process, either as an owner or as a dependent."""

    uid: str
    as_owner: bool


class GarbageCollector:
    """Deletes objects whose owners are all gone. `run` may be called once."""

    name = "garbage-collector"

    def __init__(self, client: Client, graph: ObjectGraph, clock: Clock | None = None) -> None:
        self._client = client
        self._graph = graph
        self._queue: WorkQueue[_Item] = WorkQueue("garbage-collector", clock=clock)
        graph.subscribe(self._on_change)

    def step(self) -> None:
        """Collect all current garbage on the calling thread. This is an alternative to calling `run`."""
        while len(self._queue):
            self._process(self._queue.get())

    def run(self, stop: threading.Event) -> None:
        """Collect garbage until `stop` is set."""
        threads = [
            threading.Thread(target=self._work, args=(stop,), name=f"gc-worker-{number}", daemon=True)
            for number in range(_WORKERS)
        ]
        for thread in threads:
            thread.start()
        stop.wait()
        self._queue.shut_down()
        for thread in threads:
            thread.join(5.0)

    def _on_change(self, old: Json | None, new: Json | None) -> None:
        old, new = old or {}, new or {}
        uid = (new or old)["uid"]
        if not new or "deletionTimestamp" in new:
            self._queue.add(_Item(uid, as_owner=True))
        if old.get("ownerReferences") != new.get("ownerReferences"):
            self._queue.add(_Item(uid, as_owner=False))
            for owner in owner_uids(old):  # an owner that is being deleted may have been waiting for this dependent
                if not self._graph.was_deleted(owner):
                    self._queue.add(_Item(owner, as_owner=True))

    def _work(self, stop: threading.Event) -> None:
        with suppress(ShutDown):
            while not stop.is_set():
                self._process(self._queue.get())

    def _process(self, item: _Item) -> None:
        process = self._process_owner if item.as_owner else self._process_dependent
        try:
            process(item.uid)
        except Exception as error:  # noqa: BLE001 - a failure with one object must not stop the collector
            level = logging.DEBUG if isinstance(error, ConflictError | NotFoundError) else logging.WARNING
            is_bug = not isinstance(error, InformersError)
            subject = self._graph.get(item.uid) or item.uid
            _log.log(level, "garbage collection of %s will be retried: %s", subject, error, exc_info=is_bug)
            self._queue.add_rate_limited(item)
        else:
            self._queue.forget(item)
        self._queue.done(item)

    def _process_dependent(self, uid: str) -> None:
        obj = self._graph.get(uid)
        if obj is None:
            return
        owners = {reference.uid: self._owner_state(obj, reference) for reference in obj.owner_references}
        verdict = rules.judge(obj, owners, self._graph.dependents(uid))
        if isinstance(verdict, tuple):
            unblock, verdict = verdict
            obj = self._rewrite_references(obj, unblock=unblock.uids)
        if isinstance(verdict, rules.Release):
            self._rewrite_references(obj, drop=verdict.uids)
        elif isinstance(verdict, rules.Delete):
            self._client.resource(obj.api_version, obj.kind).delete(
                obj.key, uid=uid, resource_version=obj.resource_version, propagation=verdict.propagation
            )

    def _process_owner(self, uid: str) -> None:
        owner = self._graph.get(uid)
        if owner is not None and not rules.needs_collector(owner):
            return
        dependents = tuple(self._graph.dependents(uid))
        step = rules.OwnerStep(examine=dependents) if owner is None else rules.owner_step(owner, dependents)
        for dependent in step.examine:
            self._queue.add(_Item(dependent.uid, as_owner=False))
        for dependent in step.release:
            self._rewrite_references(dependent, drop=(uid,))
        if owner is not None and step.done:
            self._patch_metadata(owner, finalizers=[name for name in owner.finalizers if name != step.done])

    def _owner_state(self, dependent: Object, reference: OwnerReference) -> rules.Owner:
        kind = self._graph.served_kind(reference.api_version, reference.kind)
        if kind is not None and kind.resource.namespaced and not dependent.namespace:
            # A cluster-scoped object cannot have a namespaced owner, so the reference is invalid. Treat the owner as
            # existing, so that the invalid reference does not cause the object to be deleted.
            return rules.Owner.SOLID
        owner = self._graph.get(reference.uid)
        if owner is not None and owner.namespace in ("", dependent.namespace):
            return rules.Owner.WAITING if rules.is_deleted_in_foreground(owner) else rules.Owner.SOLID
        if kind is None and not self._graph.was_deleted(reference.uid):
            text = f"the server does not serve {reference.kind} in {reference.api_version}"
            raise KindNotFoundError(f"owner {reference.name}: {text}")
        return rules.Owner.ABSENT

    def _rewrite_references(self, obj: Object, *, drop: tuple[str, ...] = (), unblock: tuple[str, ...] = ()) -> Object:
        references = [
            {**reference, "blockOwnerDeletion": False} if reference["uid"] in unblock else reference
            for reference in obj.to_dict()["metadata"].get("ownerReferences") or ()
            if reference["uid"] not in drop
        ]
        return self._patch_metadata(obj, ownerReferences=references)

    def _patch_metadata(self, obj: Object, **fields: Any) -> Object:
        metadata = {"resourceVersion": obj.resource_version, "uid": obj.uid, **fields}
        return self._client.resource(obj.api_version, obj.kind).patch(obj.key, {"metadata": metadata})
