"""`Stalls`: holds back the writes to a member that would hang, as they do behind an admission webhook that is down.

Such a member answers its probes. Each write would take a reconcile for many seconds, and that reconcile may have other
members to serve. So after a write of an object has hung, the next writes of that object fail at once. No reconcile is
spent on finding out whether they work again: a thread repeats the latest of them as a dry run, which passes the same
webhooks and stores nothing.
"""

import logging
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass

from informers import InformersError, ObjectKey, RequestError, RequestTimeout
from informers.redaction import redact_record
from informers.rest import Request
from pysedna.controller.clusters import health
from pysedna.controller.loop.attempt import Origin

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)

type _Send = Callable[[Request, float | None], object]
# The resource and the key. A write without a name, as with generateName, is identified by the reconcile that sends it.
type _Target = tuple[str, ObjectKey, Origin | None]


def has_dry_run(request: object) -> bool:
    """Return whether `request` is a write that can be repeated as a dry run, unlike a command in a pod."""
    return isinstance(request, Request) and request.is_write and request.subresource in ("", "status", "scale")


@dataclass
class _Stall:
    message: str
    send: _Send
    latest: tuple[Request, float | None]  # a write with its timeout
    origins: set[Origin | None]  # of all its writes; None stands for a task

    def is_wanted(self) -> bool:
        return any(origin is None or origin.exists(origin.key) for origin in self.origins)


class Stalls:
    """The objects whose writes hang on one connection. Thread-safe.

    An object is forgotten when its dry run gets an answer, or when the hub's objects that have written it are gone.

    :param name: names the member in the log
    :param closed: is set when the connection is closed
    """

    def __init__(self, name: str, closed: threading.Event) -> None:
        self._name, self._closed = name, closed
        self._lock = threading.Lock()
        self._stalls: OrderedDict[_Target, _Stall] = OrderedDict()

    def write(self, send: _Send, origin: Origin | None, request: Request, timeout: float | None) -> object:
        """Send a write, or raise RequestTimeout if it would hang. Its `origin` is then queued when it may work."""
        resource, key = request.resource, request.key or ObjectKey(request.namespace, "")
        target = resource, key, None if key.name else origin
        with self._lock:
            if (stall := self._stalls.get(target)) is not None:
                if request != stall.latest[0]:  # the edit may be the repair, so try it next
                    stall.latest = request, timeout
                    self._stalls.move_to_end(target, last=False)
                stall.origins.add(origin)
                text = f"not sent: {stall.message}"
                raise RequestTimeout(text, verb=request.verb, resource=resource, key=request.key)
        began = time.monotonic()
        try:
            return send(request, timeout)
        except RequestError as error:
            if health.has_hung(error, time.monotonic() - began):
                message = f"writes of {resource} {key} hang, for example at an admission webhook ({error.message})"
                self._add(target, _Stall(message, send, (request, timeout), {origin}))
            raise

    def _add(self, target: _Target, stall: _Stall) -> None:
        with self._lock:
            if not self._stalls:
                threading.Thread(target=self._run, name=f"{self._name} dry runs", daemon=True).start()
            self._stalls.setdefault(target, stall).origins.update(stall.origins)
        _log.warning("%s: %s", self._name, stall.message)

    def _run(self) -> None:
        """Try each stall in turn, until none is left."""
        while not self._closed.is_set():
            with self._lock:
                target, stall = next(iter(self._stalls.items()))
                self._stalls.move_to_end(target)
            hangs = _hangs(stall.send, *stall.latest)
            with self._lock:
                if hangs and stall.is_wanted():
                    continue
                del self._stalls[target]
                is_last = not self._stalls
            if not hangs and not self._closed.is_set():
                _log.info("%s: writes of %s %s no longer hang", self._name, *target[:2])
            for origin in filter(None, stall.origins):
                origin.queue.add(origin.key)
            if is_last:
                return


def _hangs(send: _Send, request: Request, timeout: float | None) -> bool:
    began = time.monotonic()
    try:
        send(request.as_dry_run(), timeout)
    except InformersError as error:
        return health.has_hung(error, time.monotonic() - began)
    return False
