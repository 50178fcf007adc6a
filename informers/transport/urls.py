"""`split_url`: validates the URL of a server or proxy, and splits off the user name and password, if any.

The rest of the library sees only URLs without a password, so no message can reveal the password.
"""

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
    """Split `url` into a URL with only the scheme, host, port and path, and the login (None if there is no login).

    If the URL is invalid, raise a ConfigError that names `setting`.
    """
    with suppress(ValueError):  # the message of a ValueError would quote the URL, including its password
        parts = urlsplit(url)
        login, _, address = parts.netloc.rpartition("@")
        bare = f"{parts.scheme}://{address}{parts.path.rstrip('/')}"
        # Reject a URL that has an "@" after the host, such as "https://user:12/34@example.com". Such a URL has an
        # unescaped "/", "?" or "#" in its password, so the parser has mistaken the login for the host and the path.
        if parts.scheme in schemes and parse_url(bare).host and url.count("@") == parts.netloc.count("@"):
            username, _, password = (unquote(part, errors="surrogateescape") for part in login.partition(":"))
            return bare, Login(username, password) if login else None
    raise ConfigError(f"{setting}: invalid URL: expected SCHEME://HOST[:PORT] with the scheme {' or '.join(schemes)}")
