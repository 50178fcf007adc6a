"""`urgent`: marks requests that must not wait behind the other requests of their client, such as those for a Lease.

They bypass the client's rate limit, use their own connections, and do not wait while credentials that may still be
valid are renewed. controller-runtime gives leader election a separate client for the same purpose.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_urgent = ContextVar("urgent", default=False)


@contextmanager
def urgent() -> Iterator[None]:
    """Mark the requests that this thread makes inside the block, discovery included."""
    token = _urgent.set(True)
    try:
        yield
    finally:
        _urgent.reset(token)


def is_urgent() -> bool:
    """Whether this thread is inside `urgent`."""
    return _urgent.get()
