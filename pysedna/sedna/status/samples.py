"""Periodic samples of a running manager's state, so that the status page can show recent history as soon as it opens.

Taking a sample needs only microseconds and makes no API request. `Samples` keeps the samples of the last five minutes.
"""

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass

from informers.objects import rfc3339
from pysedna.controller import ControllerStatus
from pysedna.sedna.edge.claims import NodeStatus
from pysedna.sedna.status.observe import clean
from pysedna.sedna.status.snapshot import ControllerLoad, Link

INTERVAL = 5.0
KEPT = 60


@dataclass(frozen=True, slots=True)
class _Sample:
    """The state of a controller at one moment. `runs`, `failures` and `seconds` are totals since it started."""

    waiting: int = 0
    runs: int = 0
    failures: int = 0
    seconds: float = 0.0


class Samples:
    """The recent activity of the controllers, and the times at which observed values last changed. Not thread-safe."""

    def __init__(self) -> None:
        self._controllers: dict[str, deque[_Sample]] = {}
        self._facts: dict[str, tuple[object, float]] = {}

    def add(self, status: ControllerStatus) -> None:
        """Record the state of a controller. Call this method every `INTERVAL` seconds."""
        past = self._controllers.setdefault(status.name, deque([_Sample()] * KEPT, maxlen=KEPT))
        past.append(_Sample(status.queue.ready, status.runs, status.failures, status.seconds))

    def load(self, kind: str, status: ControllerStatus, error: str = "") -> ControllerLoad:
        """Return how busy a controller has been since the oldest sample. `error` is its latest unresolved error."""
        past = self._controllers.get(status.name) or deque([_Sample()])
        runs = status.runs - past[0].runs
        return ControllerLoad(
            kind=kind,
            queue=status.queue.ready,
            oldest=float(round(status.queue.oldest_age)),
            run=round((status.seconds - past[0].seconds) / runs, 3) if runs else 0.0,
            retries=status.failures - past[0].failures,
            last_error=clean(error),
            history=tuple(sample.waiting for sample in past),
        )

    def since(self, fact: str, value: object, now: float) -> str:
        """Record the current `value` under the name `fact`, and return the time at which that value last changed."""
        old = self._facts.get(fact)
        if old is None or old[0] != value:
            old = self._facts[fact] = value, now
        return rfc3339(old[1])

    def links(self, nodes: Mapping[str, NodeStatus], now: float) -> dict[str, Link]:
        """Return the connection state of each edge node, and forget the nodes that are no longer in `nodes`."""
        for fact in [fact for fact in self._facts if fact.startswith("link/") and fact[5:] not in nodes]:
            del self._facts[fact]
        return {
            name: Link(node.connected, self.since(f"link/{name}", node.connected, now), node.outstanding)
            for name, node in nodes.items()
        }
