"""Which connections a server closes to stay within its limits."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pysedna.serving.connections import Connections, Limits, Phase


def connected(peers: str, waiting: int = 9) -> Connections[int]:
    """One connection per letter, which is its peer. All arrive at time 0, and four fill the server."""
    connections: Connections[int] = Connections(Limits(connections=4, buffered_bytes=800, waiting=waiting))
    for number, peer in enumerate(peers):
        connections.add(number, peer, 0)
    return connections


@pytest.mark.parametrize(
    ("peers", "now", "evicted"), [("abc", 5, []), ("abcd", 5, [0]), ("abcc", 5, [2]), ("abcd", 0.9, [])]
)
def test_the_oldest_connection_of_the_busiest_peer_is_evicted(peers: str, now: float, evicted: list[int]) -> None:
    assert connected(peers).make_room(now) == evicted


def test_active_and_idle_connections_are_not_evicted() -> None:
    connections = connected("aaaa")
    connections.enter(0, Phase.ACTIVE, 0)
    connections.enter(1, Phase.IDLE, 0)
    assert connections.make_room(5) == [2]


def test_the_grace_period_is_shorter_in_a_flood() -> None:
    connections = connected("a", waiting=1)
    assert connections.make_room(1) == [0]
    connections.add(1, "a", 1)
    assert connections.make_room(1.2) == [1]
    connections.add(2, "a", 9)
    assert connections.make_room(9.2) == []


def test_each_phase_has_its_deadline() -> None:
    connections = connected("aaaa")
    assert connections.send(1, 1_000_000, 0) == []
    connections.enter(2, Phase.IDLE, 0)
    connections.enter(3, Phase.ACTIVE, 0)
    assert [connections.expire(now) for now in (9, 10, 20, 120, 1e9)] == [[], [0], [1], [2], []]


def test_at_most_half_of_the_connections_stay_open() -> None:
    connections = connected("aaaa")
    connections.enter(0, Phase.IDLE, 0)
    assert connections.may_keep_alive()
    connections.send(1, 0, 0)
    assert not connections.may_keep_alive()


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 500))))
def test_the_largest_connections_are_evicted_only_when_memory_is_short(steps: list[tuple[int, int]]) -> None:
    connections, sizes = connected("aaaa"), dict.fromkeys(range(4), 0)
    for number, size in steps:
        if number in sizes:
            sizes[number] += size
        for evicted in connections.charge(number, size):
            assert sum(sizes.values()) > 800
            assert max(sizes.values()) == sizes.pop(evicted)
        assert sum(sizes.values()) <= 800


def test_large_bodies_take_turns_when_half_of_the_memory_is_used() -> None:
    connections = connected("aaa")
    for number, size in enumerate((200, 195, 5)):
        connections.charge(number, size)
    assert not connections.should_pause(1)
    connections.charge(0, 1)
    assert [connections.should_pause(number) for number in range(3)] == [False, True, False]
