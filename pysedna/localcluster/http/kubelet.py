"""The part of a kubelet's API to which a real API server forwards `kubectl logs` and `kubectl exec`."""

from __future__ import annotations

import asyncio
import ssl
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from pathlib import Path

from aiohttp import web

from informers import ApiError, Client, NotFoundError, ObjectKey, Resource
from informers.store import Json
from pysedna.listening import serving
from pysedna.localcluster.errors import StartError
from pysedna.localcluster.http.pod_access import PodAccess

_SUBRESOURCES = {"containerLogs": "log", "exec": "exec"}
_STREAMS = {"input": "stdin", "tty": "tty"}
"""The kubelet's names of the options of `exec`, and those of the API server."""
_GRACE_SECONDS = 0.5


@contextmanager
def serve_kubelet_api(
    addresses: Mapping[str, str], access: PodAccess, client: Client, certificate: Path, key: Path
) -> Iterator[Mapping[str, int]]:
    """Serve the API on a thread within the block, which gets the port of each node.

    :param addresses: the address to listen on, by node name.
    :param certificate: self-signed. Clients must present it too.
    :raises StartError: if an address is not available.
    """
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificate)
    tls.load_cert_chain(certificate, key)
    tls.verify_mode = ssl.CERT_REQUIRED
    handler = partial(_handle, access, client.resource("v1", "Pod"))
    started: Future[Mapping[str, int]] = Future()
    stop: Future[None] = Future()

    async def serve() -> None:
        async with AsyncExitStack() as stack:
            ports = {}
            for node, address in addresses.items():
                application = web.Application()
                application.router.add_route("*", "/{action}/{namespace}/{pod}/{container}", handler)
                runner = web.AppRunner(
                    application, access_log=None, shutdown_timeout=_GRACE_SECONDS, handler_cancellation=True
                )
                try:
                    ports[node] = await stack.enter_async_context(serving(runner, address, 0, tls=tls))
                except OSError as error:
                    started.set_exception(StartError(f"node {node} cannot listen on {address}: {error}"))
                    return
            started.set_result(ports)
            await asyncio.wrap_future(stop)

    thread = threading.Thread(target=asyncio.run, args=(serve(),), name="localcluster-kubelet", daemon=True)
    thread.start()
    try:
        yield started.result()
    finally:
        stop.set_result(None)
        thread.join()


async def _handle(access: PodAccess, pods: Resource, request: web.Request) -> web.StreamResponse:
    path = request.match_info
    subresource = _SUBRESOURCES.get(path["action"], "")
    streams = {option: "true" for name, option in _STREAMS.items() if request.query.get(name) == "1"}
    url = request.rel_url.update_query(container=path["container"], **streams)

    def read() -> Json:
        # Not from a cache, which may be behind a client that has just seen the container start.
        return pods.get(ObjectKey(path["namespace"], path["pod"])).to_dict()

    try:
        if not access.serves(read(), subresource):
            raise NotFoundError(f"process nodes support logs and exec of their own pods, got {request.path}")
        return await access.handle(request.clone(rel_url=url), subresource, read)
    except ApiError as error:
        return web.Response(status=error.status, text=error.to_status()["message"])
