"""`Runner`: lets the tested controllers and the cluster's own controllers act in turn, until nothing changes."""

from collections import Counter
from collections.abc import Hashable
from contextlib import suppress
from typing import Any

from informers import InformersError
from informers.support import describe_exception
from pysedna.controller import Cancelled, TemporaryError, TerminalError
from pysedna.testing.convergence import states
from pysedna.testing.convergence.connection import Crash
from pysedna.testing.convergence.manager_process import ManagerProcess
from pysedna.testing.convergence.parts import Parts
from pysedna.testing.convergence.parts_process import PartsProcess
from pysedna.testing.convergence.process import Actor, Process, user_line
from pysedna.testing.convergence.scenario import Scenario, Violation
from pysedna.testing.convergence.trace import Trace
from pysedna.testing.convergence.world import Record, SimulatedClock
from pysedna.testing.convergence.worlds import Worlds
from pysedna.testing.convergence.writes import Writes

LAG_SECONDS = 2.0
# A lagging cache catches up after this many reconciles of one key. A correct controller may keep reconciling for as
# long as its cache is stale. Without this limit, such a controller would be reported as not converging.
_LAG_RECONCILES = 5
_TICK = 0.001  # the simulated duration of a reconcile, in seconds
_RECONCILES_PER_KEY = 200  # if one key is reconciled more often than this in one step, the controller does not converge
_RECONCILES = 5000
_MOVE_SECONDS = 1.0
_MOVES = 500  # how often the simulated controllers, such as the Deployment controller, may act in one step
_START_COST = 10  # the amount added to `ScenarioRun.cost` for each start of the controller process; a reconcile adds 1
_EXPECTED = (InformersError, TemporaryError, TerminalError, Cancelled)  # exceptions that a reconcile may normally raise


class StepInterrupted(Exception):
    """Raised to start the next step before the cluster has converged."""


class Runner:
    """Starts the process of the tested controllers, and starts a new one after a crash."""

    def __init__(self, scenario: Scenario, worlds: Worlds, clock: SimulatedClock, trace: Trace, writes: Writes) -> None:
        self._scenario, self._worlds, self._world, self._clock = scenario, worlds, worlds.own, clock
        self._trace, self._writes = trace, writes
        self.moves = 0  # in the current step
        self.expiring: list[str] = []  # the kinds whose lagging caches will catch up by listing again
        self.is_down = False  # whether the process misses the current step
        self.may_overlap = False  # whether the "overlap" fault may raise `StepInterrupted`
        self.process = self._start()

    def primaries(self) -> list[Record]:
        """Return the objects that the user created, if one of the controllers reconciles their kind."""
        kinds = {controller.kind for controller in self.process.controllers}
        return [
            record
            for record in self._world.records.values()
            if record.manifest and not record.creator and record.kind in kinds
        ]

    def _start(self) -> Process[Any]:
        self._trace.run.cost += _START_COST
        setup, connection = self._scenario.setup, self._writes.connect()
        if not isinstance(setup, Parts):
            return ManagerProcess(setup, self._scenario, connection, self._clock, self._writes.run_wave)
        process = PartsProcess(setup, connection, self._clock, self._trace.line)
        self._trace.run.turns.update({each.name: 0 for each in process.controllers if each.function is not None})
        return process

    def restart(self, *, waits: bool = True) -> None:
        """Replace the process. With `waits`, the cluster converges while no process runs."""
        self.process.close()
        if waits:
            self.run_without_overlap()
        self._trace.line("the controller starts afresh")
        self._clock.advance(1.0)
        self.process, self.is_down, self.expiring = self._start(), False, []

    def settle(self) -> None:
        """Run until everything has converged, and all lagging caches have caught up."""
        self.work(self._scenario.quiet)
        while lag := self.process.connection.lag:
            # If a watch has expired, let its cache list again first. The controller then works with one fresh cache
            # while the other lagging caches are stale.
            if self.expiring:
                kind = self.expiring.pop(0)
                self._trace.line(f"the watch of {kind} expires, and its cache lists again")
                self.process.connection.expiries[kind] += 1
                lag.pop(kind, None)
            else:
                self._trace.line(f"the cache of {', '.join(lag)} catches up")
                lag.clear()
            self.work(self._scenario.quiet)

    def work(self, quiet: float) -> None:
        """Reconcile until nothing has changed for `quiet` seconds, or for `LAG_SECONDS` while a cache lags."""
        counts: Counter[tuple[str, Hashable]] = Counter()
        stale = counts.copy()
        version, changed = self._worlds.version(), self._clock.now()
        while not self.process.connection.lag or max(stale.values(), default=0) < _LAG_RECONCILES:
            if work := self.process.take():
                controller, key = work
                counts[controller.name, key] += 1
                stale[controller.name, key] += bool(self.process.connection.lag)
                if counts[controller.name, key] > _RECONCILES_PER_KEY or counts.total() > _RECONCILES:
                    raise Violation(f"the controller does not converge: {controller.name} keeps reconciling {key}")
                self._reconcile(controller, key)
            # Collect garbage only after the reconcile, so that a reconcile can see the children of a deleted owner.
            self._collect_garbage()
            if not work and version == self._worlds.version():
                self._move()
            now = self._clock.now()
            if version != self._worlds.version():
                version, changed = self._worlds.version(), now
            elif not work:
                due = self.next_due()
                if due > changed + (LAG_SECONDS if self.process.connection.lag else quiet):
                    return
                # Nothing is left to do until the next timer fires, so advance the clock. The longer nothing has
                # changed, the further the clock jumps. A controller that polls frequently thus needs only a few
                # reconciles to get through a simulated hour.
                jump = max(due - now, min(now - changed, changed + quiet - now))
                self._clock.advance(min(jump, self._worlds.until_next_change()) + _TICK)

    def next_due(self) -> float:
        """Return the time on the simulated clock at which the controller or a pod acts next without any other cause."""
        return min(self.process.next_due(), self._clock.now() + self._worlds.until_next_change())

    def _reconcile(self, controller: Actor, key: Hashable) -> None:
        before = self.process.errors.get((controller.name, key))
        with self._trace.reconciling(controller, key), suppress(Crash):
            error = self.process.reconcile(controller, key)
            if error is not None and repr(error) != repr(before):
                if self._scenario.has_manager:  # a `Worker` reports its errors together with the fate of their keys
                    self._trace.line(f"raises {describe_exception(error)}  ({user_line(controller, error)})")
                if not isinstance(error, _EXPECTED):
                    self._trace.note(error)
        self._clock.advance(_TICK)
        if self.process.connection.fatal is not None:
            self.restart()

    def _collect_garbage(self) -> None:
        for record in [record for world in self._worlds for record in world.collect_garbage()]:
            self._trace.line(f"the cluster cleans up {states.title(record.obj)}")

    def _move(self) -> bool:
        """Let the simulated controllers (for Deployments, Jobs, ...) and the user's `others` functions act once.

        Return whether anything has changed.
        """
        step_record, version = self._trace.record, self._worlds.version()
        moves = [(world, move) for world in self._worlds for move in world.next_moves()]
        if (
            moves
            and self.may_overlap
            and self._trace.inject("overlap", self.moves + 1, extended=True, place=self._trace.place)
        ):
            raise StepInterrupted
        known = len(step_record.versions)
        for world, move in moves:
            world.make(move)
        for other in self._scenario.others:
            try:
                other(self._world.client)
            except Exception as error:
                raise Violation(f"one of the other controllers raised {describe_exception(error)}") from error
        if version == self._worlds.version():
            return False
        self.moves += 1
        self._trace.place = (
            f"the cluster changes {', '.join(dict.fromkeys(map(states.title, step_record.versions[known:])))}"
        )
        self._trace.line(self._trace.place)
        step_record.trace.update(
            f"{verb} {states.title(obj)}" for _, (verb, obj, _) in moves if verb in ("create", "delete")
        )
        if self.moves > _MOVES:
            raise Violation(f"the cluster does not converge: {self._trace.place} again and again")
        self._clock.advance(_MOVE_SECONDS)
        return True

    def run_without_overlap(self) -> None:
        """Let only the cluster act, until it has converged."""
        self.may_overlap = False
        self._collect_garbage()
        while self._move():
            self._collect_garbage()
