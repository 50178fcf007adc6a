"""The messages of HTTP/1.1 (RFC 9112): `encode_request` and `ResponseParser`. No I/O.

httptools does the parsing. This module adds what a client needs beyond it: interim responses, responses whose end
depends on the request or on the connection, and a limit for headers.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from urllib.parse import quote

import httptools

# A server sends one Warning header for each unknown field, so this has to be much more than usual headers take.
_MAX_HEADER_BYTES = 1 << 18
_TOKEN = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_UNSAFE_IN_TARGET = re.compile(r'[^!-~]|["#<>\\^`{|}]')
_UNSAFE_IN_HEADER = re.compile(r"[\0\r\n]")


class InvalidResponse(ValueError):
    """The status line or the headers are not HTTP, or the headers or the trailers are too long."""


class InvalidBody(ValueError):
    """The chunks of a body are damaged."""


def encode_request(method: str, target: str, headers: Collection[tuple[str, str]], body: bytes | None) -> bytes:
    """Return a request as it is sent, with a Content-Length if it needs one.

    :param target: the path with its query. Characters that a URL cannot contain are percent-encoded
    :param headers: names and values in Latin-1. Names may repeat, and there must be a Host
    :raises ValueError: the method or a header would change the structure of the request
    """
    if not _TOKEN.fullmatch(method):
        raise ValueError(f"method: expected a word such as GET, got {method!r}")
    if not _TOKEN.fullmatch("".join([name or " " for name, _ in headers])):
        raise ValueError("headers: a name is empty, or contains a character such as a space or a colon")
    lines = [f"{name}: {value}" for name, value in headers if name != "Content-Length"]
    if _UNSAFE_IN_HEADER.search("".join(lines)):  # the message does not quote the header, which may be a credential
        raise ValueError("headers: a value contains a line break or a null character")
    if body is not None or method in ("POST", "PUT", "PATCH"):
        lines.append(f"Content-Length: {len(body or b'')}")
    target = _UNSAFE_IN_TARGET.sub(lambda match: quote(match[0], errors="surrogatepass"), target)
    return "\r\n".join([f"{method} {target} HTTP/1.1", *lines, "\r\n"]).encode("latin-1") + (body or b"")


class ResponseParser:
    """Parses the response to one request with this method. Interim responses, such as 100 Continue, are skipped.

    After 101 Switching Protocols, all further bytes count as the body. The methods ``on_...`` are for httptools.
    """

    def __init__(self, method: str) -> None:
        self.status = 0
        """The status code, or 0 until all headers have arrived."""
        self.reason = ""
        self.warnings: list[bytes] = []
        """The values of the Warning headers."""
        self.is_complete = False
        self.keeps_alive = False
        """Whether the connection may carry another request once the response is complete."""
        self._method = method
        self._headers: dict[bytes, bytes] = {}
        self._pieces: list[bytes] = []
        self._bytes_without_body = 0
        self.on_body = self._pieces.append  # a watch has a chunk for each event, so this must not be Python code
        self._parser = httptools.HttpResponseParser(self)
        # Go accepts these deviations, so a proxy that has them works with kubectl.
        self._parser.set_dangerous_leniencies(
            lenient_chunked_length=True,
            lenient_headers=True,
            lenient_keep_alive=True,
            lenient_optional_cr_before_lf=True,
            lenient_spaces_after_chunk_size=True,
        )

    def header(self, name: str, default: str = "") -> str:
        """Return the value of a header, whose name is case-insensitive. Of repeated headers, the last counts."""
        value = self._headers.get(name.lower().encode())
        return default if value is None else value.decode("latin-1").strip()

    def feed(self, data: bytes) -> list[bytes]:
        """Parse received bytes, and return the pieces of the body in them. Empty `data` means that no more will come.

        :raises InvalidResponse: see there
        :raises InvalidBody: see there
        :raises ConnectionResetError: the data has ended before the response has
        """
        if not data:
            self._end()
            return []
        if self.status == 101:
            return [data]
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            self._pieces.append(data[upgrade.args[0] :])
        except httptools.HttpParserError as error:
            if not self.status:
                is_ours = isinstance(error, httptools.HttpParserCallbackError)
                raise InvalidResponse(str(error.__context__ if is_ours else error)) from None
            if not self.is_complete:
                raise InvalidBody(str(error)) from None
            self.keeps_alive = False  # the server has sent more than its response
        pieces = self._pieces[:]
        self._pieces.clear()
        if self.is_complete:
            del self._parser  # it refers to this object, and only the garbage collector could free such a cycle
            return [] if self._has_no_body() else pieces
        self._bytes_without_body = 0 if pieces else self._bytes_without_body + len(data)
        if self._bytes_without_body > _MAX_HEADER_BYTES:
            part = "trailers" if self.status else "headers"
            raise InvalidResponse(f"the {part} are longer than {_MAX_HEADER_BYTES} bytes")
        return pieces

    def _end(self) -> None:
        """Complete a body that only the end of the connection delimits (RFC 9112, section 6.3)."""
        if not self.status:
            raise ConnectionResetError("the server has closed the connection without a response")
        if self.header("Content-Length") or self.header("Transfer-Encoding"):
            raise ConnectionResetError("the response was truncated")
        self.is_complete, self.keeps_alive = True, False

    def _has_no_body(self) -> bool:
        """Whether the request rules out a body, whatever the headers say. httptools does not know the request."""
        return self._method in ("HEAD", "CONNECT")

    def on_message_begin(self) -> None:
        if self.status:
            raise InvalidResponse("a second response follows")  # stops the parser
        self.reason, self._headers = "", {}

    def on_status(self, part: bytes) -> None:
        self.reason += part.decode("latin-1")

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.status:
            return  # a trailer
        if (name := name.lower()) == b"warning":
            self.warnings.append(value)
        else:
            self._headers[name] = value

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        if status < 100:
            raise InvalidResponse("invalid status code")
        if b"transfer-encoding" in self._headers and self.header("Transfer-Encoding").lower() != "chunked":
            raise InvalidResponse("unsupported Transfer-Encoding")
        if status >= 200 or status == 101:
            self.status, self.is_complete = status, self._has_no_body()
            self.keeps_alive = not self.is_complete and self._parser.should_keep_alive()

    def on_message_complete(self) -> None:
        self.is_complete = self.status >= 200
