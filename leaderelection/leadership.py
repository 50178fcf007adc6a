"""`Leadership`, which a worker receives: when to stop, whether it may still act, and a fencing token."""

from __future__ import annotations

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
    """An event of an elector. `term` is the number of the term that it concerns, or -1; `message` is for people.

    `reason` is set for ATTEMPT_FAILED.
    """

    type: ElectionEventType
    identity: str
    term: int
    message: str
    reason: FailureReason | None = None


class Leadership:
    """One term of a leader, passed to its worker. Thread-safe.

    The worker runs until `stop` is set, and calls `guard()` right before each action that only the leader may take. A
    short time remains between check and effect; only a resource that compares `token` rules out conflicts.

    :param term: the number, deadline and fencing token, as of the last acknowledged write
    :param clock: the clock to which the deadline refers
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
        self.stop = threading.Event()  # the inherited one may be locked
        self.stop.set()
        self.end("this process is a forked child of the leader", lost=True)

    @property
    def token(self) -> FencingToken:
        """Identifies the term to resources that reject older ones. Changes if the Lease is deleted and re-created."""
        return self._token

    @property
    def deadline(self) -> float:
        """When the term ends unless it is renewed, on the elector's clock. Each acknowledged renewal extends it."""
        return self._deadline

    @property
    def lost(self) -> str:
        """Why the lease was lost; empty if it was not."""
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

    # The rest is called by the elector.

    def on_renewal(self, term: Term) -> None:
        """Update deadline and token after an acknowledged renewal.

        :param term: the number, deadline and fencing token, as of the last acknowledged write
        """
        self._token = term.token
        self._deadline = term.deadline

    @property
    def over(self) -> bool:
        """True once the term has ended for any reason."""
        return bool(self._over)

    def end(self, why: str, *, lost: bool) -> None:
        """End the term: `guard` raises from now on. If the lease was lost, tell the worker to stop.

        :param why: the reason, for the message of `NotLeading`
        :param lost: True if the lease expired or was taken, False if the leader gave it up
        """
        if self._over:
            return
        self._over = why
        if lost:
            self._lost = why
            self.stop.set()
