"""`Leadership`: tells the leader's worker when to stop and whether it may still act, and holds a fencing token."""

import threading
from dataclasses import dataclass
from enum import StrEnum

from leaderelection.core import FencingToken, Term
from leaderelection.errors import FailureReason, NotLeading
from workqueue.clock import Clock
from workqueue.fork import after_fork


class ElectionEventType(StrEnum):
    """The types of `ElectionEvent`."""

    STARTED_LEADING = "StartedLeading"
    STOPPED_LEADING = "StoppedLeading"
    """The worker has returned, on its own or because it was asked to stop."""
    LOST = "Lost"
    """The lease was lost; the worker was asked to stop."""
    RELEASED = "Released"
    NEW_LEADER = "NewLeader"
    ATTEMPT_FAILED = "AttemptFailed"
    """The lock could not be acquired or renewed; the attempt is repeated."""


@dataclass(frozen=True, slots=True)
class ElectionEvent:
    """An event that an elector reports.

    `term` is the number of the leadership term that the event concerns, or -1 if the event concerns no term. `message`
    is a human-readable description. `reason` is set only for ATTEMPT_FAILED.
    """

    type: ElectionEventType
    identity: str
    term: int
    message: str
    reason: FailureReason | None = None


class Leadership:
    """One term of a leader, which is one uninterrupted period of leadership. Thread-safe.

    The elector passes this object to the worker (`on_started_leading`). The worker runs until `stop` is set, and calls
    `guard()` right before each action that only the leader may take. The leadership can end in the short time between
    that check and the action. To be safe in that case too, send the fencing `token` along with the action. The system
    that receives the action must reject a token that is older than the newest token it has seen.

    :param term: the term's number, deadline and fencing token, as of the last acknowledged write
    :param clock: the clock on which the deadline is measured
    """

    def __init__(self, term: Term, clock: Clock) -> None:
        self.stop = threading.Event()
        """Set when the worker must return: the lease was lost, or the elector was asked to stop."""
        self.number = term.number
        self._clock = clock
        self._token = term.token
        self._deadline = term.deadline
        self._over = ""
        self._lost = ""
        after_fork(self, Leadership._after_fork)

    def _after_fork(self) -> None:
        self.stop = threading.Event()  # another thread may have held the inherited event's lock during the fork
        self.stop.set()
        self.end("this process is a forked child of the leader", lost=True)

    @property
    def token(self) -> FencingToken:
        """The fencing token of this term. A resource can compare tokens to reject the writes of earlier leaders.

        The token changes if the Lease is deleted and re-created.
        """
        return self._token

    @property
    def deadline(self) -> float:
        """The time on the elector's clock at which the term ends. Each acknowledged renewal extends the deadline."""
        return self._deadline

    @property
    def lost(self) -> str:
        """The reason why the lease was lost, or an empty string if it was not lost."""
        return self._lost

    def guard(self) -> None:
        """Raise `NotLeading` unless this process is the leader at this moment. Never blocks.

        :raises NotLeading: the term has ended, or its deadline has passed
        """
        if self._over:
            raise NotLeading(f"term {self.number} has ended: {self._over}")
        late = self._clock.now() - self._deadline
        if late >= 0:
            raise NotLeading(f"term {self.number} expired {late:.3f} s ago: the lease was not renewed in time")

    # The methods below are meant for the elector, not for the worker.

    def on_renewal(self, term: Term) -> None:
        """Update the deadline and the fencing token after an acknowledged renewal.

        :param term: the term's number, deadline and fencing token, as of the last acknowledged write
        """
        self._token = term.token
        self._deadline = term.deadline

    @property
    def over(self) -> bool:
        """True once the term has ended for any reason."""
        return bool(self._over)

    def end(self, why: str, *, lost: bool) -> None:
        """End the term, so that `guard` raises from now on. If the lease was lost, also tell the worker to stop.

        :param why: the reason, for the message of `NotLeading`
        :param lost: True if the lease expired or was taken, False if the leader gave it up
        """
        if self._over:
            return
        self._over = why
        if lost:
            self._lost = why
            self.stop.set()
