"""Which connections a server closes to stay within its limits. No I/O and no clock.

A full server that refuses new clients can be blocked by a few silent ones. So it closes the connections that it has
waited for the longest, and those that take the most memory: probes and reviews are quick and small.
"""

from __future__ import annotations

import enum
import math
from collections import Counter
from collections.abc import Hashable, Iterator
from dataclasses import dataclass
from typing import Generic, TypeVar

C = TypeVar("C", bound=Hashable)

MAX_HEADER_BYTES = 32 << 10
_SLOWEST_READER = 100_000  # bytes per second


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of one server."""

    connections: int
    buffered_bytes: int
    """Of the requests and responses of all connections together."""
    body_bytes: int = 0
    """Of one request."""
    request_seconds: float = 10.0
    """For the TLS handshake, the headers and the body together; and again for reading a small response."""
    idle_seconds: float = 120.0
    """Between requests. Go clients close after 90 s, and do not repeat a POST if the server closes first."""
    waiting: int = 512
    """How many of the connections may be neither active nor idle."""
    grace_seconds: float = 1.0
    """How long a waiting connection is safe from eviction, so that a burst of real clients is served in turn.

    After an eviction a tenth of it applies for a while, so that the listen queue keeps moving in a flood.
    """


class Phase(enum.Enum):
    """What a connection is doing."""

    RECEIVING = enum.auto()
    QUEUED = enum.auto()
    """The request is complete, but the server has not started to work on it."""
    ACTIVE = enum.auto()
    """The server works on the request, or streams. The handler limits the time."""
    SENDING = enum.auto()
    IDLE = enum.auto()


@dataclass(slots=True)
class _State:
    peer: str
    phase: Phase
    since: float
    deadline: float
    size: int = 0


class Connections(Generic[C]):
    """The open connections of one server. Not thread-safe. Times are in seconds.

    The caller closes the connections that a method returns. They are already removed, and later calls ignore them.
    """

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._states: dict[C, _State] = {}
        self._waiting: dict[C, _State] = {}
        self._size = 0
        self._flood_until = -math.inf

    def __iter__(self) -> Iterator[C]:
        return iter([*self._states])

    def full(self) -> bool:
        """Return whether a new connection has to wait."""
        return len(self._states) >= self._limits.connections or len(self._waiting) >= self._limits.waiting

    def phase(self, connection: C) -> Phase | None:
        """Return the phase of a connection, or None if it was removed."""
        state = self._states.get(connection)
        return state.phase if state else None

    def add(self, connection: C, peer: str, now: float) -> None:
        """Add a connection from the IP address `peer`."""
        state = _State(peer, Phase.RECEIVING, now, now + self._limits.request_seconds)
        self._states[connection] = self._waiting[connection] = state

    def remove(self, connection: C) -> None:
        """Forget a connection and its bytes."""
        if state := self._states.pop(connection, None):
            self._waiting.pop(connection, None)
            self._size -= state.size

    def enter(self, connection: C, phase: Phase, now: float) -> None:
        """Start a phase, with a new deadline. An idle connection holds no bytes."""
        if state := self._states.get(connection):
            state.phase, state.since, state.deadline = phase, now, now + self._limits.request_seconds
            self._waiting.pop(connection, None)
            if phase is Phase.ACTIVE:
                state.deadline = math.inf
            elif phase is Phase.IDLE:
                state.deadline = now + self._limits.idle_seconds
                self.release(connection, state.size)
            else:
                self._waiting[connection] = state

    def send(self, connection: C, size: int, now: float) -> list[C]:
        """Start to send a response of `size` bytes, and return the connections that must give up their memory.

        A response counts as at most an eighth of the limit, so that the server can send one of any size.
        """
        self.enter(connection, Phase.SENDING, now)
        if state := self._states.get(connection):
            state.deadline += size / _SLOWEST_READER
        return self.charge(connection, min(size, self._limits.buffered_bytes // 8))

    def charge(self, connection: C, size: int) -> list[C]:
        """Count `size` more bytes. If that exceeds the limit, return the connections that hold the most."""
        if state := self._states.get(connection):
            state.size += size
            self._size += size
        evicted: list[C] = []
        while self._size > self._limits.buffered_bytes:
            evicted.append(max(self._states, key=lambda other: self._states[other].size))
            self.remove(evicted[-1])
        return evicted

    def release(self, connection: C, size: int) -> None:
        """Count up to `size` bytes less."""
        if state := self._states.get(connection):
            self.charge(connection, -min(size, state.size))

    def should_pause(self, connection: C) -> bool:
        """Return whether to stop reading a large body for now, so that a larger one can finish within the limit."""
        state, limit = self._states.get(connection), self._limits.buffered_bytes
        if state is None or self._size <= limit // 2 or state.size <= limit // 128:
            return False
        return any(other.size > state.size for other in self._states.values())

    def make_room(self, now: float) -> list[C]:
        """Return the connection that gives way to a new one, if the server is full and there is one.

        It is the oldest of the peer with the most connections that are neither active nor idle.
        """
        waiting, grace = self._waiting, self._limits.grace_seconds
        if not self.full() or not waiting:
            return []
        counts = Counter(state.peer for state in waiting.values())
        victim = min(waiting, key=lambda key: (-counts[waiting[key].peer], waiting[key].since))
        if now - waiting[victim].since < (grace / 10 if now < self._flood_until else grace):
            return []
        self._flood_until = now + 2 * grace
        self.remove(victim)
        return [victim]

    def expire(self, now: float) -> list[C]:
        """Return the connections whose deadline has passed."""
        expired = [connection for connection, state in self._states.items() if state.deadline <= now]
        for connection in expired:
            self.remove(connection)
        return expired

    def may_keep_alive(self) -> bool:
        """Return whether one more connection may stay open after its response. At most half of the limit are idle."""
        half = self._limits.connections // 2
        kept = (state.phase in (Phase.SENDING, Phase.IDLE) for state in self._states.values())
        return len(self._states) <= half or sum(kept) < half
