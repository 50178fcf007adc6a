"""Exceptions of the controller runtime.

    ControllerError
    ├── TerminalError           raised by a reconcile: do not retry until the object changes
    ├── TemporaryError          raised by a reconcile: an expected failure, retry later
    │   └── OwnershipConflict   an object with the name of a child does not belong to the owner
    ├── Cancelled               the manager is stopping, or the reconcile timed out
    ├── DuplicateName           the manager already has a controller of that name, or that webhook
    ├── ManagerStopped          the manager is stopping, has stopped, or has already been run
    ├── AddressUnavailable      cannot listen on the HTTP address for health checks and metrics
    ├── LeadershipLost          the lease was lost: the process must exit
    ├── RunnableFailed          a runnable raised, so the manager stopped
    └── ShutdownTimeout         runnables did not return within the graceful timeout (also a TimeoutError)

`NotLeading` is that of `leaderelection`.

After `LeadershipLost` and `ShutdownTimeout`, code that must no longer act may still be running in this process: exit at
once.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from informers.support import checked


class ControllerError(Exception):
    """Base class of the exceptions of this package."""

    def __reduce__(self) -> tuple[Any, ...]:
        # Bypass the constructors, whose arguments differ from `args`. An error that cannot be unpickled hangs a Pool.
        return (type(self).__new__, (type(self),), {**self.__dict__, "args": self.args})


class TerminalError(ControllerError):
    """Raised by a reconcile when a retry cannot help. The key is not queued again until its object changes."""


class TemporaryError(ControllerError):
    """Raised by a reconcile for an expected failure, such as an exceeded quota or a missing permission.

    The key is retried with backoff as after any other error, but logged in one line, without a traceback.

    :param args: the message
    :param delay: seconds until the retry, in place of the backoff. A change of the object still comes earlier
    :raises ValueError: `delay` is negative or not finite
    """

    delay: float | None = None

    @checked
    def __init__(self, *args: object, delay: float | None = None) -> None:
        if delay is not None and not 0 <= delay < math.inf:
            raise ValueError(f"delay must be at least 0 seconds and finite, not {delay!r}")
        super().__init__(*args)
        self.delay = delay


class OwnershipConflict(TemporaryError):
    """An object with the name of a child has another controller, or may not be adopted. It was not changed."""


class Cancelled(ControllerError):
    """The reconcile must end: it timed out (`timed_out` is True), or it is no longer needed (False).

    The latter happens when the manager is stopping, or the object has changed or is gone.
    """

    def __init__(self, message: str, *, timed_out: bool = False) -> None:
        super().__init__(message)
        self.timed_out = timed_out


class DuplicateName(ControllerError):
    """The manager already has a controller of that name, or that webhook. Names label metrics and logs."""


class ManagerStopped(ControllerError):
    """The manager is stopping or has been run: nothing can be added to it, and it cannot be run again."""


class AddressUnavailable(ControllerError):
    """Cannot listen on `address` for health checks and metrics. `__cause__` is the OSError."""

    def __init__(self, address: str, reason: str) -> None:
        super().__init__(f"cannot serve health and metrics on {address}: {reason}")
        self.address = address


class LeadershipLost(ControllerError):
    """The lease was lost while this manager was leading. It did not wait for its workers: exit the process at once.

    The message says why, and who leads now if that is known.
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
