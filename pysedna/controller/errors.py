"""Exceptions of the controller runtime.

    ControllerError
    ├── TerminalError           raised by a reconcile: do not retry until the object changes
    ├── TemporaryError          raised by a reconcile: an expected failure, retry later
    │   ├── ClusterUnavailable  a member cluster does not answer, or rejects the operator
    │   │   └── ClusterNotFound no Secret describes the member cluster
    │   └── OwnershipConflict   an object with the name of a child does not belong to the owner
    ├── Cancelled               the reconcile has timed out or is no longer needed
    ├── DuplicateName           a controller of that name, or the same webhook, was already added to the manager
    ├── ManagerStopped          the manager is stopping, has stopped, or has already been run
    ├── AddressUnavailable      cannot listen on the HTTP address for health checks and metrics
    ├── LeadershipLost          the lease was lost: the process must exit
    ├── RunnableFailed          a runnable raised, so the manager stopped
    └── ShutdownTimeout         runnables did not return within the graceful timeout (also a TimeoutError)

`NotLeading` is defined in the package `leaderelection`.

After `LeadershipLost` or `ShutdownTimeout`, exit the process at once. Reconciles or runnables might still be running in
the process, although they are no longer allowed to act.
"""

import math
from collections.abc import Sequence
from typing import Any

from informers.support import checked


class ControllerError(Exception):
    """Base class of the exceptions of this package."""

    def __reduce__(self) -> tuple[Any, ...]:
        # Unpickle without calling the constructor. By default, pickle would pass `args` to the constructor, which fails
        # for subclasses that take other parameters. An error that cannot be unpickled would make a multiprocessing Pool
        # hang.
        return (type(self).__new__, (type(self),), {**self.__dict__, "args": self.args})


class TerminalError(ControllerError):
    """Raised by a reconcile when a retry cannot help. The key is not queued again until its object changes."""


class TemporaryError(ControllerError):
    """Raised by a reconcile for an expected failure, such as an exceeded quota or a missing permission.

    The key is retried with backoff, as after any other error. The error is logged as a warning, without a traceback.

    :param args: the message
    :param delay: seconds until the retry, in place of the backoff. If the object changes during the delay, the object
        is reconciled at once
    :raises ValueError: `delay` is negative or not finite
    """

    delay: float | None = None

    @checked
    def __init__(self, *args: object, delay: float | None = None) -> None:
        if delay is not None and not 0 <= delay < math.inf:
            raise ValueError(f"delay must be at least 0 seconds and finite, not {delay!r}")
        super().__init__(*args)
        self.delay = delay


class ClusterUnavailable(TemporaryError):
    """A member cluster cannot be used at the moment. The message names the member and the reason.

    See `Context.cluster`. This class is **provisional**.
    """

    maybe_applied = False
    """Whether the error has interrupted a write to the member that may have taken effect."""


class ClusterNotFound(ClusterUnavailable):
    """The Secret of a member cluster does not exist, or lacks the label that marks it as a member.

    The cluster is not a member then, so your `finalize` function may catch this error and skip the cleanup there.
    This class is **provisional**.
    """


class OwnershipConflict(TemporaryError):
    """An existing object has the name of a desired child, but has another controller or must not be adopted.

    The error is also raised if `finalize` desires a Job whose name is taken: by a Job of `reconcile`, or by a Job that
    is left from an earlier cleanup and must be kept. In all cases, the existing object was not changed.
    """


class Cancelled(ControllerError):
    """The reconcile must end, because it has timed out or is no longer needed.

    `timed_out` is True after a timeout. It is False if the manager is stopping, if the object has changed or has been
    deleted, or if a member cluster is connecting or busy.
    """

    maybe_applied = False
    """Whether the error has interrupted a write to a member cluster that may have taken effect."""

    def __init__(self, message: str, *, timed_out: bool = False) -> None:
        super().__init__(message)
        self.timed_out = timed_out


class DuplicateName(ControllerError):
    """The manager already has a controller of that name, or already has that webhook.

    Names must be unique because they identify a controller or webhook in metrics and logs.
    """


class ManagerStopped(ControllerError):
    """Something was added to a manager, or `run` was called, although the manager is stopping or has already run."""


class AddressUnavailable(ControllerError):
    """The manager cannot listen on `address` to serve health checks and metrics. `__cause__` is the OSError."""

    def __init__(self, address: str, reason: str) -> None:
        super().__init__(f"cannot serve health and metrics on {address}: {reason}")
        self.address = address


class LeadershipLost(ControllerError):
    """The manager lost its lease while it was the leader.

    The manager did not wait for its workers to finish, so exit the process at once. The message says why the lease was
    lost, and names the new leader if it is known.
    """


class RunnableFailed(ControllerError):
    """The runnable `name` raised an exception, which is `__cause__`."""

    def __init__(self, name: str, cause: BaseException) -> None:
        super().__init__(f"{name} failed: {type(cause).__name__}: {cause}")
        self.name = name


class ShutdownTimeout(ControllerError, TimeoutError):
    """The runnables in `names` did not return within the graceful timeout."""

    def __init__(self, names: Sequence[str], seconds: float) -> None:
        super().__init__(f"did not stop within {seconds:g} s: {', '.join(names)}")
        self.names = tuple(names)
