"""Notices a child that never comes to rest, and slows down its writes.

Either its manifest has a random value or the time in it, so that every reconcile changes it. Or another controller
undoes our write, at once or an hour later.
"""

from __future__ import annotations

import threading
from typing import NamedTuple

from cachetools import TTLCache

from pysedna.controller.children.marks import ChildId, Owner
from pysedna.controller.children.plan import CHANGED, Write
from workqueue import Clock

ROUNDS = 10  # writes for the same cause without a delay
FIRST_DELAY, LONGEST_DELAY = 5.0, 300.0
_PEACE = 7200.0  # seconds without a write, after which the count starts again
_LIMIT = 2048


class _Fight(NamedTuple):
    cause: str
    rounds: int
    time: float


class Fights:
    """Counts the writes of each child that have the same cause. A new spec of the owner starts at 0. Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._fights: TTLCache[tuple[str, int, ChildId], _Fight] = TTLCache(_LIMIT, _PEACE, clock.now)

    def delay(self, owner: Owner, child: ChildId, write: Write) -> float:
        """Return the seconds until `write` may be sent."""
        with self._lock:
            fight = self._fights.get(_key(owner, child))
        if fight is None or fight.cause != write.cause or fight.rounds < ROUNDS:
            return 0.0
        delay = min(FIRST_DELAY * 2.0 ** min(fight.rounds - ROUNDS, 16), LONGEST_DELAY)
        return max(0.0, fight.time + delay - self._clock.now())

    def count(self, owner: Owner, child: ChildId, write: Write) -> bool:
        """Count a write. Return whether the delays begin now."""
        with self._lock:
            fight = self._fights.get(_key(owner, child))
            rounds = fight.rounds + 1 if fight is not None and fight.cause == write.cause else 1
            self._fights[_key(owner, child)] = _Fight(write.cause, rounds, self._clock.now())
        return rounds == ROUNDS

    def rest(self, owner: Owner, child: ChildId) -> None:
        """Note that a child needs no write. Its manifest is stable then, but another controller may return."""
        with self._lock:
            fight = self._fights.get(_key(owner, child))
            if fight is not None and fight.cause == CHANGED:
                del self._fights[_key(owner, child)]


def describe(child: ChildId, write: Write) -> str:
    """Explain why the writes of a child are slowed down."""
    if write.cause == CHANGED:
        return (
            f"{child} changes in every reconcile, so its writes are slowed down. If its manifest has a random value or "
            "the time in it, use Owns(..., update=False)"
        )
    return (
        f"{child} had to be {write.verb} {ROUNDS} times ({write.cause}), so its writes are slowed down. If another "
        "controller is in charge of this, leave it out of the manifest"
    )


def _key(owner: Owner, child: ChildId) -> tuple[str, int, ChildId]:
    return owner.obj.uid, owner.obj.generation, child
