"""`classify`: maps the errors of list and watch requests to the kinds of failure that a reflector distinguishes.

API servers of different versions report the same problem in different ways. If a resourceVersion is too old, the server
answers 410 with the reason Expired or Gone. If a resourceVersion is too new, the server says so in the `causes` of the
error, in its `reason`, or only in its message. This module is the only place that handles these variants. It does no
I/O.
"""

import logging
from dataclasses import dataclass
from enum import Enum

from informers.errors import (
    ApiError,
    ConnectionRefused,
    DnsError,
    KindNotFoundError,
    ScopeError,
    TlsError,
    TransportError,
)
from informers.redaction import describe_exception, redact


class FailureKind(Enum):
    """Kinds of failure that a reflector handles differently."""

    EXPIRED = "expired"  # the resourceVersion or continue token is too old or invalid
    TOO_LARGE = "too large"  # the version is newer than this server's data
    THROTTLED = "throttled"  # 429
    UNAVAILABLE = "unavailable"  # 503 and other responses of a server that is not ready
    UNSUPPORTED = "unsupported"  # the server does not support a parameter of the request
    UNAUTHORIZED = "unauthorized"
    FORBIDDEN = "forbidden"
    NOT_FOUND = "not found"  # the server does not serve the kind
    SCOPE = "scope"  # a cluster-scoped kind was requested in a namespace
    REFUSED = "refused"  # nothing listens at the address, or its name cannot be resolved
    TLS = "tls"  # the TLS handshake failed, and usually keeps failing until a certificate is replaced
    CONNECTION = "connection"  # the connection could not be established, or was lost
    SHORT = "short"  # a watch ended immediately
    SILENT = "silent"  # a watch received nothing for too long
    STALE = "stale"  # a list had no resourceVersion, although an earlier list had one
    OVER_LIMIT = "over limit"  # a list needs more memory than it may take
    OTHER = "other"

    @property
    def is_permanent(self) -> bool:
        """Whether someone has to fix the configuration or the cluster before the request can succeed."""
        return self in (
            FailureKind.UNAUTHORIZED,
            FailureKind.FORBIDDEN,
            FailureKind.NOT_FOUND,
            FailureKind.SCOPE,
            FailureKind.OVER_LIMIT,
        )

    @property
    def is_transient(self) -> bool:
        """Whether the same request can be expected to succeed later."""
        return self in (
            FailureKind.THROTTLED,
            FailureKind.UNAVAILABLE,
            FailureKind.REFUSED,
            FailureKind.TLS,
            FailureKind.CONNECTION,
        )


@dataclass(frozen=True, slots=True)
class Failure:
    """A classified error. The exception is not stored, because its traceback would keep the response in memory."""

    kind: FailureKind
    message: str
    retry_after: float | None = None

    @property
    def log_level(self) -> int:
        """The log level: INFO for failures that are normal for a watch, otherwise WARNING."""
        quiet = (FailureKind.EXPIRED, FailureKind.SHORT, FailureKind.CONNECTION)
        return logging.INFO if self.kind in quiet else logging.WARNING


_TOO_LARGE_CAUSE = "ResourceVersionTooLarge"
_TOO_LARGE_PHRASE = "Too large resource version"
# An API server cannot stream a list through a watch (WatchList) if its etcd is older than 3.4.31 or 3.5.13. Such a
# server accepts the request, and then sends a 500 error that contains this phrase.
_OLD_ETCD_PHRASE = "RequestWatchProgress is disabled"


def classify(error: BaseException) -> Failure:
    """Return the `Failure` that describes an error. An unknown exception gets the kind `FailureKind.OTHER`."""
    if isinstance(error, ScopeError):
        return Failure(FailureKind.SCOPE, str(error))
    if not isinstance(error, ApiError | TransportError):
        return Failure(FailureKind.OTHER, describe_exception(error))
    # A connection failure affects all requests to the server. So the message of the `Failure` does not name the verb
    # and resource of the request that happened to fail.
    message = redact(error.message if isinstance(error, TransportError) else str(error)) or type(error).__name__
    if isinstance(error, KindNotFoundError):
        return Failure(FailureKind.NOT_FOUND, message)
    if isinstance(error, ApiError):
        return Failure(_api_kind(error), message, error.retry_after)
    if isinstance(error, ConnectionRefused | DnsError):
        return Failure(FailureKind.REFUSED, message)
    if isinstance(error, TlsError):
        return Failure(FailureKind.TLS, message)
    return Failure(FailureKind.CONNECTION, message)


_BY_REASON = {
    "Expired": FailureKind.EXPIRED,
    "Gone": FailureKind.EXPIRED,
    "TooManyRequests": FailureKind.THROTTLED,
    "ServiceUnavailable": FailureKind.UNAVAILABLE,
    "Unauthorized": FailureKind.UNAUTHORIZED,
    "Forbidden": FailureKind.FORBIDDEN,
    "NotFound": FailureKind.UNAVAILABLE,  # a plain 404 does not prove that the kind is missing; KindNotFoundError does
    "BadRequest": FailureKind.UNSUPPORTED,
    "Invalid": FailureKind.UNSUPPORTED,
    "MethodNotAllowed": FailureKind.UNSUPPORTED,
    "NotAcceptable": FailureKind.UNSUPPORTED,
}
_BY_STATUS = {
    400: FailureKind.UNSUPPORTED,
    401: FailureKind.UNAUTHORIZED,
    403: FailureKind.FORBIDDEN,
    404: FailureKind.UNAVAILABLE,
    405: FailureKind.UNSUPPORTED,
    406: FailureKind.UNSUPPORTED,
    410: FailureKind.EXPIRED,
    422: FailureKind.UNSUPPORTED,
    429: FailureKind.THROTTLED,
    502: FailureKind.UNAVAILABLE,
    503: FailureKind.UNAVAILABLE,
    504: FailureKind.UNAVAILABLE,
}


def _api_kind(error: ApiError) -> FailureKind:
    if _is_too_large(error):
        return FailureKind.TOO_LARGE
    if _OLD_ETCD_PHRASE in error.message:
        return FailureKind.UNSUPPORTED
    return _BY_REASON.get(error.reason) or _BY_STATUS.get(error.status, FailureKind.OTHER)


def _is_too_large(error: ApiError) -> bool:
    if error.status not in (504, 500, 400) and error.reason != "Timeout":
        return False
    if _TOO_LARGE_PHRASE in error.message:
        return True
    return any(
        _TOO_LARGE_CAUSE in (cause.get("reason"), cause.get("type"))
        or _TOO_LARGE_PHRASE in str(cause.get("message", ""))
        for cause in error.causes
    )
