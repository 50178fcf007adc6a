"""`Requests`: the requests that reconciles and tasks send through the connection to one member cluster."""

import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple, cast

from informers import Client, InformersError, ObjectKey, RequestError
from informers.rest import Backend
from informers.transport import Oversight, overseen
from pysedna.controller.clusters.gate import Gate
from pysedna.controller.clusters.stalls import Stalls, has_dry_run
from pysedna.controller.errors import Cancelled, ClusterUnavailable
from pysedna.controller.loop.attempt import Origin
from pysedna.controller.loop.result import ClusterPending

_SENDING = frozenset({"resolve", "resources", "call", "watch", "exec", "raw"})  # the methods of `Backend` that send


class _Wrapper:
    """A backend that passes each request to `around`, with the bound method that sends it and the arguments."""

    def __init__(self, backend: Backend, around: Callable[..., object]) -> None:
        self._backend, self._around = backend, around

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._backend, name)
        return partial(self._around, attribute) if name in _SENDING else attribute


def _wrapped(client: Client, around: Callable[..., object]) -> Client:
    return client.wrap(lambda backend: cast(Backend, _Wrapper(backend, around)))


def overseen_client(client: Client, oversight: Oversight, gate: Gate | None = None) -> Client:
    """Return a client to whose requests `oversight` applies, and which pass `gate` before they are sent."""

    def send(method: Callable[..., object], *args: Any, **options: Any) -> object:
        if gate is not None:
            gate.pass_through()
        with overseen(oversight):
            return method(*args, **options)

    return _wrapped(client, send)


class _InFlight(NamedTuple):
    since: float
    origin: Origin | None


class Requests:
    """Records the requests in flight, names the member in their errors, and refuses those that would hang or fail.

    Thread-safe.

    :param key: the key of the member's Secret
    :param closed: is set before `client` is closed
    """

    def __init__(self, key: ObjectKey, client: Client, closed: threading.Event) -> None:
        self._key, self._client, self._closed = key, client, closed
        self._in_flight: dict[object, _InFlight] = {}
        self._stalls = Stalls(f"cluster {key}", closed)

    def client(self, origin: Origin | None) -> Client:
        """Return a client for a reconcile, or for a task if `origin` is None."""
        return _wrapped(self._client, partial(self._send, origin))

    def older_than(self, seconds: float) -> list[Origin | None]:
        """Return the origin of each request that has been waiting for that long."""
        if not self._in_flight:
            return []
        before = time.monotonic() - seconds
        return [each.origin for each in self._in_flight.copy().values() if each.since <= before]

    def _send(self, origin: Origin | None, method: Callable[..., object], *args: Any, **options: Any) -> object:
        if self._closed.is_set():
            raise self._closed_error(origin, None)
        token = object()
        self._in_flight[token] = _InFlight(time.monotonic(), origin)
        try:
            if args and has_dry_run(args[0]):
                return self._stalls.write(method, origin, *args, **options)
            return method(*args, **options)
        except InformersError as error:
            if self._closed.is_set():
                raise self._closed_error(origin, error) from error
            if isinstance(error, RequestError):
                error.cluster = str(self._key)
            raise
        finally:
            del self._in_flight[token]

    def _closed_error(self, origin: Origin | None, cause: InformersError | None) -> Exception:
        error = not_yet(origin, f"cluster {self._key}: the connection was closed")
        error.maybe_applied = getattr(cause, "maybe_applied", False)
        return error


def not_yet(origin: Origin | None, message: str) -> Cancelled | ClusterUnavailable:
    """Return the error for a member that may soon be usable.

    A reconcile is put off. A task has no status to protect, and nothing would queue it again, so it fails.
    """
    return ClusterUnavailable(message) if origin is None else ClusterPending(message)
