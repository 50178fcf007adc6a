"""Tells code that repeats a request whether a leader's term has ended since the first attempt.

A leader checks that it leads, and then sends a write. If the API server is overloaded, the client repeats the write,
while the same overload costs the leader its Lease. A late attempt would then overwrite the work of the next leader. In
client-go, the context of the term stops such a retry. Python passes no context from call to call, and an elector knows
neither the threads nor the clients that its worker uses.

So the registry of terms is global: when any term of this process ends, the requests that began during the term are no
longer repeated. A request that has nothing to do with the term only loses a retry, and raises the error of its last
attempt.
"""

from __future__ import annotations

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


class _Registry:
    """Needs no lock, because each operation on the set is atomic."""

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
