"""`Endpoint`, and the classes that load an endpoint from a pod's service account or from a URL.

Further `EndpointSource` classes are in `kubeconfig.py` and `official.py`. A source can be loaded again to pick up new
credentials, certificates and addresses. `credentials.py` decides when to reload. Certificates are read into memory
(see `tls.py`).
"""

import os
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Protocol

from informers.errors import ConfigError, InformersError, TlsError
from informers.transport.config.impersonation import Impersonation
from informers.transport.dialer import Server
from informers.transport.pool import Pool
from informers.transport.proxy import environment_proxy
from informers.transport.tls import Certificates
from informers.transport.urls import split_url

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_RELOAD_SECONDS = 60.0
"""The seconds after which a configuration is read again, to pick up rotated certificates and tokens."""


@dataclass(frozen=True)
class Endpoint:
    """A server, its connection pool, and the headers that authorize requests. Created by an `EndpointSource`."""

    server: str
    pool: Pool = field(repr=False)
    headers: Callable[[], Mapping[str, str]] = field(repr=False)
    expires: float | None = None
    """The `time.monotonic` time at which to reload the configuration, or None if the configuration cannot change."""
    settings: Server | None = None
    """The settings that `pool` was created from."""
    impersonation: Impersonation | None = None
    namespace: str = ""

    def differs_from(self, other: Endpoint) -> bool:
        """Return whether this endpoint has different connection settings or credentials than `other`.

        If a request to `other` failed because of the address or the credentials, and this endpoint differs from
        `other`, then it is worth retrying the request with this endpoint.
        """
        return self.pool is not other.pool or self.headers() != other.headers()


class EndpointSource(Protocol):
    """Loads an `Endpoint`, any number of times. Called by one thread at a time."""

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """Read the configuration and return its endpoint. Raises ConfigError if that fails.

        This method may block while it reads files, or for at most 60 s while a credential plugin runs. `previous` is
        the endpoint that was loaded before. Its connection pool is reused unless a connection setting has changed. If
        the reload was caused by a failed request to `previous`, `failure` is the error of that request.
        """


class InClusterSource:
    """Loads the configuration from the service account files and environment variables of a pod."""

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `EndpointSource.load`."""
        host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
        if not host or not port:
            raise ConfigError("in-cluster configuration: KUBERNETES_SERVICE_HOST and _PORT are only set in a pod")
        url = f"https://{f'[{host}]' if ':' in host else host}:{port}"
        try:
            token, authority = (read_file(SERVICE_ACCOUNT / name) for name in ("token", "ca.crt"))
            certificates = Certificates.from_pem(authority, None, None)
            server = Server(url, certificates, proxy=environment_proxy(url))
            return replace(make_endpoint(server, bearer(token), previous, failure), namespace=_pod_namespace())
        except ConfigError as error:
            raise ConfigError(f"in-cluster configuration: {error}") from error.__cause__


def _pod_namespace() -> str:
    """Return the namespace of this pod, or "" if it is unknown. The lookup is the same as in client-go."""
    try:
        return os.environ.get("POD_NAMESPACE") or (SERVICE_ACCOUNT / "namespace").read_text("utf-8").strip()
    except OSError:
        return ""


class UrlSource:
    """Provides a configuration that consists only of a URL. For servers that need no credentials, as on localhost."""

    def __init__(self, url: str) -> None:
        url, login = split_url(url, "server")
        self._server = Server(url, proxy=environment_proxy(url))
        self._authorization = login.authorization if login else None

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `EndpointSource.load`."""
        return make_endpoint(self._server, self._authorization, previous, failure)


def make_endpoint(
    server: Server,
    authorization: str | None,
    previous: Endpoint | None,
    failure: InformersError | None,
    *,
    expires: float | None = None,
) -> Endpoint:
    """Create the endpoint for a server. Reuse the pool of `previous` if the connection settings have not changed.

    `authorization` is the value of the Authorization header. `expires` is the time at which the credential expires, if
    known. Raises ConfigError if the credential or a certificate is invalid.
    """
    headers = {"Authorization": header(authorization)} if authorization else {}
    reload = time.monotonic() + _RELOAD_SECONDS
    expires = reload if expires is None else min(reload, expires)
    # A connection pool loads the system's certificate authorities once, when the pool is created. If the system updates
    # its authorities later, the pool's copy is outdated, which can cause TLS errors. So after a TLS error, a client
    # that relies on the system's authorities gets a new pool, even if its settings have not changed.
    outdated = server.certificates.authority is None and isinstance(failure, TlsError)
    if previous is not None and previous.settings == server and not outdated:
        return replace(previous, headers=lambda: headers, expires=expires)
    return Endpoint(server.url, Pool(server), lambda: headers, expires, server)


def read_file(path: str | os.PathLike[str]) -> bytes:
    """Read a configuration file. If that fails, raise a ConfigError that names the file."""
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror or error}") from error


def bearer(token: str | bytes) -> str:
    """Return the value of the Authorization header for a bearer token."""
    return f"Bearer {token.decode('ascii', 'replace') if isinstance(token, bytes) else token}"


def header(value: str) -> str:
    """Strip whitespace from a credential, and check that the result is a valid header value.

    If the value is invalid, raise a ConfigError whose message does not quote the credential.
    """
    value = value.strip()  # token files often end with a newline
    if not (value.isascii() and value.isprintable()):
        raise ConfigError("the token contains invalid characters: expected printable ASCII")
    return value
