"""`Context`, the second argument of a reconcile: its client, caches, children, deadline and log."""

from __future__ import annotations

import builtins
import inspect
import threading
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, TypeVar, overload

from informers import Client, KeyLike, Kind, KindNotFoundError, Lister, Object, kind_of
from informers.objects import Labels, as_key, from_object
from informers.record import EventRecorder
from informers.support import checked
from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.result import Child, Children
from pysedna.controller.errors import ControllerError
from pysedna.controller.loop.async_client import AsyncClient, on_thread
from pysedna.controller.loop.attempt import Attempt, Gate
from pysedna.controller.loop.caches import CacheMiss, get_live
from pysedna.controller.loop.runtime import Lifespan, Values, value_of
from pysedna.controller.loop.seen_secrets import SECRET
from workqueue import Clock
from workqueue.clock import validate_seconds

T = TypeVar("T")


@dataclass
class Reconciling:
    """What a context has in a reconcile of `Manager.reconciler`, besides the attempt."""

    children: ChildSet
    save_status: Callable[[], None]
    update_status: Callable[[Callable[[Any], None]], bool]
    coroutines: list[tuple[str, Coroutine[Any, Any, Any]]] = field(default_factory=list)

    def check_awaited(self) -> None:
        """Raise TypeError if the reconcile has not awaited a method. It would report children that do not exist."""
        unstarted = [
            (name, each) for name, each in self.coroutines if inspect.getcoroutinestate(each) == "CORO_CREATED"
        ]
        for _, coroutine in unstarted:
            coroutine.close()
        if unstarted:
            raise TypeError(f"context.{unstarted[0][0]} was not awaited, so it has done nothing")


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
    :param recorder: records events under the name of the controller; by default they are dropped
    :param lifespans: what `state` returns for each lifespan
    """

    @checked
    def __init__(
        self,
        client: Client,
        *,
        stop: threading.Event | None = None,
        clock: Clock | None = None,
        gate: Gate = lambda: None,
        deadline: float | None = None,
        recorder: EventRecorder | None = None,
        lifespans: Values | None = None,
    ) -> None:
        if deadline is not None:
            validate_seconds(deadline, "deadline")
        given = {"stop": stop, "clock": clock, "recorder": recorder, "lifespans": lifespans}
        options: dict[str, Any] = {name: value for name, value in given.items() if value is not None}
        self._bind(Attempt(client, gate=gate, deadline=deadline, **options))

    def _bind(self, attempt: Attempt, reconciling: Reconciling | None = None) -> None:
        self.stop = attempt.stop
        self.deadline = attempt.deadline
        self.priority = attempt.priority
        """The priority that the key had in the queue."""
        self.reconcile_id = attempt.reconcile_id
        """Unique for each reconcile."""
        self.log = attempt.log
        """A logger that adds controller, key and reconcile_id to each record."""
        self.recorder = attempt.recorder
        self.dry_run = attempt.dry_run
        """True in `pysedna diff`. Nothing that the client writes is stored then, so skip other side effects too."""
        self._attempt, self._reader, self._reconciling = attempt, attempt.reader, reconciling

    @property
    def client(self) -> Client:
        """The manager's client, restricted to this reconcile.

        Requests and watches end at the deadline. Once the reconcile may no longer act, they raise `Cancelled` or
        `NotLeading` and send nothing. The next reconcile of the key waits until the controller's caches show what this
        client wrote, except with `delete_collection` and `raw`. Closing it has no effect.
        """
        return self._attempt.client

    @cached_property
    def async_client(self) -> AsyncClient:
        """The same client for `async` reconciles."""
        return AsyncClient(self.client)

    def state(self, lifespan: Lifespan[T]) -> T:
        """Return the value of a lifespan, such as a pool of connections.

        :param lifespan: the function that was passed to `Manager.lifespan`
        :raises ControllerError: it was not
        """
        return value_of(self._attempt.lifespans, lifespan)

    @overload
    def get(self, kind: type[T], key: KeyLike) -> T | None: ...
    @overload
    def get(self, kind: tuple[str, str], key: KeyLike) -> Object | None: ...
    def get(self, kind: Kind, key: KeyLike) -> Any | None:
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
        :param selector: for labels, such as "app=web", or as a spec has it: ``{"matchLabels": {"app": "web"}}``
        """
        with suppress(CacheMiss):
            return [_decode(obj, kind) for obj in self._reader.list(kind_of(kind), namespace, selector)]
        return [*self.client.resource(kind).iterate(namespace=namespace, label_selector=selector)]

    @overload
    async def get_async(self, kind: type[T], key: KeyLike) -> T | None: ...
    @overload
    async def get_async(self, kind: tuple[str, str], key: KeyLike) -> Object | None: ...
    async def get_async(self, kind: Kind, key: KeyLike) -> Any | None:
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
        :param selector: for labels, such as "app=web", or as a spec has it: ``{"matchLabels": {"app": "web"}}``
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
        self._reader.note_read(kind_of(kind))
        if kind_of(kind) == SECRET:
            lister = lister.with_observer(lambda objects: self._reader.seen_secrets.add(SECRET, *objects))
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
        """Return the children of the object that is reconciled, from the cache, sorted by namespace and name.

        They include those that were restored from a backup or handed over. To keep one as it is, pass it to
        `apply_children`; it is then not created again if it has been deleted meanwhile. Changes to it are written.
        In ``finalize``, they do not include the children that ``--cascade=orphan`` keeps.

        Without ``adopt``, the children of an earlier operator are not cached. To find them, this call blocks for a list
        request in the first reconciles of an object, until a reconcile has written all desired children.

        :param kind: a model class or (api_version, kind), from the ``owns`` of `Manager.reconciler`
        :raises ValueError: the kind is not among them
        :raises ControllerError: the controller was not added with `Manager.reconciler`
        """
        return [_decode(child, kind) for child in self._require("children").children.current(kind_of(kind))]

    @checked
    def apply_children(self, *stages: Iterable[Child], prune: bool = True, check: bool = True) -> Children:
        """Name all children of the object that is reconciled: create or update them, and return them as stored.

        Each gets its owner and, by default, the owner's name and namespace. It is written with a forced server-side
        apply, unless it is up to date. If one is refused, the others are still written, except those that refer to it.
        When the reconcile has returned, the children that are not desired are deleted, as far as `Owns` allows.

        :param stages: each a list or generator of models or dicts, of kinds in the ``owns`` of `Manager.reconciler`.
            A stage is applied when all children of the one before are ready (`readiness`); this call does not wait
            for that. Within a stage, the library finds the order and writes independent children side by side
        :param prune: False if another call follows, for children that depend on the result of this one. Nothing is
            deleted unless that last call is reached
        :param check: with False, a failed write does not raise, but is listed in `Children.failed_writes`. It is sent
            again after 1 s, 2 s and so on up to a minute, or at once for a new spec. Other events do not shorten that
        :raises OwnershipConflict: an object of that name exists and does not belong to the owner
        :raises Cancelled: a stored child that was edited and passed back has changed since it was read
        :raises TemporaryError: an immutable field would change
        :raises ValueError: a child occurs twice, its kind or namespace is not watched, or its metadata has an unknown
            field; or all children have been named already
        :raises ControllerError: the controller was not added with `Manager.reconciler`
        """
        child_set = self._require("apply_children").children
        children = child_set.apply(stages, prune=prune)
        child_set.failures.are_handled = not check
        if check:
            child_set.escalate()
        return children

    @checked
    def apply_children_async(
        self, *stages: Iterable[Child], prune: bool = True, check: bool = True
    ) -> Coroutine[Any, Any, Children]:
        """Like `apply_children`, for `async` reconciles. If it is not awaited, the reconcile fails.

        :param stages: iterated on another thread
        :param prune: False if another call follows
        :param check: False returns the writes that fail instead of raising
        """
        return self._on_thread("apply_children_async", lambda: self.apply_children(*stages, prune=prune, check=check))

    def save_status(self) -> None:
        """Store what the reconcile has changed in the status so far, for example before a long step.

        :raises ControllerError: the controller was not added with `Manager.reconciler`
        """
        self._require("save_status").save_status()

    def save_status_async(self) -> Coroutine[Any, Any, None]:
        """Like `save_status`, for `async` reconciles. If it is not awaited, the reconcile fails."""
        return self._on_thread("save_status_async", self.save_status)

    @checked
    def update_status(self, update: Callable[[Any], None]) -> bool:
        """Change a status that cannot be merged with what others write, such as a state machine, and store it now.

        Returns whether it has written. Unlike other changes of the status, this one causes another reconcile. After a
        failure, it is skipped for as long as a refused child is (see ``check`` of `apply_children`). It blocks.

        :param update: sets the status of the copy of the object that it gets. After a conflict it is called again with
            the latest state, like the function of client-go's ``RetryOnConflict``
        :raises Cancelled: the object has been deleted, or has a new spec
        :raises ControllerError: the controller was not added with `Manager.reconciler`
        """
        return self._require("update_status").update_status(update)

    def remaining(self) -> float | None:
        """Return the seconds until the deadline, at least 0, or None if there is no deadline."""
        return self._attempt.remaining()

    def check(self) -> None:
        """Raise if the reconcile should end. Call it in long loops.

        :raises Cancelled: the manager is stopping, or the deadline has passed
        :raises NotLeading: the manager is no longer the leader
        """
        self._attempt.check()

    def _require(self, method: str) -> Reconciling:
        if self._reconciling is None:
            raise ControllerError(f"{method} needs manager.reconciler; in a test, use pysedna.testing.reconcile_once")
        return self._reconciling

    def _on_thread(self, method: str, function: Callable[[], T]) -> Coroutine[Any, Any, T]:
        coroutines = self._require(method).coroutines
        coroutine = on_thread(function)()
        coroutines.append((method, coroutine))
        return coroutine


class ReconcileContext(Context):
    """The context that a controller creates. Its attempt exists already, so there are no arguments to check."""

    def __init__(self, attempt: Attempt, reconciling: Reconciling | None = None) -> None:
        self._bind(attempt, reconciling)


def _decode(obj: Object | None, kind: Kind) -> Any:
    return from_object(obj, kind) if obj is not None and isinstance(kind, type) else obj
