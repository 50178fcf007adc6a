"""The ConversionReview protocol, in which an API server asks for objects in another version. No I/O."""

from __future__ import annotations

import logging
from collections.abc import Sequence

import msgspec

from informers.errors import MalformedObjectError, describe_exception
from informers.objects.views import Json
from informers.redaction import redact_record
from pysedna.controller.webhooks.conversion import Conversion, convert
from pysedna.serving.json_size import check_decoded_size

_MAX_MESSAGE = 4096  # characters

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)


class _Request(msgspec.Struct):
    uid: str
    desired_api_version: str = msgspec.field(name="desiredAPIVersion")
    objects: list[Json]


class _Review(msgspec.Struct):
    request: _Request


def review_conversion(conversions: Sequence[Conversion], max_decoded_bytes: int, body: bytes) -> tuple[str, bytes]:
    """Return the result for the metrics, and the answer to a review. Raises ValueError if `body` is not a review.

    The objects keep their order. If one cannot be converted, the whole review fails, as the protocol requires.
    """
    try:
        check_decoded_size(body, max_decoded_bytes)
        request = msgspec.json.decode(body, type=_Review).request
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise ValueError(f"expected a ConversionReview: {error}") from error
    converted = []
    for obj in request.objects:
        subject = "an object"
        try:
            subject = _describe(obj)
            converted.append(msgspec.Raw(msgspec.json.encode(convert(obj, request.desired_api_version, conversions))))
        except BaseException as error:  # noqa: BLE001 - also SystemExit, which would end the connection without an answer
            problem = f"cannot convert {subject} to {request.desired_api_version}: {describe_exception(error)}"
            message = problem[:_MAX_MESSAGE].encode(errors="replace").decode()
            # The API server converts an update before it validates it, so an invalid object is not a bug.
            _log.error("%s", message, exc_info=not isinstance(error, MalformedObjectError))
            return "failed", _encode(request.uid, result={"status": "Failure", "message": message})
    return "allowed", _encode(request.uid, result={"status": "Success"}, convertedObjects=converted)


def _describe(obj: Json) -> str:
    metadata = obj.get("metadata", {})
    key = "/".join(filter(None, (metadata.get("namespace"), metadata.get("name"))))
    return f"{obj['kind']} {key} from {obj['apiVersion']}"


def _encode(uid: str, **response: object) -> bytes:
    review = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "response": {"uid": uid, **response}}
    return msgspec.json.encode(review)
