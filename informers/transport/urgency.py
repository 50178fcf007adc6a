"""`urgent`: marks requests, such as Lease renewals, that must not wait behind the other requests of their client.

Urgent requests bypass the client's rate limit and use their own connections. While credentials are being renewed,
urgent requests do not wait but use the old credentials, which may still be valid. controller-runtime gives leader
election a separate client for the same purpose.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_urgent = ContextVar("urgent", default=False)


@contextmanager
def urgent() -> Iterator[None]:
    """Mark all requests that this thread makes inside the block as urgent, including discovery requests."""
    token = _urgent.set(True)
    try:
        yield
    finally:
        _urgent.reset(token)


def is_urgent() -> bool:
    """Return whether this thread is inside an `urgent` block."""
    return _urgent.get()
