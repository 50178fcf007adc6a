"""Responses and watches may be compressed."""

import gzip
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers import Client, MalformedResponseError
from informers.transport import Oversight, overseen
from informers.transport.gunzip import Gunzip

GZIP = "Content-Encoding: gzip\r\n"


@given(st.lists(st.binary().map(lambda data: data * 20), max_size=4), st.integers(1, 200), st.integers(1, 200))
def test_members_are_decompressed_however_they_are_split(members, step, size):
    data, stream, output = b"".join(map(gzip.compress, members)), Gunzip(), b""
    for start in range(0, len(data), step):
        stream.feed(data[start : start + step])
        while piece := stream.read(size):
            assert len(piece) <= size
            output += piece
    assert output == b"".join(members)
    assert not stream.incomplete


@pytest.mark.parametrize(("cluster", "accepted"), [({}, "gzip"), ({"disable-compression": True}, "identity")])
def test_gzip_is_requested_unless_the_kubeconfig_disables_it(serve, kubeconfig, cluster, accepted):
    server = serve(lambda connection, request: connection.answer(gzip.compress(b"text"), headers=GZIP))
    with Client.from_kubeconfig(kubeconfig(server.url, **cluster)) as client:
        assert client.raw("GET", "/") == b"text"
    assert server.asked[0].headers["accept-encoding"] == accepted


BAD = {"corrupt": b"plain", "truncated": gzip.compress(b"text")[:-1], "expand": gzip.compress(bytes(2 << 20))}


@pytest.mark.parametrize("problem", BAD)
def test_a_bad_body_is_a_malformed_response(serve, connect, monkeypatch, problem):
    monkeypatch.setattr("informers.transport.gunzip._MAX_BYTES", 1 << 20)
    client = connect(serve(lambda connection, request: connection.answer(BAD[problem], headers=GZIP)))
    with pytest.raises(MalformedResponseError, match=problem) as raised:
        client.raw("POST", "/")
    assert raised.value.maybe_applied


def test_a_compressed_watch_delivers_events_without_waiting_for_more(serve, connect):
    def handle(connection, request):
        connection.send(f"HTTP/1.1 200 OK\r\n{GZIP}Transfer-Encoding: chunked\r\n\r\n".encode())
        for name in "ab":
            pod = {"metadata": {"name": name, "resourceVersion": "1"}, "spec": "x" * 1_000_000}
            connection.chunk(gzip.compress(json.dumps({"type": "ADDED", "object": pod}).encode() + b"\n"))

    with connect(serve(handle)).resource("v1", "Pod").watch() as watch:
        assert [next(watch).object.name for _ in "ab"] == ["a", "b"]


@pytest.mark.parametrize("is_compressed", [False, True])
def test_the_limit_of_an_overseen_response_counts_the_decompressed_bytes(serve, connect, is_compressed):
    body, headers = (gzip.compress(bytes(5000)), "Content-Encoding: gzip\r\n") if is_compressed else (bytes(5000), "")
    client = connect(serve(lambda connection, request: connection.answer(body, headers=headers)))
    with overseen(Oversight(max_bytes=5000)):
        assert client.raw("GET", "/large") == bytes(5000)
    with overseen(Oversight(max_bytes=4999)), pytest.raises(MalformedResponseError, match="limit of 4,999 bytes"):
        client.raw("GET", "/large")
