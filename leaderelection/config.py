"""`Config`: the durations of leader election, and the safety margins that follow from them.

Let L be the lease duration as it is stored (in whole seconds), D the renew deadline, R the retry period and J the
jitter. Assume that every clock runs at between 1 - drift and 1 + drift times the rate of real time. A leader stops D
seconds after it *sent* its last acknowledged renewal. Another candidate takes over L seconds after it *saw* the last
change of the Lease. So the terms of two leaders (the periods in which they lead) never overlap if

    margin = L / (1 + drift) - D / (1 - drift) - stall - exit_time >= 0

If the margin is negative, two terms overlap by at most -margin seconds. `stall` is the longest pause of the process
around its deadline, caused for example by garbage collection, a paused VM or CPU starvation. `exit_time` is how long
the worker (the function that runs while the process leads) can still have effects after it was asked to stop.

In general, a process can be paused for any length of time. So however large the margin is, a leader might wake up from
a pause and act after another process has taken over. The only protection is fencing, which means that the system that
the leaders write to rejects the writes of former leaders.
"""

import math
from dataclasses import dataclass

from informers.support import checked
from leaderelection.errors import ElectionConfigError

_MAX_LEASE_DURATION = 2**31 - 1  # an int32 in the API


@checked
@dataclass(frozen=True)
class Config:
    """The durations of leader election, in seconds.

    The defaults are the same as in client-go. An elector calls `validate` when it is created.
    """

    lease_duration: float = 15.0
    """How long other candidates wait after the last observed change of the Lease before they take over.

    The value must be a whole number of seconds.
    """
    renew_deadline: float = 10.0
    """How long a leader continues to lead without renewing the lease.

    The seconds count from when the leader sent the last renewal that the server acknowledged.
    """
    retry_period: float = 2.0
    """The time between the starts of two consecutive attempts to acquire or renew the lease."""
    request_timeout: float | None = None
    """The timeout of one request to the lock.

    If the value is None, the timeout is (renew_deadline - retry_period) / 2 seconds. That default leaves time for a
    second attempt before the renew deadline.
    """
    jitter: float = 1.2
    """The maximum random delay that a candidate adds between its attempts, as a multiple of `retry_period`.

    The delay keeps the candidates from all trying to acquire the lease at once.
    """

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
        """Check that the durations are valid and consistent, similar to client-go's `NewLeaderElector`.

        :raises ElectionConfigError: a duration is invalid. The message names the violated rule and the values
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
        if not stops_in_time(self):
            raise ElectionConfigError(
                f"renew_deadline must be below lease_duration: {self.renew_deadline} is not below {self.lease_duration}"
                ", so two leaders could act at the same time"
            )
        if not renews_in_time(self):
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
        :param exit_time: the number of seconds for which the worker can still have effects after it was asked to stop
        """
        ordered = renews_in_time(self) and stops_in_time(self)
        return ordered and self.margin(drift=drift, stall=stall, exit_time=exit_time) >= 0

    def margin(self, *, drift: float = 0.0, stall: float = 0.0, exit_time: float = 0.0) -> float:
        """Return the worst-case number of seconds between the end of one leader's term and the start of the next term.

        The docstring of `leaderelection.config` gives the formula.

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param stall: the longest pause of the process around its deadline, in seconds
        :param exit_time: the number of seconds for which the worker can still have effects after it was asked to stop
        """
        _check_share("drift", drift)
        _check_time("stall", stall)
        _check_time("exit_time", exit_time)
        return self.stored_duration / (1 + drift) - self.renew_deadline / (1 - drift) - stall - exit_time

    def max_overlap(self, *, drift: float = 0.0, stall: float = 0.0, exit_time: float = 0.0) -> float:
        """Return for how many seconds two leaders might act at the same time, which is 0 if `margin` is not negative.

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param stall: the longest pause of the process around its deadline, in seconds
        :param exit_time: the number of seconds for which the worker can still have effects after it was asked to stop
        """
        return max(0.0, -self.margin(drift=drift, stall=stall, exit_time=exit_time))

    def max_failover(self, *, drift: float = 0.0, latency: float = 0.0) -> float:
        """Return the longest time from the last write of a crashed leader until another candidate leads.

        The calculation assumes that the API server responds. The result is
        L / (1 - drift) + 2 R (1 + J) / (1 - drift) + 3 latency, where L is the lease duration, R the retry period and
        J the jitter. The first part of the sum is the wait for the lease to expire. The second part covers two polling
        intervals: one until the candidate sees the leader's last write, and one until the candidate notices that the
        lease has expired. The third part covers three requests.

        :param drift: the largest relative error of any clock's rate, at least 0 and below 1
        :param latency: the maximum duration of a request, in seconds
        """
        _check_share("drift", drift)
        _check_time("latency", latency)
        polls = 2 * self.retry_period * (1 + self.jitter)
        return (self.lease_duration + polls) / (1 - drift) + 3 * latency


def renews_in_time(config: Config) -> bool:
    """Return whether a healthy leader renews the lease before its renew deadline passes."""
    return config.retry_period < config.renew_deadline


def stops_in_time(config: Config) -> bool:
    """Return whether a leader that cannot renew stops before the lease expires, without pauses and clock errors."""
    return config.renew_deadline < config.lease_duration


def _check_share(name: str, value: float) -> None:
    if not 0 <= value < 1:
        raise ValueError(f"{name} must be at least 0 and below 1, not {value!r}")


def _check_time(name: str, value: float) -> None:
    if not value >= 0:
        raise ValueError(f"{name} must be at least 0, not {value!r}")
