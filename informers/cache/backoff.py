"""`Backoff`: computes how long to wait before retrying a failed request. No I/O.

The upper limit of the wait doubles with each failure, up to `cap`. Each wait is a random time between half of that
limit and the limit, so that the clients of a recovering server do not all retry at the same moment. The defaults are
the same as in client-go's reflector: start at 0.8 s, double up to 30 s, and reset after two minutes without failures.

There are two differences from client-go. First, the jitter never makes a wait exceed `cap`. Second, there is another
way to reset the backoff, besides two minutes without failures: requests succeed for longer than the most recent wait.
For example, if the most recent wait was 20 s and requests then succeed for 25 s, the next wait is short again.
"""

from collections.abc import Callable
from dataclasses import dataclass

from informers.support.arguments import checked
from workqueue.clock import validate_seconds
from workqueue.rate_limiters import exponential_delay


@checked
@dataclass(frozen=True, slots=True)
class BackoffConfig:
    """Settings of a `Backoff`, in seconds.

    The wait after the n-th consecutive failure (counted from 0) is drawn from [h/2, h], where
    h = min(2 * base * 2**n, cap). If a failure occurs more than `reset_after` seconds after the previous failure, n
    starts at 0 again.
    """

    base: float = 0.8
    cap: float = 30.0
    reset_after: float = 120.0

    def __post_init__(self) -> None:
        if not 0 < validate_seconds(self.base, "base") <= validate_seconds(self.cap, "cap"):
            raise ValueError(f"backoff needs 0 < base <= cap, not base={self.base} cap={self.cap}")


class Backoff:
    """Counts consecutive failures and computes the wait after each of them. Not thread-safe."""

    def __init__(self, config: BackoffConfig, random: Callable[[], float]) -> None:
        """Create a backoff. `random` returns numbers from [0, 1), which are used for jitter."""
        self._config = config
        self._random = random
        self._step = 0
        self._last: float | None = None
        self._last_wait = 0.0

    @property
    def failures(self) -> int:
        """The number of failures since the backoff was last reset."""
        return self._step

    def next(self, now: float, *, cap: float | None = None) -> float:
        """Count a failure at the time `now`, and return the number of seconds to wait.

        The argument `cap` lowers the upper limit of this one wait, in seconds. It has no effect if it is higher than
        `BackoffConfig.cap`.
        """
        config = self._config
        if self._last is not None and now - self._last > config.reset_after:
            self._step = 0
        self._last = now
        limit = config.cap if cap is None else min(cap, config.cap)
        high = exponential_delay(2.0 * config.base, self._step, limit)
        self._step += 1
        self._last_wait = high / 2.0 * (1.0 + self._random())
        return self._last_wait

    def record_success(self, seconds: float) -> None:
        """Record that requests have kept succeeding for `seconds`, which may reset the backoff.

        The backoff is reset only if `seconds` is longer than the most recent wait that `next` returned. For example,
        suppose that every connection is accepted but fails after 5 seconds. Once a wait exceeds 5 seconds, such a
        short-lived connection does not reset the backoff, and the waits keep growing.
        """
        if seconds > self._last_wait:
            self._step = 0
