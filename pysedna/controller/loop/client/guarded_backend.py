"""The backend of `context.client`: checks that the reconcile may act, limits timeouts, and reports writes."""

import logging
import threading
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from typing import Any, NamedTuple, Protocol

import msgspec

from informers import (
    ApiError,
    CommandResult,
    GroupVersionKind,
    Object,
    ObjectKey,
    ResourceInfo,
    WatchEvent,
    WatchStream,
)
from informers.objects import FieldCache
from informers.rest import Backend, Command, ObjectDecoder, Request
from pysedna.controller.errors import Cancelled
from pysedna.controller.loop.watching.caches import CachedReader
from workqueue import Clock

# `FieldCache` keeps the decoded fields of objects. A small one suffices, because we discard each response right away.
_decode = ObjectDecoder(cache=FieldCache(1 << 16)).object


class OnWrite(Protocol):
    """Called after each write, see `OwnWrites.record`."""

    def __call__(self, kind: tuple[str, str], target: ObjectKey, stored: Object | None, *, uid: str = "") -> None: ...


class Guard(NamedTuple):
    """The deadline and the leadership check (`gate`) that each request of a reconcile must pass.

    The other fields are described in `Context`.
    """

    clock: Clock
    deadline: float | None
    gate: Callable[[], None]
    log: logging.Logger | logging.LoggerAdapter[Any]

    def remaining(self) -> float | None:
        """Return the seconds until the deadline, at least 0; None if there is no deadline."""
        return None if self.deadline is None else max(0.0, self.deadline - self.clock.now())

    def check_may_act(self) -> None:
        """Raise if the deadline has passed, or if `gate` raises, for example because the manager no longer leads."""
        if self.remaining() == 0.0:
            raise Cancelled("the reconcile has exceeded its timeout", timed_out=True)
        self.gate()


class WritesInFlight:
    """Counts the unanswered writes of one reconcile. Use it as a context manager around each write."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._answered: threading.Event | None = None  # created lazily, because it is rarely needed and slow to create
        self._sent = 0
        self._closed = False

    def __enter__(self) -> None:
        with self._lock:
            if self._closed:
                raise Cancelled("the reconcile has ended")
            self._sent += 1

    def __exit__(self, *error: object) -> None:
        with self._lock:
            self._sent -= 1
            if self._answered is not None and not self._sent:
                self._answered.set()

    def close(self) -> None:
        """See `Attempt.close`."""
        with self._lock:
            self._closed = True
            if not self._sent:
                return
            self._answered = self._answered or threading.Event()
        self._answered.wait()


class GuardedBackend:
    """The `Backend` of one reconcile. It wraps the backend of the manager's client.

    :param check: called with each write and its timeout, and may raise to prevent the write
    """

    def __init__(
        self,
        backend: Backend,
        guard: Guard,
        writes: WritesInFlight,
        on_write: OnWrite | None,
        reader: CachedReader,
        check: Callable[[Request, float | None], None] | None = None,
    ) -> None:
        self._check = check
        self.reader = reader
        self._backend = backend
        self._guard = guard
        self._writes = writes
        self._on_write = on_write
        self.server = backend.server
        self.namespace = backend.namespace
        self.outage = backend.outage
        self.watch_list_support = backend.watch_list_support
        self.cancel_scope = backend.cancel_scope
        self.drop_idle_connections = backend.drop_idle_connections

    def resolve(self, api_version: str, *, kind: str = "", plural: str = "", timeout: float | None) -> ResourceInfo:
        """See `Backend.resolve`."""
        return self._backend.resolve(api_version, kind=kind, plural=plural, timeout=self._admit(timeout))

    def resources(self, timeout: float | None) -> list[ResourceInfo]:
        """See `Backend.resources`."""
        return self._backend.resources(self._admit(timeout))

    def call(self, request: Request, timeout: float | None) -> bytes:
        """See `Backend.call`."""
        kind = GroupVersionKind(request.info.api_version, request.info.kind)
        if not request.is_write:
            self.reader.note_read(kind, request.key)
            response = self._backend.call(request, self._admit(timeout, request))
            self.reader.seen_secrets.add(kind, response)
            return response
        if self._check is not None:
            self._check(request, self._admit(timeout))
        # Stop reading the object from the caches before we send the write. Even a write that fails may take effect.
        self.reader.invalidate(kind, request.key)
        if "dryRun" in request.query:
            self.reader.note_read(kind, request.key)
        with self._writes:
            try:
                response = self._backend.call(request, self._admit(timeout, request))
            except ApiError:
                # An error such as NotFound or AlreadyExists tells the reconcile whether the object exists. So note that
                # the reconcile has read the object.
                self.reader.note_read(kind, request.key)
                raise
            self.reader.seen_secrets.add(kind, response)
            if self._on_write is not None:
                _report_write(request, response, self._on_write)
            return response

    def watch(
        self, request: Request, decoder: ObjectDecoder, *, timeout: float | None, seconds: float | None
    ) -> WatchStream:
        """See `Backend.watch`. The stream raises `Cancelled` at the deadline of the reconcile."""
        self.reader.note_read((request.info.api_version, request.info.kind))
        stream = self._backend.watch(request, decoder, timeout=self._admit(timeout, request), seconds=seconds)
        remaining = self._guard.remaining()
        return stream if remaining is None else _ExpiringStream(stream, remaining)

    def exec(self, request: Request, command: Command, timeout: float | None) -> CommandResult:
        """See `Backend.exec`. A command counts as a write, so the key's next reconcile waits until it has returned."""
        with self._writes:
            return self._backend.exec(request, command, self._admit(timeout, request))

    def remaining(self) -> float | None:
        """See `Backend.remaining`."""
        return self._guard.remaining()

    def raw(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None,
        body: bytes | None,
        headers: Mapping[str, str] | None,
        timeout: float | None,
    ) -> bytes:
        """See `Backend.raw`. Raw writes are not reported to `on_write`, because their kind is unknown."""
        if path.startswith("/api"):
            self.reader.may_have_read_anything = True
        with nullcontext() if method == "GET" else self._writes:
            timeout = self._admit(timeout)
            return self._backend.raw(method, path, query=query, body=body, headers=headers, timeout=timeout)

    def close(self) -> None:
        """Do nothing: the connections belong to the manager's client."""

    def _admit(self, timeout: float | None, request: Request | None = None) -> float | None:
        """Return `timeout`, limited to the reconcile's remaining time. Raise if no request may be sent."""
        self._guard.check_may_act()
        if request is not None and self._guard.log.isEnabledFor(logging.DEBUG):
            kind = f"{request.info.api_version} {request.info.kind}/{request.subresource}".rstrip("/")
            self._guard.log.debug("%s %s %s", request.verb, kind, request.key or request.namespace)
        if (remaining := self._guard.remaining()) is None:
            return timeout
        return remaining if timeout is None else min(timeout, remaining)


def _report_write(request: Request, response: bytes, on_write: OnWrite) -> None:
    options = msgspec.json.decode(request.body or b"{}") if request.verb == "delete" else {}
    if "dryRun" in request.query or "dryRun" in options or request.verb == "deletecollection":
        return
    kind, stored = (request.info.api_version, request.info.kind), _decode(response, is_deleted=request.verb == "delete")
    # Search the raw bytes for "deletionTimestamp" first, because that usually avoids decoding the metadata.
    is_deleted = b"deletionTimestamp" in response and stored.deletion_timestamp is not None
    gone = not is_held(stored) if is_deleted else request.verb == "delete"
    if gone:  # the response is the last state of the object, or a Status
        uid = options.get("preconditions", {}).get("uid") or stored.uid
        on_write(kind, ObjectKey(request.namespace, request.name), None, uid=uid)
    else:
        on_write(kind, stored.key, stored)


def is_held(obj: Object) -> bool:
    """Return whether the server still keeps an object that is being deleted.

    When an update removes the last finalizer, the server deletes the object. The response looks as if the object still
    existed: it contains the object, with its previous resourceVersion. To recognize such a deletion, this function
    applies the same rules as ``ShouldDeleteDuringUpdate`` in the API server.
    """
    if (obj.api_version, obj.kind) == ("v1", "Namespace") and obj.get("spec", {}).get("finalizers"):
        return True
    return bool(obj.finalizers or obj["metadata"].get("deletionGracePeriodSeconds"))


class _ExpiringStream(WatchStream):
    """A watch that is closed after `seconds`, and then raises `Cancelled`."""

    def __init__(self, stream: WatchStream, seconds: float) -> None:
        self._stream = stream
        self._expired = False
        self._timer = threading.Timer(min(seconds, threading.TIMEOUT_MAX), self._expire)
        self._timer.daemon = True
        self._timer.start()

    def __next__(self) -> WatchEvent:
        stream = self._stream
        try:
            return next(stream)
        except Exception:  # the stream has ended, usually with StopIteration
            self.close()
            if self._expired:
                raise Cancelled("the reconcile has exceeded its timeout", timed_out=True) from None
            raise
        finally:
            self.unreadable, self.last_unreadable = stream.unreadable, stream.last_unreadable
            self.unreadable_keys = stream.unreadable_keys

    def close(self) -> None:
        self._timer.cancel()
        self._stream.close()

    def _expire(self) -> None:
        self._expired = True
        self._stream.close()
