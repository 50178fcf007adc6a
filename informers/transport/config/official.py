"""`ApiClientSource`: takes the configuration from the `ApiClient` of another Kubernetes client.

The packages `kubernetes`, `kubernetes.aio` and `kubernetes_asyncio` come from the same generator, so their settings
have the same names. Settings that only some releases have are read with `getattr`. The program keeps using its
`ApiClient` and may renew the token at any time, so the headers are read again for each request.
"""

import copy
import inspect
import sys
import threading
from collections.abc import Coroutine, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from informers.errors import ConfigError, InformersError
from informers.redaction import describe_exception
from informers.transport.config.endpoint import Endpoint, header, make_endpoint, read_file
from informers.transport.dialer import SOCKET_OPTIONS, Server
from informers.transport.proxy import Proxy, environment_proxy, is_exempt
from informers.transport.tls import Certificates
from informers.transport.urgency import is_urgent
from informers.transport.urls import split_url
from workqueue.clock import Deadline
from workqueue.fork import after_fork

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from concurrent.futures import Future

_UNSET_HOSTS = (None, "", "http://localhost")
# The arguments of an aiohttp session that decide where a request goes, or who sends it.
_SESSION_ARGUMENTS = frozenset({"auth", "connector", "cookies", "headers", "middlewares", "proxy", "proxy_auth"})
_HOOK_WAIT = 5.0  # seconds for which requests wait for an async refresh hook, before they use the old token


class ApiClientSource:
    """Follows the configuration of an `ApiClient`, but does not share that client's connection pool.

    The constructor raises ConfigError if the configuration cannot work.
    """

    def __init__(self, api_client: Any) -> None:
        self._api_client = api_client
        self._async_auth = _AsyncAuth()
        self._lock = threading.Lock()
        self._last_headers = self._read_headers()
        self._host = api_client.configuration.host  # read after the headers, because a refresh hook may set the host
        if self._host in _UNSET_HOSTS:
            raise ConfigError(
                f"api_client has no server, only the default host {self._host!r}: "
                "call load_kube_config() or load_incluster_config() before you create the ApiClient"
            )
        if unusable := _SESSION_ARGUMENTS.intersection(_session_arguments(api_client.configuration)):
            raise ConfigError(
                f"api_client: only aiohttp can apply {', '.join(sorted(unusable))} of client_session_kwargs: "
                "use set_default_header() and the other settings of the Configuration instead"
            )
        after_fork(self, ApiClientSource._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def load(self, previous: Endpoint | None = None, failure: InformersError | None = None) -> Endpoint:
        """See `EndpointSource.load`."""
        self._check_host()
        official = self._api_client.configuration
        # `split_url` requires the host to begin with a scheme, such as "https://". Treating a bare host name as plain
        # HTTP would send the token in clear text.
        url, _ = split_url(self._host, "host")
        socket_options = getattr(official, "socket_options", None)
        server = Server(
            url,
            _certificates(official),
            official.verify_ssl,
            _proxy(self._api_client, url),
            getattr(official, "tls_server_name", None),
            assert_hostname=official.assert_hostname,
            socket_options=SOCKET_OPTIONS if socket_options is None else socket_options,
        )
        return replace(make_endpoint(server, None, previous, failure), headers=self._headers)

    def _check_host(self) -> None:
        """Raise ConfigError if the program has loaded another cluster, whose token must not reach our server."""
        if self._api_client.configuration.host != self._host:
            raise ConfigError("the host of api_client has changed: use a separate ApiClient for each cluster")

    def _headers(self) -> Mapping[str, str]:
        # A refresh hook changes the configuration in place, so only one of our threads at a time may read the headers.
        # A refresh can be slow, and an urgent request, such as a Lease renewal, must not wait for it. If another thread
        # holds the lock, an urgent request uses the previous headers.
        if self._lock.acquire(blocking=not is_urgent()):
            try:
                headers = self._read_headers()
                self._check_host()
                self._last_headers = headers
            finally:
                self._lock.release()
        return self._last_headers

    def _read_headers(self) -> Mapping[str, str]:
        official = self._api_client.configuration
        try:
            is_async = inspect.iscoroutinefunction(official.auth_settings)
            settings = self._async_auth.settings(official) if is_async else official.auth_settings()
        except ConfigError:
            raise
        except Exception as error:
            raise ConfigError(f"api_client cannot refresh its token: {describe_exception(error)}") from error
        headers = [*self._api_client.default_headers.items(), ("Cookie", self._api_client.cookie)]
        headers += [(setting["key"], setting["value"]) for setting in settings.values() if setting["in"] == "header"]
        return {name.title(): header(str(value)) for name, value in headers if value and name != "User-Agent"}


class _AsyncAuth:
    """Reads the token of an async client from any thread. Only one thread at a time may call `settings`.

    An async refresh hook may use the program's sessions and locks, so the hook runs on the program's event loop.
    Nothing else needs that loop, which the program might be blocking while it waits for our request.
    """

    def __init__(self) -> None:
        self._loop = _running_loop()
        self._refresh: Future[object] | None = None
        self._patience = Deadline(0.0)

    def settings(self, configuration: Any) -> Any:
        """Return the result of ``await configuration.auth_settings()``."""
        hook = configuration.refresh_api_key_hook
        if hook is not None and (self._refresh is None or self._refresh.done()):
            result = hook(configuration)
            self._refresh = self._start(result) if inspect.iscoroutine(result) else None
        if self._refresh is not None and not is_urgent() and _running_loop() is not self._loop:
            with suppress(TimeoutError):
                self._refresh.exception(self._patience.left())  # only waits
            if self._refresh.done():
                self._refresh.result()
        without_hook = copy.copy(configuration)
        without_hook.refresh_api_key_hook = None
        try:
            without_hook.auth_settings().send(None)  # without a hook, the coroutine has nothing to wait for
        except StopIteration as end:
            return end.value
        raise ConfigError("api_client: auth_settings() needs an event loop: renew the token in refresh_api_key_hook")

    def _start(self, refresh: Coroutine[Any, Any, object]) -> Future[object]:
        import asyncio

        if self._loop is None or self._loop.is_closed():
            refresh.close()
            raise ConfigError(
                "api_client has an async refresh_api_key_hook, which needs the program's event loop: "
                "call Client.from_api_client in a coroutine, and use the client while that loop runs"
            )
        self._patience = Deadline(_HOOK_WAIT)
        return asyncio.run_coroutine_threadsafe(refresh, self._loop)


def _running_loop() -> AbstractEventLoop | None:
    """Return the event loop of this thread, if there is one. A synchronous program need not import asyncio for that."""
    with suppress(KeyError, RuntimeError):
        loop: AbstractEventLoop = sys.modules["asyncio"].get_running_loop()
        return loop
    return None


def _session_arguments(configuration: Any) -> Mapping[str, Any]:
    return getattr(configuration, "client_session_kwargs", None) or {}


def _proxy(api_client: Any, url: str) -> Proxy | None:
    """Return the proxy through which `api_client` reaches the server at `url`."""
    configuration = api_client.configuration
    if not (address := configuration.proxy):
        # An async client without a configured proxy may still use one, because aiohttp reads HTTPS_PROXY itself.
        trusts = _session_arguments(configuration).get("trust_env", getattr(configuration, "trust_env", True))
        return environment_proxy(url) if trusts and inspect.iscoroutinefunction(api_client.close) else None
    proxy = Proxy.parse(address if "://" in address else f"http://{address}", "proxy")
    if is_exempt(url, getattr(configuration, "no_proxy", None) or ""):
        return None
    context = getattr(configuration, "proxy_ssl_context", None)
    return replace(proxy, extra_headers=configuration.proxy_headers or {}, tls_context=context)


def _certificates(configuration: Any) -> Certificates:
    """Read the certificate files that are named in the configuration of the official client."""
    if urlsplit(configuration.host).scheme != "https":
        return Certificates()
    files = (configuration.ssl_ca_cert, configuration.cert_file, configuration.key_file)
    authority, client, key = (read_file(file) if file else None for file in files)
    if authority is None and (data := getattr(configuration, "ca_cert_data", None)):
        return Certificates(data, client, key)
    return Certificates.from_pem(authority, client, key)
