"""Rate limiters that keep edge nodes and workers from overloading the manager.

See `pysedna.sedna.edge` for the list of all limits.
"""

import logging
import time
from collections import Counter
from collections.abc import Hashable

from cachetools import LRUCache

_KEYS = 20_000  # maximum number of buckets; a key whose bucket was evicted starts again with a full bucket
WRITE_BYTES = 10_000  # a write costs one token, plus one token per WRITE_BYTES bytes


class Rate:
    """A token bucket for each key. Each bucket gains `per_second` tokens per second, and holds at most `burst` tokens.

    This class differs from `workqueue.BucketRateLimiter` in two ways: an action may cost any number of tokens, and the
    tokens may be taken after the action has run. The caller passes in the current time. Not thread-safe.
    """

    def __init__(self, per_second: float, burst: int) -> None:
        self._interval, self._burst = 1 / per_second, burst
        self._full_at: LRUCache[Hashable, float] = LRUCache(_KEYS)

    def delay(self, key: Hashable, now: float) -> float:
        """Return the seconds until the bucket has a token."""
        seconds = self._full_at.get(key, now) - now - (self._burst - 1) * self._interval
        return seconds if seconds > 1e-6 else 0.0  # ignore rounding errors

    def spend(self, key: Hashable, now: float, tokens: float = 1.0) -> float:
        """Take tokens from a bucket, even if it goes into debt, and return the seconds that the caller should wait."""
        delay = self.delay(key, now)
        self._full_at[key] = max(now, self._full_at.get(key, now)) + tokens * self._interval
        return delay


class LimitedLog:
    """A rate-limited logger. Not thread-safe.

    Each format string may be logged 20 times in a burst, and then once per second. The next line that is logged says
    how many lines were omitted.
    """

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
