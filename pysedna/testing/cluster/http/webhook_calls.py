"""Sends review requests, such as an AdmissionReview, to webhooks over HTTPS."""

import base64
import os
import ssl
from functools import lru_cache

import aiohttp

from informers import Json, LabelSelector, Object, ObjectKey
from pysedna.admission.certificate import client_context
from pysedna.serving.addresses import is_loopback
from pysedna.testing.apiserver.registry.admission.responses import CallError
from pysedna.testing.apiserver.registry.kinds import built_in
from pysedna.testing.apiserver.store import Store
from pysedna.testing.cluster.processes.services import targets

_HOST = "127.0.0.1"
_MESSAGES = {
    400: "the server rejected our request for an unknown reason",
    404: "the server could not find the requested resource",
}


class Caller:
    """Calls webhooks. The class is only used on the server's event loop.

    A webhook with a URL is called at that URL. A webhook behind a Service is called at an address on this machine.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._context = lru_cache(maxsize=64)(client_context)

    async def call(self, webhook: Json, body: bytes) -> bytes:
        """Return the body of the webhook's response. Raises CallError."""
        client, query = webhook["clientConfig"], f"?timeout={webhook['timeoutSeconds']}s"
        url, service = client.get("url", ""), client.get("service")
        host, path = None, ""
        if service:
            host, path = f"{service['name']}.{service['namespace']}.svc", f"/{service.get('path', '').lstrip('/')}"
            url = f"https://{host}:{service['port']}{path}"
        try:
            context = self._context(base64.b64decode(client.get("caBundle") or ""))
        except (ssl.SSLError, ValueError) as error:
            raise CallError(f"could not get REST client: unable to load root certificates: {error}") from error
        try:
            target = f"https://{endpoint(self._store, service)}{path}" if service else url
            status, text = await _post(target + query, body, webhook["timeoutSeconds"], host, context)
        except (CallError, TimeoutError, OSError, aiohttp.ClientError) as error:
            raise CallError(f'failed to call webhook: Post "{url}{query}": {_reason(error)}') from error
        if not 200 <= status <= 206:  # as in Kubernetes
            body_text = text.decode(errors="replace").strip()
            unknown = f'an error on the server ("{body_text}") has prevented the request from succeeding'
            raise CallError(f"failed to call webhook: {_MESSAGES.get(status, unknown)}")
        return text


async def _post(url: str, body: bytes, seconds: int, host: str | None, context: ssl.SSLContext) -> tuple[int, bytes]:
    """Send a request, and return the status and the body of the response.

    :param host: the name to expect in the server's certificate, if it differs from the host in the URL.
    """
    headers = {"Content-Type": "application/json", **({"Host": host} if host else {})}
    # Use a new session for each call. A pooled connection would be dead if the webhook had restarted in the meantime.
    async with (
        aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=seconds), headers=headers) as session,
        session.post(url, data=body, ssl=context, server_hostname=host, allow_redirects=False) as response,
    ):
        return response.status, await response.read()


def endpoint(store: Store, reference: Json) -> str:
    """Return the host and port on this machine at which a Service can be reached. Raises CallError.

    If the Service has a ready pod that runs as a real process, the result is the address of that pod. Otherwise, the
    result is the Service's target port at 127.0.0.1. A named target port is resolved through the container ports of the
    pods that the Service selects.
    """
    name, namespace, port = reference["name"], reference["namespace"], reference["port"]
    service = store.find(built_in("Service").resource, ObjectKey(namespace, name))
    if service is None:
        raise CallError(f'service "{name}" not found')
    spec = service.object["spec"]
    target = next((declared["targetPort"] for declared in spec.get("ports") or () if declared["port"] == port), None)
    if target is None:
        raise CallError(f'no service port {port} found for service "{name}"')
    pods = store.list(built_in("Pod").resource, namespace=namespace).items
    behind = targets(Object.from_dict(service.object), [Object.from_dict(pod.object) for pod in pods])
    for host, number in behind.get((spec.get("clusterIP", ""), port), ()):
        if is_loopback(host):  # skip pods on simulated nodes, whose addresses are not loopback addresses
            return f"{host}:{number}"
    if isinstance(target, int):
        return f"{_HOST}:{target}"
    selector = LabelSelector.from_dict({"matchLabels": spec["selector"]} if spec.get("selector") else None)
    for pod in pods:
        if selector.matches(pod.object["metadata"].get("labels")):
            for container in pod.object["spec"]["containers"]:
                for declared in container.get("ports") or ():
                    if declared.get("name") == target:
                        return f"{_HOST}:{declared['containerPort']}"
    raise CallError(f'no endpoints available for service "{name}"')


def _reason(error: BaseException) -> str:
    """Describe a connection error in roughly the words that Go's HTTP client would use."""
    match error:
        case TimeoutError():
            return "context deadline exceeded"
        case aiohttp.ClientConnectorCertificateError():
            return f"tls: failed to verify certificate: x509: {error.certificate_error}"
        case aiohttp.ClientConnectorError():
            reason = os.strerror(error.os_error.errno) if error.os_error.errno else str(error.os_error)
            return f"dial tcp {error.host}:{error.port}: connect: {reason.lower()}"
        case aiohttp.ServerDisconnectedError():
            return "EOF"
    return str(error) or type(error).__name__
