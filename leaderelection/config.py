"""`Config`: the durations of leader election, and the safety margins that follow from them.

Let L be the lease duration as it is stored (whole seconds), D the renew deadline, R the retry period, J the jitter, and
every clock run at a rate within [1 - drift, 1 + drift] of real time. A leader stops D after it *sent* its last
acknowledged renewal; a standby waits L after it *saw* the last change. So the terms of two leaders never overlap if

    margin = L / (1 + drift) - D / (1 - drift) - stall - exit_time >= 0

and otherwise they overlap by at most -margin. `stall` is the longest pause of the process around the deadline (garbage
collection, a paused VM, starvation), `exit_time` how long the worker's effects continue after it was asked to stop.
`stall` has no bound in general: only fencing rules out that a leader acts after a pause.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

from informers.support import checked
from leaderelection.errors import ElectionConfigError

_MAX_LEASE_DURATION = 2**31 - 1  # an int32 in the API


@checked
@dataclass(frozen=True)
class Config:
    """The durations of leader election in seconds. The defaults are client-go's. An elector calls `validate`."""

    lease_duration: float = 15.0
    """How long other candidates wait after the last change that they saw. Whole seconds, as stored in the Lease."""
    renew_deadline: float = 10.0
    """How long a leader continues after it sent its last acknowledged renewal."""
    retry_period: float = 2.0
    """The time from the start of one attempt to acquire or renew to the next."""
    request_timeout: float | None = None
    """The timeout of one request. None: (renew_deadline - retry_period) / 2, so that a second attempt fits."""
    jitter: float = 1.2
    """Candidates wait up to this many more retry periods, chosen at random, so that they do not all try at once."""

    @property
    def attempt_timeout(self) -> float:
        """The timeout of one request: `request_timeout`, or its default."""
        if self.request_timeout is not None:
            return self.request_timeout
        return (self.renew_deadline - self.retry_period) / 2

    @property
    def stored_duration(self) -> int:
        """The lease duration as stored in the Lease: whole seconds."""
        return math.floor(self.lease_duration)

    def validate(self) -> None:
        """Check the durations, as client-go's `NewLeaderElector` does with its own.

        :raises ElectionConfigError: a rule is broken; the message names it and the values
        """
        for name in ("lease_duration", "renew_deadline", "retry_period"):
            value = getattr(self, name)
            if not 0 < value < math.inf:
                raise ElectionConfigError(f"{name} must be above 0 and finite, not {value!r}; give a number of seconds")
        if not 0 <= self.jitter < math.inf:
            raise ElectionConfigError(f"jitter must be at least 0 and finite, not {self.jitter!r}")
        if self.lease_duration != self.stored_duration:
            raise ElectionConfigError(
                f"lease_duration must be whole seconds: {self.lease_duration} would be stored as {self.stored_duration}"
                ", so others could take over before this leader has stopped"
            )
        if self.lease_duration > _MAX_LEASE_DURATION:
            raise ElectionConfigError(
                f"lease_duration must be at most {_MAX_LEASE_DURATION}, not {self.lease_duration}"
            )
        if not self.renew_deadline < self.lease_duration:
            raise ElectionConfigError(
                f"renew_deadline must be below lease_duration: {self.renew_deadline} is not below {self.lease_duration}"
                ", so two leaders could act at the same time"
            )
        if not self.retry_period < self.renew_deadline:
            raise ElectionConfigError(
                f"retry_period must be below renew_deadline: {self.retry_period} is not below {self.renew_deadline}, "
                "so the lease could not be renewed in time"
            )
        timeout = self.attempt_timeout
        if not 0 < timeout <= self.renew_deadline - self.retry_period:
            raise ElectionConfigError(
                f"request_timeout must be above 0 and at most renew_deadline - retry_period: {timeout!r} is not within "
                f"{self.renew_deadline} - {self.retry_period}, so a renewal could not be answered in time"
            )

    def safe(self, *, drift: float = 0.0, stall: float = 0.0, exit_time: float = 0.0) -> bool:
        """Return True if retry_period < renew_deadline < lease_duration and `margin` is not negative.

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param stall: the longest pause of the process around its deadline, in seconds
        :param exit_time: for how many seconds the worker's effects continue after it was asked to stop
        """
        ordered = self.retry_period < self.renew_deadline < self.lease_duration
        return ordered and self.margin(drift=drift, stall=stall, exit_time=exit_time) >= 0

    def margin(self, *, drift: float = 0.0, stall: float = 0.0, exit_time: float = 0.0) -> float:
        """Return the seconds between the end of one leader and the start of the next (see the module for the formula).

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param stall: the longest pause of the process around its deadline, in seconds
        :param exit_time: for how many seconds the worker's effects continue after it was asked to stop
        """
        _check_share("drift", drift)
        _check_time("stall", stall)
        _check_time("exit_time", exit_time)
        return self.stored_duration / (1 + drift) - self.renew_deadline / (1 - drift) - stall - exit_time

    def max_overlap(self, *, drift: float = 0.0, stall: float = 0.0, exit_time: float = 0.0) -> float:
        """Return for how many seconds two leaders may act at the same time; 0 if `margin` is not negative.

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param stall: the longest pause of the process around its deadline, in seconds
        :param exit_time: for how many seconds the worker's effects continue after it was asked to stop
        """
        return max(0.0, -self.margin(drift=drift, stall=stall, exit_time=exit_time))

    def max_failover(self, *, drift: float = 0.0, latency: float = 0.0) -> float:
        """Return the maximum time from a crashed leader's last write until a standby leads, if the API server responds.

        L / (1 - drift) + 2 R (1 + J) / (1 - drift) + 3 latency: the wait, one poll before and one after it, and three
        requests that take `latency` each.

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param latency: seconds that a request takes at most
        """
        _check_share("drift", drift)
        _check_time("latency", latency)
        polls = 2 * self.retry_period * (1 + self.jitter)
        return (self.lease_duration + polls) / (1 - drift) + 3 * latency


def _check_share(name: str, value: float) -> None:
    if not 0 <= value < 1:
        raise ValueError(f"{name} must be at least 0 and below 1, not {value!r}")


def _check_time(name: str, value: float) -> None:
    if not value >= 0:
        raise ValueError(f"{name} must be at least 0, not {value!r}")
