"""`Turns`: decides when each member may try to connect. No I/O, no clock and no threads.

Connecting is mostly computation. If hundreds of threads compute at once, each of them is too slow for its timeouts, and
so is the thread that renews the Lease. So an attempt begins with a turn, and there are only `AT_ONCE` turns. A member
that never answers must not keep the others waiting, so a turn ends after `TURN` seconds, while its attempt goes on.

Until a member is removed, it either runs an attempt or waits for its next one. An attempt lasts as long as its
connection works.
"""

from collections.abc import Hashable

AT_ONCE = 16
TURN = 0.5  # seconds


class Turns[T: Hashable]:
    """The line of the members that wait for an attempt. Not thread-safe."""

    def __init__(self) -> None:
        self._line: dict[T, None] = {}
        self._pausing: dict[T, float] = {}  # the time at which each member joins the line again
        self._running: set[T] = set()
        self._turns: dict[T, float] = {}  # the time at which each turn ends

    def __len__(self) -> int:
        """Return how many members are in the line."""
        return len(self._line)

    def add(self, member: T) -> None:
        """Put a new member at the end of the line."""
        self._line[member] = None

    def remove(self, member: T) -> None:
        """Give a member no further attempt."""
        self._running.discard(member)
        for members in (self._line, self._pausing, self._turns):
            members.pop(member, None)

    def end_turn(self, member: T) -> None:
        """Let another member have the turn of this one, if it has one."""
        self._turns.pop(member, None)

    def end_attempt(self, member: T, retry_at: float) -> None:
        """Record that an attempt has failed, or has lost its connection."""
        if member in self._running:
            self.remove(member)
            self._pausing[member] = retry_at

    def advance(self, now: float) -> None:
        """End the turns and the pauses whose time is up."""
        self._turns = {member: end for member, end in self._turns.items() if end > now}
        self._line |= {member: None for member, end in self._pausing.items() if end <= now}
        self._pausing = {member: end for member, end in self._pausing.items() if end > now}

    def admit(self, now: float) -> list[T]:
        """Return the members whose attempts begin now."""
        admitted = []
        while self._line and len(self._turns) < AT_ONCE:
            del self._line[member := next(iter(self._line))]
            self._running.add(member)
            self._turns[member] = now + TURN
            admitted.append(member)
        return admitted
