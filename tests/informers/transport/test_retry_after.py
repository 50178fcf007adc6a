"""The wish that a server may send with a refusal: seconds, or the moment from which to ask again."""

import time
from email.utils import formatdate

import pytest

from informers import InternalError, ServiceUnavailableError


@pytest.fixture
def retry_after(serve, connect):
    """retry_after(header) -> what the client reads from it, in an answer that it does not retry."""

    def read(header):
        server = serve(lambda connection, request: connection.answer(b"", 500, headers=f"Retry-After: {header}\r\n"))
        with pytest.raises(InternalError) as caught:
            connect(server).raw("GET", "/x")
        return caught.value.retry_after

    return read


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("7", 7),
        ("9" * 400, 86_400),
        ("Sun, 06 Nov 1994 08:49:37 GMT", 0),
        ("Sunday, 06-Nov-94 08:49:37 GMT", 0),
        ("Sun Nov  6 08:49:37 1994", 0),
    ],
)
def test_retry_after_is_seconds_or_a_date(retry_after, header, seconds):
    assert retry_after(header) == seconds


@pytest.mark.parametrize("usegmt", [True, False], ids=["GMT", "-0000"])
def test_a_future_date_is_converted_to_seconds(retry_after, usegmt):
    assert 2000 <= retry_after(formatdate(time.time() + 3000, usegmt=usegmt)) <= 3000


@pytest.mark.parametrize("header", ["soon", "-5", "1.5", "", "\u0667", "99 Foo 2020", "1 Jan 2030 1:1:1 99999999999"])
def test_an_unusable_retry_after_header_is_ignored(serve, connect, header):
    text = f"Retry-After: {header}\r\n".encode()
    head = b"HTTP/1.1 503 X\r\n" + text + b"Content-Length: 0\r\n\r\n"
    with pytest.raises(ServiceUnavailableError) as caught:
        connect(serve(lambda connection, request: connection.send(head))).raw("GET", "/x", timeout=5)
    assert caught.value.retry_after is None
