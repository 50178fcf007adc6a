"""`Connection`: connects a simulated process to its clusters, and lets its watches lag or expire."""

import math
from collections import Counter
from collections.abc import Callable
from typing import Any

from informers import ExpiredError, InformersError, WatchEvent, WatchStream
from informers.rest import ObjectDecoder, Request
from pysedna.testing.convergence.scenario import Violation
from pysedna.testing.convergence.states import located
from pysedna.testing.fake.backend import FakeBackend, FakeStream


class Crash(BaseException):
    """Signals that the process has died. It is not an `Exception`, so that the controller does not catch it."""


class Connection:
    """The `Backend` of a simulated controller process. It also has a backend for each member cluster.

    Write requests are passed to the callback `write`. Watches never block.
    """

    def __init__(self, server: FakeBackend, write: Callable[[Request], bytes]) -> None:
        self.lag: dict[str, int] = {}
        """For each kind whose cache lags, the last resource version that its watches deliver. See `states.located`."""
        self.expiries: Counter[str] = Counter()
        """How often the watches of each kind have expired. An expired watch loses its undelivered events."""
        self.reader: object = None
        """The informer that is being stepped. `Parts` set this, so that two informers of a kind can lag separately."""
        self._readers: dict[str, list[object]] = {}  # by the kind that they have watched
        self.is_reconciling = False
        """Whether a reconcile is running. A lagging cache catches up when a reconcile waits for that cache."""
        self.failure: InformersError | None = None
        """The error of the last request that has failed."""
        self.fatal: Crash | Violation | None = None
        """The exception that ended the process.

        Every later request raises the exception again, in case the controller's code caught it the first time.
        """
        self.backends = {"": _Backend(self, "", server, write)}
        """The backend of each member cluster, by the key of its Secret. The process's own cluster has an empty key."""

    def __getattr__(self, name: str) -> Any:
        return getattr(self.backends[""], name)

    def add_member(self, secret: str, member: str, server: FakeBackend, write: Callable[[Request], bytes]) -> None:
        """Let the process reach a member cluster through a Secret. `member` is the name of the cluster in `lag`."""
        self.backends[secret] = _Backend(self, member, server, write)

    def cache_names(self) -> set[str]:
        """Return the watched kinds, and a name such as "Pod#2" for each informer of a kind that has several."""
        shared = {kind: len(readers) for kind, readers in self._readers.items() if len(readers) > 1}
        return {*self._readers, *(f"{kind}#{number + 1}" for kind in shared for number in range(shared[kind]))}

    def names_of_watch(self, kind: str) -> tuple[str, str]:
        """Note that `reader` watches a kind. Return the two names under which the watch can lag and expire."""
        if self.reader not in (readers := self._readers.setdefault(kind, [])):
            readers.append(self.reader)
        return kind, f"{kind}#{readers.index(self.reader) + 1}"

    def deliverable(self) -> object:
        """Return a value that changes whenever a watch may have new events."""
        return [backend.store.version for backend in self.backends.values()], {**self.lag}


class _Backend:
    def __init__(self, of: Connection, member: str, server: FakeBackend, write: Callable[[Request], bytes]) -> None:
        self._connection, self._member, self._server, self._write = of, member, server, write

    def __getattr__(self, name: str) -> Any:
        return getattr(self._server, name)

    def call(self, request: Request, timeout: float | None) -> bytes:
        if self._connection.fatal is not None:
            raise self._connection.fatal
        try:
            return self._write(request) if request.is_write else self._server.call(request, timeout)
        except (Crash, Violation) as error:
            self._connection.fatal = error
            raise
        except InformersError as error:
            self._connection.failure = error
            raise

    def watch(self, request: Request, decoder: ObjectDecoder, **limits: float | None) -> WatchStream:
        connection, lag = self._connection, self._connection.lag
        kind, own = connection.names_of_watch(located(request.info.kind, self._member))
        expiries = connection.expiries[kind] + connection.expiries[own]

        def up_to() -> float:
            if connection.expiries[kind] + connection.expiries[own] > expiries:
                raise ExpiredError("too old resource version")
            return math.inf if connection.is_reconciling else min(lag.get(kind, math.inf), lag.get(own, math.inf))

        return _PolledStream(self._server.watch(request, decoder, **limits), up_to)


class _PolledStream(WatchStream):
    def __init__(self, stream: FakeStream, up_to: Callable[[], float]) -> None:
        self._stream = stream
        self._up_to = up_to

    def poll(self) -> list[WatchEvent] | None:
        return self._stream.poll(self._up_to())

    def __next__(self) -> WatchEvent:
        raise Violation("a reconcile waits for a watch, but nothing else runs meanwhile: let its key be queued again")

    def close(self) -> None:
        self._stream.close()
