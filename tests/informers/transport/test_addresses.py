"""A server's name can have several addresses, and one address can lead to several servers. Any of them may be dead."""

import socket
import threading
from contextlib import ExitStack, suppress

import pytest

from informers import ConnectionRefused, RequestTimeout
from tests.informers.transport.conftest import Server
from tests.support.ports import reserve_port
from tests.support.waiting import TIMEOUT


def answer(connection, request):
    connection.answer({})


@pytest.fixture
def dead():
    """dead(how) -> a port that "refuses" connections, "drops" connection attempts, or accepts them and "hangs"."""
    with ExitStack() as stack:

        def make(how):
            if how == "refuses":
                return stack.enter_context(reserve_port())
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0 if how == "drops" else 99))
            for _ in range(3 if how == "drops" else 0):  # Linux drops connection attempts once the backlog is full
                filler = stack.enter_context(socket.socket())
                filler.setblocking(False)
                filler.connect_ex(listener.getsockname())
            return listener.getsockname()[1]

        yield make


@pytest.fixture
def resolve_to(monkeypatch, reserved_port):
    """resolve_to(*ports) -> the URL of a server whose addresses are these ports of 127.0.0.1"""
    resolve = socket.getaddrinfo

    def make(*ports):
        def find(host, port, *arguments, **options):
            found = ports if port == reserved_port else [port]
            return [address for each in found for address in resolve(host, each, *arguments, **options)]

        monkeypatch.setattr(socket, "getaddrinfo", find)
        return f"https://127.0.0.1:{reserved_port}"

    return make


@pytest.fixture
def attempts(monkeypatch):
    """The ports to which clients have tried to connect."""
    ports, connect = [], socket.socket.connect

    def note(sock, address):
        ports.append(address[1])
        connect(sock, address)

    monkeypatch.setattr(socket.socket, "connect", note)
    return ports


@pytest.fixture
def impatient(monkeypatch):
    monkeypatch.setattr("informers.transport.dialer._ATTEMPT_SECONDS", (0.2, 1.0, TIMEOUT / 8))


@pytest.mark.parametrize("how", ["refuses", "drops", "hangs"])
def test_the_next_address_is_tried_if_an_address_is_dead(serve_tls, connect, dead, resolve_to, impatient, how):
    client = connect(resolve_to(dead(how), dead(how), serve_tls(answer).port))
    assert client.raw("GET", "/x", timeout=TIMEOUT) == b"{}"


def test_every_address_is_tried_within_a_short_deadline(connect, dead, resolve_to, attempts, request_time):
    ports = [dead("hangs"), dead("drops"), dead("hangs")]
    with pytest.raises(RequestTimeout, match="timed out while connecting"):
        connect(resolve_to(*ports)).raw("GET", "/x", timeout=0.2)
    assert attempts == ports


def test_an_address_that_has_failed_is_tried_last(serve_tls, connect, dead, resolve_to, attempts):
    bad, good = dead("refuses"), serve_tls(answer).port
    client = connect(resolve_to(bad, good))
    for _ in range(2):
        client.raw("GET", "/x")
        client.drop_idle_connections()
    assert attempts[0] == bad
    assert set(attempts[1:]) == {good}


def test_a_request_fails_at_once_if_every_address_refuses_the_connection(connect, dead, resolve_to, attempts):
    ports = [dead("refuses"), dead("refuses")]
    with pytest.raises(ConnectionRefused):
        connect(resolve_to(*ports)).raw("GET", "/x", timeout=None)
    assert attempts == ports


def test_a_handshake_that_hangs_is_given_up_because_a_load_balancer_may_choose_another_server(
    serve_tls, connect, impatient, monkeypatch
):
    hung, serve = threading.Lock(), Server._serve

    def hang_once(server, sock):
        if hung.acquire(blocking=False):
            server.stopping.wait()
        serve(server, sock)

    monkeypatch.setattr(Server, "_serve", hang_once)
    server = serve_tls(answer)
    assert connect(server).raw("POST", "/x", timeout=TIMEOUT) == b"{}"
    assert len(server.asked) == 1


def test_an_address_that_accepts_connections_but_does_not_respond_is_tried_last(serve_tls, connect, resolve_to):
    mute = serve_tls(lambda connection, request: connection.wait_for_end())
    client = connect(resolve_to(mute.port, serve_tls(answer).port))
    with suppress(RequestTimeout):  # on a busy machine, even the handshake can time out
        client.raw("GET", "/x", timeout=0.5)
    assert client.raw("GET", "/x", timeout=TIMEOUT) == b"{}"
