"""`Writes`: injects faults into the controllers' writes, and into their calls to outside systems."""

import json
from bisect import insort
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from operator import itemgetter

from informers import ApiError, InvalidError, ObjectKey, RequestTimeout, ServiceUnavailableError
from informers.rest import Request
from informers.support import describe_exception
from pysedna.controller.loop.client.request_pool import Task, one_by_one
from pysedna.testing.convergence import states
from pysedna.testing.convergence.connection import Connection, Crash
from pysedna.testing.convergence.process import Actor
from pysedna.testing.convergence.scenario import Scenario, Violation
from pysedna.testing.convergence.trace import Trace
from pysedna.testing.convergence.world import Record, World
from pysedna.testing.convergence.worlds import Worlds


class Writes:
    """The way from the controllers of a run to its clusters and its outside systems."""

    def __init__(self, scenario: Scenario, worlds: Worlds, trace: Trace) -> None:
        self._scenario, self._worlds, self._world, self._trace = scenario, worlds, worlds.own, trace
        # The writes that a fault has delayed. Each entry has the number of the step after which the write arrives.
        self.late: list[tuple[int, World, Actor | None, Request]] = []
        self.audited: list[tuple[World, Record]] = []  # where the "other-writer" fault has added a condition
        self.invalid: list[Exception] = []  # the error of the last write, if the server rejected it as invalid
        self._alone = False  # whether the process crashes after its next write; see `run_wave`
        self._is_calling = False

    def connect(self) -> Connection:
        """Return the connection of a new process, which replaces the previous process."""
        self._connection = self._worlds.connect(self._write)
        return self._connection

    def run_wave(self, tasks: Sequence[Task]) -> None:
        """Send a group of writes (a wave) that the controller would send concurrently in production.

        If the process crashes while it sends the group, any one of the writes may be the only one that reaches the
        server. The "overtake" fault simulates such a crash.
        """
        for number, task in enumerate(tasks[1:], start=self._trace.writes + 2):
            if self._trace.inject("overtake", number, place=f"{number - self._trace.writes} after {self._trace.place}"):
                self._alone = True
                try:
                    task()
                finally:
                    self._alone = False
                    connection = self._connection
                    connection.fatal = connection.fatal or Crash()  # crash even if the server rejected the write
                raise Crash
        one_by_one(tasks)

    @contextmanager
    def call(self, name: str) -> Iterator[None]:
        """Wrap a call to a system outside the cluster, so that the call can be made to fail like an API write."""
        connection = self._connection
        if self._trace.controller is None or self._is_calling:
            yield
            return
        if connection.fatal is not None:
            raise connection.fatal
        number = self._trace.announce(self._trace.controller, f"call {name}")
        if self._trace.inject("rejected", number):
            raise ConnectionError(f"{name} is unavailable")
        with self._calling():
            yield
        if self._trace.inject("crash", number):
            connection.fatal = Crash()
            raise connection.fatal
        if self._trace.inject("lost-response", number):
            raise TimeoutError(f"{name} did not respond")

    @contextmanager
    def _calling(self) -> Iterator[None]:
        before, self._is_calling = self._is_calling, True
        try:
            yield
        finally:
            self._is_calling = before

    def _write(self, world: World, request: Request) -> bytes:
        if self._trace.controller is None:  # the write comes from `setup`, not from a reconcile
            return world.server.call(request, None)
        version, kind = world.server.store.version, request.info.kind
        number = self._trace.announce(self._trace.controller, describe_write(request, world))
        if self._trace.inject("rejected", number):
            raise ServiceUnavailableError("the server is shutting down")
        # In the "old-leader" fault, the leader stalls during this write, and another replica takes over. A leader that
        # has lost its lease sends no further requests, just like a crashed process. So simulate the takeover by
        # delaying the write, crashing the process, and starting a new process.
        # A write to a member is not delayed beyond its step: no hub could clean it up after `finalize`.
        if not world.member and self._trace.inject("old-leader", number):
            self._delay(world, request, min(self._trace.step + 1, len(self._scenario.steps)))
            raise Crash
        for extended in (False,) if world.member else self._trace.extents():
            if self._trace.inject("late-write", number, extended=extended):
                self._delay(world, request, self._trace.step + extended)
                raise RequestTimeout("the server did not respond", maybe_applied=True)
        if request.name and b'resourceVersion"' in (request.body or b"") and self._trace.inject("conflict", number):
            world.touch((request.info.api_version, kind), ObjectKey(request.namespace, request.name))
        if request.subresource == "status" and self._trace.inject("other-writer", number):
            key = ObjectKey(request.namespace, request.name)
            records = [each for each in world.records.values() if (each.obj["kind"], each.key) == (kind, key)]
            for record in records:
                world.set_foreign_condition(record, present=True)
            self.audited += [(world, record) for record in records if record.has_foreign_condition]
        response = self.send(world, request, self._trace.controller)
        if self._trace.inject("crash", number) or self._alone:
            raise Crash
        if self._trace.inject("lost-response", number):
            self._connection.lag.setdefault(states.located(kind, world.member), version)
            raise RequestTimeout("the server did not respond", maybe_applied=True)
        return response

    def _delay(self, world: World, request: Request, step: int) -> None:
        insort(self.late, (step, world, self._trace.controller, request), key=itemgetter(0))

    def send(self, world: World, request: Request, controller: Actor | None) -> bytes:
        """Let a write reach the server, and check the invariant of the scenario."""
        world.writer = controller, request.body or b"{}"
        self.invalid = []
        try:
            response = world.server.call(request, None)
        except ApiError as error:
            self._trace.line(f"  the server answers with {type(error).__name__}")
            self.invalid = [error] if isinstance(error, InvalidError) else []
            raise
        finally:
            world.writer = None, b""
        self._check_invariant()
        return response

    def _check_invariant(self) -> None:
        try:
            with self._calling():  # do not inject faults into calls that the invariant makes to external services
                holds = self._scenario.invariant and self._scenario.invariant(self._world.client)
            if holds is not None and not holds:
                raise Violation("the invariant does not hold")
        except Exception as error:
            raise Violation(f"the invariant does not hold: {describe_exception(error)}") from error


def describe_write(request: Request, world: World) -> str:
    """Return text such as "patch the status of App/default/web"."""
    target = f"{request.info.kind}/{request.key or request.namespace}".rstrip("/")
    if request.verb == "create" and not request.key:
        target += f"/{json.loads(request.body or b'{}').get('metadata', {}).get('generateName', '')}*"
    part = f"the {request.subresource} of " if request.subresource else ""
    return f"{request.verb} {part}{states.located(target, world.member)}"
