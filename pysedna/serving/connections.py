"""Decides which connections a server closes to stay within its limits. This module uses no I/O and no clock.

A server has a limit on its number of connections. If it simply turned new clients away at that limit, a few clients
could block the server by opening connections and sending nothing. So the server makes room by closing (evicting) the
connections on which it has waited the longest. When memory runs out, it closes the connections that use the most.
Legitimate requests, such as health probes and admission reviews, are quick and small, so they are rarely affected.

A connection is called *waiting* if it is neither active nor idle, that is, in the phase RECEIVING, QUEUED or SENDING.
"""

import enum
import math
from collections import Counter
from collections.abc import Hashable, Iterator
from dataclasses import dataclass

MAX_HEADER_BYTES = 32 << 10
_SLOWEST_READER = 100_000  # bytes per second


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of one server."""

    connections: int
    buffered_bytes: int
    """The maximum bytes buffered for the requests and responses of all connections together."""
    body_bytes: int = 0
    """The maximum size of one request body."""
    request_seconds: float = 10.0
    """The seconds allowed for the TLS handshake, the request headers and the body together.

    A client also gets `request_seconds` seconds to read a small response.
    """
    idle_seconds: float = 120.0
    """The seconds that a connection may stay idle between requests.

    Go clients close idle connections after 90 seconds. If the server closes a connection first, a client may be sending
    a POST on it at that moment. The POST fails, and Go does not retry it. So the default is longer than 90 seconds.
    """
    waiting: int = 512
    """The maximum number of connections that are neither active nor idle (the phases RECEIVING, QUEUED and SENDING)."""
    grace_seconds: float = 1.0
    """The seconds for which a connection that is neither active nor idle is safe from eviction by a new connection.

    The grace period gives legitimate clients time to be served when many of them connect at once. If the server has to
    evict a connection despite the grace period, it assumes that it is being flooded. For a short time, it reduces the
    grace period to a tenth, so that it can evict old connections and accept new connections faster.
    """


class Phase(enum.Enum):
    """What a connection is doing."""

    RECEIVING = enum.auto()
    QUEUED = enum.auto()
    """The request is complete, but the server has not started to work on it."""
    ACTIVE = enum.auto()
    """The server is handling the request or streaming a response. There is no deadline; the handler limits the time."""
    SENDING = enum.auto()
    IDLE = enum.auto()


@dataclass(slots=True)
class _State:
    peer: str
    phase: Phase
    since: float
    deadline: float
    size: int = 0


class Connections[C: Hashable]:
    """The open connections of one server. Not thread-safe. Times are in seconds.

    Several methods return connections that the caller must close. This class has already stopped tracking those
    connections, and ignores them in later calls.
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
        """Return whether a connection limit is reached, so that a new connection cannot be accepted yet."""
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
        """Stop tracking a connection, and release its buffered bytes."""
        if state := self._states.pop(connection, None):
            self._waiting.pop(connection, None)
            self._size -= state.size

    def enter(self, connection: C, phase: Phase, now: float) -> None:
        """Move a connection to a new phase with a new deadline. Entering IDLE releases its buffered bytes."""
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
        """Start sending a response of `size` bytes, and return the connections to close in order to free memory.

        The response is added to the connection's buffered bytes, but counts as at most one eighth of the memory limit
        `Limits.buffered_bytes`. If a response counted in full, a response larger than the limit could never be sent,
        because the server would close its connection to free memory.
        """
        self.enter(connection, Phase.SENDING, now)
        if state := self._states.get(connection):
            state.deadline += size / _SLOWEST_READER
        return self.charge(connection, min(size, self._limits.buffered_bytes // 8))

    def charge(self, connection: C, size: int) -> list[C]:
        """Add `size` to the buffered bytes of a connection, and return the connections to close.

        While the total exceeds `Limits.buffered_bytes`, the connection with the most buffered bytes is evicted.
        """
        if state := self._states.get(connection):
            state.size += size
            self._size += size
        evicted: list[C] = []
        while self._size > self._limits.buffered_bytes:
            evicted.append(max(self._states, key=lambda other: self._states[other].size))
            self.remove(evicted[-1])
        return evicted

    def release(self, connection: C, size: int) -> None:
        """Subtract `size` from the buffered bytes of a connection, without going below zero."""
        if state := self._states.get(connection):
            self.charge(connection, -min(size, state.size))

    def should_pause(self, connection: C) -> bool:
        """Return whether to pause reading the body of this connection's request, because memory is getting short.

        If several large bodies are read at once, together they can exceed the memory limit before any is complete. So
        the connection with the most buffered data keeps reading, and other large bodies wait until memory is freed.
        """
        state, limit = self._states.get(connection), self._limits.buffered_bytes
        if state is None or self._size <= limit // 2 or state.size <= limit // 128:
            return False
        return any(other.size > state.size for other in self._states.values())

    def make_room(self, now: float) -> list[C]:
        """If the server is full, return a connection to close so that a new connection can be accepted.

        Only a waiting connection (one that is neither active nor idle) is closed. This method finds the IP address with
        the most waiting connections, and chooses that address's longest-waiting connection. The returned list is empty
        if there is no waiting connection, or if the chosen connection is still within its grace period.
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
        """Return whether one more connection can be kept open after its response, to wait for the next request.

        Idle connections may take up at most half of the connection limit.
        """
        half = self._limits.connections // 2
        kept = (state.phase in (Phase.SENDING, Phase.IDLE) for state in self._states.values())
        return len(self._states) <= half or sum(kept) < half
