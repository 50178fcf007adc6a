"""Parses the responses of webhooks. Denials and invalid responses cause the same errors as in a real API server."""

from dataclasses import dataclass, field

import msgspec

from informers import ApiError, InternalError, Json

_REVIEW = "admission.k8s.io/v1, Kind=AdmissionReview"


class CallError(Exception):
    """A webhook could not be called, or its response is invalid. The webhook's failure policy decides what happens."""


@dataclass(frozen=True, slots=True)
class AdmissionResponse:
    """The response of a webhook. `error` is set if the webhook denied the request."""

    error: ApiError | None = None
    patch: list[Json] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


class _Status(msgspec.Struct):
    code: int | None = None
    reason: str | None = None
    message: str | None = None
    details: Json | None = None


class _Response(msgspec.Struct, rename="camel"):
    uid: str = ""
    allowed: bool = False
    status: _Status | None = None
    warnings: list[str] | None = None
    patch: bytes | None = None
    patch_type: str | None = None


class _Review(msgspec.Struct, rename="camel"):
    api_version: str = ""
    kind: str = ""
    response: _Response | None = None


def read(name: str, uid: str, body: bytes, *, mutating: bool) -> AdmissionResponse:
    """Parse the response of the webhook `name` to the AdmissionReview `uid`. Raises CallError if it is invalid."""
    try:
        return _verdict(name, uid, msgspec.json.decode(body, type=_Review), mutating=mutating)
    except (ValueError, RecursionError) as error:
        raise CallError(f"received invalid webhook response: {error}") from error


def _verdict(name: str, uid: str, review: _Review, *, mutating: bool) -> AdmissionResponse:
    response = review.response
    if response is None:
        raise ValueError("webhook response was absent")
    if response.uid != uid:
        raise ValueError(f'expected response.uid="{uid}", got "{response.uid}"')
    group, _, version = review.api_version.rpartition("/")
    if (found := f"{group}/{version}, Kind={review.kind}") != _REVIEW:
        raise ValueError(f"expected webhook response of {_REVIEW}, got {found}")
    patch, patch_type = response.patch, response.patch_type
    if not mutating and (patch or patch_type):
        raise ValueError(f"validating webhook may not return response.{'patch' if patch else 'patchType'}")
    if bool(patch) != bool(patch_type):
        present, absent = ("patch", "patchType") if patch else ("patchType", "patch")
        raise ValueError(f"webhook returned response.{present} but not response.{absent}")
    warnings = response.warnings or []
    if not response.allowed:
        return AdmissionResponse(error=_denial(name, response.status or _Status()), warnings=warnings)
    return AdmissionResponse(patch=msgspec.json.decode(patch, type=list[Json]) if patch else [], warnings=warnings)


def _denial(name: str, status: _Status) -> ApiError:
    denial = f'admission webhook "{name}" denied the request'
    reason = status.message or status.reason
    denial = f"{denial}: {reason}" if reason else f"{denial} without explanation"
    code = max(status.code or 0, 400)
    return ApiError.from_status({**msgspec.to_builtins(status), "message": denial, "code": code}, http_status=400)


def internal_error(problem: object) -> InternalError:
    """Return the 500 error with which an API server reports an unexpected failure."""
    return InternalError(f"Internal error occurred: {problem}", details={"causes": [{"message": str(problem)}]})
