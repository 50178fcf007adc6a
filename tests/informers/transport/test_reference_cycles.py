"""A request that has failed leaves no reference cycle that keeps its client, its TLS context or its parser alive."""

import weakref
from contextlib import suppress

import pytest

from informers import Client, InformersError
from informers.transport.http2 import Http2Stream
from informers.transport.http11 import ResponseParser

pytestmark = pytest.mark.usefixtures("no_garbage_collector")

MISSING = {"kind": "Status", "reason": "NotFound", "details": {"name": "a"}}
FAILURES = {
    "a missing object": lambda connection, request: connection.answer(MISSING, 404),
    "no response": lambda connection, request: connection.close(),
    "a truncated response": lambda connection, request: (connection.start_chunks(), connection.close()),
    "an unknown certificate": lambda connection, request: None,
}


@pytest.mark.own_process  # it sees the parsers of all threads, and a cluster of earlier tests may still run
@pytest.mark.parametrize("failure", FAILURES)
def test_a_failed_request_keeps_nothing_alive(failure, serve, server_tls, certificates, kubeconfig, monkeypatch):
    used = weakref.WeakSet()

    def new_parser(method):
        used.add(parser := ResponseParser(method))
        return parser

    monkeypatch.setattr("informers.transport.pool.ResponseParser", new_parser)
    authority = certificates / ("other.crt" if failure == "an unknown certificate" else "ca.crt")
    path = kubeconfig(serve(FAILURES[failure], tls=server_tls).url, **{"certificate-authority": str(authority)})
    with Client.from_kubeconfig(path) as client, suppress(InformersError):
        used.add(client._backend._transport)
        client.resource("v1", "Pod").get("ns/a")
        pytest.fail("the request has succeeded")
    del client
    assert list(used) == []


def test_a_closed_http2_stream_is_freed():
    stream = Http2Stream("/watch", [("Host", "server")])
    connection = weakref.ref(stream._h2)
    stream.close()
    del stream
    assert connection() is None
