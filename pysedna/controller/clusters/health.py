"""When a member cluster is probed, and what the answers and its caches say about it. No I/O."""

from collections.abc import Iterable
from typing import NamedTuple

from informers import (
    ApiError,
    InformersError,
    ReflectorStatus,
    RequestError,
    RequestTimeout,
    TlsError,
    UnauthorizedError,
)
from informers.cache import FailureKind

# All in seconds.
INTERVAL = 10.0  # between two probes
HURRIED_INTERVAL = 2.0  # between two probes while a request is slow
PAUSE = 1.0  # between a failed probe and the new connection
CONNECT_TIMEOUT = 10.0  # for the first probe of a connection
PROBE_TIMEOUT = 7.0  # for the later ones
PATIENCE = 25.0  # after this long without a working connection, a member is unavailable, whatever it is waiting for
RETRY, LONGEST_RETRY = 5.0, 25.0  # between two connections that fail; the pause doubles
HELD = 0.5  # a worker that has waited this long for a member is replaced
SLOW_REQUEST = 1.0
_STALE = 10.0  # a watch may fail for this long, for example while an API server restarts

# The statuses that say nothing about the health of a server. It may shed any request, an administrator may forbid
# ``/livez``, and a proxy may not forward that path.
BUSY, WITHHELD = (429,), (403, 404, 429)


class Reason(NamedTuple):
    """Why a member is unavailable.

    A new reason reconciles all objects of the member, and a gateway may word each of its errors differently. So `text`
    is replaced only when `cause` changes, which says what somebody would have to repair.
    """

    cause: str
    text: str
    for_the_log: str = ""
    """If set, this message is logged instead of `text`. It may quote an exception that must not appear in a status."""


NO_ANSWER = Reason("server", "the API server does not answer")


def reason_of(error: InformersError) -> Reason:
    """Return why a connection has failed."""
    if isinstance(error, RequestTimeout):
        return NO_ANSWER
    if isinstance(error, UnauthorizedError):
        return Reason("login", "the API server rejects the credentials (401 Unauthorized)")
    if isinstance(error, ApiError) and error.status >= 500:  # the message would list every check of /livez
        return Reason("server", f"the API server is not healthy (status {error.status})")
    if isinstance(error, ApiError):
        return Reason("login", f"the server does not know these credentials or this cluster (status {error.status})")
    if isinstance(error, TlsError):
        return Reason("certificate", str(error))
    return Reason("server" if isinstance(error, RequestError) else "connect", str(error))


def cache_problem(kind: str, sources: Iterable[ReflectorStatus]) -> Reason | None:
    """Return the failure of a list or watch that keeps the cache of `kind` from being trusted, if there is one.

    A failure that may soon end without help is no problem.
    """
    for source in sources:
        is_permanent = bool(source.failure) and FailureKind(source.failure).is_permanent
        if is_permanent or (source.failing_age or 0.0) > _STALE:
            cause = source.failure if is_permanent else "server"
            return Reason(cause, f"cannot watch {kind}: {source.last_error}")
    return None


def has_hung(error: InformersError, seconds: float) -> bool:
    """Return whether a request has failed for lack of an answer, either to the hub or to the member's API server."""
    is_unanswered = isinstance(error, RequestTimeout) or (isinstance(error, ApiError) and error.status >= 500)
    return is_unanswered and seconds >= SLOW_REQUEST
