"""Plays a scenario once. It injects the given faults, and notes every fault that it could have injected."""

from __future__ import annotations

import json
import random
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from datetime import timedelta
from functools import partial

import time_machine

from informers import ApiError, NotFoundError, Object, ObjectKey, RequestTimeout, ServiceUnavailableError
from informers.errors import describe_exception
from informers.objects.models import kind_of
from informers.rest.request import Request
from pysedna.controller import Controller, CustomResource, Manager, Owns, TemporaryError, TerminalError, crd
from pysedna.controller.children.retention import Retention, Stored
from pysedna.controller.operator.reconciler import ObjectReconciler
from pysedna.controller.reconcile.request_pool import Task, one_by_one
from pysedna.testing.convergence import states
from pysedna.testing.convergence.process import Connection, Crash, Process, user_line
from pysedna.testing.convergence.scenario import Chapter, Fault, Run, Scenario, Violation
from pysedna.testing.convergence.world import Record, SimulatedClock, World
from pysedna.testing.fake_client import FakeClient

_EPOCH = 1_767_225_600  # 2026-01-01, the creation time of a fake client's initial objects
_SHIFT = 3661  # changes the hour, the minute and the second
_LAG_SECONDS = 2.0
_LAG_RECONCILES = 5  # of one key; a loop that ends when the cache catches up is no failure
_TICK = 0.001  # the duration of a reconcile
_RECONCILES_PER_KEY = 200  # in one step; more than this is a loop
_RECONCILES = 5000


def idle_manager(scenario: Scenario) -> Manager:
    """Return a manager with the declarations of the scenario, which is not part of any run."""
    manager = Manager(FakeClient(*scenario.objects, kinds=scenario.kinds), name="test", http=None)
    scenario.setup(manager)
    return manager


def with_watched_kinds(scenario: Scenario) -> Scenario:
    """Return the scenario with the kinds that its controllers need. Raises ValueError if there is no controller."""
    manager = idle_manager(scenario)
    if not manager.controllers():
        raise ValueError("setup must add at least one controller to the manager")
    served = {(info.api_version, info.kind) for info in manager.client.resources()}
    caches = [cache for controller in manager.controllers() for cache in controller.caches]
    watched = [getattr(cache.options, "kind", cache.kind) for cache in caches if not cache.options.optional]
    kinds = [*watched, *scenario.kinds]
    classes = dict.fromkeys(kind for kind in kinds if isinstance(kind, type) and issubclass(kind, CustomResource))
    pairs = [kind_of(kind) for kind in watched if kind_of(kind) not in served]
    return replace(scenario, kinds=[*map(crd, classes), *pairs, *scenario.kinds])


def play(scenario: Scenario, faults: Sequence[Fault] = (), *, shifted: bool = False, seed: int = 0) -> Run:
    """Play the steps. If `shifted`, all times, uids, resource versions and generated names are different."""
    with time_machine.travel(_EPOCH + _SHIFT * shifted, tick=False) as traveller, ExitStack() as stack:
        stack.callback(random.setstate, random.getstate())
        random.seed(seed)
        if scenario.reset is not None:
            scenario.reset()
        return _Simulation(scenario, faults, SimulatedClock(traveller.shift), shifted).play()


class _Simulation:
    def __init__(self, scenario: Scenario, faults: Sequence[Fault], clock: SimulatedClock, shifted: bool) -> None:
        self._scenario = scenario
        self._clock = clock
        self._pause = 2.0 if shifted else 1.0  # before each step
        self._world = World(scenario, clock)
        self._store = self._world.server.store
        if shifted:
            self._world.shift_counters()
        external = states.snapshot([], scenario.external and scenario.external(), scenario.ignore)
        self._run = Run(faults, external, [Chapter("Start")])
        self._step = self._writes = 0
        self._alone = False  # whether the process dies after its next write, see `_run_wave`
        self._controller: Controller | None = None  # the one that is reconciling
        self._heading = ""  # of that reconcile, until there is something to tell about it
        self._late: list[tuple[int, Controller | None, Request]] = []  # with the step after which they arrive
        self._down = False
        self._process = self._start()

    def play(self) -> Run:
        random_state = random.getstate()
        try:
            self._finish_step()
            while self._step < len(self._scenario.steps):
                self._step += 1
                self._play_step()
        except Violation as violation:
            self._run.violation = violation
        finally:
            self._process.close()
        self._run.used_random = random.getstate() != random_state
        return self._run

    def _tell(self, line: str) -> None:
        lines = self._run.chapters[-1].lines
        if self._heading:
            lines.append(self._heading)
            self._heading = ""
        lines.append(f"  {line}" if self._controller else line)

    def _inject(self, name: str, target: object = "", *, extended: bool = False) -> bool:
        """Note that a fault is possible now, and return whether it happens in this run."""
        fault = Fault(name, self._step, str(target), extended)
        self._run.possible.append(fault)
        happens = fault in self._run.faults and self._run.possible.count(fault) == 1
        if happens:
            self._tell(f"FAULT: {fault.describe()}")
        return happens

    # Steps

    def _play_step(self) -> None:
        step, world = self._scenario.steps[self._step - 1], self._world
        name = getattr(step.func if isinstance(step, partial) else step, "__name__", type(step).__name__)
        chapter = Chapter(f"Step {self._step} ({f'{step} later' if isinstance(step, timedelta) else name})")
        self._run.chapters.append(chapter)
        self._writes, reactions = 0, world.reactions
        extended = self._disconnect()
        self._clock.advance(self._pause)
        try:
            with world.as_user(chapter.inputs):
                if isinstance(step, timedelta):
                    self._clock.advance(step.total_seconds())
                else:
                    step(world.client)
        except (KeyboardInterrupt, SystemExit):
            raise
        except BaseException as error:  # that of pytest.fail is not an Exception
            chapter.inputs.append("fail")
            raise Violation(f"the step raised {describe_exception(error)}") from error
        chapter.lines += chapter.inputs
        if not extended:
            self._finish_step()
        elif self._down:
            self._collect_garbage()
        else:
            self._work(_LAG_SECONDS)
        # A step that responds to the controller cannot overtake it. One that it refuses keeps the earlier children.
        if world.reactions > reactions or (self._process.errors and not self._run.faults):
            self._run.possible = [
                fault for fault in self._run.possible if not (fault.extended and fault.step == self._step - 1)
            ]

    def _disconnect(self) -> bool:
        """Inject the faults that hide a step from the controller. Return whether they hide the next one too."""
        kinds = sorted({cache.kind.kind for controller in self._process.controllers for cache in controller.caches})
        lasts = False
        for extended in (False, True) if self._step < len(self._scenario.steps) else (False,):
            if self._inject("down", extended=extended):
                self._down, lasts = True, extended
            for kind in kinds:
                if self._inject("lag", kind, extended=extended):
                    self._process.connection.lag.setdefault(kind, self._store.version)
                    lasts = extended
        return lasts

    def _finish_step(self) -> None:
        if self._down:
            self._collect_garbage()
            self._restart()
        self._settle()
        if not self._process.errors:  # a controller that refuses a spec cannot restore what the one before asked for
            self._disturb_objects()
        while self._late and self._late[0][0] <= self._step:
            _, controller, request = self._late.pop(0)
            self._tell(f"the old leader's write arrives: {_describe(request)}")
            with suppress(ApiError):
                self._send(request, controller)
            self._settle()
        objects, external = [record.obj for record in self._world.records.values()], self._scenario.external
        state = states.snapshot(objects, external and external(), self._scenario.ignore)
        self._check_errors()
        self._check_leftovers(state)
        self._run.chapters[-1].state = state

    def _disturb_objects(self) -> None:
        world = self._world
        for record in () if world.reactions else self._primaries():  # nobody would repeat the reactions
            held = "deletionTimestamp" in record.metadata or record.manifest["metadata"].get("finalizers")
            if (
                record.repeatable
                and not held
                and not self._has_user_dependents(record)
                and self._inject("recreate", states.title(record.obj))
            ):
                self._recreate(record)
        for record in world.children():
            if states.is_ignored(record.obj["kind"], self._scenario.ignore):
                continue
            resource, title = world.client.resource(record.kind), states.title(record.obj)
            with suppress(ApiError):  # the child is immutable, or another fault has removed it
                if self._inject("delete-child", title):
                    resource.delete(record.key)
                    self._settle()
                if _is_updated(record) and (patch := record.edit()) and self._inject("edit-child", title):
                    self._tell(f"patch {title} with {patch}")
                    resource.patch(record.key, patch, field_manager="kubectl-edit")
                    self._settle()

    def _collect_garbage(self) -> None:
        for record in self._world.collect_garbage():
            self._tell(f"the cluster cleans up {states.title(record.obj)}")

    def _recreate(self, record: Record) -> None:
        world, uid = self._world, record.metadata["uid"]
        world.client.resource(record.kind).delete(record.key)
        if uid in world.records:
            self._settle()
        if uid in world.records:
            raise Violation(
                f"{states.title(record.obj)} cannot be deleted: it keeps {record.metadata.get('finalizers')}"
            )
        world.create_again(record)
        self._settle()

    def _has_user_dependents(self, owner: Record) -> bool:
        records = [record for record in self._world.records.values() if record.creator is None]
        references = [reference for record in records for reference in record.metadata.get("ownerReferences") or ()]
        return any(reference["uid"] == owner.metadata["uid"] for reference in references)

    def _primaries(self) -> list[Record]:
        """Return the user's objects of the kinds that are reconciled."""
        kinds = {controller.kind for controller in self._process.controllers}
        return [
            record
            for record in self._world.records.values()
            if record.manifest and not record.creator and record.kind in kinds
        ]

    # The controller

    def _start(self) -> Process:
        return Process(self._scenario, Connection(self._world.server, self._write), self._clock, self._run_wave)

    def _restart(self) -> None:
        self._process.close()
        self._tell("the controller starts afresh")
        self._clock.advance(1.0)
        self._process, self._down = self._start(), False

    def _settle(self) -> None:
        self._work(self._scenario.quiet)
        while lag := self._process.connection.lag:
            self._tell(f"the cache of {', '.join(lag)} catches up")
            lag.clear()
            self._work(self._scenario.quiet)

    def _work(self, quiet: float) -> None:
        """Reconcile until nothing changes for `quiet` seconds, or for a moment while a cache lags."""
        counts: Counter[tuple[str, ObjectKey]] = Counter()
        stale = counts.copy()
        version, changed = self._store.version, self._clock.now()
        while not self._process.connection.lag or max(stale.values(), default=0) < _LAG_RECONCILES:
            if work := self._process.take():
                controller, key = work
                counts[controller.name, key] += 1
                stale[controller.name, key] += bool(self._process.connection.lag)
                if counts[controller.name, key] > _RECONCILES_PER_KEY or counts.total() > _RECONCILES:
                    raise Violation(f"the controller does not come to rest: {controller.name} keeps reconciling {key}")
                self._reconcile(controller, key)
            self._collect_garbage()  # after a reconcile, which may thus see the children of a deleted owner
            now = self._clock.now()
            if version != self._store.version:
                version, changed = self._store.version, now
            elif not work:
                due = self._process.next_due()
                if due > changed + (_LAG_SECONDS if self._process.connection.lag else quiet):
                    return
                # Timers fire later and later, so that an hour of polling takes few reconciles.
                self._clock.advance(max(due - now, min(now - changed, changed + quiet - now)) + _TICK)

    def _reconcile(self, controller: Controller, key: ObjectKey) -> None:
        self._controller, self._heading = controller, f"{controller.name} reconciles {key}"
        before = self._process.errors.get((controller.name, key))
        with suppress(Crash):
            error = self._process.reconcile(controller, key)
            if error is not None and repr(error) != repr(before):
                self._tell(f"raises {describe_exception(error)}  ({user_line(controller, error)})")
        self._controller, self._heading = None, ""
        self._clock.advance(_TICK)
        if self._process.connection.fatal is not None:
            self._restart()

    def _run_wave(self, tasks: Sequence[Task]) -> None:
        """Send writes that production sends side by side. Any one of them may be the only one to arrive."""
        for number, task in enumerate(tasks[1:], start=self._writes + 2):
            if self._inject("overtake", number):
                self._alone = True
                try:
                    task()
                finally:
                    self._alone = False
                raise Crash
        one_by_one(tasks)

    def _write(self, request: Request) -> bytes:
        if self._controller is None:  # a write of `setup`
            return self._world.server.call(request, None)
        self._writes += 1
        number, version, kind = self._writes, self._store.version, request.info.kind
        self._tell(f"write {number}: {_describe(request)}  ({user_line(self._controller)})")
        if self._inject("refused", number):
            raise ServiceUnavailableError("the server is shutting down")
        if self._inject("old-leader", number):  # its further requests would not pass the check of the lease
            self._late.append((min(self._step + 1, len(self._scenario.steps)), self._controller, request))
            raise Crash
        if request.name and b'resourceVersion"' in (request.body or b"") and self._inject("conflict", number):
            self._world.touch((request.info.api_version, kind), ObjectKey(request.namespace, request.name))
        response = self._send(request, self._controller)
        if self._inject("crash", number) or self._alone:
            raise Crash
        if self._inject("lost-response", number):
            self._process.connection.lag.setdefault(kind, version)
            raise RequestTimeout("the server did not respond")
        return response

    def _send(self, request: Request, controller: Controller | None) -> bytes:
        self._world.writer = controller, request.body or b"{}"
        try:
            response = self._world.server.call(request, None)
        except ApiError as error:
            self._tell(f"  the server answers with {type(error).__name__}")
            raise
        finally:
            self._world.writer = None, b""
        self._check_invariant()
        return response

    # Checks

    def _check_invariant(self) -> None:
        try:
            holds = self._scenario.invariant and self._scenario.invariant(self._world.client)
            if holds is not None and not holds:
                raise Violation("the invariant does not hold")
        except Exception as error:
            raise Violation(f"the invariant does not hold: {describe_exception(error)}") from error

    def _check_errors(self) -> None:
        for (name, key), error in self._process.errors.items():
            waits = isinstance(error, NotFoundError) and self._step < len(self._scenario.steps)
            if not waits and not isinstance(error, TemporaryError | TerminalError):
                text = f"{name} keeps failing for {key} with {describe_exception(error)}"
                raise Violation(f"the controller does not come to rest: {text}") from error

    def _check_leftovers(self, state: states.State) -> None:
        """Objects without an owner may be shared, so they count only when the last object of a kind is gone."""
        remaining = {record.kind for record in self._primaries()}
        gone = (self._world.deleted_kinds - remaining) & {controller.kind for controller in self._process.controllers}
        left = []
        for record in self._world.records.values():
            if states.is_ignored(record.obj["kind"], self._scenario.ignore):
                continue
            if "deletionTimestamp" in record.metadata:
                finalizers = record.metadata.get("finalizers")
                held = record.manifest.get("metadata", {}).get("finalizers")
                if finalizers and finalizers != held and self._step == len(self._scenario.steps):
                    left.append(f"+ {states.title(record.obj)} with the finalizers {', '.join(finalizers)}")
            elif record.creator and record.creator.kind in gone and not record.owned and not _is_kept(record):
                left.append(f"+ {states.title(record.obj)}")
        if gone and not remaining:
            left += states.difference(self._run.external, state[:1])
        if left:
            raise Violation("\n".join(["something is left after deletion:", *left]))


def _describe(request: Request) -> str:
    target = f"{request.info.kind}/{request.key or request.namespace}".rstrip("/")
    if request.verb == "create" and not request.key:
        target += f"/{json.loads(request.body or b'{}').get('metadata', {}).get('generateName', '')}*"
    return f"{request.verb} {f'the {request.subresource} of ' if request.subresource else ''}{target}"


def _declaration(child: Record) -> Owns | None:
    reconciler = child.creator and child.creator.reconciler
    owns = reconciler.owns if isinstance(reconciler, ObjectReconciler) else ()
    return next((owned for owned in owns if kind_of(owned.kind) == child.kind), None)


def _is_updated(child: Record) -> bool:
    """Whether the controller means to keep the child as it was written."""
    return (owns := _declaration(child)) is None or owns.update


def _is_kept(child: Record) -> bool:
    """Whether the child is meant to outlive its owner."""
    owns = _declaration(child)
    return owns is not None and Stored(Object.from_dict(child.obj), owns).retention is Retention.KEEP
