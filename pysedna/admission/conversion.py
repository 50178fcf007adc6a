"""The ConversionReview protocol, with which an API server asks a webhook to convert objects to another API version.

This module does no I/O.
"""

import logging
import re
import uuid
from collections.abc import Sequence

import msgspec

from informers import Json, MalformedObjectError
from informers.redaction import redact, redact_record
from informers.rest import MAX_DEPTH, cut_below, is_deeper_than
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


class _DeepValues:
    """Carries the values that are nested too deeply past the conversion functions, which see strings in their place.

    The API server converts all objects of a list in one review. If one user's deep object made the review fail, nobody
    could list the kind.
    """

    def __init__(self) -> None:
        self._marker = uuid.uuid4().hex.encode()  # no object can contain this text by chance or by design
        self._values: list[bytes] = []

    def remove_from(self, review: bytes) -> bytes:
        depth = MAX_DEPTH + 3  # an object is inside the list of objects, the request and the review
        return cut_below(depth, review, self._keep) if is_deeper_than(depth, review) else review

    def restore_in(self, converted: bytes) -> bytes:
        if not self._values:
            return converted
        return re.sub(rb'"%b (\d+)"' % self._marker, lambda match: self._values[int(match[1])], converted)

    def _keep(self, value: bytes) -> bytes:
        self._values.append(value)
        return b'"%b %d"' % (self._marker, len(self._values) - 1)


def review_conversion(conversions: Sequence[Conversion], max_decoded_bytes: int, body: bytes) -> tuple[str, bytes]:
    """Answer a ConversionReview. Return the value of the `result` metric label, and the response body.

    The objects keep their order. If any object cannot be converted, the whole review fails, as the protocol requires.
    Raises ValueError if `body` is not a ConversionReview.
    """
    deep_values = _DeepValues()
    body = deep_values.remove_from(body)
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
        except BaseException as error:  # noqa: BLE001 - even after SystemExit, the API server must get an answer
            # The API server asks for a conversion before it validates an object, so this webhook can receive invalid
            # objects from users. That is not a bug in the webhook, so such an error is logged without a traceback.
            invalid = isinstance(error, MalformedObjectError)
            # The reason for the failure is sent to the client that made the API request. For any error other than an
            # invalid object, send only the exception's type, because the exception's text may contain secrets.
            reason = redact(str(error)) if invalid else f"{type(error).__name__}; see the log of the webhook"
            problem = f"cannot convert {subject} to {request.desired_api_version}: {reason}"
            message = problem[:_MAX_MESSAGE].encode(errors="replace").decode()
            _log.error("%s", message, exc_info=not invalid)
            return "failed", _encode(request.uid, result={"status": "Failure", "message": message})
    answer = _encode(request.uid, result={"status": "Success"}, convertedObjects=converted)
    return "allowed", deep_values.restore_in(answer)


def _describe(obj: Json) -> str:
    metadata = obj.get("metadata", {})
    key = "/".join(filter(None, (metadata.get("namespace"), metadata.get("name"))))
    return f"{obj['kind']} {key} from {obj['apiVersion']}"


def _encode(uid: str, **response: object) -> bytes:
    review = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "response": {"uid": uid, **response}}
    return msgspec.json.encode(review)
