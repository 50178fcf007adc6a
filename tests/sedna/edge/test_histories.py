"""Whatever happens to nodes and managers, in the end every node has exactly the objects that it should have."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from pysedna.sedna.edge import EdgeObject, Key, Memory
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.frames import encode
from pysedna.sedna.edge.node import Record, Save, Send, Wait
from pysedna.sedna.testing.local_controller_state import LocalControllerState

NODES = ("edge-0", "edge-1")
JOBS = tuple(Key("federatedlearningjob", "default", f"job-{number}") for number in range(3))
MODEL = Key("model", "default", "shared")
ANSWER = 0.001

jobs = st.sampled_from(JOBS)
nodes = st.sampled_from(NODES)
needs = st.sampled_from([(Memory.UNKNOWN, False), (Memory.COMPLETE, False), (Memory.REPLAYED, True)])
claims = st.dictionaries(nodes, st.tuples(st.integers(0, 1), st.integers(0, 2), needs, st.booleans(), st.booleans()))
events = st.one_of(
    st.tuples(st.just("claim"), jobs, claims),
    st.tuples(st.just("claim"), jobs, st.just({})),
    st.tuples(st.just("run"), st.sampled_from([0.5, 3.0, 40.0]), st.sampled_from([None, None, "unanswered", "lost"])),
    st.tuples(st.just("cut"), nodes, st.booleans()),
    st.tuples(st.just("new manager"), st.permutations(JOBS), st.integers(0, len(JOBS))),
)


def contents(identity: int, value: int) -> bytes:
    """A local controller that gets another identity on top of the old one ends up with both."""
    return json.dumps({"identities": {str(identity): True}, "value": value}).encode()


def objects(
    job: Key, identity: int, value: int, needs: tuple[Memory, bool], with_model: bool, parts: bool
) -> list[EdgeObject]:
    memory, replays = needs
    replay = contents(identity, -1) if replays else None
    before_delete = contents(identity, -2) if parts else None
    found = EdgeObject(
        job, contents(identity, value), str(identity), needs=memory, replay=replay, before_delete=before_delete
    )
    return [found, EdgeObject(MODEL, contents(0, 0))] if with_model else [found]


class World:
    """Managers come and go; the ledger, the cluster's objects and the nodes stay."""

    def __init__(self) -> None:
        self.now = 100.0
        self.ledger: dict[str, Record] = {}
        self.cluster: dict[Key, dict[str, list[EdgeObject]]] = {}
        self.nodes = {name: LocalControllerState() for name in NODES}
        self.claims = Claims()
        self.connected: set[str] = set()
        self.waiting: list[Key] = []

    def claim(self, job: Key, wanted: dict[str, Any]) -> None:
        found = {node: objects(job, *chosen) for node, chosen in wanted.items()}
        self.cluster[job] = found
        if not found:  # the job was deleted
            del self.cluster[job]
        self.claims.claim(job, found)

    def run(self, seconds: float, end: str | None) -> None:
        """Let time pass. `end`: what then happens to the next frame for each node."""
        until = self.now + seconds
        while self.now < until:
            waits = [self.step(node, "arrives") for node in NODES]
            self.now = min(until, self.now + min((wait for wait in waits if wait is not None), default=seconds))
        if end is not None:
            for node in NODES:
                self.step(node, end)
            self.connect()

    def step(self, node: str, outcome: str) -> float | None:
        """One step of the shell. Returns how long it then waits."""
        step = self.claims.next(node, self.now)
        if isinstance(step, Wait):
            return step.seconds
        if isinstance(step, Save):
            self.ledger[node] = dict(step.record)
            self.claims.on_saved(node, step.record)
        elif outcome == "lost":
            self.cut(node, restart=False)
        else:
            self.deliver(node, step)
            if outcome == "arrives":
                self.claims.acknowledge(node, self.now)
            else:
                self.cut(node, restart=False)
        return 0.0

    def deliver(self, node: str, step: Send) -> None:
        assert step.operation == "delete" or step.key in self.ledger[node], "sent before the ledger knew"
        self.nodes[node].handle(encode(step.operation, step.key, step.content), self.now)
        self.now += ANSWER

    def cut(self, node: str, restart: bool) -> None:
        if node in self.connected:
            self.connected.discard(node)
            self.claims.disconnect(node)
        if restart:
            self.nodes[node].restart(self.now)

    def connect(self) -> None:
        for node in NODES:
            if node not in self.connected:
                self.connected.add(node)
                self.claims.connect(node, self.now)

    def take_over(self, order: list[Key], early: int) -> None:
        """Another manager starts. Some controllers claim before it has read the ledger, others after."""
        self.claims, self.connected = Claims(), set()
        for job in order[:early]:
            self.claims.claim(job, self.cluster.get(job, {}))
        self.claims.restore(self.ledger, [*self.cluster, MODEL])
        self.waiting = order[early:]

    def settle(self) -> None:
        for job in self.waiting:
            if job in self.cluster:
                self.claims.claim(job, self.cluster[job])
        self.connect()
        self.run(200.0, None)


LOST_DELETE = [
    ("claim", JOBS[0], {"edge-0": (0, 0, (Memory.UNKNOWN, False), False, False)}),
    ("run", 3.0, None),
    ("claim", JOBS[0], {}),
    ("run", 3.0, None),
    ("cut", "edge-0", True),
]


@pytest.mark.slow
@settings(max_examples=200)
@example(LOST_DELETE)
@given(st.lists(events, max_size=20))
def test_every_node_ends_with_exactly_the_claimed_objects(history: list[tuple[Any, ...]]) -> None:
    world = World()
    world.connect()
    act: dict[str, Callable[..., None]] = {
        "claim": world.claim,
        "run": world.run,
        "cut": world.cut,
        "new manager": world.take_over,
    }
    for name, *arguments in history:
        act[name](*arguments)
        if name in ("cut", "new manager"):
            world.connect()
    world.settle()
    for node, state in world.nodes.items():
        wanted = {obj.key: obj for claim in world.cluster.values() for obj in claim.get(node, [])}
        assert state.objects == {key: json.loads(obj.content) for key, obj in wanted.items()}
        assert state.database == wanted.keys()
        assert world.ledger.get(node, {}) == {key: obj.identity for key, obj in wanted.items()}
        status = world.claims.status().get(node)
        assert status is None or status.outstanding == 0
