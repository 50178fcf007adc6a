"""The messages of HTTP/1.1 (RFC 9112): `encode_request` and `ResponseParser`. No I/O.

The library httptools does the parsing. This module adds three things that a client needs:

- It skips interim responses, such as 100 Continue.
- It limits the size of the headers.
- It detects the end of a response in two cases in which httptools cannot. One is a response that has no body because of
  the request's method, such as HEAD. The other is a body that the server ends by closing the connection.
"""

import re
from collections.abc import Collection
from contextlib import suppress
from urllib.parse import quote

import httptools

# This limit is far above the usual size of response headers, because an API server sends one Warning header for each
# unknown field in the object that a client writes.
_MAX_HEADER_BYTES = 1 << 18
_TOKEN = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_UNSAFE_IN_TARGET = re.compile(r'[^!-~]|["#<>\\^`{|}]')
_UNSAFE_IN_HEADER = re.compile(r"[\0\r\n]")


class InvalidResponse(ValueError):
    """The status line or the headers are not HTTP, or the headers or the trailers are too long."""


class InvalidBody(ValueError):
    """The chunked encoding of a response body is invalid."""


def encode_request(method: str, target: str, headers: Collection[tuple[str, str]], body: bytes | None) -> bytes:
    """Encode a request as the bytes to send, and add a Content-Length header if the request needs one.

    :param target: the path with its query. Characters that a URL cannot contain are percent-encoded
    :param headers: names and values in Latin-1. Names may repeat, and a Host header is required
    :raises ValueError: the method or a header contains characters that would change the structure of the request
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
    return "\r\n".join([f"{method} {quote_target(target)} HTTP/1.1", *lines, "\r\n"]).encode("latin-1") + (body or b"")


def quote_target(target: str) -> str:
    """Percent-encode the characters of a path and its query that a URL cannot contain."""
    return _UNSAFE_IN_TARGET.sub(lambda match: quote(match[0], errors="surrogatepass"), target)


class ResponseParser:
    """Parses the response to one request. `method` is the HTTP method of that request.

    Interim responses, such as 100 Continue, are skipped. After 101 Switching Protocols, all further bytes count as the
    body. The methods ``on_...`` are callbacks for httptools.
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
        # httptools calls `on_body` for each piece of the body, which in a watch means once per event. To make these
        # frequent calls fast, `on_body` is the list's built-in `append` and not a method written in Python.
        self.on_body = self._pieces.append
        self._parser = httptools.HttpResponseParser(self)
        # The options below accept responses that deviate from the HTTP standard in ways that Go's HTTP client
        # tolerates. Any proxy that works for kubectl therefore also works for this client.
        self._parser.set_dangerous_leniencies(
            lenient_chunked_length=True,
            lenient_headers=True,
            lenient_keep_alive=True,
            lenient_optional_cr_before_lf=True,
            lenient_spaces_after_chunk_size=True,
        )

    def header(self, name: str, default: str = "") -> str:
        """Return the value of a header. The name is case-insensitive. For a repeated header, return the last value."""
        value = self._headers.get(name.lower().encode())
        return default if value is None else value.decode("latin-1").strip()

    def feed(self, data: bytes) -> list[bytes]:
        """Parse received bytes, and return the pieces of the body that they contain.

        Pass empty `data` to signal that the connection has ended.

        :raises InvalidResponse: the status line or headers are not HTTP, or the headers or trailers are too long
        :raises InvalidBody: the chunked encoding of the body is invalid
        :raises ConnectionResetError: the connection ended before the response was complete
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
            self.keeps_alive = False  # the server has sent extra bytes after the response
        pieces = self._pieces[:]
        self._pieces.clear()
        if self.is_complete:
            self.close()
            return [] if self._has_no_body() else pieces
        self._bytes_without_body = 0 if pieces else self._bytes_without_body + len(data)
        if self._bytes_without_body > _MAX_HEADER_BYTES:
            part = "trailers" if self.status else "headers"
            raise InvalidResponse(f"the {part} are longer than {_MAX_HEADER_BYTES} bytes")
        return pieces

    def close(self) -> None:
        """Drop the parser of httptools, which forms a reference cycle with this object. Idempotent."""
        with suppress(AttributeError):
            del self._parser

    def _end(self) -> None:
        """Handle the end of the connection.

        If the response has neither Content-Length nor Transfer-Encoding, the end of the connection completes its body
        (RFC 9112, section 6.3). Any other response has been truncated, so ConnectionResetError is raised.
        """
        if not self.status:
            raise ConnectionResetError("the server has closed the connection without a response")
        if self.header("Content-Length") or self.header("Transfer-Encoding"):
            raise ConnectionResetError("the response was truncated")
        self.is_complete, self.keeps_alive = True, False

    def _has_no_body(self) -> bool:
        """Return whether the request method rules out a response body, regardless of the headers.

        The parser library httptools cannot decide whether a body follows, because it does not know the request method.
        """
        return self._method in ("HEAD", "CONNECT")

    def on_message_begin(self) -> None:
        if self.status:
            raise InvalidResponse("a second response follows")  # stops the parser
        self.reason, self._headers = "", {}

    def on_status(self, part: bytes) -> None:
        self.reason += part.decode("latin-1")

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.status:
            return  # a field that arrives after the headers are complete is a trailer, which we ignore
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
