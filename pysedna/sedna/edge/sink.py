"""`EdgeSink`: the protocol through which controllers say what edge nodes should have.

The controllers choose the nodes; the sink handles connections, order and repetition. `Claims` is the real one.
`NullSink` is for clusters without local controllers: workers run there too, only reports from the edge are missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Protocol

from pysedna.sedna.edge.objects import EdgeObject, Key


class EdgeSink(Protocol):
    """Takes claims of controllers."""

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        """State which objects `owner` needs on which nodes. It needs nothing else: this replaces its earlier claim.

        `owner` is the job or Dataset that needs them. Claim in each reconcile, and an empty mapping when the owner is
        gone. Must not block on the network. Thread-safe.
        """

    def told_since(self, node: str, key: Key) -> float | None:
        """Return when a node was told the claimed content of an object, by `time.monotonic()`. Thread-safe.

        None if the node has no connection, or has yet to be told.
        """


class NullSink:
    """Ignores all claims."""

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        """Do nothing."""

    def told_since(self, node: str, key: Key) -> float | None:
        """Return None."""
        return None
