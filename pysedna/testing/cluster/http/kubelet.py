"""Serves the kubelet endpoints for logs and exec. A real API server forwards kubectl's requests to these endpoints."""

import re
import ssl
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from aiohttp import web

from informers import ApiError, Client, InvalidNameError, Json, NotFoundError, ObjectKey, Resource
from informers.kinds import POD
from pysedna.serving.connections import Limits
from pysedna.serving.http import HttpServer, activate, text_error
from pysedna.testing.cluster.errors import StartError
from pysedna.testing.cluster.http.pod_access import PodAccess

_SUBRESOURCES = {"containerLogs": "log", "exec": "exec"}
_STREAMS = {"input": "stdin", "output": "stdout", "error": "stderr", "tty": "tty"}
"""Maps the kubelet's names for the `exec` options to the names that the API server uses."""
_GRACE_SECONDS = 0.5
_LIMITS = Limits(connections=256, buffered_bytes=16 << 20)
_PATH = re.compile(r"/(?P<action>[^/]+)/(?P<namespace>[^/]+)/(?P<pod>[^/]+)/(?P<container>[^/]+)")


@contextmanager
def serve_kubelet_api(
    addresses: Mapping[str, str], access: PodAccess, client: Client, certificate: Path, key: Path
) -> Iterator[Mapping[str, int]]:
    """Serve the kubelet API inside the block, with one thread per node. Yield the port of each node by node name.

    :param addresses: the address to listen on, by node name.
    :param certificate: a self-signed server certificate. Clients must present the same certificate.
    :raises StartError: if an address is not available.
    """
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificate)
    tls.load_cert_chain(certificate, key)
    tls.verify_mode = ssl.CERT_REQUIRED
    handler = partial(_handle, access, client.resource(POD))
    with ExitStack() as stack:
        ports = {}
        for node, address in addresses.items():
            server = HttpServer("localcluster-kubelet", handler, _LIMITS, tls=lambda: tls, cancel_active=True)
            try:
                server.start(address, 0)
            except OSError as error:
                raise StartError(f"node {node} cannot listen on {address}: {error}") from error
            stack.callback(server.stop, _GRACE_SECONDS)
            ports[node] = server.port
        yield ports


async def _handle(access: PodAccess, pods: Resource, request: web.BaseRequest, body: bytes) -> web.StreamResponse:
    path = _PATH.fullmatch(request.path)
    if path is None:
        return text_error(404, "404 page not found")
    activate()
    subresource = _SUBRESOURCES.get(path["action"], "")
    streams = {option: "true" for name, option in _STREAMS.items() if request.query.get(name) == "1"}
    url = request.rel_url.update_query(container=path["container"], **streams)

    def read() -> Json:
        # Read the pod from the API server instead of from a cache. The client may have just seen the container start,
        # while a cache could still show the container as waiting.
        return pods.get(ObjectKey(path["namespace"], path["pod"])).to_dict()

    try:
        if not access.serves(read(), subresource):
            raise NotFoundError(f"process nodes support logs and exec of their own pods, got {request.path}")
        return await access.handle(request.clone(rel_url=url), subresource, read)
    except ApiError as error:
        return web.Response(status=error.status, text=error.to_status()["message"])
    except InvalidNameError as error:
        return web.Response(status=404, text=str(error))
