"""`split_url`: validates the URL of a server or proxy, and separates it from the password that it may contain.

Only URLs without a password are passed on, so no message can show one.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

from urllib3.util import parse_url

from informers.errors import ConfigError


@dataclass(frozen=True, slots=True, repr=False)
class Login:
    """A user name and a password. Bytes that are not UTF-8 are kept as surrogate escapes."""

    username: str
    password: str

    @property
    def authorization(self) -> str:
        """The header value for basic authentication (RFC 7617)."""
        login = f"{self.username}:{self.password}".encode(errors="surrogateescape")
        return "Basic " + base64.b64encode(login).decode()


def split_url(url: str, setting: str, schemes: Sequence[str] = ("http", "https")) -> tuple[str, Login | None]:
    """Return the scheme, host, port and path of `url`, and its login. Raises a ConfigError that names `setting`."""
    with suppress(ValueError):  # its message quotes the URL
        parts = urlsplit(url)
        login, _, address = parts.netloc.rpartition("@")
        bare = f"{parts.scheme}://{address}{parts.path.rstrip('/')}"
        # An @ after the host ends a password with an unescaped /, ? or #.
        if parts.scheme in schemes and parse_url(bare).host and url.count("@") == parts.netloc.count("@"):
            username, _, password = (unquote(part, errors="surrogateescape") for part in login.partition(":"))
            return bare, Login(username, password) if login else None
    raise ConfigError(f"{setting}: invalid URL: expected SCHEME://HOST[:PORT] with the scheme {' or '.join(schemes)}")
