"""`FailureLog`: logs the failed reconciles of a controller without repeating itself, and without secrets."""

import logging
import re
import threading
import traceback
from typing import NamedTuple

from cachetools import FIFOCache, TTLCache

from informers import InformersError, ObjectKey
from informers.support import describe_exception
from pysedna.controller.errors import Cancelled, TemporaryError, TerminalError
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.reporting import stacks
from pysedna.controller.loop.result import ClusterPending, Decision, Ending
from workqueue import Clock

_VARYING = re.compile(r"\b[0-9a-fA-F-]{8,}\b|\d+")  # request IDs, times, versions and counts do not make a failure new
_TRACEBACKS = 1000  # how many logged tracebacks a controller remembers
_FAILURES = 10_000  # a controller remembers the last failure of at most this many keys
_REMINDER_SECONDS = 600.0  # time until the same failure is logged again


class _Failure(NamedTuple):
    """The last failure of a key. A later failure of the controller has a higher `number`."""

    number: int
    message: str
    is_terminal: bool


class FailureLog:
    """Logs failed reconciles. Thread-safe.

    If a key keeps failing with the same error, the error is logged only every ten minutes. Each traceback is logged
    only once.
    """

    def __init__(self, clock: Clock) -> None:
        self.count = 0
        """How many reconciles have failed."""
        self.last_error = ""
        self._lock = threading.Lock()
        self._tracebacks = TracebackLog()
        self._logged: TTLCache[ObjectKey, str] = TTLCache(_FAILURES, _REMINDER_SECONDS, clock.now)
        self._failing: FIFOCache[ObjectKey, _Failure] = FIFOCache(_FAILURES)

    def failing(self) -> dict[ObjectKey, bool]:
        """Return the keys whose last reconcile has failed, each with whether the error was a `TerminalError`."""
        with self._lock:
            return {key: failure.is_terminal for key, failure in self._failing.items()}

    def unresolved(self) -> str:
        """Return the key and the message of the latest failure whose key still fails, or "" if no key fails."""
        with self._lock:
            latest = max(self._failing.items(), key=lambda item: item[1].number, default=None)
        return "" if latest is None else f"{latest[0]}: {latest[1].message}"

    def report(self, key: ObjectKey, attempt: Attempt, error: Exception, decision: Decision) -> None:
        """Log what a reconcile has raised."""
        if decision.ending is Ending.ABANDONED:
            # After a restart, every object of a hub is put off once, which is no news.
            level = logging.DEBUG if isinstance(error, ClusterPending) else logging.INFO
            attempt.log.log(level, "reconcile interrupted: %s", error)
            return
        secrets = attempt.seen_secrets.values()
        message = attempt.seen_secrets.redact("; ".join([describe_exception(error), *getattr(error, "__notes__", ())]))
        with self._lock:
            self.count += 1
            self.last_error, self._failing[key] = message, _Failure(self.count, message, decision.terminal)
            fingerprint = _VARYING.sub("", message)
            if not (repeated := self._logged.get(key) == fingerprint):
                self._logged[key] = fingerprint
        if repeated:
            attempt.log.debug("reconcile failed again: %s", message)
            return
        expected = isinstance(error, InformersError | TemporaryError | TerminalError | Cancelled)
        error.with_traceback(stacks.from_user_code(error.__traceback__))
        reference = "" if expected else self._tracebacks.reference(error)
        what = "failed and will not be retried" if decision.terminal else "failed and will be retried"
        if reference is None and secrets:
            text = "".join(traceback.format_exception(error)).rstrip()
            if (safe := attempt.seen_secrets.redact(text)) != text:
                reference = f"\n{safe}"  # log the redacted text; with `exc_info`, log handlers would print the secrets
        exc_info = error if reference is None else None
        attempt.log.log(level_of(error), "reconcile %s: %s%s", what, message, reference or "", exc_info=exc_info)

    def forget(self, key: ObjectKey) -> None:
        """Forget the last failure of a key, so that its next failure is logged at once."""
        if self.count:
            with self._lock:
                self._logged.pop(key, None)
                self._failing.pop(key, None)


def level_of(error: BaseException) -> int:
    """Return the log level of a failure. A `TemporaryError` is an expected failure, so it is only a warning."""
    return logging.WARNING if isinstance(error, TemporaryError) else logging.ERROR


class TracebackLog:
    """Remembers the tracebacks that a controller has logged. Thread-safe.

    Two errors have the same traceback if they have the same type and passed through the same lines of code. Their
    messages may differ.
    """

    def __init__(self) -> None:
        self._logged: FIFOCache[tuple[str, ...], None] = FIFOCache(_TRACEBACKS)
        self._lock = threading.Lock()

    def reference(self, error: Exception) -> str | None:
        """Return a note if the traceback of `error` was logged before. Return None if the caller must log it now.

        The result is "" if `error` has no traceback, which happens if the reconcile returned it instead of raising it.
        """
        lines = _lines_of_code(error)
        if not lines:
            return ""
        traced = (type(error).__name__, *lines)
        with self._lock:
            if traced in self._logged:
                return f" ({lines[-1]}; traceback logged before)"
            self._logged[traced] = None
        return None


def _lines_of_code(error: Exception) -> list[str]:
    """Return the `File "x.py", line 1, in f` lines of the traceback, including causes and grouped exceptions."""
    parts = [part.lstrip(" |") for part in traceback.format_exception(error)]
    return [part.partition("\n")[0] for part in parts if part.startswith("File ")]
