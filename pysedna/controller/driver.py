"""`Driver`: runs a controller without its threads, for the test tools and for `pysedna diff`.

In a running manager, worker threads take keys from the queue at unpredictable times. A test has to decide when each
reconcile happens. So the test declares its controllers on a manager as usual, does not call `Manager.run`, and drives
each controller in one of two ways:

- Start the manager's informers, call `wait_for_caches`, and then `run_once`.
- Enter the context manager `stepping`. Deliver events with `SharedInformer.step`, call `Controller.tick`, and pass keys
  to the function that `stepping` yields.

To replace the values of `Manager.lifespan` functions with test doubles, call `Runtime.use_stand_ins` first.
"""

import itertools
import threading
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial

from informers import Event, EventType, InformersError, ObjectKey, Reason
from pysedna.controller.clusters.members import Members
from pysedna.controller.loop.client.request_pool import RunAll, one_by_one
from pysedna.controller.loop.controller import Controller
from pysedna.controller.loop.result import Result
from pysedna.controller.loop.watching.watches import event_handler
from pysedna.controller.reconciler.reconciler import ObjectReconciler


class Driver:
    """Runs a controller in place of `Controller.run`. Do not call `Controller.run` on that controller afterwards."""

    def __init__(self, controller: Controller) -> None:
        self._controller, self._processor = controller, controller.processor

    def wait_for_caches(self, timeout: float, *, with_members: bool = True) -> None:
        """Wait up to `timeout` seconds for each cache to sync. Skip optional kinds that the server does not serve.

        :param with_members: also wait for the Secrets of the member clusters
        :raises InformersError: a cache cannot be filled
        """
        for cache in self._controller.caches:
            try:
                cache.informer.wait_for_sync(timeout, fail_fast=True)
            except InformersError:
                if not cache.is_absent():
                    raise
        if isinstance(members := self._processor.runtime.clusters, Members) and with_members:
            members.secrets.informer.wait_for_sync(timeout, fail_fast=True)

    def excluded_keys(self) -> set[ObjectKey]:
        """Return the keys of the cached objects that are never reconciled because predicates drop their events.

        Predicates filter events, not objects. A watch may queue an object's key for an event of the object itself, of a
        child, or of another watched object. The object counts as excluded only if none of these events queues the key.

        For each cached object, this method simulates three events: the add event at startup, an add event from the
        running watch, and an update event. All three are needed, because a predicate may drop only the events at
        startup. With such a predicate, the object is reconciled at its next change, so it is not excluded.
        """
        controller = self._controller
        excluded = set() if controller.cache.is_absent() else set(controller.cache.informer.lister.keys())
        for watch, informer in controller.sources:
            handle = event_handler(replace(watch, observers=[]), lambda key, event, priority: excluded.discard(key))
            for obj in informer.lister.list() if excluded and informer.has_synced() else ():
                handle(Event(EventType.ADD, None, obj, Reason.INITIAL))
                handle(Event(EventType.ADD, None, obj, Reason.WATCH))
                handle(Event(EventType.UPDATE, obj, obj, Reason.WATCH))
                if not excluded:
                    break
        return excluded

    def run_once(self, key: ObjectKey, *, cascade: bool = False) -> Result | None:
        """Reconcile one key on this thread, as a newly started operator would.

        The result or the exception of the reconcile is passed on to the caller.

        :param cascade: act as if the operator had observed a cascading deletion of the object
        :raises ValueError: `cascade` is set, but the controller was not added with `Manager.reconciler`, or the object
            is not being deleted
        """
        controller, processor = self._controller, self._processor
        processor.run_all = one_by_one
        for watch, informer in controller.sources:
            cached = informer.lister.list() if informer.has_synced() else ()
            for observe, obj in itertools.product(watch.observers, cached):
                observe(Event(EventType.ADD, None, obj, Reason.INITIAL))
        if cascade:
            self._assume_cascade(key)
        controller.queue.add(key)  # `new_attempt` reads the key's priority from the queue
        attempt = processor.new_attempt(key, threading.Event(), str(uuid.uuid4()))
        with processor.runtime.opened():
            try:
                outcome = processor.call(key, attempt)
            finally:
                attempt.close()
                controller.queue.shut_down()
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    def _assume_cascade(self, key: ObjectKey) -> None:
        controller = self._controller
        if not isinstance(controller.reconciler, ObjectReconciler):
            raise ValueError(f"cascade=True needs a controller of manager.reconciler, which {controller.name} is not")
        if (obj := controller.cache.get(key)) is None:
            return  # the object is gone: it had no finalizer, or an earlier reconcile has removed the finalizer
        if obj.deletion_timestamp is None:
            raise ValueError(f"cascade=True describes a deletion, but {obj.kind} {key} is not being deleted")
        controller.reconciler.assume_cascade(obj)

    @contextmanager
    def stepping(
        self, run_all: RunAll = one_by_one, *, finds_causes: bool = True
    ) -> Iterator[Callable[[ObjectKey], Result | Exception | None]]:
        """Let the controller queue keys for events, and yield a function that processes one key as a worker does.

        The yielded function returns the result of the reconcile, or the exception that the reconcile raised. The
        function does not wait for caches. The requests of an `async` reconcile are sent one at a time.

        :param run_all: decides the order of a reconcile's independent requests
        :param finds_causes: whether to examine the pods of an unready workload, so that the Ready condition can say
            why the workload is not ready
        """
        controller, processor = self._controller, self._processor
        processor.cache_timeout, processor.runtime.threads, processor.run_all = 0.0, 1, run_all
        if isinstance(controller.reconciler, ObjectReconciler):
            controller.reconciler.shared.finds_causes = finds_causes
        with ExitStack() as stack:
            stack.enter_context(processor.runtime.opened())
            for watch, informer in controller.sources:
                stack.callback(controller.register([watch], informer).remove)
            yield partial(processor.process, stop=threading.Event())
