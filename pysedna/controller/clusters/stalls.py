"""`Stalls`: refuses the writes to a member that would hang, as they do behind an admission webhook that is down.

Such a member answers its probes. Each write would take a reconcile for many seconds, and that reconcile may have other
members to serve. So after one write has hung, similar writes fail at once. No reconcile is spent on finding out whether
they work again: a thread repeats the latest of them as a dry run, which passes the same webhooks and stores nothing.

Writes are similar if they have the same resource and namespace, because that is how webhooks select them. All other
writes go on, and one of them may be the repair. But a webhook often selects many namespaces. So while a resource hangs
in one of them, its first write in each other namespace is preceded by a dry run that gets only a second.
"""

import logging
import threading
import time
from dataclasses import dataclass, field
from typing import NamedTuple

from informers import InformersError, RequestError, RequestTimeout
from informers.redaction import redact_record
from informers.rest import Backend, Request
from informers.support import current_terms
from pysedna.controller.clusters import health
from pysedna.controller.loop.attempt import Origin

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)
_WITH_DRY_RUN = ("", "status", "scale")  # subresources
_FIRST_TRY_SECONDS = 1.0


class _Scope(NamedTuple):
    resource: str
    namespace: str


@dataclass
class _Stall:
    message: str
    backend: Backend
    latest: tuple[Request, float | None]  # a write with its timeout
    refused: set[Origin] = field(default_factory=set)


class Stalls:
    """The writes that hang on one connection. Thread-safe.

    :param name: names the member in the log
    :param closed: is set when the connection is closed
    """

    def __init__(self, name: str, closed: threading.Event) -> None:
        self._name, self._closed = name, closed
        self._lock = threading.Lock()
        self._stalls: dict[_Scope, _Stall] = {}
        self._passed: set[_Scope] = set()  # where a dry run got an answer since the first of the stalls began

    def call(self, backend: Backend, origin: Origin | None, request: Request, timeout: float | None) -> bytes:
        """Send a request, or raise RequestTimeout if it would hang. Its `origin` is then queued when it may work."""
        if not (request.is_write and request.subresource in _WITH_DRY_RUN):
            return backend.call(request, timeout)
        if self._stalls:
            self._try_first(backend, request, timeout)
            self._refuse(request, timeout, origin)
        began = time.monotonic()
        try:
            return backend.call(request, timeout)
        except RequestError as error:
            if health.has_hung(error, time.monotonic() - began):
                self._add(backend, request, timeout, error)
            raise

    def _try_first(self, backend: Backend, request: Request, timeout: float | None) -> None:
        """If the resource hangs in another namespace, find out quickly whether it hangs in this one too."""
        scope = _scope(request)
        with self._lock:
            is_known = scope in self._stalls or scope in self._passed
            if is_known or all(other.resource != scope.resource for other in self._stalls):
                return
        terms = current_terms().running()
        try:
            backend.call(request.as_dry_run(), _FIRST_TRY_SECONDS)
        except RequestTimeout as error:
            self._add(backend, request, timeout, error)
            return
        except RequestError:
            pass  # the write itself will get this answer too
        self._passed.add(scope)
        if terms.any_has_ended():
            raise _not_sent(request, "this process stopped leading while the write waited")

    def _refuse(self, request: Request, timeout: float | None, origin: Origin | None) -> None:
        with self._lock:
            if (stall := self._stalls.get(_scope(request))) is None:
                return
            stall.latest = request, timeout  # a webhook that selects only some objects must not block the others
            if origin is not None:
                stall.refused.add(origin)
        raise _not_sent(request, stall.message)

    def _add(self, backend: Backend, request: Request, timeout: float | None, error: RequestError) -> None:
        where = f" in namespace {request.namespace}" if request.namespace else ""
        message = f"writes of {request.resource}{where} hang, for example at an admission webhook ({error.message})"
        with self._lock:
            if _scope(request) in self._stalls:
                return
            if not self._stalls:
                self._passed.clear()
                threading.Thread(target=self._run, name=f"{self._name} dry runs", daemon=True).start()
            self._stalls[_scope(request)] = _Stall(message, backend, (request, timeout))
        _log.warning("%s: %s", self._name, message)

    def _run(self) -> None:
        """Try each stall in turn, until none is left."""
        while not self._closed.is_set():
            with self._lock:
                scope, stall = next(iter(self._stalls.items()))
            hangs = _hangs(stall.backend, *stall.latest)
            with self._lock:
                del self._stalls[scope]
                if hangs:
                    self._stalls[scope] = stall  # at the end of the line
                    continue
                self._passed.add(scope)
                is_last = not self._stalls
            if not self._closed.is_set():
                _log.info("%s: writes of %s no longer hang", self._name, scope.resource)
            for origin in stall.refused:
                origin.queue.add(origin.key)
            if is_last:
                return


def _hangs(backend: Backend, request: Request, timeout: float | None) -> bool:
    began = time.monotonic()
    try:
        backend.call(request.as_dry_run(), timeout)
    except InformersError as error:
        return health.has_hung(error, time.monotonic() - began)
    return False


def _not_sent(request: Request, reason: str) -> RequestTimeout:
    return RequestTimeout(f"not sent: {reason}", verb=request.verb, resource=request.resource, key=request.key)


def _scope(request: Request) -> _Scope:
    return _Scope(request.resource, request.namespace)
