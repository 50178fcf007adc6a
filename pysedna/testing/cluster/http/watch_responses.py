"""Streams watch responses. Each watch has its own task, which reads new events from the store's history.

A write to a resource wakes the watches of that resource. A watch has no queue, only a position in the shared, bounded
history. If a client stops reading, only the task of that client's watch blocks. Such a client is disconnected after the
number of seconds given by the `stall` option.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from aiohttp import web

from informers import ApiError
from pysedna.testing.apiserver.representations import View, error_line
from pysedna.testing.apiserver.store import Event, Watch

_BATCH = 100


class Wakeup:
    """Wakes a watch when there may be new events, or when it must end."""

    def __init__(self) -> None:
        self.event = asyncio.Event()
        self.ended = False
        self.dropped = False
        self._alarm: asyncio.TimerHandle | None = None

    async def wait(self, until: float) -> None:
        """Wait until the watch is woken, or until the event loop's clock reaches `until`.

        Consecutive calls that pass the same `until` share one timer, because creating a timer for each call would take
        more time than the wake-up itself.
        """
        if self._alarm is None or self._alarm.when() != until:
            self.cancel_alarm()
            self._alarm = asyncio.get_running_loop().call_at(until, self.event.set)
        await self.event.wait()

    def cancel_alarm(self) -> None:
        if self._alarm is not None:
            self._alarm.cancel()


class Hub:
    """Tracks the open watches by resource. The class is not thread-safe, and is only used on the event loop."""

    def __init__(self) -> None:
        self._watchers: dict[str, set[Wakeup]] = {}

    def __len__(self) -> int:
        return sum(map(len, self._watchers.values()))

    @contextmanager
    def subscribe(self, resource: str) -> Iterator[Wakeup]:
        wakeup = Wakeup()
        self._watchers.setdefault(resource, set()).add(wakeup)
        try:
            yield wakeup
        finally:
            self._watchers[resource].discard(wakeup)
            wakeup.cancel_alarm()

    def on_commit(self, event: Event) -> None:
        """Wake the watches of the resource that changed. If a CRD was changed or deleted, end its kind's watches."""
        for wakeup in self._watchers.get(event.resource.qualified, ()):
            wakeup.event.set()
        if event.resource.kind == "CustomResourceDefinition" and _ends_definition(event):
            self.end(event.stored.key.name)

    def end(self, resource: str | None = None, *, drop: bool = False) -> None:
        """End the watches of a resource, or all watches. With `drop`, abort the connections instead of closing them."""
        for name, wakeups in self._watchers.items():
            if resource in (None, name):
                for wakeup in wakeups:
                    wakeup.ended, wakeup.dropped = True, drop
                    wakeup.event.set()


def _ends_definition(event: Event) -> bool:
    """Return whether an event reports that a CRD was deleted, or that its spec has changed."""
    old = event.previous
    return event.type == "DELETED" or (old is not None and old.object["spec"] != event.stored.object["spec"])


async def stream(
    request: web.BaseRequest,
    watch: Watch | ApiError,
    view: View,
    wakeup: Wakeup,
    *,
    timeout: float,
    bookmark_interval: float | None,
    stall: float,
) -> web.StreamResponse:
    """Stream events until the watch times out, is ended or fails. A failure is sent as the last event."""
    response = web.StreamResponse(headers={"Content-Type": "application/json", "Cache-Control": "no-cache, private"})
    response.enable_chunked_encoding()
    try:
        await response.prepare(request)
    except ConnectionError:  # the client has disconnected
        return response
    writer = _Writer(request, response, stall)
    if isinstance(watch, ApiError):
        await writer.send(error_line(watch.to_status()))
        return response
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout
    bookmark_at = loop.time() + bookmark_interval if bookmark_interval else deadline
    first = True
    while not wakeup.dropped:
        wakeup.event.clear()
        # The loop stops if `ended` is true. Read the flag before polling, so that the last poll includes every event
        # that happened before the watch was ended.
        ended = wakeup.ended
        try:
            items = watch.poll(_BATCH)
        except ApiError as error:
            await writer.send(error_line(error.to_status()))
            break
        lines = []
        for item in items:
            lines.append(view.line(item.type, item.stored, first=first))
            first = False
        if lines and not await writer.send(b"".join(lines)):
            break
        if len(items) >= _BATCH:
            continue
        if ended:
            break
        now = loop.time()
        if bookmark_interval and now >= min(bookmark_at, deadline):
            bookmark_at = now + bookmark_interval
            bookmark = watch.bookmark()
            if not await writer.send(view.line(bookmark.type, bookmark.stored, first=first)):
                break
        if now >= deadline:
            break
        await wakeup.wait(min(bookmark_at, deadline))
    if wakeup.dropped and request.transport is not None:
        request.transport.abort()
    return response


class _Writer:
    """Writes to one client, and disconnects the client if it stops reading."""

    def __init__(self, request: web.BaseRequest, response: web.StreamResponse, stall: float) -> None:
        self._request = request
        self._response = response
        self._stall = stall

    async def send(self, data: bytes) -> bool:
        """Send a part of the response. Return False if the client has disconnected, or was dropped for not reading."""
        transport = self._request.transport
        if transport is None:
            return False
        # A write never blocks while the transport's buffer has room, so such a write needs no timeout. Most clients
        # read too quickly for the buffer to fill up, so most events are sent without the cost of a timer.
        has_room = transport.get_write_buffer_size() + len(data) < transport.get_write_buffer_limits()[0]
        try:
            async with nullcontext() if has_room else asyncio.timeout(self._stall):
                await self._response.write(data)
        except TimeoutError:
            transport.abort()
            return False
        except ConnectionError:
            return False
        return True
