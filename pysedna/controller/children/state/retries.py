"""Backoff per write, for a reconcile that continues after a write has failed. See `failures`.

The controller's own backoff is not suitable for these writes, because any watch event for the object ends it early. For
example, a reconcile may report a failed write in the object's status. The event for that status change could trigger
the next reconcile, and so the retry, at once. This module therefore gives each failed write its own backoff, and
reconciles skip the write until that backoff has passed. Watch events do not shorten it.
"""

import math
import re
from collections.abc import Container, Mapping
from functools import partial
from typing import NamedTuple

from informers import InformersError, RequestError
from pysedna.controller.children.model.failed_write import FailedWrite, Request
from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.errors import TemporaryError
from pysedna.controller.loop.client.request_pool import RunAll, Task
from workqueue import Clock

FIRST_DELAY, LONGEST_DELAY = 1.0, 60.0
# If a write takes more than this many seconds and then fails with a retriable error, we skip the other writes that were
# to be sent with it. They would probably time out too.
_SLOW = 1.0
_RESET_AFTER = 3600.0  # seconds without a retry, after which a failure is forgotten


class _Failure(NamedTuple):
    delay: float = 0.0
    tried: float = -math.inf
    due: float = -math.inf
    write: FailedWrite | None = None
    generation: int = 0  # the owner's generation when the write failed


_NEVER_FAILED = _Failure()


class Retries:
    """The failed writes of one owner. When the owner's spec changes, earlier failures are ignored."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[Request, _Failure] = {}

    def send_unless_in_backoff(
        self, owner: Owner, writes: Mapping[Request, Task], run_all: RunAll
    ) -> dict[Request, Exception]:
        """Send the writes that are not in backoff, and return their errors.

        The backoffs of all writes that fail in one call start at the same time, so that they can be retried together.
        """
        last = {request: self._last(owner, request) for request in writes}
        errors: dict[Request, Exception] = {}
        slow: list[Exception] = []
        timeouts: list[Exception] = []  # slow failures that are the fault of the server or the network
        untried: list[Request] = []

        def attempt(request: Request) -> None:
            if timeouts:
                untried.append(request)
                return
            began = self._clock.now()
            try:
                writes[request]()
            except (InformersError, TemporaryError) as error:
                # This error is kept between reconciles. Drop its traceback, which would keep all local variables alive.
                error.__cause__ = error.__context__ = None
                errors[request] = error.with_traceback(None)
                if self._clock.now() - began > _SLOW:
                    slow.append(error)
                    if isinstance(error, RequestError) and error.retriable:
                        timeouts.append(error)
            else:
                self._failures.pop(request, None)

        due = [request for request in writes if last[request].due <= self._clock.now()]
        # After one write has timed out, `attempt` skips the remaining writes. If the order were fixed, a write that
        # always times out would block the writes after it forever. So send new writes first, and then the writes that
        # have waited longest.
        due.sort(key=lambda request: (last[request].delay, last[request].tried))
        run_all([partial(attempt, request) for request in due])
        now = self._clock.now()
        for request in (*errors, *untried):
            before, error, (verb, child) = last[request], errors.get(request) or timeouts[0], request
            # If only a request id or a count differs, keep the old error, so that a status that quotes the error does
            # not change with every retry.
            if before.write is not None and _error_fingerprint(before.write.error) == _error_fingerprint(error):
                error = before.write.error
            delay = min(2 * before.delay, LONGEST_DELAY) or FIRST_DELAY
            failed_write = FailedWrite(verb, child.kind, child.key, error, bool(before.delay or slow))
            tried = now if request in errors else before.tried
            self._failures[request] = _Failure(delay, tried, now + delay, failed_write, owner.obj.generation)
        return errors

    def failed_deletions(self, owner: Owner) -> dict[ChildId, FailedWrite]:
        """Return the deletions that have failed, by child."""
        writes = {child: self.failed_write(owner, (verb, child)) for verb, child in self._failures if verb == "delete"}
        return {child: write for child, write in writes.items() if write is not None}

    def failed_write(self, owner: Owner, request: Request) -> FailedWrite | None:
        """Return the last failure of a write, or None if the write has not failed."""
        return self._last(owner, request).write

    def delay(self, owner: Owner, request: Request) -> float:
        """Return the seconds until a write may be sent."""
        return max(0.0, self._last(owner, request).due - self._clock.now())

    def end_backoff(self, request: Request) -> None:
        """Allow a failed write to be retried at once. Writes that have waited longer are still sent before it."""
        if (last := self._failures.get(request)) is not None:
            self._failures[request] = _Failure(tried=last.tried, due=self._clock.now(), generation=last.generation)

    def retain(self, objects: Container[ChildId]) -> None:
        """Forget the failed writes of every object that is not in `objects`."""
        self._failures = {request: failure for request, failure in self._failures.items() if request[1] in objects}

    def _last(self, owner: Owner, request: Request) -> _Failure:
        if (last := self._failures.get(request)) is None:
            return _NEVER_FAILED
        counts = last.generation == owner.obj.generation and self._clock.now() - last.due < _RESET_AFTER
        return last if counts else _NEVER_FAILED


def _error_fingerprint(error: Exception) -> list[str]:
    """Return the type of `error` and the words of its message that contain no digits.

    This function has to run in linear time, because a message can be very long if the server quotes a whole spec.
    """
    return [type(error).__name__, *(word for word in str(error).split() if not re.search(r"\d", word))]
