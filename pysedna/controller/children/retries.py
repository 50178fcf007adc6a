"""Backoff per write, for a reconcile that continues after a write has failed. See `failures`.

The controller's backoff delays the whole object, and any event cuts it short. So a reconcile that reports a failure in
a status could trigger its own retry at once. Here only the failed write waits, and reconciles skip it until it is due.
The number of attempts then depends only on time.
"""

from __future__ import annotations

import math
import re
from collections.abc import Container, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Literal, NamedTuple

from informers import InformersError, ObjectKey, RequestError
from pysedna.controller.children.tracking import ChildId, Owner
from pysedna.controller.errors import TemporaryError
from pysedna.controller.loop.request_pool import RunAll, Task
from workqueue import Clock

FIRST_DELAY, LONGEST_DELAY = 1.0, 60.0
_SLOW = 1.0  # seconds. If a temporary failure took longer, the remaining writes would probably time out too
_RESET_AFTER = 3600.0  # seconds without an attempt, after which a failure no longer counts

Verb = Literal["create", "update", "delete"]
Request = tuple[Verb, ChildId]


@dataclass(frozen=True, slots=True)
class FailedWrite:
    """A write that has failed and will be tried again, see `Children.failed_writes`.

    :param verb: "create", "update" or "delete"
    :param kind: such as "Pod"
    :param key: of the child
    :param error: stays the same while the errors differ only in words with digits, such as a request id or a count
    :param persistent: it has failed more than once, or only after more than a second
    """

    verb: Verb
    kind: str
    key: ObjectKey
    error: Exception
    persistent: bool


class _Failure(NamedTuple):
    delay: float = 0.0
    tried: float = -math.inf
    due: float = -math.inf
    write: FailedWrite | None = None
    generation: int = 0  # of the owner


_NEVER_FAILED = _Failure()


class Retries:
    """The failed writes of one owner. A new spec starts without any."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[Request, _Failure] = {}

    def send(self, owner: Owner, writes: Mapping[Request, Task], run_all: RunAll) -> dict[Request, Exception]:
        """Send the writes that do not have to wait, and return their errors. Those that fail are retried together."""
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
                # We keep this error. Its traceback would keep all the variables of the reconcile in memory.
                error.__cause__ = error.__context__ = None
                errors[request] = error.with_traceback(None)
                if self._clock.now() - began > _SLOW:
                    slow.append(error)
                    if isinstance(error, RequestError) and error.retriable:
                        timeouts.append(error)
            else:
                self._failures.pop(request, None)

        due = [request for request in writes if last[request].due <= self._clock.now()]
        # New writes go first, then those that have waited longest. Otherwise one write that always times out would keep
        # the others from ever being tried.
        run_all([partial(attempt, request) for request in sorted(due, key=lambda request: last[request][:2])])
        now = self._clock.now()
        for request in (*errors, *untried):
            before, error, (verb, child) = last[request], errors.get(request) or timeouts[0], request
            # If only a request id or a count differs, keep the old error. A status that quotes it then stays the same.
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
        """Return why a write has failed; None if it has not."""
        return self._last(owner, request).write

    def delay(self, owner: Owner, request: Request) -> float:
        """Return the seconds until a write may be sent."""
        return max(0.0, self._last(owner, request).due - self._clock.now())

    def end_backoff(self, request: Request) -> None:
        """Let a failed write be sent again at once. It keeps its place behind the writes that have waited longer."""
        if (last := self._failures.get(request)) is not None:
            self._failures[request] = _Failure(tried=last.tried, due=self._clock.now(), generation=last.generation)

    def retain(self, objects: Container[ChildId]) -> None:
        """Forget the writes of all other objects."""
        self._failures = {request: failure for request, failure in self._failures.items() if request[1] in objects}

    def _last(self, owner: Owner, request: Request) -> _Failure:
        if (last := self._failures.get(request)) is None:
            return _NEVER_FAILED
        counts = last.generation == owner.obj.generation and self._clock.now() - last.due < _RESET_AFTER
        return last if counts else _NEVER_FAILED


def _error_fingerprint(error: Exception) -> list[str]:
    """Return the words without digits. A server may quote a whole spec, so this takes linear time."""
    return [type(error).__name__, *(word for word in str(error).split() if not re.search(r"\d", word))]
