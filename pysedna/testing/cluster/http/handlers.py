"""Passes HTTP requests to the endpoints of the API server, and streams watches, logs and exec sessions."""

from aiohttp import web

from informers import ApiError, Json
from pysedna.testing.apiserver.endpoints import ApiRequest, Endpoints
from pysedna.testing.apiserver.registry.backend import Registry
from pysedna.testing.apiserver.store import Watch
from pysedna.testing.cluster.http.pod_access import PodAccess, answer_without_process
from pysedna.testing.cluster.http.watch_responses import Hub, stream
from pysedna.testing.cluster.http.webhook_calls import Caller

_WATCH_SECONDS = 1800.0


class Handlers:
    """Handles the HTTP requests for the objects that the registry `backend` stores.

    :param bookmark_interval: the number of seconds between the BOOKMARK events of a watch.
    :param stall: the number of seconds after which a client that has stopped reading its watch is disconnected.
    """

    def __init__(
        self,
        backend: Registry,
        hub: Hub,
        *,
        bookmark_interval: float = 10.0,
        stall: float = 30.0,
        pod_access: PodAccess | None = None,
    ) -> None:
        self._backend = backend
        self._endpoints = Endpoints(backend, Caller(backend.store).call)
        self._hub = hub
        self._bookmark_interval = bookmark_interval
        self._stall = stall
        self._pod_access = pod_access

    async def handle(self, request: web.BaseRequest, body: bytes, warnings: list[str]) -> web.StreamResponse:
        """Handle a request below /api or /apis, and add warnings for the client to `warnings`. Raises `ApiError`."""
        target = self._endpoints.target(request.path)
        accept, agent = request.headers.get("Accept", ""), request.headers.get("User-Agent", "")
        api_request = ApiRequest(request.method, target, request.query, body, request.content_type, accept, agent)
        if api_request.is_watch:
            return await self._watch(request, api_request)
        if target.kind.resource.qualified == "pods" and target.subresource in ("exec", "log"):

            def read() -> Json:
                return self._backend.store.get(target.kind.resource, target.key).object

            if self._pod_access and self._pod_access.serves(read(), target.subresource):
                return await self._pod_access.handle(request, target.subresource, read)
            return answer_without_process(read(), target.subresource, request.query.get("container", ""))
        response = await self._endpoints.handle(api_request, warnings)
        return web.Response(body=response.body, status=response.status, content_type="application/json")

    async def _watch(self, request: web.BaseRequest, api_request: ApiRequest) -> web.StreamResponse:
        watch: Watch | ApiError
        with self._hub.subscribe(api_request.target.kind.resource.qualified) as wakeup:
            try:
                watch = self._endpoints.watch(api_request)
            except ApiError as error:
                if error.status != 504:
                    raise
                watch = error  # the requested resource version is too new; report this as an event in the watch stream
            return await stream(
                request,
                watch,
                api_request.view(),
                wakeup,
                timeout=api_request.timeout() or _WATCH_SECONDS,
                bookmark_interval=self._bookmark_interval if api_request.allows_bookmarks else None,
                stall=self._stall,
            )
