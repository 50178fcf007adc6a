"""The backoff of single writes, for a reconcile that goes on when one is refused.

The backoff of a controller holds up the whole object, and any event ends it. Here only the refused write waits, and a
reconcile that comes earlier skips it. So the number of attempts depends on time alone, even if the reconcile reports
the refusal in a status, which causes the next reconcile.
"""

from __future__ import annotations

import math
import re
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Literal, NamedTuple

from cachetools import TTLCache

from informers import InformersError, ObjectKey
from pysedna.controller.children.marks import ChildId, Owner
from pysedna.controller.errors import TemporaryError
from pysedna.controller.reconcile.request_pool import RunAll, Task
from workqueue import Clock

FIRST_DELAY, LONGEST_DELAY = 1.0, 60.0
_SLOW = 1.0  # seconds. After a failure that took longer, the writes that have not begun would probably time out too
_KEPT, _LIMIT = 3600.0, 16384

Verb = Literal["create", "update", "delete"]
Request = tuple[Verb, ChildId]


@dataclass(frozen=True, slots=True)
class Refusal:
    """A write that has failed and will be tried again, see `Children.refusals`.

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
    refusal: Refusal | None = None


class Retries:
    """The failed writes of one reconciler. A new spec of the owner starts without any. Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._failures: TTLCache[tuple[str, int, Request], _Failure] = TTLCache(_LIMIT, _KEPT, clock.now)

    def send(self, owner: Owner, writes: Mapping[Request, Task], run_all: RunAll) -> list[Exception]:
        """Send the writes that do not have to wait, and return their errors. Those that fail are retried together."""
        last = {request: self._last(owner, request) for request in writes}
        errors: dict[Request, Exception] = {}
        slow: list[Exception] = []
        untried: list[Request] = []

        def attempt(request: Request) -> None:
            if slow:
                untried.append(request)
                return
            began = self._clock.now()
            try:
                writes[request]()
            except (InformersError, TemporaryError) as error:
                error.__cause__ = error.__context__ = None  # it is kept, and its frames would keep the whole reconcile
                errors[request] = error.with_traceback(None)
                slow.extend([error] if self._clock.now() - began > _SLOW else [])
            else:
                with self._lock:
                    self._failures.pop(_key(owner, request), None)

        due = [request for request in writes if last[request].due <= self._clock.now()]
        run_all([partial(attempt, request) for request in sorted(due, key=lambda request: last[request][:2])])
        now = self._clock.now()
        for request in (*errors, *untried):
            before, error, (verb, child) = last[request], errors.get(request) or slow[0], request
            if before.refusal is not None and _error_fingerprint(before.refusal.error) == _error_fingerprint(error):
                error = before.refusal.error
            delay = min(2 * before.delay, LONGEST_DELAY) or FIRST_DELAY
            refusal = Refusal(verb, child.kind, child.key, error, bool(before.delay or slow))
            tried = now if request in errors else before.tried
            with self._lock:
                self._failures[_key(owner, request)] = _Failure(delay, tried, now + delay, refusal)
        return [*errors.values()]

    def refusal(self, owner: Owner, request: Request) -> Refusal | None:
        """Return why a write has failed; None if it has not."""
        return self._last(owner, request).refusal

    def delay(self, owner: Owner, request: Request) -> float:
        """Return the seconds until a write may be sent."""
        return max(0.0, self._last(owner, request).due - self._clock.now())

    def _last(self, owner: Owner, request: Request) -> _Failure:
        with self._lock:
            return self._failures.get(_key(owner, request)) or _Failure()


def _key(owner: Owner, request: Request) -> tuple[str, int, Request]:
    return owner.obj.uid, owner.obj.generation, request


def _error_fingerprint(error: Exception) -> list[str]:
    """Return the words without digits. A server may quote a whole spec, so this takes linear time."""
    return [type(error).__name__, *(word for word in str(error).split() if not re.search(r"\d", word))]
