"""The HTTP server: aiohttp on an event loop in its own thread."""

import asyncio
import json
import logging
import threading
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any, TypeVar

import msgspec
from aiohttp import web

from informers.errors import ApiError, ForbiddenError, InternalError
from pysedna.listening import serving
from pysedna.localcluster.api.backend import Backend
from pysedna.localcluster.api.state_file import StateFile
from pysedna.localcluster.errors import NotRunningError, StartError
from pysedna.localcluster.http import discovery, openapi
from pysedna.localcluster.http.handlers import MAX_BODY, Handlers
from pysedna.localcluster.http.peers import PeerCheck, is_loopback
from pysedna.localcluster.http.pod_access import PodAccess
from pysedna.localcluster.http.watch_responses import Hub

logger = logging.getLogger(__name__)
T = TypeVar("T")
_GRACE = 0.5


class ApiServer:
    """An HTTP API server on top of a `Backend`.

    `first_version` is the first resource version of a new cluster. `pod_access`: for nodes that run processes; with it,
    other users of this machine are refused. The constructor opens the state file, and raises `StateFileError` if it
    cannot be used.
    """

    def __init__(
        self,
        *,
        host: str,
        port: int,
        state: str | Path | None,
        history_limit: int,
        bookmark_interval: float,
        stall: float,
        first_version: int = 1,
        pod_access: PodAccess | None = None,
    ) -> None:
        self._host = host
        self._port = port
        self._hub = Hub()
        self._state = StateFile(state, first_version=first_version) if state is not None else None
        self.backend = Backend(
            state=self._state,
            committed=self._hub.committed,
            history_limit=history_limit,
            first_version=first_version,
        )
        self._handlers = Handlers(
            self.backend, self._hub, bookmark_interval=bookmark_interval, stall=stall, pod_access=pod_access
        )
        self._check_peer = PeerCheck() if pod_access is not None else None
        self._loop = asyncio.new_event_loop()
        self._stop = asyncio.Event()
        self._started: Future[int] = Future()
        self._thread = threading.Thread(target=self._run, name="localcluster-server", daemon=True)

    @property
    def address(self) -> str:
        """`http://HOST:PORT`, available once the server has started."""
        host = f"[{self._host}]" if ":" in self._host else self._host
        return f"http://{host}:{self._started.result(timeout=0)}"

    @property
    def watchers(self) -> int:
        """The number of open watches."""
        return len(self._hub)

    def start(self) -> None:
        """Start the thread and block until the server listens. Raises `StartError`."""
        self._thread.start()
        self._started.result()

    def stop(self, timeout: float | None = None) -> bool:
        """End all requests, stop the thread and close the state file. False if this takes longer than `timeout`."""
        if self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._stop.set)
            self._thread.join(timeout)
        return not self._thread.is_alive()

    def call(self, function: Callable[[], T]) -> T:
        """Run `function` on the server's event loop, between requests, and return its result or raise its exception."""
        if not self._thread.is_alive():
            raise NotRunningError("the embedded cluster is not running")
        done: Future[T] = Future()

        def run() -> None:
            try:
                done.set_result(function())
            except BaseException as error:  # noqa: BLE001 - the caller's thread raises it
                done.set_exception(error)

        self._loop.call_soon_threadsafe(run)
        return done.result()

    def drop_watches(self) -> None:
        """Close the connections of all watches."""
        self.call(lambda: self._hub.end(drop=True))

    def _run(self) -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
                runner.run(self._serve())
        finally:
            if self._state is not None:
                self._state.close()

    async def _serve(self) -> None:
        application = web.Application(client_max_size=MAX_BODY)
        application.router.add_route("*", "/{path:.*}", self._handle)
        application.on_shutdown.append(self._end_watches)
        runner = web.AppRunner(application, access_log=None, shutdown_timeout=_GRACE, handler_cancellation=True)
        try:
            async with serving(runner, self._host, self._port) as port:
                self._started.set_result(port)
                await self._stop.wait()
        except OSError as error:
            problem = StartError(f"cannot listen on {self._host}:{self._port}: {error.strerror or error}")
            self._started.set_exception(problem)

    async def _end_watches(self, application: web.Application) -> None:
        self._hub.end()  # not earlier than the server stops listening, because the clients connect again at once

    async def _handle(self, request: web.Request) -> web.StreamResponse:
        warnings: list[str] = []
        response = await self._respond(request, warnings)
        for warning in dict.fromkeys(warnings):
            response.headers.add("Warning", f"299 - {json.dumps(warning, ensure_ascii=False)}")
        return response

    async def _respond(self, request: web.Request, warnings: list[str]) -> web.StreamResponse:
        try:
            self._check_origin(request)
            if self._check_peer is not None:
                self._check_peer(request)
            return await self._dispatch(request, warnings)
        except ApiError as error:
            return _failure(error)
        except web.HTTPRequestEntityTooLarge:
            return _failure(
                ApiError("the request body is larger than 3 MiB", status=413, reason="RequestEntityTooLarge")
            )
        except ConnectionError:
            raise
        except Exception as error:  # a bug in the server: the client gets a 500 with the reason
            logger.exception("request failed", extra={"method": request.method, "path": request.path})
            return _failure(InternalError(f"{type(error).__name__}: {error}"))

    async def _dispatch(self, request: web.Request, warnings: list[str]) -> web.StreamResponse:
        path = request.path
        if path in ("/healthz", "/livez", "/readyz"):
            return web.Response(text="ok")
        if request.method == "GET":
            host = self.address.removeprefix("http://")
            document = discovery.document(self.backend.kinds, path, host)
            if document is not None:
                return web.Response(body=msgspec.json.encode(document), content_type="application/json")
            if path == "/openapi/v2":
                body, content = openapi.v2(request.headers.get("Accept", ""))
                return web.Response(body=body, headers={"Content-Type": content})
        prefix, _, rest = path.strip("/").partition("/")
        group = rest.partition("/")[0]
        if prefix == "api" or (prefix == "apis" and any(kind.resource.group == group for kind in self.backend.kinds)):
            return await self._handlers.handle(request, warnings)
        return web.Response(text="404 page not found\n", status=404)

    def _check_origin(self, request: web.Request) -> None:
        """Refuse requests from web pages: these have an Origin header or, after DNS rebinding, a foreign Host."""
        if "Origin" in request.headers:
            raise ForbiddenError("requests with an Origin header are refused, because they come from web pages")
        host = request.url.host or ""
        if is_loopback(self._host) and not is_loopback(host):
            raise ForbiddenError(f"the Host header must name a loopback address, got {host!r}")


def _failure(error: ApiError) -> web.Response:
    headers = {}
    if error.retry_after is not None:
        headers["Retry-After"] = str(max(1, round(error.retry_after)))
    status: dict[str, Any] = error.to_status()
    return web.Response(
        body=msgspec.json.encode(status), status=error.status, content_type="application/json", headers=headers
    )
