"""`ObjectReconciler`: what `Manager.reconciler` declares, and what it remembers between reconciles.

`run` has the steps of one reconcile.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from dataclasses import replace

from cachetools import LRUCache

from informers import Event, Object, ObjectKey, Reason
from informers.objects.views import Json
from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.memory import Memory
from pysedna.controller.children.owned import OwnedKinds
from pysedna.controller.children.writer import Engine
from pysedna.controller.operator import status
from pysedna.controller.operator.run import Run, Shared
from pysedna.controller.operator.spec import ReconcilerSpec
from pysedna.controller.operator.status_writer import StatusWriter
from pysedna.controller.operator.subject import is_custom
from pysedna.controller.operator.verdicts import Verdicts
from pysedna.controller.reconcile.attempt import Attempt
from pysedna.controller.reconcile.caches import Cache, get_live
from pysedna.controller.reconcile.result import Result
from pysedna.controller.reconcile.shard import Shard
from pysedna.controller.reconcile.watches import Watch
from workqueue import Clock

_log = logging.getLogger(__name__)
_ORPHAN = "orphan"  # the finalizer of --cascade=orphan; the garbage collector removes it within moments
_FINALIZED_LIMIT = 256  # deleted owners whose late children are still recognized
_LOADING = Result(requeue_after=0.1)


class ObjectReconciler:
    """Runs the functions of `spec` for the objects that `own` selects.

    `watches` are those that its controller needs: `own` with what this class has to see, then one for each of `owns`.

    :param cache_of: returns the cache for a watch
    :param verdicts: shared by the reconcilers of a manager
    """

    def __init__(
        self,
        spec: ReconcilerSpec,
        own: Watch,
        *,
        cache_of: Callable[[Watch], Cache],
        clock: Clock,
        verdicts: Verdicts,
        shard: Shard | None,
    ) -> None:
        self.spec, self.owns = spec, spec.owns
        self._cache, self._shard = cache_of(own), shard
        kinds = OwnedKinds(spec.name, spec.owns, self._cache, adopt=bool(spec.adopt), cache_of=cache_of)
        fields = status.REPORTED_FIELDS if spec.reports_status else ()
        statuses = StatusWriter(spec.name, fields, custom=is_custom(spec.kind), shard=shard)
        engine = Engine(spec.name, spec.adopt, kinds, shard)
        verdicts.selects[spec.name] = self._cache.selects
        self._shared = Shared(spec, engine, statuses, verdicts)
        self.status_events = statuses.events
        predicates = [statuses.should_reconcile, self._is_not_own_finalizer_update, *own.predicates]
        self.watches = [replace(own, predicates=predicates, observers=[self._observe]), *kinds.watches]
        self._clock = clock
        self._memories: dict[ObjectKey, Memory] = {}
        self._lock = threading.Lock()
        self._finalized: LRUCache[ObjectKey, Object] = LRUCache(_FINALIZED_LIMIT)
        self._orphaning: dict[str, bool] = {}  # by the uid of an object that is being deleted: do its children stay?
        self._missed_changes = False  # whether an object was changed or deleted while no reconciler ran

    def __call__(self, key: ObjectKey, attempt: Attempt) -> Result | None:
        """Reconcile the object with this key, if it exists."""
        cache, engine = self._cache, self._shared.engine
        obj = cache.informer.lister.get(key)
        if obj is not None and self._is_partial():
            obj = get_live(attempt.client.resource(cache.kind), key)  # the function expects all of it
        self._delete_late_children(key, obj, attempt)
        if obj is None or (self._shard is not None and not self._shard.has(obj)):
            self._memories.pop(key, None)
            if self.spec.forget is not None:
                self.spec.forget(key)
            return None
        if (memory := self._memories.get(key)) is None or memory.uid != obj.uid:
            memory = self._memories[key] = Memory(obj.uid, self._clock)
        if self._missed_changes:
            engine.kinds.search(attempt.unguarded)
        if obj.deletion_timestamp is None:
            return Run(self._shared, obj, memory, attempt).reconcile()
        if self._finalizers().isdisjoint(obj.finalizers):
            return None
        # The cache may be ahead of its events, and only the first event of a deletion is sure to show its kind.
        if (orphaning := self._orphaning.get(obj.uid)) is None or engine.kinds.is_loading():
            return _LOADING
        run = Run(self._shared, obj, memory, attempt)
        result = run.finalize(orphaning=orphaning or _ORPHAN in obj.finalizers)
        if run.has_deleted_children:
            with self._lock:
                self._finalized[key] = obj
        return result

    def _finalizers(self) -> set[str]:
        return {self._shared.engine.finalizer, *self.spec.former_finalizers}

    def _is_partial(self) -> bool:
        return bool(self._cache.options.metadata_only or self._cache.informer.transform)

    def _is_not_own_finalizer_update(self, event: Event) -> bool:
        """A predicate. The reconcile that has added the finalizer has gone on, and may have asked for a delay."""
        old, new, finalizer = event.old, event.new, self._shared.engine.finalizer
        if old is None or new is None or finalizer in old.finalizers or finalizer not in new.finalizers:
            return True
        return self._is_partial() or self._without_finalizers(old) != self._without_finalizers(new)

    def _without_finalizers(self, obj: Object) -> Json:
        data, others = obj.to_dict(), set(obj.finalizers) - self._finalizers()
        return data | {
            "metadata": data["metadata"] | {"finalizers": others, "resourceVersion": "", "managedFields": []}
        }

    def _observe(self, event: Event) -> None:
        """Note what the cache may no longer show when the object is reconciled."""
        obj, shared = event.object, self._shared
        deleting = obj.deletion_timestamp is not None
        if event.old is not None and (event.new is None or event.new.uid != event.old.uid):
            self._orphaning.pop(event.old.uid, None)
            shared.left.pop(event.old.uid, None)
            shared.refused.pop(event.old.uid, None)
            shared.statuses.forget(event.old)
            shared.verdicts.forget(event.old, self.spec.name)
            shared.engine.kinds.forget(event.old.key)
        if event.new is not None and deleting:
            self._orphaning[obj.uid] = _ORPHAN in obj.finalizers or self._orphaning.get(obj.uid, False)
        if event.reason is Reason.INITIAL:
            observed = (obj.get("status") or {}).get(status.GENERATION, -1)
            self._missed_changes |= deleting or observed not in (-1, obj.generation)
            if deleting and self.spec.finalize is not None and self._finalizers().isdisjoint(obj.finalizers):
                self._warn_of_finalizers(obj)

    def _warn_of_finalizers(self, obj: Object) -> None:
        if others := [name for name in obj.finalizers if name not in (_ORPHAN, "foregroundDeletion")]:
            _log.warning(
                "%s %s is being deleted, and waits for the finalizer %s. If that is from an earlier operator, pass it "
                "to manager.reconciler as former_finalizers, so that finalize is called in place of its cleanup",
                *(obj.kind, obj.key, " and ".join(others)),
            )

    def _delete_late_children(self, key: ObjectKey, current: Object | None, attempt: Attempt) -> None:
        """Only owners that this process has finalized count: any other may be about to be restored from a backup."""
        with self._lock:
            owner = self._finalized.get(key)
        if owner is not None and (current is None or current.uid != owner.uid):
            ChildSet(self._shared.engine, owner, Memory(owner.uid, self._clock), attempt).pruner.delete_late_children()
