"""`Connection`: a client of one member cluster, with its caches and the record of the writes that they may lack."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, cast

from informers import (
    Client,
    InformersError,
    ObjectKey,
    ReflectorConfig,
    RequestError,
    SharedInformer,
    SharedInformerFactory,
)
from informers.metrics import InformerMetricsProvider
from informers.rest import Backend
from pysedna.controller.clusters import health
from pysedna.controller.loop.caches import Cache
from pysedna.controller.loop.controller import Controller
from pysedna.controller.loop.own_writes import OwnWrites
from pysedna.controller.loop.watched import WatchedKinds
from pysedna.controller.loop.watches import Watch

_REQUESTS = frozenset({"resolve", "resources", "call", "watch", "exec", "raw"})  # the methods of `Backend` that send
_STOP_SECONDS = 1.0


@dataclass(frozen=True)
class Settings:
    """What the connections to all members of a manager have in common.

    :param watches: the kinds to cache in each member, each with the controller whose keys it queues
    """

    watches: Sequence[tuple[Controller, Watch]]
    metrics: InformerMetricsProvider
    reflector_config: ReflectorConfig | None


class Connection:
    """A client with its caches. `close` may be called from any thread, and the other methods from the member's thread.

    :param key: the key of the member's Secret
    :param is_borrowed: whether `client` is a stand-in of a test, which must stay open
    """

    def __init__(self, key: ObjectKey, client: Client, settings: Settings, *, is_borrowed: bool) -> None:
        self.key, self._client, self._settings, self._is_borrowed = key, client, settings, is_borrowed
        self.server = client.server
        self.caches: list[Cache] = []
        self.own_writes = OwnWrites(())
        self.is_closed = False
        self.requests: dict[object, float] = {}
        """When each unanswered request of a reconcile was sent, in monotonic time."""
        self._informers = SharedInformerFactory(
            client, metrics=settings.metrics, reflector_config=settings.reflector_config, prefix=f"cluster {key}: "
        )

    def client(self, when_closed: type[Exception]) -> Client:
        """Return a client for a reconcile or a task. Its errors name the member.

        :param when_closed: the error of a request after the connection was closed, or during which it was closed
        """
        return self._client.wrap(lambda backend: cast(Backend, _MemberBackend(backend, self, when_closed)))

    def probe(self, timeout: float) -> float:
        """Return how many seconds the server takes to answer. Raise InformersError if it hangs, fails or rejects us."""
        began = time.monotonic()
        try:
            self._client.raw("GET", "/livez", timeout=timeout)
        except InformersError as error:
            if not health.shows_life(error):
                raise
        return time.monotonic() - began

    def start_caches(self) -> None:
        """Begin to fill the caches, and to queue keys for their events."""
        watched = WatchedKinds(self._client, self._informers, None)
        for controller, watch in self._settings.watches:
            self.caches.append(cache := watched.cache(watch))
            controller.register([watch], cache.informer)
        self.own_writes = OwnWrites(self.caches)
        self._informers.start()

    def is_ready(self) -> bool:
        """Return whether the caches have synced and are watching. A user who may only list never gets that far."""
        return all(cache.is_absent() or _is_watching(cache.informer) for cache in self.caches)

    def problem(self) -> str:
        """Return why a cache cannot be trusted, or "" if all can."""
        for cache in self.caches:
            if not cache.is_absent() and (error := health.cache_problem(cache.informer.status().sources)):
                return f"cannot watch {cache.kind.kind}: {error}"
        return ""

    def longest_wait(self) -> float:
        """Return for how many seconds the oldest unanswered request of a reconcile has been waiting."""
        now = time.monotonic()
        return now - min(self.requests.copy().values(), default=now)

    def close(self) -> None:
        """Stop the caches and abort the requests in flight, without waiting."""
        self.is_closed = True
        self._informers.stop(0)
        if not self._is_borrowed:
            self._client.close()

    def join(self) -> None:
        """Wait briefly for the threads of the caches. Call `close` first."""
        self._informers.stop(_STOP_SECONDS)


def _is_watching(informer: SharedInformer) -> bool:
    return informer.is_current() and all(source.connected_age is not None for source in informer.status().sources)


class _MemberBackend:
    """Records the requests in flight, names the member in their errors, and rejects them after `Connection.close`."""

    def __init__(self, backend: Backend, connection: Connection, when_closed: type[Exception]) -> None:
        self._backend, self._connection, self._when_closed = backend, connection, when_closed

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._backend, name)
        return partial(self._send, attribute) if name in _REQUESTS else attribute

    def _send(self, method: Callable[..., object], *args: Any, **options: Any) -> object:
        connection, request = self._connection, object()
        connection.requests[request] = time.monotonic()
        try:
            if not connection.is_closed:
                return method(*args, **options)
        except InformersError as error:
            if not connection.is_closed:
                if isinstance(error, RequestError):
                    error.cluster = str(connection.key)
                raise
        finally:
            del connection.requests[request]
        raise self._when_closed(f"cluster {connection.key}: the connection was closed")
