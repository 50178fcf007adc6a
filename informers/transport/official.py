"""What needs the official client (the package `kubernetes`): its configuration, and auth providers of a kubeconfig."""

from __future__ import annotations

import copy
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import urllib3

from informers.errors import ConfigError, InformersError
from informers.transport.config import SOCKET_OPTIONS, Endpoint, Server, header, make_endpoint, read_file
from informers.transport.tls import Certificates
from workqueue.fork import after_fork

if TYPE_CHECKING:
    from kubernetes.client import ApiClient

__all__ = ["ApiClientSource", "provider_authorization"]


class ApiClientSource:
    """The configuration of an official `ApiClient`, with a separate connection pool.

    Only the certificate files that it names are read again, because the source of the other settings is unknown. The
    token is refreshed by the configuration's own hook.
    """

    def __init__(self, api_client: ApiClient) -> None:
        self._headers = dict(api_client.default_headers)
        self._configuration = copy.deepcopy(api_client.configuration)
        if self._configuration.socket_options is None:
            self._configuration.socket_options = SOCKET_OPTIONS
        self._lock = threading.Lock()
        after_fork(self, ApiClientSource._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `Source.load`."""
        official: Any = self._configuration
        certificates = _certificates(official)
        server = Server(
            official.host.rstrip("/"), certificates, official.verify_ssl, official.proxy, official.tls_server_name
        )
        endpoint = make_endpoint(server, None, previous, failure, create_pool=self._pool)
        return replace(endpoint, headers=self._authorization)

    def _pool(self, server: Server) -> urllib3.PoolManager:
        """Let the official client create the pool, because its configuration has more settings than `Server`."""
        from kubernetes.client.rest import RESTClientObject

        pool: urllib3.PoolManager = RESTClientObject(self._configuration).pool_manager
        options = pool.connection_pool_kw
        options |= {"ca_certs": None, "cert_file": None, "key_file": None}
        if urlsplit(server.url).scheme == "https":
            options["ssl_context"] = server.certificates.context(verify=server.verify)
            options["ca_cert_data"] = server.certificates.authority
        return pool

    def _authorization(self) -> Mapping[str, str]:
        with self._lock:  # the hook changes the configuration in place
            settings: Any = self._configuration.auth_settings()
        found = [one for one in settings.values() if one["in"] == "header" and one["value"]]
        return {**self._headers, **{one["key"]: header(one["value"]) for one in found}}


def _certificates(configuration: Any) -> Certificates:
    """Read the certificate files that an official configuration names."""
    if urlsplit(configuration.host).scheme != "https":
        return Certificates()
    files = (configuration.ssl_ca_cert, configuration.cert_file, configuration.key_file)
    authority, client, key = (read_file(file) if file else None for file in files)
    if authority is None and (data := getattr(configuration, "ca_cert_data", None)):  # new in release 37
        return Certificates(data, client, key)
    return Certificates.from_pem(authority, client, key)


def provider_authorization(provider: Mapping[str, Any], save: Callable[[], None]) -> str | None:
    """Return the authorization that an auth provider gives (``user.auth-provider`` of a kubeconfig), such as oidc.

    An expired token is refreshed: `provider` is changed in place, and `save` is called. Raises ConfigError.
    """
    try:
        from kubernetes.client import Configuration
        from kubernetes.config import ConfigException, kube_config
    except ModuleNotFoundError:
        needed = f"the auth provider {provider.get('name')!r} needs the official client"
        raise ConfigError(f"{needed}; install it with: pip install 'pysedna[kubernetes]'") from None
    official: Any = kube_config  # it has no type annotations
    names = {"cluster": "cluster", "user": "user"}
    sections = {
        "current-context": "context",
        "contexts": [{"name": "context", "context": names}],
        "clusters": [{"name": "cluster", "cluster": {"server": "http://unused"}}],
        "users": [{"name": "user", "user": {"auth-provider": provider}}],
    }
    configuration = type.__call__(Configuration)  # without the default that the process may have set
    try:
        official.KubeConfigLoader(sections, config_persister=save).load_and_set(configuration)
    except (ConfigException, OSError, ValueError) as error:
        raise ConfigError(f"auth-provider: {error}") from error
    authorization: str | None = configuration.api_key.get("BearerToken") or configuration.api_key.get("authorization")
    return authorization
