"""A list of a reflector may be of any size: what comes at a pace is not cut off, what drips is."""

import json

import pytest

from informers import ReflectorConfig, RequestTimeout, SyncTimeout
from informers.transport.exchange import Exchange
from tests.support.waiting import eventually

PAGED = ReflectorConfig(watch_list=False, page_size=0)


def listed(count: int) -> bytes:
    items = [
        {
            "metadata": {"name": f"p{number}", "namespace": "ns", "uid": str(number), "resourceVersion": "1"},
            "x": "x" * 1000,
        }
        for number in range(count)
    ]
    return json.dumps(
        {"kind": "PodList", "apiVersion": "v1", "metadata": {"resourceVersion": "5"}, "items": items}
    ).encode()


def in_pieces(body: bytes, size: int, pause: float):
    def handle(connection, request):
        if "watch=" in request.path:
            connection.wait_for_end()
            return
        connection.send(f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n".encode())
        for start in range(0, len(body), size):
            connection.send(body[start : start + size])
            if connection.server.stopping.wait(pause):
                return

    return handle


@pytest.fixture
def slow_network(monkeypatch, request_time):
    """Each byte takes 10 ms to arrive, and extends the deadline of a reflector's list by 20 ms."""
    received = Exchange.received

    def take_time(exchange, count):
        request_time.advance(count / 100)
        received(exchange, count)

    monkeypatch.setattr(Exchange, "received", take_time)
    monkeypatch.setattr("informers.rest.resource_list_watch._PACE", 50)


@pytest.mark.usefixtures("slow_network")
def test_a_list_that_takes_longer_than_the_time_out_arrives_while_it_makes_progress(serve, connect):
    server = serve(in_pieces(listed(300), 40_000, 0.01))
    page = connect(server).resource("v1", "Pod").list_watch().list(timeout=600)
    assert len(page.items) == 300


def test_a_list_that_arrives_too_slowly_times_out(serve, connect):
    server = serve(in_pieces(listed(300), 1, 0.02))
    with pytest.raises(RequestTimeout):
        connect(server).resource("v1", "Pod").list_watch().list(timeout=0.4)


def test_the_timeout_of_a_plain_list_covers_the_whole_response(serve, connect):
    body = listed(300)
    server = serve(in_pieces(body, len(body) // 8 + 1, 0.1))
    with pytest.raises(RequestTimeout):
        connect(server).resource("v1", "Pod").list(timeout=0.4)


@pytest.mark.usefixtures("slow_network")
def test_an_informer_syncs_with_a_slow_and_huge_list(serve, connect, informers):
    source = connect(serve(in_pieces(listed(300), 40_000, 0.01))).resource("v1", "Pod").list_watch()
    informer = informers(source, PAGED, request_timeout=600)
    informer.start()
    informer.wait_for_sync(20)
    assert len(informer.lister.list()) == 300


def test_an_informer_gives_up_on_a_list_that_drips(serve, connect, informers):
    source = connect(serve(in_pieces(listed(300), 1, 0.02))).resource("v1", "Pod").list_watch()
    informer = informers(source, PAGED, request_timeout=0.2)
    informer.start()
    eventually(lambda: informer.status().last_error)
    with pytest.raises(SyncTimeout, match="timed out"):
        informer.wait_for_sync(0)
