"""`Proxy`: an HTTP, HTTPS or SOCKS5 proxy, and the environment variables that choose one.

The variables are interpreted as kubectl interprets them (with Go's package httpproxy). We do not use `urllib.request`,
because its rules differ. `urllib.request` prefers the lower-case variables, reads $ALL_PROXY and the system's settings,
and supports neither wildcards nor networks in $NO_PROXY.
"""

import os
import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Self
from urllib.parse import urlsplit

from informers.errors import ConfigError
from informers.transport.urls import Login, split_url

_HOST_AND_PORT = re.compile(r"(\[.*\]|[^:]*):(\d*)")


@dataclass(frozen=True, slots=True)
class Proxy:
    """The URL of a proxy, and the login that it requires.

    :param tls_server_name: the name to expect in the certificate of an HTTPS proxy; by default the proxy's host
    :param extra_headers: additional headers for the proxy. These headers and the field `tls_context` are set only when
        the configuration comes from the official Kubernetes client
    """

    url: str
    login: Login | None = None
    tls_server_name: str | None = None
    extra_headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    tls_context: ssl.SSLContext | None = None

    @classmethod
    def parse(cls, url: str, setting: str) -> Self:
        """Parse a URL, which may contain a login. If it is invalid, raise a ConfigError that names `setting`."""
        return cls(*split_url(url, setting, ("http", "https", "socks5", "socks5h")))

    @property
    def headers(self) -> dict[str, str]:
        """The headers for an HTTP or HTTPS proxy."""
        login = {"Proxy-Authorization": self.login.authorization} if self.login else {}
        return {**login, **self.extra_headers}


def environment_proxy(url: str) -> Proxy | None:
    """Return the proxy for the server at `url`, according to $HTTPS_PROXY, $HTTP_PROXY and $NO_PROXY.

    Raises ConfigError if the proxy variable is invalid or not allowed.
    """
    server = urlsplit(url)
    name = f"{server.scheme.upper()}_PROXY"
    proxy = _getenv(name)
    if not proxy or server.hostname == "localhost" or is_exempt(url, f"127.0.0.0/8,::1,{_getenv('NO_PROXY')}"):
        return None
    if name == "HTTP_PROXY" and os.environ.get("REQUEST_METHOD"):
        raise ConfigError("$HTTP_PROXY is not allowed in a CGI program, where a request can set it")
    return Proxy.parse(proxy if "://" in proxy else f"http://{proxy}", f"${name}")


def _getenv(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower(), "")


def is_exempt(url: str, no_proxy: str) -> bool:
    """Return whether the server at `url` matches `no_proxy`, a list in the format of $NO_PROXY."""
    server = urlsplit(url)
    port = server.port or (443 if server.scheme == "https" else 80)
    return any(_matches(entry.strip(), server.hostname or "", port) for entry in no_proxy.lower().split(","))


def _matches(entry: str, host: str, port: int) -> bool:
    """Return whether one entry of $NO_PROXY matches a server.

    An entry is ``*``, a network, an IP address or a domain. An address or domain may have a port.
    """
    if entry == "*":
        return True
    if with_port := _HOST_AND_PORT.fullmatch(entry):
        if with_port[2] not in ("", str(port)):
            return False
        entry = with_port[1].strip("[]")
    with suppress(ValueError):  # invalid entries match nothing
        if (address := _parse_address(host)) is not None:
            return address == _parse_address(entry) or address in ip_network(entry, strict=False)
        subdomains_only = entry.startswith((".", "*."))
        domain = (entry.partition(".")[2] if subdomains_only else entry).encode("idna")
        name = host.encode("idna")
        return bool(entry) and (name.endswith(b"." + domain) or (name == domain and not subdomains_only))
    return False


def _parse_address(host: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
