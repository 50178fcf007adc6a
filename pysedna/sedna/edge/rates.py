"""Rate limits for what clients can make the manager do. docs/concepts/threat-model.md lists them."""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Hashable

from cachetools import LRUCache

_KEYS = 20_000  # a key that is evicted starts again with a full bucket
WRITE_BYTES = 10_000  # a write costs one token, and another for each so many bytes


class Rate:
    """A token bucket per key, which gets `per_second` tokens and holds at most `burst`. Pure; not thread-safe.

    Unlike with `workqueue.BucketRateLimiter`, an action may cost any number of tokens, and be paid for afterwards.
    """

    def __init__(self, per_second: float, burst: int) -> None:
        self._interval, self._burst = 1 / per_second, burst
        self._full_at: LRUCache[Hashable, float] = LRUCache(_KEYS)

    def delay(self, key: Hashable, now: float) -> float:
        """Return the seconds until the bucket has a token."""
        seconds = self._full_at.get(key, now) - now - (self._burst - 1) * self._interval
        return seconds if seconds > 1e-6 else 0.0  # ignore rounding errors

    def spend(self, key: Hashable, now: float, tokens: float = 1.0) -> float:
        """Take tokens, in advance if necessary. Returns the seconds to wait before the action."""
        delay = self.delay(key, now)
        self._full_at[key] = max(now, self._full_at.get(key, now)) + tokens * self._interval
        return delay


class LimitedLog:
    """Logs a burst of 20 lines per format string, then one per second with the number left out. Not thread-safe."""

    def __init__(self, logger: logging.Logger) -> None:
        self._logger, self._rate = logger, Rate(1.0, 20)
        self._omitted: Counter[str] = Counter()

    def __call__(self, level: int, message: str, *args: object, error: Exception | None = None) -> None:
        now = time.monotonic()
        if self._rate.delay(message, now):
            self._omitted[message] += 1
            return
        self._rate.spend(message, now)
        if omitted := self._omitted.pop(message, 0):
            message += f" ({omitted} similar lines omitted)"
        self._logger.log(level, message, *args, exc_info=error)
