"""`running_manager`: runs an operator with all its threads for the duration of a test."""

import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from informers import Client
from informers.objects import Namespaces
from informers.support import checked
from pysedna.controller import LeaderElection, Manager
from pysedna.controller.clusters.stand_ins import use_stand_ins
from pysedna.controller.loop.runtime import Values
from pysedna.testing.permissions import AccessLog


@checked
@contextmanager
def running_manager(
    setup: Callable[[Manager], object],
    client: Client,
    *,
    namespaces: Namespaces = None,
    leader_election: LeaderElection | None = None,
    lifespans: Values | None = None,
    clusters: Mapping[str, Client] | None = None,
    rbac: bool = True,
) -> Iterator[Manager]:
    """Run a manager on another thread during a ``with`` block.

    Leaving the block stops the manager. If the manager failed with an exception, leaving the block raises it.

    >>> from pysedna.testing import FakeClient
    >>> def setup(manager):
    ...     manager.reconciler(("v1", "Secret"), lambda secret, context: None)
    >>> with running_manager(setup, FakeClient()) as manager:
    ...     len(manager.controllers())
    1

    :param setup: a function that adds the controllers to the manager
    :param client: a `FakeClient`, or the client of a cluster. Requests that the test itself sends through this client
        are not checked against the manager's permissions
    :param namespaces: passed to `pysedna.controller.Manager`
    :param leader_election: passed to `pysedna.controller.Manager`
    :param lifespans: stand-ins for the resources of `Manager.lifespan`, as ``{function: stand-in}``. The manager does
        not run a listed function, and uses the stand-in as the resource that the function would have provided
    :param clusters: a stand-in, such as a `FakeClient`, for each member of `Manager.clusters`, by the "namespace/name"
        of its Secret. The Secret must exist, but needs no data. Other members are connected as usual
    :param rbac: check the manager's requests against `pysedna.controller.Manager.permissions`
    :raises AssertionError: at the end of the block, if a permission is missing; the message shows the line to add to
        `setup`
    """
    __tracebackhide__ = True
    log, stop = AccessLog(), threading.Event()
    manager = Manager(
        log.observe(client), name="test", namespaces=namespaces, leader_election=leader_election, http=None
    )
    setup(manager)
    manager.runtime.use_stand_ins(lifespans)
    use_stand_ins(manager.runtime.clusters, clusters)
    with ThreadPoolExecutor(thread_name_prefix="manager") as thread:
        run = thread.submit(manager.run, stop)
        try:
            yield manager
        finally:
            stop.set()
            run.result()
    if rbac:
        log.assert_permitted(manager)
