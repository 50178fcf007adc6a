"""`Worlds`: all simulated clusters of one run. An operator has only its own, and a hub has its members too."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from informers.rest import Request
from pysedna.testing.convergence.connection import Connection
from pysedna.testing.convergence.scenario import Scenario, StepRecord
from pysedna.testing.convergence.world import Record, SimulatedClock, World
from pysedna.testing.fake.client import FakeClient, backend_of


def fake_members(scenario: Scenario) -> dict[str, FakeClient]:
    """Return the stand-ins for member clusters that can be simulated. Any other client is an outside system."""
    return {str(key): client for key, client in (scenario.clusters or {}).items() if isinstance(client, FakeClient)}


class Worlds:
    """New clusters with only their initial objects. Until `close`, each stand-in serves the member of this run."""

    def __init__(self, scenario: Scenario, clock: SimulatedClock, step_records: Sequence[StepRecord]) -> None:
        self.own = World(scenario, clock, step_records)
        self.members: dict[str, World] = {}
        """By the key of the Secret. Several Secrets may lead to one cluster."""
        self._all, self._stack = [self.own], ExitStack()
        for name, client in fake_members(scenario).items():
            if not any(world.client is client for world in self._all):
                self._stack.enter_context(backend_of(client).scratch_copy(clock, series=len(self._all)))
                self._all.append(World(scenario, clock, step_records, member=name, client=client))
            self.members[name] = next(world for world in self._all if world.client is client)

    def __iter__(self) -> Iterator[World]:
        return iter(self._all)

    def close(self) -> None:
        """Give the stand-ins their own objects back."""
        self._stack.close()

    def connect(self, write: Callable[[World, Request], bytes]) -> Connection:
        """Return the connection for a new controller process, whose writes are passed to `write`."""
        connection = Connection(self.own.server, partial(write, self.own))
        for name, world in self.members.items():
            connection.add_member(name, world.member, world.server, partial(write, world))
        return connection

    @contextmanager
    def as_user(self, inputs: list[str]) -> Iterator[None]:
        """See `World.as_user`."""
        with ExitStack() as stack:
            for world in self:
                stack.enter_context(world.as_user(inputs))
            yield

    def version(self) -> int:
        """Return a number that grows with each change in any cluster."""
        return sum([world.server.store.version for world in self._all])

    def reactions(self) -> int:
        """See `World.reactions`."""
        return sum(world.reactions for world in self)

    def until_next_change(self) -> float:
        """See `World.until_next_change`."""
        return min(world.until_next_change() for world in self)

    def records(self) -> list[Record]:
        """Return the existing objects of all clusters."""
        return [record for world in self for record in world.records.values()]
