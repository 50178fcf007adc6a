"""Slows down the reconciles of an object whose children never come to rest.

A change of a child causes another reconcile, which should find nothing to do. If it never does, a manifest has a random
value or the time in it, or another controller undoes our writes.
"""

from __future__ import annotations

from typing import NamedTuple

from informers import Object
from workqueue import Clock

STREAK = 20  # reconciles in a row that may change children without a delay
INTERVAL = 5.0  # seconds between further ones


class _Streak(NamedTuple):
    generation: int
    length: int
    time: float


class LoopGuard:
    """Counts the reconciles in a row that have changed a child. A new generation of the object starts at 0."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._streaks: dict[str, _Streak] = {}

    def delay(self, obj: Object) -> float:
        """Return the seconds until `obj` may be reconciled."""
        streak = self._streak(obj)
        return max(0.0, streak.time + INTERVAL - self._clock.now()) if streak.length >= STREAK else 0.0

    def count(self, obj: Object) -> bool:
        """Count a reconcile that has changed a child. Return whether the delays begin now."""
        streak = self._streaks[obj.uid] = _Streak(obj.generation, self._streak(obj).length + 1, self._clock.now())
        return streak.length == STREAK

    def reset(self, obj: Object) -> None:
        """Forget an object that is at rest, or gone."""
        self._streaks.pop(obj.uid, None)

    def _streak(self, obj: Object) -> _Streak:
        streak = self._streaks.get(obj.uid)
        return streak if streak is not None and streak.generation == obj.generation else _Streak(obj.generation, 0, 0.0)
