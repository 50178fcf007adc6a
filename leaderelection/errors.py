"""Exceptions of leader election.

ElectionError
├── ElectionConfigError  invalid or unsafe settings (also ValueError)
├── AlreadyRunning       `run` was called while the elector is running
├── NotLeading           this process must not act as the leader now (`Leadership.guard`)
│   └── Superseded       a later leader has written the object (`fenced_update`)
├── NotRenewed           the worker still runs although its lease has expired (`LeaderElector.check`)
├── WorkerFailed         the worker raised, or its caches cannot catch up; that exception is the cause
├── WorkerStuck          the worker did not return in time after it was asked to stop
└── LockError            the lock could not be read or written
    └── LockConflict     the write was rejected and not applied: the lock has changed or was deleted
"""

from enum import StrEnum

__all__ = [
    "AlreadyRunning",
    "ElectionConfigError",
    "ElectionError",
    "FailureReason",
    "LockConflict",
    "LockError",
    "NotLeading",
    "NotRenewed",
    "Superseded",
    "WorkerFailed",
    "WorkerStuck",
]


class ElectionError(Exception):
    """Base class of the exceptions of this package."""


class ElectionConfigError(ElectionError, ValueError):
    """The configuration is invalid. The message names the rule and the values that break it."""


class AlreadyRunning(ElectionError):
    """`LeaderElector.run` was called while the same elector is already running in another thread."""


class NotLeading(ElectionError):
    """This process must not act as the leader, because its term has ended or its lease was not renewed in time."""


class Superseded(NotLeading):
    """A later leader has written the object, so this leader's write was not sent or was rejected by the API server."""


class NotRenewed(ElectionError):
    """The worker is still running although its lease has expired, which means that the elector or the worker hangs."""


class WorkerFailed(ElectionError):
    """The worker raised an exception, or its caches could not catch up, which ended the leader's term.

    The original exception is available as `__cause__`.
    """


class WorkerStuck(ElectionError):
    """The worker did not return in time after it was asked to stop. The process should exit."""


class FailureReason(StrEnum):
    """The reason why a request to the lock failed. The metrics use it as the value of a label."""

    FORBIDDEN = "forbidden"
    """The credentials are invalid, or do not have the required permission."""
    NOT_FOUND = "not_found"
    """The namespace does not exist, or the API server does not serve the Lease kind."""
    CONFLICT = "conflict"
    """Another process wrote the lock first."""
    THROTTLED = "throttled"
    TIMEOUT = "timeout"
    UNREACHABLE = "unreachable"
    """The connection failed, or the endpoint reported that the API server is unavailable."""
    OTHER = "other"


class LockError(ElectionError):
    """The lock could not be read or written. A write that failed with this error might still have been applied.

    The attribute `retry_after` is the number of seconds that the server asked the client to wait, or 0.
    """

    def __init__(self, message: str, *, reason: FailureReason = FailureReason.OTHER, retry_after: float = 0.0) -> None:
        super().__init__(message)
        self.reason = reason
        self.retry_after = retry_after


class LockConflict(LockError):
    """The write was not applied, because the lock was changed, created or deleted in the meantime."""

    def __init__(self, message: str) -> None:
        super().__init__(message, reason=FailureReason.CONFLICT)
