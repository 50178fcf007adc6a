"""`overseen`: limits and observes the requests of a client that other code has created.

A hub gets the client of each member cluster from a function of the user. Whatever options that function has chosen, a
member must not fill the hub's memory, and its requests belong in the hub's metrics.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

from informers.transport.trace import RequestTrace


class Oversight(NamedTuple):
    """What applies to requests in addition to the options of their client.

    :param max_bytes: a response that is larger, after decompression, raises MalformedResponseError. A watch has no end,
        so it is exempt
    :param on_request: called like the client's own ``on_request``
    """

    max_bytes: int | None = None
    on_request: Callable[[RequestTrace], None] | None = None


_oversight = ContextVar("oversight", default=Oversight())  # noqa: B039 - a tuple cannot be changed
current_oversight = _oversight.get


@contextmanager
def overseen(oversight: Oversight) -> Iterator[None]:
    """Apply `oversight` to all requests that this thread makes inside the block, including discovery requests."""
    token = _oversight.set(oversight)
    try:
        yield
    finally:
        _oversight.reset(token)
