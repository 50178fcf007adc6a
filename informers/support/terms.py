"""Tells code that repeats a request whether a leader's term has ended since the first attempt.

A leader checks that it leads, and then sends a write. If the API server is overloaded, the client repeats the write,
while the same overload costs the leader its Lease. A late attempt would then overwrite the work of the next leader. In
client-go, the context of the term stops such a retry. Python passes no context from call to call, and an elector knows
neither the threads nor the clients that its worker uses.

So the registry of terms is global, and a term stays in it until its worker has returned. A request that began in that
time is not repeated once the term has ended. And if the term ends while the client itself holds a write back, for its
rate limit or for discovery, the write is not sent at all. A request that has nothing to do with the term fails in the
same way, with an error that allows a retry.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from workqueue.fork import after_fork


class Terms(NamedTuple):
    """The terms that were registered at one moment. Each function returns whether its term has ended by now."""

    checks: Sequence[Callable[[], bool]]

    def any_has_ended(self) -> bool:
        """Return whether a request that began at that moment must no longer be repeated."""
        return any(has_ended() for has_ended in self.checks)

    def running(self) -> Terms:
        """Return the terms that have not ended yet."""
        return Terms([has_ended for has_ended in self.checks if not has_ended()])


class _Registry:
    """The terms of this process. The registry needs no lock, because each operation on its set is atomic."""

    def __init__(self) -> None:
        self.checks: set[Callable[[], bool]] = set()
        after_fork(self, lambda registry: registry.checks.clear())  # a forked child never leads


_registry = _Registry()


@contextmanager
def registered_term(has_ended: Callable[[], bool]) -> Iterator[None]:
    """Register a term for as long as its worker may begin requests.

    :param has_ended: returns whether the term has ended. It is called from any thread, and must not block
    """
    _registry.checks.add(has_ended)
    try:
        yield
    finally:
        _registry.checks.discard(has_ended)


def current_terms() -> Terms:
    """Return the terms that are registered now. Call this function before the first attempt of a request."""
    return Terms(tuple(_registry.checks.copy()))
