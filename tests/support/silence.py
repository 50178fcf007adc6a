"""A client whose watches can go silent, as when a load balancer has forgotten their connections."""

import threading
from collections.abc import Callable
from typing import Any, cast

from informers import Client
from informers.list_watch import WatchEvent, WatchStream
from informers.rest.request import Backend, Request


class Network:
    """Passes on the requests of `client`. `before_call` sees each request that is not a watch, and may raise."""

    def __init__(self, client: Client) -> None:
        self.before_call: Callable[[Request], None] = lambda request: None
        self.dropped_idle_connections = threading.Event()
        self.new_watches_work = True
        self._streams: list[_Stream] = []
        self.client = client.wrap(self._connect)

    def _connect(self, backend: Backend) -> Backend:
        self._backend = backend
        return cast(Backend, self)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._backend, name)

    @property
    def watches(self) -> int:
        """The number of watches that were opened, apart from those of Leases."""
        return len(self._streams)

    def silence(self) -> None:
        """Let those watches deliver nothing more."""
        for stream in self._streams:
            stream.silent = True

    def drop_idle_connections(self) -> None:
        self.dropped_idle_connections.set()

    def call(self, request: Request, timeout: float | None) -> bytes:
        self.before_call(request)
        return self._backend.call(request, timeout)

    def watch(self, request: Request, *args: Any, **options: Any) -> WatchStream:
        stream = _Stream(self._backend.watch(request, *args, **options), silent=not self.new_watches_work)
        if request.info.kind != "Lease":
            self._streams.append(stream)
        return stream


class _Stream(WatchStream):
    def __init__(self, stream: WatchStream, *, silent: bool) -> None:
        self.silent = silent
        self._stream = stream

    def __next__(self) -> WatchEvent:
        return next(event for event in self._stream if not self.silent)

    def close(self) -> None:
        self._stream.close()
