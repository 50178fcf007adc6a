"""Edge servers that are stopped when the test ends."""

from collections.abc import Iterator

import pytest

from pysedna.sedna.edge.identity import AnyClient, Identity
from pysedna.testing import FakeClient
from tests.sedna.edge.running_edge import Edge, StartEdge


@pytest.fixture
def start_edge() -> Iterator[StartEdge]:
    """start_edge(client=None, identity=AnyClient()) -> a running `Edge`, stopped after the test."""
    started: list[Edge] = []

    def start(client: FakeClient | None = None, identity: Identity | None = None) -> Edge:
        started.append(Edge(client or FakeClient(), identity or AnyClient()))
        return started[-1]

    yield start
    for edge in started:
        edge.stop()
