"""`AdmissionServer`: the HTTPS server to which an API server sends admission and conversion reviews."""

import logging
import time
from collections.abc import Mapping, Sequence
from functools import partial
from types import TracebackType

import msgspec

from informers.redaction import redact_record
from informers.rest import MAX_DEPTH, cut_below, is_deeper_than, repair_text
from informers.support import needs_extra
from pysedna.admission.certificate import Certificate
from pysedna.admission.conversion import review_conversion
from pysedna.admission.metrics import AdmissionMetrics, CollectorRegistry
from pysedna.admission.review import (
    Handler,
    Request,
    Response,
    allow,
    decode,
    decode_uid,
    deny,
    encode,
    review_only_releases,
)
from pysedna.controller.webhooks.conversion import CONVERSION_PATH, Conversion
from pysedna.serving.addresses import parse_address
from pysedna.serving.connections import Limits
from pysedna.serving.json_size import check_decoded_size, decodes_within

with needs_extra("webhook", "a webhook"):
    from aiohttp import web

    from pysedna.admission.workers import Workers
    from pysedna.serving.http import HttpServer, text_error

# A review contains the old and the new object, and etcd stores objects of up to 1.5 MiB. In JSON, the API server writes
# six bytes for a character such as "<". So the limit for a request body has to be above 18 MiB. A larger review gets an
# HTTP error, after which the failurePolicy Ignore admits the object.
_LIMITS = Limits(connections=128, buffered_bytes=24 << 20, body_bytes=20 << 20)
_MAX_DECODED = 32 << 20  # bytes; a review whose objects would take more memory is denied without calling the handler
_REVIEW_DEPTH = MAX_DEPTH + 2  # the object is inside the request, which is inside the review
_THREADS = 32
_SMALL_BODY, _SMALL_DECODED = 64 << 10, 512 << 10  # bytes; larger reviews are handled one at a time

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)


class AdmissionServer:
    """An HTTPS server that calls a handler for each AdmissionReview. Use it as a context manager.

    Each path has up to 32 threads of its own, so that a slow handler does not delay other handlers or conversions.
    Reviews larger than 64 KiB are handled one at a time, on one additional thread.

    A handler sees U+FFFD in place of text that is not valid Unicode. An object that is nested more than 200 levels deep
    or is too large to decode is denied without a call of the handler, unless the request only removes finalizers.

    :param address: "host:port", or ":port" for all addresses; port 0 picks a free one
    :param certificate: the TLS certificate of the server
    :param handlers: maps paths such as "/validate-pods" to functions that return `allow(...)`, `deny(...)` or
        `patch(...)`. If a handler raises an exception, the request is denied, regardless of the failure policy.
    :param conversions: the conversions between API versions; if there are any, ConversionReviews are served at /convert
    :param registry: the registry for the metrics, for example `manager.registry`; two servers cannot share a registry
    :raises ValueError: the address is malformed
    """

    def __init__(
        self,
        address: str,
        certificate: Certificate,
        handlers: Mapping[str, Handler],
        *,
        conversions: Sequence[Conversion] = (),
        registry: CollectorRegistry | None = None,
    ) -> None:
        self._address = parse_address(address)
        self._certificate = certificate
        self._reviewers = {path: partial(self._review, path, handler) for path, handler in handlers.items()}
        if conversions:
            self._reviewers[CONVERSION_PATH] = partial(review_conversion, conversions, _MAX_DECODED)
        self._metrics = AdmissionMetrics(registry if registry is not None else CollectorRegistry(), self._reviewers)
        self._server: HttpServer | None = None

    @property
    def port(self) -> int:
        """The port that the server listens on, or 0 if the server is not running."""
        return 0 if self._server is None else self._server.port

    def start(self) -> None:
        """Start to listen. Raises OSError if the address is not available."""
        self._small = {path: Workers("admission-review", _THREADS) for path in self._reviewers}
        # Handle all large reviews on one thread, to limit memory use. The C allocator keeps the memory that a thread
        # has freed for later use by that thread. So every thread that handled a large review would keep a large block.
        self._large = Workers("admission-large", 1)
        server = HttpServer("admission-https", self._handle, _LIMITS, tls=self._certificate.context)
        server.start(*self._address)
        self._server = server

    def stop(self, timeout: float = 10.0) -> bool:
        """Stop accepting connections, and wait for the requests in progress. Return whether they finished in time.

        :param timeout: seconds to wait for the requests in progress
        """
        server, self._server = self._server, None
        if server is None:
            return True
        deadline = time.monotonic() + timeout
        server.stop(grace=timeout)
        for workers in (*self._small.values(), self._large):
            workers.stop(deadline)
        return server.drained

    def check(self) -> None:
        """Check that the server is ready for requests.

        :raises RuntimeError: the server has not started, or has stopped
        """
        if self._server is None:
            raise RuntimeError("the admission server is not listening")

    def __enter__(self) -> AdmissionServer:
        self.start()
        return self

    def __exit__(
        self, type: type[BaseException] | None, value: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.stop()

    def respond(self, path: str, body: bytes) -> tuple[int, str, bytes]:
        """Return the status, the content type and the body of the response to a POST request.

        :param path: the path of a handler, or /convert
        :param body: an `admission.k8s.io/v1` AdmissionReview, or a ConversionReview, as JSON
        """
        start = time.monotonic()
        try:
            result, answer = self._reviewers[path](body)
        except ValueError as error:
            _log.warning("%s: %s", path, error)
            self._metrics.observe(path, "invalid", time.monotonic() - start)
            return 400, "text/plain; charset=utf-8", f"{error}\n".encode()
        self._metrics.observe(path, result, time.monotonic() - start)
        return 200, "application/json", answer

    def _review(self, path: str, handler: Handler, body: bytes) -> tuple[str, bytes]:
        """Answer an AdmissionReview. Raises ValueError only if `body` has no uid to answer to.

        An object that cannot be judged gets a denial, not an HTTP error. If the webhook's failurePolicy is Ignore, the
        API server admits the object after an HTTP error, so a user could bypass the webhook with an odd object.
        """
        body = repair_text(body)
        if was_cut := is_deeper_than(_REVIEW_DEPTH, body):
            body = cut_below(_REVIEW_DEPTH + 1, body)  # the object is still too deep, but can be decoded
        uid = decode_uid(body)
        found = _read(body, was_cut=was_cut)
        if isinstance(found, Request):
            return _decide(path, handler, found, body)
        if review_only_releases(body):  # otherwise an odd object that is already stored could never be deleted
            return "allowed", encode(body, uid, allow())
        return "denied", encode(body, uid, found)

    async def _handle(self, request: web.BaseRequest, body: bytes) -> web.Response:
        if request.method != "POST":
            response = text_error(405, "use POST")
            response.headers["Allow"] = "POST"
            return response
        if request.path not in self._reviewers:
            return text_error(404, f"use {' or '.join(self._reviewers)}")
        small = len(body) <= _SMALL_BODY and decodes_within(body, _SMALL_DECODED)
        workers = self._small[request.path] if small else self._large
        with self._metrics.in_flight(request.path):
            status, content_type, answer = await workers.run(partial(self.respond, request.path, body))
        return web.Response(status=status, body=answer, headers={"Content-Type": content_type})


def _read(body: bytes, *, was_cut: bool) -> Request | Response:
    """Return the request of an AdmissionReview, or a denial if a handler cannot judge the new object."""
    try:
        check_decoded_size(body, _MAX_DECODED)
    except ValueError as error:
        return deny(f"the object is too large for the webhook: {error}", code=413)
    try:
        request = decode(body)
    except ValueError as error:
        return deny(f"the webhook cannot read the object: {error}", code=400)
    # The old object may be too deep, so that a stored object can be deleted or repaired.
    if was_cut and is_deeper_than(MAX_DEPTH, msgspec.json.encode(request.object)):
        return deny(f"the webhook cannot read the object: it is nested more than {MAX_DEPTH} levels deep", code=400)
    return request


def _decide(path: str, handler: Handler, request: Request, body: bytes) -> tuple[str, bytes]:
    """Call `handler`. Return the value of the `result` metric label, and the AdmissionReview with the decision."""
    try:
        response = handler(request)
        return "allowed" if response.allowed else "denied", encode(body, request.uid, response)
    except BaseException as error:  # noqa: BLE001 - even after SystemExit, the API server must get an answer
        # Deny the request instead of returning an HTTP error. The API server treats an HTTP error like an unreachable
        # webhook, and with the failure policy Ignore it would admit the object.
        _log.exception("%s failed for %.63s %.63s/%.253s", path, request.kind.kind, request.namespace, request.name)
        # Leave the text of the exception out of the response, because it may contain secrets.
        message = f"the webhook failed with {type(error).__name__}; see its log"
        return "failed", encode(body, request.uid, deny(message, code=500))
