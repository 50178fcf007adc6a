"""`ManagerProcess`: the simulated process of an operator with a `Manager`."""

from collections.abc import Callable, Hashable
from typing import cast

from informers import Client, ObjectKey
from informers.rest import Backend
from pysedna.controller import Controller, Manager
from pysedna.controller.clusters.stand_ins import connected_stand_ins, use_stand_ins
from pysedna.controller.driver import Driver
from pysedna.controller.loop.client.request_pool import RunAll
from pysedna.controller.tasks import ObjectTasks
from pysedna.testing.convergence.connection import Connection
from pysedna.testing.convergence.process import Process
from pysedna.testing.convergence.scenario import Scenario
from workqueue import Clock


class ManagerProcess(Process[Controller]):
    """A manager that `setup` has configured, and whose caches are synced."""

    def __init__(
        self,
        setup: Callable[[Manager], object],
        scenario: Scenario,
        connection: Connection,
        clock: Clock,
        run_all: RunAll,
        name: str = "test",
    ) -> None:
        super().__init__(connection)
        clients = {name: Client(cast(Backend, each), compress=False) for name, each in connection.backends.items()}
        client, stand_ins = clients.pop(""), {str(key): each for key, each in (scenario.clusters or {}).items()}
        # Disable resyncs. If the controller lacked a watch, a resync would still trigger a reconcile and hide that bug.
        self._manager = Manager(scenario.accesses.observe(client), name=name, http=None, clock=clock, resync=0)
        setup(self._manager)
        self._manager.runtime.use_stand_ins(scenario.lifespans)
        use_stand_ins(self._manager.runtime.clusters, stand_ins | clients)
        members = self._stack.enter_context(connected_stand_ins(self._manager.runtime.clusters))
        self.member_caches = {str(each.key): each.caches for each in members if str(each.key) in clients}
        controllers = self._manager.controllers()
        self.controllers = [each for each in controllers if not isinstance(each.reconciler, ObjectTasks)]
        self._deliver()
        # Normally, the controller inspects the pods of an unready workload to explain the Ready condition. Disable this
        # inspection with `finds_causes=False`. The inspection triggers periodic reconciles, which could hide the bug
        # that a controller lacks a watch. The result of the inspection also depends on timing.
        self._workers = {
            controller: self._stack.enter_context(Driver(controller).stepping(run_all, finds_causes=False))
            for controller in self.controllers
        }
        self._deliver()

    def cached_kinds(self) -> set[str]:
        """See `Process`."""
        return {cache.kind.kind for each in self.controllers for cache in each.caches}

    def check_at_rest(self) -> None:
        """Do nothing, because the library handles the queues of a manager."""

    def _deliver(self) -> None:
        self._manager.informers.step()
        for cache in (cache for caches in self.member_caches.values() for cache in caches):
            cache.informer.step()

    def _take(self, controller: Controller) -> Hashable:
        return controller.queue.get(0)

    def _process(self, controller: Controller, key: Hashable) -> object:
        assert isinstance(key, ObjectKey)
        try:
            return self._workers[controller](key)
        finally:
            controller.queue.done(key)
