"""`Context`, the second argument of a reconcile: its client, caches, deadline, priority and log for one reconcile.

The context's client limits each request to the time left and refuses to send any once the reconcile may no longer act:
after its deadline, or when the manager no longer leads.
"""

from __future__ import annotations

import builtins
import copy
import logging
import threading
from collections.abc import Callable, Iterable, MutableMapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Any, TypeVar, overload

from informers import KindNotFoundError, LabelSelector, Lister, Object, ObjectKey
from informers.key import as_key
from informers.objects.models import Kind, from_object, kind_of
from pysedna.controller.errors import Cancelled, ControllerError
from pysedna.controller.events.recorder import EventRecorder
from pysedna.controller.operator.children import Child, Children, ChildSet
from pysedna.controller.reconcile.async_client import AsyncClient, on_thread
from pysedna.controller.reconcile.caches import Cache, CachedReader, CacheMiss, get_live
from pysedna.controller.reconcile.guarded_backend import GuardedBackend, OnWrite, WritesInFlight
from pysedna.controller.reconcile.seen_secrets import SECRET
from workqueue import Clock, MonotonicClock

if TYPE_CHECKING:
    from informers import Client

T = TypeVar("T")
Labels = LabelSelector | str | None
Gate = Callable[[], None]


class ReconcileLog(logging.LoggerAdapter[logging.Logger]):
    """The log of one reconcile: adds the controller and the key to each message, and to the record as attributes."""

    def __init__(self, logger: logging.Logger, controller: str, key: ObjectKey, reconcile_id: str) -> None:
        super().__init__(logger, {"controller": controller, "key": str(key), "reconcile_id": reconcile_id})
        self._controller, self._key = controller, key

    def process(self, msg: Any, kwargs: MutableMapping[str, Any]) -> tuple[str, MutableMapping[str, Any]]:
        """See `logging.LoggerAdapter`."""
        prefix = f"{self._controller} {self._key}: ".replace("%", "%%")
        return super().process(f"{prefix}{msg}", kwargs)


class Context:
    """The second argument of a reconcile. Use it only during that call, and in threads that it starts and joins.

    The controller creates it. To call a reconcile in a test, create one from a client:

    >>> from pysedna.testing import FakeClient
    >>> client = FakeClient()
    >>> context = Context(client)
    >>> _ = context.client.resource("v1", "Secret").create({"metadata": {"name": "a", "namespace": "default"}})
    >>> [action.verb for action in client.writes]
    ['create']

    :param client: sends the requests of `Context.client`
    :param stop: set when the manager begins to stop
    :param clock: the clock of `deadline`; monotonic time by default
    :param gate: called before each request; raises `NotLeading` or `Cancelled` to forbid it
    :param deadline: when the reconcile times out, in seconds on `clock`; None means never
    :param priority: the priority that the key had in the queue
    :param reconcile_id: unique for each reconcile
    :param log: the controller's logger adds controller, key and reconcile_id to each record
    :param recorder: records events under the name of the controller; by default they are dropped
    :param on_write: called after each write of a single object
    :param caches: those of the controller; without them, all reads go to the server
    """

    def __init__(
        self,
        client: Client,
        *,
        stop: threading.Event | None = None,
        clock: Clock | None = None,
        gate: Gate = lambda: None,
        deadline: float | None = None,
        priority: int = 0,
        reconcile_id: str = "",
        log: logging.Logger | logging.LoggerAdapter[Any] | None = None,
        recorder: EventRecorder | None = None,
        on_write: OnWrite | None = None,
        caches: Sequence[Cache] = (),
    ) -> None:
        self.stop = stop if stop is not None else threading.Event()
        self.deadline = deadline
        self.priority = priority
        self.reconcile_id = reconcile_id
        self.log = log if log is not None else logging.getLogger(__name__)
        self.recorder = recorder if recorder is not None else EventRecorder("", lambda event: None)
        self._clock = clock if clock is not None else MonotonicClock()
        self._gate = gate
        self.child_set: ChildSet | None = None
        self._client = client
        self._on_write = on_write
        self._writes = WritesInFlight()
        self._reader = CachedReader(caches, client)
        self.seen_secrets = self._reader.seen_secrets

    # Created on first use: many reconciles need no client, and it forms a reference cycle with the context.
    @cached_property
    def client(self) -> Client:
        """The manager's client, restricted to this reconcile.

        Requests and watches end at the deadline. Once the reconcile may no longer act, they raise `Cancelled` or
        `NotLeading` and send nothing. The next reconcile of the key waits until the controller's caches show what this
        client wrote, except with `delete_collection` and `raw`. Closing it has no effect.
        """
        return self._client.wrap(
            lambda backend: GuardedBackend(backend, self, self._writes, self._on_write, self._reader)
        )

    @cached_property
    def async_client(self) -> AsyncClient:
        """The same client for `async` reconciles."""
        return AsyncClient(self.client)

    @overload
    def get(self, kind: type[T], key: ObjectKey | str) -> T | None: ...
    @overload
    def get(self, kind: tuple[str, str], key: ObjectKey | str) -> Object | None: ...
    def get(self, kind: Kind, key: ObjectKey | str) -> Any | None:
        """Return an object, or None if it does not exist.

        A cache of the controller answers if it can, and may lag behind the server. Otherwise the server is asked: if
        the kind is not watched or only its metadata, if a selector may hide the object, or if this reconcile has
        written it. To ask the server in any case, use `client`.

        :param kind: a model class, or (api_version, kind)
        :param key: an `ObjectKey`, "namespace/name", or "name" for a cluster-scoped kind
        """
        with suppress(CacheMiss):
            return _decode(self._reader.get(kind_of(kind), as_key(key)), kind)
        return _decode(get_live(self.client.resource(kind_of(kind)), as_key(key)), kind)

    @overload
    def list(self, kind: type[T], *, namespace: str | None = None, selector: Labels = None) -> Sequence[T]: ...
    @overload
    def list(
        self, kind: tuple[str, str], *, namespace: str | None = None, selector: Labels = None
    ) -> Sequence[Object]: ...
    def list(self, kind: Kind, *, namespace: str | None = None, selector: Labels = None) -> Sequence[Any]:
        """Return all objects that match: from a cache of the controller that has them all, or else from the server.

        :param kind: a model class, or (api_version, kind)
        :param namespace: None means the whole cluster
        :param selector: for labels, such as "app=web"
        """
        with suppress(CacheMiss):
            return [_decode(obj, kind) for obj in self._reader.list(kind_of(kind), namespace, selector)]
        return [*self.client.resource(kind).iterate(namespace=namespace, label_selector=selector)]

    @overload
    async def get_async(self, kind: type[T], key: ObjectKey | str) -> T | None: ...
    @overload
    async def get_async(self, kind: tuple[str, str], key: ObjectKey | str) -> Object | None: ...
    async def get_async(self, kind: Kind, key: ObjectKey | str) -> Any | None:
        """Like `get`, but a request does not block the event loop.

        :param kind: a model class, or (api_version, kind)
        :param key: an `ObjectKey`, "namespace/name", or "name" for a cluster-scoped kind
        """
        with suppress(CacheMiss):
            return _decode(self._reader.get(kind_of(kind), as_key(key)), kind)
        return await on_thread(lambda: self.get(kind, key))()

    @overload
    async def list_async(
        self, kind: type[T], *, namespace: str | None = None, selector: Labels = None
    ) -> Sequence[T]: ...
    @overload
    async def list_async(
        self, kind: tuple[str, str], *, namespace: str | None = None, selector: Labels = None
    ) -> Sequence[Object]: ...
    async def list_async(self, kind: Kind, *, namespace: str | None = None, selector: Labels = None) -> Sequence[Any]:
        """Like `list`, but on a thread, so that neither a request nor decoding many objects blocks the event loop.

        :param kind: a model class, or (api_version, kind)
        :param namespace: None means the whole cluster
        :param selector: for labels, such as "app=web"
        """
        return await on_thread(lambda: self.list(kind, namespace=namespace, selector=selector))()

    @overload
    def lister(self, kind: type[T]) -> Lister[T]: ...
    @overload
    def lister(self, kind: tuple[str, str]) -> Lister[Object]: ...
    def lister(self, kind: Kind) -> Lister[Any]:
        """Return the controller's cache of a kind. It never asks the server, so an object that it lacks may exist.

        If the kind is watched twice, the first of these counts: the controller's own kind, ``owns``, ``watches``.

        :param kind: a model class, or (api_version, kind)
        :raises LookupError: the controller does not watch the kind
        """
        lister = self._reader.cache(kind_of(kind)).informer.lister
        if kind_of(kind) == SECRET:
            lister = lister.with_observer(lambda objects: self.seen_secrets.add(SECRET, *objects))
        return lister.typed(kind) if isinstance(kind, type) else lister

    def serves(self, kind: Kind) -> bool:
        """Whether the server serves a kind. Sends no request for one that the controller watches as optional.

        :param kind: a model class, or (api_version, kind)
        """
        with suppress(LookupError):
            if (cache := self._reader.cache(kind_of(kind))).options.optional:
                return not cache.is_absent()
        try:
            self.client.resource(kind).info()
        except KindNotFoundError:
            return False
        return True

    @overload
    def children(self, kind: type[T]) -> builtins.list[T]: ...
    @overload
    def children(self, kind: tuple[str, str]) -> builtins.list[Object]: ...
    def children(self, kind: Kind) -> builtins.list[Any]:
        """Return the cached children of the object that is reconciled, sorted by namespace and name.

        To keep one, pass it to `apply_children`. With ``Owns(..., update=False)`` it is then not created again if it
        has been deleted in the meantime.

        :param kind: a model class or (api_version, kind), from the ``owns`` of `Manager.reconciler`
        :raises ValueError: the kind is not among them
        :raises ControllerError: the controller was not added with `Manager.reconciler`
        """
        return [_decode(child, kind) for child in self._child_set("children").current(kind_of(kind))]

    def apply_children(self, children: Iterable[Child]) -> Children:
        """Create or update the children of the object that is reconciled, and return them as stored.

        Each gets its owner and, by default, the owner's name and namespace. It is written with a forced server-side
        apply, unless it is up to date. If one fails, the next ones of the same kind are still tried, but no others.

        It may be called more than once. When the reconcile has returned and all calls have succeeded, the children that
        none of them named are deleted. A reconcile that does not call it deletes nothing.

        :param children: models or dicts, of kinds in the ``owns`` of `Manager.reconciler`; they are not modified
        :raises OwnershipConflict: an object of that name exists and does not belong to the owner
        :raises TemporaryError: an immutable field would change
        :raises ValueError: a child is named twice, or its kind or namespace is not watched
        :raises ControllerError: the controller was not added with `Manager.reconciler`
        """
        return self._child_set("apply_children").apply(children)

    async def apply_children_async(self, children: Iterable[Child]) -> Children:
        """Like `apply_children`, for `async` reconciles.

        :param children: iterated on another thread
        """
        return await on_thread(self.apply_children)(children)

    def client_for(self, seconds: float) -> Client:
        """Return `client` with some time left even after the deadline, to report that the reconcile has timed out.

        :param seconds: the least time from now until its requests are refused
        """
        if self.deadline is None:
            return self.client
        extended = copy.copy(self)
        extended.deadline = max(self.deadline, self._clock.now() + seconds)
        vars(extended).pop("client", None)
        return extended.client

    def close(self) -> None:
        """Refuse further writes, and block until those under way have returned. Called after the reconcile.

        A cancelled coroutine may leave a write behind on a thread. The next reconcile of the key must not overtake it.
        """
        self._writes.close()

    def remaining(self) -> float | None:
        """Return the seconds until the deadline, at least 0, or None if there is no deadline."""
        return None if self.deadline is None else max(0.0, self.deadline - self._clock.now())

    def check(self) -> None:
        """Raise if the reconcile should end. Call it in long loops.

        :raises Cancelled: the manager is stopping, or the deadline has passed
        :raises NotLeading: the manager is no longer the leader
        """
        if self.stop.is_set():
            raise Cancelled("the manager is stopping")
        self.check_may_act()

    def check_may_act(self) -> None:
        """Like `check`, but ignore that the manager is stopping, since a reconcile may finish what it began.

        The context's client calls this before each request.

        :raises Cancelled: the deadline has passed, or the manager no longer waits for this reconcile
        :raises NotLeading: the manager is no longer the leader
        """
        if self.remaining() == 0.0:
            raise Cancelled("the reconcile has exceeded its timeout", timed_out=True)
        self._gate()

    def _child_set(self, method: str) -> ChildSet:
        if self.child_set is None:
            raise ControllerError(f"{method} needs manager.reconciler; in a test, use pysedna.testing.reconcile_once")
        return self.child_set


def _decode(obj: Object | None, kind: Kind) -> Any:
    return from_object(obj, kind) if obj is not None and isinstance(kind, type) else obj
