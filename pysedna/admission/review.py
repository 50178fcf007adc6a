"""The AdmissionReview protocol: a `Handler` turns its request into its response. No I/O.

`pysedna.admission.functions` builds the handler of a webhook.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Literal, TypeVar

import jsonpatch
import msgspec

from informers import ApiError, Json

_MAX_FIELD = 128  # bytes of the uid and of the operation
_MAX_TEXT = 16 << 10  # characters of a message or a warning, which often quote the request


class Kind(msgspec.Struct, frozen=True):
    """The kind of an object. The core group is "" (pods, services, ...)."""

    group: str
    version: str
    kind: str


class Resource(msgspec.Struct, frozen=True):
    """A resource as it is called in URLs: `deployments` in the group `apps`."""

    group: str
    version: str
    resource: str


class User(msgspec.Struct, frozen=True):
    """Who sent the request."""

    name: str = msgspec.field(name="username", default="")
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: dict[str, tuple[str, ...]] = {}


class Request(msgspec.Struct, frozen=True, rename="camel"):
    """The request that an API server asks about.

    The objects are this request's alone, so a handler may change `object` and return it with `patch`.
    """

    uid: str
    operation: Literal["CREATE", "UPDATE", "DELETE", "CONNECT"]
    kind: Kind
    resource: Resource
    subresource: str = msgspec.field(name="subResource", default="")
    """Such as "status" or "scale", or "" for the object itself."""
    name: str = ""
    """Empty if the API server generates the name later, and when a collection is deleted: use that of `old_object`."""
    namespace: str = ""
    """Empty for cluster-scoped objects. For a namespace it is its own name."""
    object: Any = None
    """The new object, a dict; None for a DELETE."""
    old_object: Any = None
    """The existing object, a dict; None for a CREATE."""
    user: User = msgspec.field(name="userInfo", default=User())
    dry_run: bool = False
    """Whether the object will not be stored. Then a handler must have no side effects."""
    options: Json | None = None
    """The CreateOptions, UpdateOptions or DeleteOptions."""

    def __repr__(self) -> str:
        """Name the object without showing it: it may be a Secret."""
        key = "/".join(filter(None, (self.namespace, self.name)))
        return f"<Request {self.uid}: {self.operation} {self.kind.kind} {key} by {self.user.name}>"


@dataclass(frozen=True, slots=True)
class Response:
    """The decision of a handler. Create it with `allow`, `deny` or `patch`."""

    allowed: bool
    message: str = ""
    code: int = 200
    object: Json | None = None
    warnings: Sequence[str] = ()
    details: Json | None = None


Handler = Callable[[Request], Response]


def allow(*, warnings: Sequence[str] = ()) -> Response:
    """Admit the object as it is. kubectl and other clients show the warnings to the user.

    :param warnings: short messages, which the client receives as `Warning` headers
    """
    return Response(allowed=True, warnings=warnings)


def deny(message: str, *, code: int = 403, details: Json | None = None, warnings: Sequence[str] = ()) -> Response:
    """Reject the request. The client gets `message` with this HTTP status: 403 Forbidden, 422 Invalid, ...

    :param message: what is wrong, and what is allowed
    :param code: an HTTP status from 400 to 599
    :param details: those of the Status, such as its causes
    :param warnings: short messages, which the client receives as `Warning` headers
    """
    return Response(allowed=False, message=message, code=code, details=details, warnings=warnings)


def patch(changed: Json, *, warnings: Sequence[str] = ()) -> Response:
    """Admit the object, but store `changed` in its place: the request's `object` after changes, or a changed copy.

    Only a webhook in a MutatingWebhookConfiguration may change objects.

    :param changed: the whole object; the JSON patch is computed from it
    :param warnings: short messages, which the client receives as `Warning` headers
    """
    return Response(allowed=True, object=changed, warnings=warnings)


class _Header(msgspec.Struct):
    """The fields that responses and errors repeat."""

    uid: msgspec.Raw
    operation: msgspec.Raw = msgspec.Raw()


_R = TypeVar("_R")


class _Review(msgspec.Struct, Generic[_R]):
    request: _R


def decode(body: bytes) -> Request:
    """Read the request from an AdmissionReview. Raises ValueError."""
    return _decode(body, _Review[Request]).request


def decode_uid(body: bytes) -> str:
    """Read the uid of the request, without decoding its objects. Raises ValueError."""
    header = _decode(body, _Review[_Header]).request
    if max(len(header.uid), len(header.operation)) > _MAX_FIELD:
        raise ValueError(f"expected an AdmissionReview: uid and operation can have at most {_MAX_FIELD} bytes")
    return _decode(bytes(header.uid), str)


def _decode(body: bytes, schema: type[_R]) -> _R:
    try:
        return msgspec.json.decode(body, type=schema)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise ValueError(f"expected an AdmissionReview: {error}") from error


def encode(body: bytes, uid: str, response: Response) -> bytes:
    """Return the AdmissionReview that answers `body` with `response`.

    Raises ValueError if `response` changes the object of a request without one, such as a DELETE.
    """
    answer: Json = {"uid": uid, "allowed": response.allowed}
    if not response.allowed:
        reason = ApiError.from_status({}, http_status=response.code).reason
        answer["status"] = {"code": response.code, "reason": reason, "message": response.message[:_MAX_TEXT]}
        if response.details is not None:
            answer["status"]["details"] = response.details
    if response.warnings:
        answer["warnings"] = [warning[:_MAX_TEXT] for warning in response.warnings]
    if response.object is not None:
        request = decode(body)  # again, because the handler may have changed the object
        if request.object is None:
            raise ValueError(f"{request.operation} has no object to change")
        changed = msgspec.to_builtins(response.object, str_keys=True)
        if operations := jsonpatch.make_patch(request.object, changed).patch:
            answer["patchType"] = "JSONPatch"
            answer["patch"] = base64.b64encode(msgspec.json.encode(operations)).decode()
    return msgspec.json.encode({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": answer})
