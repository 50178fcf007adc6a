"""`reconcile_once`: runs a single reconcile of an operator, with real caches but without worker threads."""

from __future__ import annotations

from collections.abc import Callable

from informers import Client, KeyLike
from informers.objects import as_key
from informers.support import checked
from pysedna.controller import Manager, Result
from pysedna.controller.driver import Driver
from pysedna.controller.loop.runtime import Values
from pysedna.controller.tasks import ObjectTasks
from pysedna.testing.permissions import AccessLog

_SYNC_SECONDS = 30.0


@checked
def reconcile_once(
    setup: Callable[[Manager], object],
    client: Client,
    key: KeyLike,
    *,
    name: str | None = None,
    cascade: bool = False,
    lifespans: Values | None = None,
    rbac: bool = True,
) -> Result | None:
    """Reconcile one object as a newly started operator would, and return the result of the reconcile.

    An exception from the reconcile is raised to the caller. Children, status and finalizer are written as in
    production. Nothing is retried, tasks do not run, and events are not written.

    :param setup: a function that adds the controller to a manager
    :param client: the client to use, such as a `FakeClient` that contains the object
    :param key: an `ObjectKey`, "namespace/name", or "name" for a cluster-scoped kind
    :param name: the name of the controller, if `setup` adds several controllers
    :param cascade: act as an operator that was running when the object was deleted, and has seen that the deletion
        cascades. A newly started operator cannot know the deletion policy, so it keeps the children outside the
        object's namespace
    :param lifespans: maps each lifespan that should not run to the value to use in its place
    :param rbac: check the requests against `pysedna.controller.Manager.permissions`
    :raises AssertionError: a permission is missing; the message shows the line to add to `setup`
    :raises ValueError: `name` does not select exactly one controller, or no object of the controller's kind can have
        this key, or `cascade` is set for a plain controller or for an object that is not being deleted
    """
    __tracebackhide__ = True
    log = AccessLog()
    manager = Manager(log.observe(client), name="test", http=None)
    setup(manager)
    manager.runtime.use_stand_ins(lifespans)
    controllers = {each.name: each for each in manager.controllers() if not isinstance(each.reconciler, ObjectTasks)}
    found = [controller for controller in controllers.values() if name in (None, controller.name)]
    if len(found) != 1:
        raise ValueError(f"name must be one of {sorted(controllers)}, not {name!r}")
    with manager.informers:
        manager.informers.start()
        (driver := Driver(found[0])).wait_for_caches(_SYNC_SECONDS)
        # Raise ScopeError for a key outside the cache's scope. The reconcile would mistake it for a deleted object.
        found[0].cache.informer.lister.get(key)
        try:
            return driver.run_once(as_key(key), cascade=cascade)
        finally:
            if rbac:
                log.assert_permitted(manager)
