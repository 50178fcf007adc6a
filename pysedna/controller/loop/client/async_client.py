"""`AsyncClient`: a client whose methods are coroutines. Each request runs on a thread."""

import inspect
import traceback
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor
from contextlib import suppress
from contextvars import ContextVar, copy_context
from functools import partial, wraps
from types import FrameType
from typing import Any, overload

from informers import Client, KeyLike, Kind, Object, Resource, Timeout

_WAIT_SECONDS = 2.0

awaiting_stack: ContextVar[list[tuple[FrameType, int]] | None] = ContextVar("awaiting_stack", default=None)
"""The stack of the coroutine that is waiting for this thread's request, as (frame, line number) pairs.

The stack is recorded only after a test tool has set this variable to a list.
"""
request_threads: ContextVar[Executor | None] = ContextVar("request_threads", default=None)
"""The manager's threads for the requests of the current coroutine, or None for the default pool of the event loop.

The default pool of a program's own loop is small, so requests in that pool would delay even the lookup of host names.
"""


class AsyncClient:
    """The client for `async` reconciles. Get it from `Context.async_client`.

    :param client: the synchronous client that sends the requests
    """

    def __init__(self, client: Client) -> None:
        self.logs = on_thread(client.logs)
        """Like `informers.Client.logs`, as a coroutine."""
        self.exec = on_thread(client.exec)
        """Like `informers.Client.exec`, as a coroutine."""
        self._client = client

    @overload
    def resource[ModelT](self, api_version: type[ModelT]) -> AsyncResource[ModelT]: ...
    @overload
    def resource(self, api_version: tuple[str, str]) -> AsyncResource: ...
    @overload
    def resource(self, api_version: str, kind: str) -> AsyncResource: ...
    def resource(self, api_version: Kind | str, kind: str | None = None) -> AsyncResource[Any]:
        """Like `informers.Client.resource`, but returns an `AsyncResource`.

        :param api_version: an API version such as "apps/v1", an (api_version, kind) pair, or a model class (see
            `informers.kind_of`). With a model class, the resource returns instances of that class instead of `Object`s
        :param kind: a kind such as "Deployment". Omit it if `api_version` is a pair or a class
        """
        return AsyncResource(self._client.resource(api_version, kind))  # type: ignore[arg-type]  # the same overloads


class AsyncResource[ModelT = Object]:
    """An `informers.Resource` whose methods are coroutines.

    `get`, `list`, `create`, `replace`, `patch`, `apply`, `delete` and `delete_collection` have the same parameters,
    results and errors as the methods of `informers.Resource`. Type checkers see the same signatures too.

    If a coroutine is cancelled, it ends without waiting for its request, so the server may still carry out a write. The
    next reconcile of the same key does not start until such a write request has returned.

    :param resource: the synchronous resource that sends the requests
    """

    def __init__(self, resource: Resource[ModelT]) -> None:
        self.get = on_thread(resource.get)
        self.list = on_thread(resource.list)
        self.create = on_thread(resource.create)
        self.replace = on_thread(resource.replace)
        self.patch = on_thread(resource.patch)
        self.apply = on_thread(resource.apply)
        self.delete = on_thread(resource.delete)
        self.delete_collection = on_thread(resource.delete_collection)
        self._wait_until = on_thread(resource.wait_until)

    async def wait_until(
        self, key: KeyLike, predicate: Callable[[ModelT | None], bool], timeout: float | None = None
    ) -> ModelT | None:
        """Wait until an object reaches a state, and return that state; see `informers.Resource.wait_until`.

        :param key: the object to watch
        :param predicate: called on another thread with each state of the object, or None while it does not exist
        :param timeout: in seconds; None means no limit
        :raises Timeout: the predicate did not hold in time
        """
        if timeout is not None:
            return await self._wait_until(key, predicate, timeout)
        # The wait runs on a thread, which keeps running if this coroutine is cancelled. The manager cannot stop until
        # that thread has ended. So split an unlimited wait into a series of short waits.
        while True:
            with suppress(Timeout):
                return await self._wait_until(key, predicate, _WAIT_SECONDS)


def on_thread[**P, T](function: Callable[P, T]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Return a coroutine function that calls `function` on a thread."""

    @wraps(function)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        import asyncio  # imported lazily, because few controllers need asyncio

        if awaiting_stack.get() is not None:
            awaiting_stack.set([*traceback.walk_stack(inspect.currentframe())])
        send = partial(function, *args, **kwargs)
        return await asyncio.get_running_loop().run_in_executor(request_threads.get(), copy_context().run, send)

    return call
