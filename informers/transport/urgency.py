"""`urgent`: marks requests, such as Lease renewals, that must not wait behind the other requests of their client.

Urgent requests bypass the client's rate limit and use their own connections. While credentials are being renewed,
urgent requests do not wait but use the old credentials, which may still be valid. controller-runtime gives leader
election a separate client for the same purpose.

Requests inside an `unthrottled` block bypass only the rate limit.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar

_urgent = ContextVar("urgent", default=False)
_unthrottled = ContextVar("unthrottled", default=False)


def urgent() -> AbstractContextManager[None]:
    """Mark all requests that this thread makes inside the block as urgent, including discovery requests."""
    return _setting(_urgent)


def unthrottled() -> AbstractContextManager[None]:
    """Exempt the requests that this thread makes inside the block from the client's rate limit."""
    return _setting(_unthrottled)


def is_urgent() -> bool:
    """Return whether this thread is inside an `urgent` block."""
    return _urgent.get()


def is_throttled() -> bool:
    """Return whether the client's rate limit applies to the requests of this thread."""
    return not (_urgent.get() or _unthrottled.get())


@contextmanager
def _setting(flag: ContextVar[bool]) -> Iterator[None]:
    token = flag.set(True)
    try:
        yield
    finally:
        flag.reset(token)
