"""`RecordingSink`: an edge sink for tests, which keeps the claims instead of sending anything."""

import threading
from collections.abc import Iterable, Mapping

from pysedna.sedna.edge import EdgeObject, EdgeSink, Key


class RecordingSink(EdgeSink):
    """An `EdgeSink` that keeps the latest claim of each owner. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._claims: dict[Key, dict[str, list[EdgeObject]]] = {}
        self.delivered: dict[tuple[str, Key], float] = {}
        """What `delivered_since` returns for each node and object. A test fills it."""

    @property
    def claims(self) -> dict[Key, dict[str, list[EdgeObject]]]:
        """The objects that each owner claims, by node; a copy. Owners that claim nothing are left out."""
        with self._lock:
            return dict(self._claims)

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        claim = {node: list(objects) for node, objects in wanted.items()}
        with self._lock:
            self._claims.pop(owner, None)
            if claim:
                self._claims[owner] = claim

    def delivered_since(self, node: str, key: Key) -> float | None:
        return self.delivered.get((node, key))
