"""Responses that proxies and load balancers send, but API servers rarely do. Each is tried with and without TLS."""

import socket
import threading
from contextlib import ExitStack, suppress

import pytest

from informers import ApiError, Client, ClientClosed, RequestTimeout
from informers.transport.exchange import Exchange
from tests.informers.transport.conftest import Connection

UPLOAD = bytes(32 << 20)  # more than the buffers of two sockets take


@pytest.fixture(params=["plain", "TLS"])
def start(request, serve, serve_tls):
    return serve if request.param == "plain" else serve_tls


def test_interim_responses_are_skipped(start, connect):
    def handler(connection, request):
        connection.send(b"HTTP/1.1 100 Continue\r\n\r\n")
        connection.send(b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")
        connection.answer(request.body)

    server = start(handler)
    client = connect(server)
    assert [client.raw("POST", "/x", body=body) for body in (b"1", b"2")] == [b"1", b"2"]
    assert server.connections == 1


def test_a_body_may_end_by_closing(start, connect):
    def handler(connection, request):
        connection.send(b"HTTP/1.1 200 OK\r\n\r\n" + b"x" * 200_000)
        connection.close()

    client = connect(start(handler))
    assert [client.raw("GET", "/x") for _ in range(2)] == [b"x" * 200_000] * 2


def test_an_abort_is_not_taken_for_the_end_of_such_a_body(start, connect, monkeypatch):
    def handler(connection, request):
        connection.send(b"HTTP/1.1 200 OK\r\n\r\nthe first half")
        connection.wait_for_end()

    def close_after_the_headers(exchange):
        if exchange.answered:
            client.close()
        return remaining(exchange)

    client, remaining = connect(start(handler)), Exchange.remaining
    monkeypatch.setattr(Exchange, "remaining", close_after_the_headers)
    with pytest.raises(ClientClosed):
        client.raw("GET", "/x")


@pytest.mark.parametrize("closes", [False, True], ids=["stops reading", "closes"])
def test_an_answer_during_the_upload_is_returned_and_its_connection_is_dropped(start, connect, monkeypatch, closes):
    def reject_without_reading(connection):
        connection.sock.recv(1)
        connection.answer({"kind": "Status", "message": "too large"}, 413)
        if closes:
            connection.sock.shutdown(socket.SHUT_RDWR)
        has_ended.wait()

    has_ended = threading.Event()
    server = start(lambda connection, request: connection.answer(b"next"))
    client = connect(server)
    with ExitStack() as stack:
        stack.callback(has_ended.set)
        stack.enter_context(monkeypatch.context()).setattr(Connection, "read_request", reject_without_reading)
        with pytest.raises(ApiError, match="too large"):
            client.raw("PUT", "/x", body=UPLOAD)
    assert client.raw("GET", "/x") == b"next"
    assert server.connections == 2


def test_a_large_body_arrives_completely(start, connect):
    server = start(lambda connection, request: connection.answer(request.body))
    body = bytes(range(251)) * 40_000
    assert connect(server).raw("PUT", "/x", body=body) == body


def test_a_header_of_the_caller_replaces_ours_whatever_its_case(start, connect):
    server = start(lambda connection, request: connection.answer(b""))
    headers = {"user-agent": "mine", "host": "other.test", "content-length": "2"}
    connect(server).raw("PUT", "/x", body=b"{}", headers=headers)
    assert server.asked[0].headers.items() >= headers.items()


def test_a_socks_proxy_that_answers_slowly_cannot_stretch_the_deadline(kubeconfig):
    def drip():
        with listener.accept()[0] as sock, suppress(OSError):
            sock.sendall(b"\5\0\5\0\0\3\xff")
            while not has_ended.wait(0.05):
                sock.sendall(b"a")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        has_ended, proxy = threading.Event(), f"socks5://127.0.0.1:{listener.getsockname()[1]}"
        (thread := threading.Thread(target=drip)).start()
        try:
            with (
                Client.from_kubeconfig(kubeconfig("http://api.test", **{"proxy-url": proxy})) as client,
                pytest.raises(RequestTimeout, match="proxy error: timed out while connecting"),
            ):
                client.raw("GET", "/x", timeout=0.4)
        finally:
            has_ended.set()
            thread.join()
