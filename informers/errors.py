"""Errors of the informers package.

InformersError
├── RequestError                         a request has failed
│   ├── ApiError                         the API server returned an error (a `Status`)
│   │   ├── BadRequestError              400
│   │   ├── UnauthorizedError            401
│   │   ├── ForbiddenError               403
│   │   ├── NotFoundError                404, the API server says that the object does not exist
│   │   ├── KindNotFoundError            404, the kind, version or subresource is not served; its objects may exist
│   │   ├── MethodNotAllowedError        405
│   │   ├── NotAcceptableError           406
│   │   ├── ConflictError                409, the object has changed: read it again, then retry
│   │   ├── AlreadyExistsError           409, the name is taken
│   │   ├── GoneError                    410
│   │   │   └── ExpiredError             410, the resourceVersion or continue token is too old
│   │   ├── UnsupportedMediaTypeError    415
│   │   ├── InvalidError                 422
│   │   ├── TooManyRequestsError         429
│   │   ├── InternalError                500
│   │   ├── ServiceUnavailableError      503, or a 404 that does not prove that the object or kind is missing
│   │   └── ServerTimeoutError           500 or 504 (reasons ServerTimeout and Timeout)
│   ├── TransportError                   no complete response was received
│   │   ├── ConnectionRefused
│   │   ├── DnsError
│   │   ├── TlsError
│   │   ├── ConnectionReset
│   │   └── RequestTimeout               (also TimeoutError)
│   └── MalformedResponseError           the response does not follow the API's conventions
├── MalformedObjectError                 (also ValueError) the data is not a Kubernetes object
├── ConfigError                          the kubeconfig or in-cluster configuration is invalid
├── YAMLError                            (also ValueError) the text is not YAML that kubectl would read
├── SelectorError                        (also ValueError) invalid label or field selector
├── ScopeError                           (also ValueError) a namespace is missing, or given for a cluster-scoped kind
├── InvalidNameError                     (also ValueError) no object can have this name or namespace
├── CommandError                         a command in a container failed
├── ClientClosed                         the client was closed
├── SyncError                            a cache did not sync; the message says why
│   └── SyncTimeout                      (also Timeout) a cache did not sync within the timeout
├── InformerStopped                      the informer was stopped before or during the call
│   └── InformerInherited                (also RuntimeError) the informer was started in the parent of a forked process
├── UnknownIndex                         (also KeyError) no index has this name
├── FIFOClosed                           the queue is closed and empty
└── Timeout                              (also TimeoutError) a wait timed out

Every `RequestError` has two flags. `retriable` says whether the same call might succeed if it is simply repeated later.
`maybe_applied` says whether a write might have taken effect although the request failed. `maybe_applied` is always
False for reads. It is also False if the server's response shows that the write was not applied.
"""

import re
from collections.abc import Mapping
from typing import Any, ClassVar

from informers.key import ObjectKey

__all__ = [
    "AlreadyExistsError",
    "ApiError",
    "BadRequestError",
    "ClientClosed",
    "CommandError",
    "ConfigError",
    "ConflictError",
    "ConnectionRefused",
    "ConnectionReset",
    "DnsError",
    "ExpiredError",
    "FIFOClosed",
    "ForbiddenError",
    "GoneError",
    "InformerInherited",
    "InformerStopped",
    "InformersError",
    "InternalError",
    "InvalidError",
    "InvalidNameError",
    "KindNotFoundError",
    "MalformedObjectError",
    "MalformedResponseError",
    "MethodNotAllowedError",
    "NotAcceptableError",
    "NotFoundError",
    "RequestError",
    "RequestTimeout",
    "ScopeError",
    "SelectorError",
    "ServerTimeoutError",
    "ServiceUnavailableError",
    "SyncError",
    "SyncTimeout",
    "Timeout",
    "TlsError",
    "TooManyRequestsError",
    "TransportError",
    "UnauthorizedError",
    "UnknownIndex",
    "UnsupportedMediaTypeError",
    "YAMLError",
]


class InformersError(Exception):
    """Base class of all errors of this package."""


class RequestError(InformersError):
    """Base class of the errors that a failed request raises. Catch it to read `retriable` and `maybe_applied`."""

    cluster = ""
    """The name of the cluster, in a program that uses several. If it is set, the message begins with it."""

    def __init__(
        self,
        message: str,
        *,
        verb: str = "",
        resource: str = "",
        key: ObjectKey | None = None,
        maybe_applied: bool = False,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.verb = verb
        self.resource = resource
        self.key = key
        self.maybe_applied = maybe_applied

    @property
    def retriable(self) -> bool:
        """Whether the same call might succeed if it is simply repeated later."""
        return False

    def __str__(self) -> str:
        return f"cluster {self.cluster}: {self.message}" if self.cluster else self.message

    def _where(self) -> str:
        words = [self.verb, self.resource, str(self.key) if self.key is not None else ""]
        return " ".join(word for word in words if word)

    def __reduce__(self) -> tuple[Any, ...]:
        return (_restore, (type(self), self.args, self.__dict__.copy()))


def _restore(cls: type[RequestError], args: tuple[Any, ...], state: dict[str, Any]) -> RequestError:
    """Rebuild a pickled error from its attributes, bypassing `__init__`, whose signature differs between subclasses."""
    error = cls.__new__(cls, *args)
    error.args = args
    error.__dict__.update(state)
    return error


class ApiError(RequestError):
    """The API server returned an error. Also raised for the ERROR events of a watch.

    `status` is the HTTP status code, `reason` is the machine-readable reason in the `Status` body, and `details` holds
    the details of that body as plain data. `retry_after` is the number of seconds that the server asks the client to
    wait (taken from the body, or else from the Retry-After header), or None.

    If a page of a list is requested with an expired continue token, the server's error includes a new token, which is
    stored in `continue_token`. The new token fetches the remaining pages. However, those pages show a later state of
    the cluster than the pages that were already fetched.
    """

    default_status: ClassVar[int] = 500
    default_reason: ClassVar[str] = ""

    def __init__(
        self,
        message: str,
        *,
        status: int | None = None,
        reason: str | None = None,
        details: Mapping[str, Any] | None = None,
        retry_after: float | None = None,
        verb: str = "",
        resource: str = "",
        key: ObjectKey | None = None,
        maybe_applied: bool = False,
    ) -> None:
        super().__init__(message, verb=verb, resource=resource, key=key, maybe_applied=maybe_applied)
        self.status = self.default_status if status is None else status
        self.reason = self.default_reason if reason is None else reason
        self.details: dict[str, Any] = dict(details or {})
        if retry_after is None:
            retry_after = _seconds(self.details.get("retryAfterSeconds"))
        self.retry_after = retry_after
        self.continue_token: str | None = None

    @property
    def retriable(self) -> bool:
        # A 5xx error is normally retriable. The exception is the 500 error for an object that is too large for etcd,
        # because the object would be too large on every attempt. The two phrases below identify that error.
        too_large = "request is too large" in self.message or "larger than max" in self.message
        return self.status == 429 or (self.status >= 500 and not too_large)

    def __str__(self) -> str:
        status_text = f"{self.status} {self.reason}".rstrip()
        text, where = super().__str__(), self._where()
        return f"{text} [{status_text}; {where}]" if where else f"{text} [{status_text}]"

    @classmethod
    def from_status(
        cls,
        status: Mapping[str, Any],
        *,
        http_status: int,
        verb: str = "",
        resource: str = "",
        key: ObjectKey | None = None,
        retry_after: float | None = None,
        maybe_applied: bool = False,
    ) -> ApiError:
        """Return the error for a `Status` body. The subclass is chosen by the reason, or else by the status code.

        Fields that are missing or have the wrong type are ignored. A 404 without a reason becomes a plain `ApiError`
        instead of a `NotFoundError`: such a response comes from a load balancer, and does not prove that the object
        is missing.
        """
        code = status.get("code")
        code = code if isinstance(code, int) and code >= 400 else http_status
        reason = status.get("reason")
        reason = reason if isinstance(reason, str) else ""
        details = status.get("details")
        message = status.get("message")
        child = _BY_REASON.get(reason) or _BY_STATUS.get(code) or ApiError
        error = child(
            message if isinstance(message, str) and message else reason or f"the server returned status {code}",
            status=code,
            reason=reason or child.default_reason,
            details=details if isinstance(details, Mapping) else None,
            retry_after=retry_after,
            verb=verb,
            resource=resource,
            key=key,
            maybe_applied=maybe_applied,
        )
        metadata = status.get("metadata")
        token = metadata.get("continue") if isinstance(metadata, Mapping) else None
        error.continue_token = token if isinstance(token, str) and token else None
        return error

    def to_status(self) -> dict[str, Any]:
        """Return the `Status` body that a server would send for this error, as a new dict."""
        details = dict(self.details)
        if self.retry_after is not None and "retryAfterSeconds" not in details:
            details["retryAfterSeconds"] = max(0, round(self.retry_after))
        body: dict[str, Any] = {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {"continue": self.continue_token} if self.continue_token else {},
            "status": "Failure",
            "message": self.message,
            "reason": self.reason,
            "details": details,
            "code": self.status,
        }
        if not details:
            del body["details"]
        if not self.reason:
            del body["reason"]
        return body

    @property
    def causes(self) -> list[dict[str, Any]]:
        """The causes listed in the details: mappings with `reason`, `message` and `field`."""
        causes = self.details.get("causes")
        return [dict(cause) for cause in causes if isinstance(cause, Mapping)] if isinstance(causes, list) else []

    @property
    def denied(self) -> bool:
        """Whether the server has refused the request because of a rule that an administrator may lift.

        Examples are an admission webhook and an admission policy. Their authors choose the status code, and a webhook
        also chooses the causes. So only the start of the message, which kube-apiserver writes, identifies a denial.
        """
        return bool(re.match(r'admission webhook "[^"]+" denied the request|\S+ "[^"]+" is forbidden: ', self.message))

    def has_cause(self, reason: str) -> bool:
        """Return whether the details list a cause with this reason, for example ``ResourceVersionTooLarge``."""
        return any(cause.get("reason") == reason for cause in self.causes)


class BadRequestError(ApiError):
    default_status, default_reason = 400, "BadRequest"


class UnauthorizedError(ApiError):
    default_status, default_reason = 401, "Unauthorized"


class ForbiddenError(ApiError):
    default_status, default_reason = 403, "Forbidden"


class NotFoundError(ApiError):
    """The object does not exist."""

    default_status, default_reason = 404, "NotFound"


class KindNotFoundError(ApiError):
    """The server does not serve this kind, version or subresource, according to its discovery documents.

    This error is not a subclass of `NotFoundError`, because the objects may still exist, for example in another API
    version.
    """

    default_status, default_reason = 404, "KindNotFound"


class MethodNotAllowedError(ApiError):
    default_status, default_reason = 405, "MethodNotAllowed"


class NotAcceptableError(ApiError):
    default_status, default_reason = 406, "NotAcceptable"


class ConflictError(ApiError):
    """The object has changed since it was read, or a precondition of the write does not hold."""

    default_status, default_reason = 409, "Conflict"


class AlreadyExistsError(ApiError):
    """An object with this name already exists."""

    default_status, default_reason = 409, "AlreadyExists"


class GoneError(ApiError):
    default_status, default_reason = 410, "Gone"


class ExpiredError(GoneError):
    """The resourceVersion or continue token is too old."""

    default_status, default_reason = 410, "Expired"


class UnsupportedMediaTypeError(ApiError):
    default_status, default_reason = 415, "UnsupportedMediaType"


class InvalidError(ApiError):
    """The object did not pass the server's validation."""

    default_status, default_reason = 422, "Invalid"

    @property
    def violates_schema(self) -> bool:
        """Whether the server has rejected a field because the field does not fit the schema of the kind.

        The value is False for the other causes of status 422, such as a denial or a failed JSON patch.
        """
        return not self.denied and any(cause.get("field") for cause in self.causes)


class TooManyRequestsError(ApiError):
    default_status, default_reason = 429, "TooManyRequests"


class InternalError(ApiError):
    default_status, default_reason = 500, "InternalError"


class ServiceUnavailableError(ApiError):
    """No API server is available. The response came from the API server itself, or from a load balancer or proxy."""

    default_status, default_reason = 503, "ServiceUnavailable"


class ServerTimeoutError(ApiError):
    """The server timed out: reason ServerTimeout (status 500) or Timeout (status 504)."""

    default_status, default_reason = 504, "Timeout"


_BY_REASON: Mapping[str, type[ApiError]] = {
    "BadRequest": BadRequestError,
    "Unauthorized": UnauthorizedError,
    "Forbidden": ForbiddenError,
    "NotFound": NotFoundError,
    "MethodNotAllowed": MethodNotAllowedError,
    "NotAcceptable": NotAcceptableError,
    "Conflict": ConflictError,
    "AlreadyExists": AlreadyExistsError,
    "Gone": GoneError,
    "Expired": ExpiredError,
    "UnsupportedMediaType": UnsupportedMediaTypeError,
    "Invalid": InvalidError,
    "TooManyRequests": TooManyRequestsError,
    "InternalError": InternalError,
    "ServiceUnavailable": ServiceUnavailableError,
    "ServerTimeout": ServerTimeoutError,
    "Timeout": ServerTimeoutError,
}

# The error class for each status code, used if the `Status` body has no known reason. 404 is left out on purpose: a 404
# without a reason comes from a load balancer, not from an API server, and must not become a `NotFoundError`.
_BY_STATUS: Mapping[int, type[ApiError]] = {
    400: BadRequestError,
    401: UnauthorizedError,
    403: ForbiddenError,
    405: MethodNotAllowedError,
    406: NotAcceptableError,
    409: ConflictError,
    410: GoneError,
    415: UnsupportedMediaTypeError,
    422: InvalidError,
    429: TooManyRequestsError,
    500: InternalError,
    502: ServiceUnavailableError,
    503: ServiceUnavailableError,
    504: ServerTimeoutError,
}


def _seconds(value: object) -> float | None:
    """Return the value of a retryAfterSeconds field as a float, or None if the value is missing, invalid or zero."""
    if isinstance(value, bool) or not isinstance(value, int | float) or value <= 0:
        return None
    return float(value)


class TransportError(RequestError):
    """No complete response was received. The message names the address and the reason.

    `address` is the server's scheme, host and port. `maybe_applied` is True if the request was a write and the client
    had already sent any part of it.
    """

    def __init__(
        self,
        message: str,
        *,
        address: str = "",
        verb: str = "",
        resource: str = "",
        key: ObjectKey | None = None,
        maybe_applied: bool = False,
    ) -> None:
        super().__init__(message, verb=verb, resource=resource, key=key, maybe_applied=maybe_applied)
        self.address = address

    @property
    def retriable(self) -> bool:
        return True

    def __str__(self) -> str:
        text, where = super().__str__(), self._where()
        return f"{text} [{where}]" if where else text


class ConnectionRefused(TransportError):
    """The connection was refused.

    Either nothing listens at the address, or the host is unreachable, or a load balancer closed the connection because
    it has no backend.
    """


class DnsError(TransportError):
    """The server's host name cannot be resolved."""


class TlsError(TransportError):
    """The TLS handshake failed, usually because a certificate is not trusted."""

    @property
    def retriable(self) -> bool:
        return False


class ConnectionReset(TransportError):
    """The connection was lost before the response was complete."""


class RequestTimeout(TransportError, TimeoutError):
    """The request did not complete within its total timeout."""


class MalformedResponseError(RequestError):
    """The server's response is invalid: not JSON, not a list, a redirect, or truncated."""


class MalformedObjectError(InformersError, ValueError):
    """The data is not a valid Kubernetes object."""


class ConfigError(InformersError):
    """The configuration (kubeconfig, in-cluster files, exec plugin) is invalid; the message names the file."""


class YAMLError(InformersError, ValueError):
    """The text is not YAML that kubectl would read.

    `problem` describes the error, and `line` is its line number, counted from 1.
    """

    def __init__(self, problem: str, line: int = 1) -> None:
        super().__init__(problem, line)
        self.problem = problem
        self.line = line

    def __str__(self) -> str:
        return f"line {self.line}: {self.problem}"


class SelectorError(InformersError, ValueError):
    """A label or field selector is invalid; the message shows the invalid part and what was expected."""


class ScopeError(InformersError, ValueError):
    """A namespace was given for a cluster-scoped kind, or is missing for a namespaced kind."""


class InvalidNameError(InformersError, ValueError):
    """The name or namespace is not valid for any object, so no request was sent.

    As in client-go, a name must not be empty, "." or "..", and must not contain "/" or "%". Without this check, a name
    taken from a user's spec could change the URL so that it addresses a subresource or a whole collection.
    """


class CommandError(InformersError):
    """A command in a container failed, or produced too much output.

    The message includes neither the command's arguments nor its output.
    """


class ClientClosed(InformersError):
    """The client was closed before or during the call."""

    maybe_applied = False
    """Whether the call was a write that may have taken effect."""


class SyncError(InformersError):
    """A cache did not sync.

    The message names the cache and the reason. The attribute `reason` holds only the reason, or "" if it is unknown.
    The attribute `is_failing` is True if the reason is an error, and False if the cache might merely need more time.
    """

    def __init__(self, message: str, reason: str = "", *, is_failing: bool = False) -> None:
        super().__init__(message)
        self.reason = reason
        self.is_failing = is_failing


class FIFOClosed(InformersError):
    """The queue is closed and empty."""


class Timeout(InformersError, TimeoutError):
    """A wait timed out."""


class SyncTimeout(SyncError, Timeout):
    """A cache did not sync within the timeout."""


class InformerStopped(InformersError):
    """The informer was stopped. A stopped informer cannot be started again or waited for."""


class InformerInherited(InformerStopped, RuntimeError):
    """The informer was started before a fork, and is used in the child process, where its cache is not updated."""


class UnknownIndex(InformersError, KeyError):
    """No index has this name."""

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""
