"""A proxy can close an idle connection just as a request is sent. A read is then repeated once, and a write is not."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest

from informers import ClientClosed, ConnectionReset
from informers.transport.urgency import urgent
from tests.informers.transport.conftest import Connection
from tests.support.waiting import TIMEOUT


def closing_used_connections(end):
    """Return a handler that answers the first request on each connection, and calls `end` for the second request."""
    used = set()

    def handle(connection, request):
        if connection in used:
            end(connection)
        else:
            used.add(connection)
            connection.answer({})

    return handle


def close_tls(connection):
    connection.sock.unwrap()


@pytest.mark.parametrize("end", [Connection.close, Connection.reset, close_tls])
def test_a_read_is_repeated_if_a_reused_connection_ends_without_a_response(serve_tls, connect, traces, end):
    client = connect(serve_tls(closing_used_connections(end)))
    client.raw("GET", "/first")
    assert client.raw("GET", "/second") == b"{}"
    assert [(trace.attempt, trace.status) for trace in traces] == [(1, 200), (1, None), (2, 200)]


def test_the_read_is_repeated_on_a_new_connection_because_the_other_idle_ones_may_be_closed_too(serve, connect):
    together, handle = threading.Barrier(3), closing_used_connections(Connection.close)

    def fill_the_pool(connection, request):
        if request.path == "/first":
            together.wait(TIMEOUT)
        handle(connection, request)

    client = connect(serve(fill_the_pool))
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(client.raw, ["GET"] * 3, ["/first"] * 3))
    assert client.raw("GET", "/second") == b"{}"


def test_a_read_is_repeated_only_once(serve, connect):
    server = serve(lambda connection, request: connection.answer({}) if request.path == "/1" else connection.close())
    client = connect(server)
    client.raw("GET", "/1")
    with pytest.raises(ConnectionReset):
        client.raw("GET", "/2")
    assert [request.path for request in server.asked] == ["/1", "/2", "/2"]


@pytest.mark.parametrize("method", ["POST", "PUT", "PATCH", "DELETE"])
def test_a_write_is_not_repeated(serve, connect, method):
    server = serve(closing_used_connections(Connection.close))
    client = connect(server)
    client.raw("GET", "/first")
    with pytest.raises(ConnectionReset) as raised:
        client.raw(method, "/second")
    assert raised.value.maybe_applied
    assert len(server.asked) == 2


def test_a_read_is_not_repeated_after_the_first_byte_of_the_response(serve, connect):
    server = serve(closing_used_connections(lambda connection: (connection.send(b"H"), connection.close())))
    client = connect(server)
    client.raw("GET", "/first")
    with pytest.raises(ConnectionReset):
        client.raw("GET", "/second")
    assert len(server.asked) == 2


def test_a_read_on_a_new_connection_is_not_repeated(serve, connect):
    server = serve(lambda connection, request: connection.close())
    with pytest.raises(ConnectionReset):
        connect(server).raw("GET", "/x")
    assert len(server.asked) == 1


def test_a_read_that_we_have_aborted_is_not_repeated(serve, connect):
    server = serve(closing_used_connections(lambda connection: client.close()))
    client = connect(server)
    client.raw("GET", "/first")
    with pytest.raises(ClientClosed):
        client.raw("GET", "/second")
    assert len(server.asked) == 2


@pytest.mark.parametrize(("kind", "idle", "connections"), [(nullcontext, 7, 1), (nullcontext, 9, 2), (urgent, 60, 1)])
def test_a_connection_that_has_been_idle_for_long_is_not_reused_except_for_a_lease(
    serve, connect, request_time, kind, idle, connections
):
    server = serve(lambda connection, request: connection.answer({}))
    client = connect(server)
    with kind():
        client.raw("GET", "/first")
        request_time.advance(idle)
        client.raw("GET", "/second")
    assert server.connections == connections
