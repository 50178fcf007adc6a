"""The errors of the store, with the messages, reasons, details and causes of the API server."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from informers import (
    AlreadyExistsError,
    BadRequestError,
    ConflictError,
    ExpiredError,
    InvalidError,
    NotFoundError,
    ServerTimeoutError,
)
from pysedna.testing.apiserver.store.types import ResourceType

UNSUPPORTED = "not supported by the embedded cluster, use a real API server"


@dataclass(frozen=True, slots=True)
class FieldError:
    """One validation error in one field.

    `reason` is its reason in the `causes` of the error response, such as FieldValueInvalid or FieldValueRequired.
    """

    field: str
    message: str
    reason: str = "FieldValueInvalid"

    @classmethod
    def invalid(cls, field: str, value: object, text: str) -> FieldError:
        return cls(field, f"Invalid value: {quote(value)}: {text}")

    @classmethod
    def required(cls, field: str, text: str = "") -> FieldError:
        return cls(field, f"Required value: {text}" if text else "Required value", "FieldValueRequired")

    @classmethod
    def forbidden(cls, field: str, text: str) -> FieldError:
        return cls(field, f"Forbidden: {text}", "FieldValueForbidden")

    @classmethod
    def unsupported(cls, field: str, value: object, supported: Iterable[object]) -> FieldError:
        choices = ", ".join(quote(choice) for choice in supported)
        message = f"Unsupported value: {quote(value)}: supported values: {choices}"
        return cls(field, message, "FieldValueNotSupported")


def quote(value: object) -> str:
    """Format a value as it appears in the validation errors of the API server."""
    return msgspec.json.encode(value, order="sorted").decode()


def _details(resource: ResourceType, name: str, kind: str) -> dict[str, Any]:
    details: dict[str, Any] = {"name": name} if name else {}
    if resource.group:
        details["group"] = resource.group
    return details | {"kind": kind}


def not_found(resource: ResourceType, name: str) -> NotFoundError:
    message = f'{resource.qualified} "{name}" not found'
    return NotFoundError(message, details=_details(resource, name, resource.plural))


def already_exists(resource: ResourceType, name: str, *, deleting: bool = False) -> AlreadyExistsError:
    message = f'{"object is being deleted: " if deleting else ""}{resource.qualified} "{name}" already exists'
    return AlreadyExistsError(message, details=_details(resource, name, resource.plural))


def conflict(resource: ResourceType, name: str, text: str, *, word: str = "") -> ConflictError:
    """Return a 409 Conflict error for an object.

    The message normally names the resource by its plural. Pass `word` where the real API server uses another name,
    such as the kind or `pods/binding`.
    """
    word = word or resource.plural
    qualified = f"{word}.{resource.group}" if resource.group else word
    message = f'Operation cannot be fulfilled on {qualified} "{name}": {text}'
    return ConflictError(message, details=_details(resource, name, word))


def version_conflict(resource: ResourceType, name: str) -> ConflictError:
    text = "the object has been modified; please apply your changes to the latest version and try again"
    return conflict(resource, name, text)


def invalid(group: str, kind: str, name: str, problems: Sequence[FieldError]) -> InvalidError:
    """Return the 422 error for an object of `kind`, listing all problems."""
    texts = [f"{problem.field}: {problem.message}" for problem in problems]
    joined = texts[0] if len(texts) == 1 else "[" + ", ".join(texts) + "]"
    qualified = f"{kind}.{group}" if group else kind
    causes = [{"reason": problem.reason, "message": problem.message, "field": problem.field} for problem in problems]
    details: dict[str, Any] = {"name": name} if name else {}
    details |= {"group": group} if group else {}
    return InvalidError(
        f'{qualified} "{name}" is invalid: {joined}', details=details | {"kind": kind, "causes": causes}
    )


def unreadable_patch(patched: Any, error: BadRequestError) -> InvalidError:
    """Return the 422 error for a patch whose result is not a valid object of the kind."""
    return invalid("", "", "", [FieldError.invalid("patch", patched, error.message)])


def unknown_fields(resource: ResourceType, paths: Iterable[str]) -> BadRequestError:
    """Return the 400 error for unknown fields, if strict validation was requested."""
    listed = ", ".join(f'unknown field "{path}"' for path in paths)
    text = f'{resource.kind} in version "{resource.version}" cannot be handled as a {resource.kind}'
    return BadRequestError(f"{text}: strict decoding error: {listed}")


def invalid_options(field: str, text: str) -> InvalidError:
    """Return the 422 error for list options that cannot be combined."""
    return invalid("meta.k8s.io", "ListOptions", "", [FieldError.forbidden(field, text)])


def too_old(version: int, compacted: int) -> ExpiredError:
    return ExpiredError(f"too old resource version: {version} ({compacted})")


def list_too_old() -> ExpiredError:
    return ExpiredError("The resourceVersion for the provided list is too old.")


def continue_too_old(token: str) -> ExpiredError:
    error = ExpiredError(
        "The provided continue parameter is too old to display a consistent list result. You can start a new list "
        "without the continue parameter, or use the continue token in this response to retrieve the remainder of the "
        "results. Continuing with the provided token results in an inconsistent list - objects that were created, "
        "modified, or deleted between the time the first chunk was returned and now may show up in the list."
    )
    error.continue_token = token
    return error


def too_large(version: int, current: int) -> ServerTimeoutError:
    """Return the 504 error for a resource version that is newer than the store's latest version."""
    cause = {"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}
    return ServerTimeoutError(
        f"Timeout: Too large resource version: {version}, current: {current}",
        status=504,
        reason="Timeout",
        details={"causes": [cause], "retryAfterSeconds": 1},
        retry_after=1,
    )


def parse_version(text: str | None) -> int | None:
    """Parse a resourceVersion parameter. Return None if the parameter is not set."""
    if not text:
        return None
    if not text.isascii() or not text.isdigit():
        problem = f"{quote(text)}: strconv.ParseUint: parsing {quote(text)}: invalid syntax"
        raise BadRequestError(f"invalid resource version: resourceVersion: Invalid value: {problem}")
    return int(text)


def no_such_resource() -> NotFoundError:
    """Return the 404 error for an unknown path."""
    return NotFoundError("the server could not find the requested resource", details={})
