"""The client of a run: limits each request to the time left, and sends none once the run may no longer act.

`BoundClient` blocks; `AsyncClient` is the same client for `async` reconciles and calls it on threads.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast

from informers import Object, ObjectKey, ObjectList, Timeout, WatchStream
from informers.key import as_key
from informers.kinds import as_kind
from pysedna.controller.errors import Cancelled

if TYPE_CHECKING:
    from informers import Client, Resource

T = TypeVar("T")

_WAIT_SECONDS = 2.0


class OnWrite(Protocol):
    """Called after each write, see `OwnWrites.record`."""

    def __call__(self, kind: tuple[str, str], target: ObjectKey, stored: Object | None, *, uid: str = "") -> None: ...


class Run(Protocol):
    """What the client needs of the `Context` of its run."""

    log: logging.Logger | logging.LoggerAdapter[Any]

    def remaining(self) -> float | None: ...
    def check_may_act(self) -> None: ...


class Writes:
    """The writes of one run that have been sent and not answered; a context manager around each of them."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._answered: threading.Event | None = None  # rarely needed, and slow to create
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
        """See `Context.close`."""
        with self._lock:
            self._closed = True
            if not self._sent:
                return
            self._answered = self._answered or threading.Event()
        self._answered.wait()


class BoundClient:
    """The manager's client, bound to one run: its requests are limited to the time that the run has left."""

    def __init__(self, client: Client, run: Run, writes: Writes, on_write: OnWrite | None) -> None:
        self._client = client
        self._run = run
        self._on_write = on_write
        self._writes = writes

    def resource(self, api_version: tuple[str, str] | str, kind: str | None = None) -> BoundResource:
        """Return the resource of that kind. Does no I/O."""
        api_version, kind = as_kind(api_version, kind)
        return self._bind(self._client.resource(api_version, kind), f"{api_version} {kind}")

    def resource_by_plural(self, api_version: str, plural: str) -> BoundResource:
        """Return the resource with that plural name. Does no I/O."""
        return self._bind(self._client.resource_by_plural(api_version, plural), f"{api_version} {plural}")

    def _bind(self, resource: Resource, name: str) -> BoundResource:
        return BoundResource(resource, name, self._run, self._writes, self._on_write)


class BoundResource:
    """An `informers.Resource`, bound to one run.

    The methods take the arguments of `informers.Resource`; `timeout` is limited to the time that the run has left. They
    raise `Cancelled` or `NotLeading` without sending anything if the run may no longer act.
    """

    def __init__(self, resource: Resource, name: str, run: Run, writes: Writes, on_write: OnWrite | None) -> None:
        self._resource = resource
        self._name = name
        self._run = run
        self._writes = writes
        self._on_write = on_write

    def check_may_act(self) -> None:
        """Raise `Cancelled` or `NotLeading` if the run may no longer send requests."""
        self._run.check_may_act()

    def _call(self, verb: str, *arguments: Any, **options: Any) -> Any:
        self._run.check_may_act()
        left = self._run.remaining()
        if left is not None:
            asked = options.get("timeout")
            options["timeout"] = left if asked is None else min(asked, left)
        if self._run.log.isEnabledFor(logging.DEBUG):
            target = _target(arguments[0]) if arguments else options.get("namespace") or ""
            subresource = f"/{options['subresource']}" if options.get("subresource") else ""
            self._run.log.debug("%s %s%s %s", verb, self._name, subresource, target)
        return getattr(self._resource, verb)(*arguments, **options)

    def _write(self, verb: str, *arguments: Any, **options: Any) -> Any:
        with self._writes:
            stored: Object | None = self._call(verb, *arguments, **options)
            if self._on_write is not None and not options.get("dry_run"):
                info = self._resource.info()
                kind = (info.api_version, info.kind)
                if verb != "delete":
                    assert stored is not None
                    self._on_write(kind, stored.key, stored)
                else:
                    uid = options.get("uid") or (stored.uid if stored is not None else "")
                    exists = stored is not None and stored.deletion_timestamp is not None
                    self._on_write(kind, as_key(arguments[0]), stored if exists else None, uid=uid)
            return stored

    def get(self, key: ObjectKey | str, **options: Any) -> Object:
        return cast(Object, self._call("get", key, **options))

    def list(self, **options: Any) -> ObjectList:
        return cast(ObjectList, self._call("list", **options))

    def iterate(self, **options: Any) -> Iterator[Object]:
        return cast(Iterator[Object], self._call("iterate", **options))

    def watch(self, **options: Any) -> WatchStream:
        return cast(WatchStream, self._call("watch", **options))

    def create(self, obj: Any, **options: Any) -> Object:
        return cast(Object, self._write("create", obj, **options))

    def replace(self, obj: Any, **options: Any) -> Object:
        return cast(Object, self._write("replace", obj, **options))

    def patch(self, key: ObjectKey | str, patch: Any, **options: Any) -> Object:
        return cast(Object, self._write("patch", key, patch, **options))

    def apply(self, obj: Any, **options: Any) -> Object:
        return cast(Object, self._write("apply", obj, **options))

    def delete(self, key: ObjectKey | str, **options: Any) -> Object | None:
        return cast(Object | None, self._write("delete", key, **options))

    def delete_collection(self, **options: Any) -> None:
        with self._writes:
            self._call("delete_collection", **options)

    def wait_until(
        self, key: ObjectKey | str, predicate: Callable[[Object | None], bool], **options: Any
    ) -> Object | None:
        return cast(Object | None, self._call("wait_until", key, predicate, **options))


class AsyncClient:
    """The client of a run, for `async` reconciles: the same requests under the same rules, but they are awaited."""

    def __init__(self, client: BoundClient) -> None:
        self._client = client

    def resource(self, api_version: tuple[str, str] | str, kind: str | None = None) -> AsyncResource:
        """Return the resource of that kind. Does no I/O."""
        return AsyncResource(self._client.resource(api_version, kind))

    def resource_by_plural(self, api_version: str, plural: str) -> AsyncResource:
        """Return the resource with that plural name. Does no I/O."""
        return AsyncResource(self._client.resource_by_plural(api_version, plural))


class AsyncResource:
    """A `BoundResource` whose methods are coroutines. Each request runs on a thread of the controller.

    When the run is cancelled, it does not wait for its request. A write may still be applied then, and the next run for
    the same key waits for it.
    """

    def __init__(self, resource: BoundResource) -> None:
        self._resource = resource

    async def _on_thread(self, call: Callable[..., T], *arguments: Any, **options: Any) -> T:
        import asyncio  # here, because few controllers need it

        self._resource.check_may_act()
        return await asyncio.to_thread(call, *arguments, **options)

    async def get(self, key: ObjectKey | str, **options: Any) -> Object:
        return await self._on_thread(self._resource.get, key, **options)

    async def list(self, **options: Any) -> ObjectList:
        return await self._on_thread(self._resource.list, **options)

    async def create(self, obj: Any, **options: Any) -> Object:
        return await self._on_thread(self._resource.create, obj, **options)

    async def replace(self, obj: Any, **options: Any) -> Object:
        return await self._on_thread(self._resource.replace, obj, **options)

    async def patch(self, key: ObjectKey | str, patch: Any, **options: Any) -> Object:
        return await self._on_thread(self._resource.patch, key, patch, **options)

    async def apply(self, obj: Any, **options: Any) -> Object:
        return await self._on_thread(self._resource.apply, obj, **options)

    async def delete(self, key: ObjectKey | str, **options: Any) -> Object | None:
        return await self._on_thread(self._resource.delete, key, **options)

    async def delete_collection(self, **options: Any) -> None:
        await self._on_thread(self._resource.delete_collection, **options)

    async def wait_until(
        self, key: ObjectKey | str, predicate: Callable[[Object | None], bool], *, timeout: float | None = None
    ) -> Object | None:
        if timeout is not None:
            return await self._on_thread(self._resource.wait_until, key, predicate, timeout=timeout)
        while True:  # in short waits, because the manager stops only when the thread of a cancelled run has ended
            with suppress(Timeout):
                return await self._on_thread(self._resource.wait_until, key, predicate, timeout=_WAIT_SECONDS)


def _target(argument: ObjectKey | str | Mapping[str, Any]) -> str:
    """Return the key of the object that a call is for, from its first argument: a key or an object."""
    if not isinstance(argument, Mapping):
        return str(argument)
    metadata = argument.get("metadata") or {}
    return str(ObjectKey(metadata.get("namespace") or "", metadata.get("name") or metadata.get("generateName") or ""))
