"""`ApiClientSource`: takes the client configuration from the official client (the package `kubernetes`)."""

from __future__ import annotations

import copy
import threading
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from informers.errors import InformersError
from informers.transport.config import Endpoint, header, make_endpoint, read_file
from informers.transport.dialer import SOCKET_OPTIONS, Server
from informers.transport.proxy import Proxy, is_exempt
from informers.transport.tls import Certificates
from informers.transport.urgency import is_urgent
from informers.transport.urls import split_url
from workqueue.fork import after_fork

if TYPE_CHECKING:
    from kubernetes.client import ApiClient


class ApiClientSource:
    """Loads the configuration of an official `ApiClient`, but does not share that client's connection pool.

    A reload reads only the certificate files again, because we do not know where the other settings came from. The
    token is refreshed by the refresh hook in ``api_client.configuration``.
    """

    def __init__(self, api_client: ApiClient) -> None:
        self._headers = {name: header(str(value)) for name, value in api_client.default_headers.items()}
        self._configuration = copy.deepcopy(api_client.configuration)
        self._lock = threading.Lock()
        self._last_headers: Mapping[str, str] | None = None
        after_fork(self, ApiClientSource._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `EndpointSource.load`."""
        official: Any = self._configuration
        # `split_url` requires the host to begin with a scheme, such as "https://". Treating a bare host name as plain
        # HTTP would send the token in clear text.
        url, _ = split_url(official.host, "host")
        server = Server(
            url,
            _certificates(official),
            official.verify_ssl,
            _proxy(official, url),
            official.tls_server_name,
            assert_hostname=official.assert_hostname,
            socket_options=SOCKET_OPTIONS if official.socket_options is None else official.socket_options,
        )
        return replace(make_endpoint(server, None, previous, failure), headers=self._authorization)

    def _authorization(self) -> Mapping[str, str]:
        # The official client's method `auth_settings` may refresh the token, which changes the configuration in place.
        # So only one thread at a time may call that method, and `self._lock` ensures this. A refresh can be slow, and
        # an urgent request, such as a Lease renewal, must not wait for it. If another thread holds the lock, an urgent
        # request uses the headers from the previous call.
        last = self._last_headers
        if not self._lock.acquire(blocking=last is None or not is_urgent()):
            return last or {}
        try:
            settings: Any = self._configuration.auth_settings()
        finally:
            self._lock.release()
        found = [setting for setting in settings.values() if setting["in"] == "header" and setting["value"]]
        self._last_headers = {**self._headers, **{setting["key"]: header(setting["value"]) for setting in found}}
        return self._last_headers


def _proxy(configuration: Any, url: str) -> Proxy | None:
    """Return the proxy for the server at `url`, according to the configuration of the official client."""
    if not (address := configuration.proxy):
        return None
    proxy = Proxy.parse(address if "://" in address else f"http://{address}", "proxy")
    if is_exempt(url, configuration.no_proxy or ""):
        return None
    context = getattr(configuration, "proxy_ssl_context", None)  # new in release 37 of the official client
    return replace(proxy, extra_headers=configuration.proxy_headers or {}, tls_context=context)


def _certificates(configuration: Any) -> Certificates:
    """Read the certificate files that are named in the configuration of the official client."""
    if urlsplit(configuration.host).scheme != "https":
        return Certificates()
    files = (configuration.ssl_ca_cert, configuration.cert_file, configuration.key_file)
    authority, client, key = (read_file(file) if file else None for file in files)
    # `ca_cert_data` is new in release 37 of the official client.
    if authority is None and (data := getattr(configuration, "ca_cert_data", None)):
        return Certificates(data, client, key)
    return Certificates.from_pem(authority, client, key)
