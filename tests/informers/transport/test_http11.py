"""The encoding of requests and the parsing of responses, without sockets."""

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.transport.http11 import InvalidBody, InvalidResponse, ResponseParser, encode_request

OK = b"HTTP/1.1 200 OK\r\n"
HI = OK + b"Content-Length: 2\r\n\r\nhi"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
UPGRADE = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"

# name: (method, what the server sends before it closes, status, body, whether the connection could be used again)
RESPONSES = {
    "a length": ("GET", HI, 200, b"hi", True),
    "chunks": ("GET", CHUNKED + b"1;x=y\r\nh\r\n1\r\ni\r\n0\r\nX-Sum: 1\r\n\r\n", 200, b"hi", True),
    "interim responses": (
        "PUT",
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nLink: a\r\n\r\n" + HI,
        200,
        b"hi",
        True,
    ),
    "a body that ends by closing": ("GET", OK + b"\r\nhi", 200, b"hi", False),
    "HTTP/1.0": ("GET", HI.replace(b"1.1", b"1.0"), 200, b"hi", False),
    "Connection: close": ("GET", HI.replace(OK, OK + b"Connection: close\r\n"), 200, b"hi", False),
    "no content": ("DELETE", b"HTTP/1.1 204 No Content\r\n\r\n", 204, b"", True),
    "HEAD": ("HEAD", OK + b"Content-Length: 5\r\n\r\n", 200, b"", False),
    "an interim response of HTTP/1.0": ("GET", b"HTTP/1.0 100 Continue\r\n\r\n" + HI, 200, b"hi", True),
    "a folded header": ("GET", HI.replace(OK, OK + b"X: a\r\n b\x01\r\n"), 200, b"hi", True),
    "an upgrade": ("GET", UPGRADE + b"frames", 101, b"frames", False),
    "line feeds without returns": ("GET", HI.replace(b"\r", b""), 200, b"hi", True),
    "chunks and a length": ("GET", CHUNKED[:-2] + b"Content-Length: 9\r\n\r\n2 \r\nhi\r\n0\r\n\r\n", 200, b"hi", True),
}


def parse(method, data, cuts=()):
    parser, body = ResponseParser(method), []
    places = sorted({0, len(data), *(min(cut, len(data)) for cut in cuts)})
    for piece in [*(data[start:end] for start, end in itertools.pairwise(places)), b""]:
        if not parser.is_complete:
            body += parser.feed(piece)
    return parser, b"".join(body)


@pytest.mark.parametrize("name", RESPONSES)
@given(cuts=st.lists(st.integers(0, 130), max_size=8))
def test_a_response_is_parsed_however_the_data_is_split(name, cuts):
    method, data, *expected = RESPONSES[name]
    parser, body = parse(method, data, cuts)
    assert [parser.status, body, parser.keeps_alive] == expected
    assert parser.is_complete


@pytest.mark.parametrize("extra", [HI, b"garbage"])
def test_data_after_the_response_is_dropped_with_its_connection(extra):
    parser, body = parse("GET", HI + extra)
    assert (body, parser.keeps_alive) == (b"hi", False)


def test_only_the_headers_of_the_final_response_count():
    interim = b"HTTP/1.1 103 Hints\r\nLocation: early\r\n\r\n"
    parser, _ = parse("GET", interim + CHUNKED + b"0\r\nContent-Encoding: gzip\r\n\r\n")
    assert (parser.reason, parser.header("Location"), parser.header("Content-Encoding")) == ("OK", "", "")
    assert parser.header("transfer-ENCODING") == "chunked"


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"", ConnectionResetError),
        (b"HTTP/1.1 100 Continue\r\n\r\n", ConnectionResetError),
        (HI[:-1], ConnectionResetError),
        (CHUNKED + b"2\r\nhi\r\n", ConnectionResetError),
        (CHUNKED + b"zz\r\n", InvalidBody),
        (b"SSH-2.0\r\n", InvalidResponse),
        (HI.replace(OK, OK + b"Transfer-Encoding: identity\r\n"), InvalidResponse),
        (b"HTTP/1.1 000 None\r\n\r\n", InvalidResponse),
        (OK + b"Content-Length: -1\r\n\r\n", InvalidResponse),
        pytest.param(OK + b"X: " + b"x" * 300_000, InvalidResponse, id="a header without end"),
        pytest.param(b"HTTP/1.1 100 Continue\r\n\r\n" * 20_000, InvalidResponse, id="interim responses without end"),
    ],
)
def test_a_truncated_or_invalid_response_is_an_error(data, error):
    with pytest.raises(error):
        parse("GET", data)


@pytest.mark.parametrize(
    ("method", "target", "body", "expected"),
    [
        ("GET", "/a?b=%20", None, b"GET /a?b=%20 HTTP/1.1\r\nHost: h\r\n\r\n"),
        ("POST", "/a", None, b"POST /a HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n"),
        ("DELETE", "/a", b"{}", b"DELETE /a HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}"),
        ("GET", "/\u00e4 b\r\n#", None, b"GET /%C3%A4%20b%0D%0A%23 HTTP/1.1\r\nHost: h\r\n\r\n"),
    ],
)
def test_a_request_is_encoded(method, target, body, expected):
    assert encode_request(method, target, [("Host", "h")], body) == expected


@pytest.mark.parametrize(
    ("method", "header"),
    [
        ("GET /secret", ("A", "v")),
        ("GET", ("A", "hunter2\r\nX: y")),
        ("GET", ("A", "hunter2\n")),
        ("GET", ("X: a", "b")),
    ],
)
def test_no_argument_can_change_the_structure_of_a_request(method, header):
    with pytest.raises(ValueError, match=r"^(method|headers): ") as caught:
        encode_request(method, "/", [header], None)
    assert "hunter2" not in str(caught.value)
