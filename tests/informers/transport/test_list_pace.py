"""A list of a reflector may be of any size: what comes at a pace is not cut off, what drips is."""

from __future__ import annotations

import json
import threading
from collections import deque

import pytest

from informers import ReflectorConfig, RequestTimeout, SharedInformer, SyncTimeout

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
def patient(monkeypatch):
    """A piece of 40 KiB is good for 10 s instead of 0.6 s, so that a busy machine does not matter."""
    monkeypatch.setattr("informers.rest.resource_list_watch._PACE", 4 << 10)


@pytest.mark.usefixtures("patient")
def test_a_list_that_takes_longer_than_the_time_out_arrives_while_it_makes_progress(serve, connect):
    body = listed(300)
    server = serve(in_pieces(body, len(body) // 8 + 1, 0.15))
    page = connect(server).resource("v1", "Pod").list_watch().list(timeout=1.0)
    assert len(page.items) == 300


def test_a_list_that_drips_ends(serve, connect):
    server = serve(in_pieces(listed(300), 1, 0.02))
    with pytest.raises(RequestTimeout):
        connect(server).resource("v1", "Pod").list_watch().list(timeout=0.4)


def test_for_everybody_else_the_time_is_the_total(serve, connect):
    body = listed(300)
    server = serve(in_pieces(body, len(body) // 8 + 1, 0.1))
    with pytest.raises(RequestTimeout):
        connect(server).resource("v1", "Pod").list(timeout=0.4)


def test_a_watch_that_is_busy_does_not_outlive_its_time(serve, connect, monkeypatch):
    monkeypatch.setattr("informers.rest.watch_stream._GRACE", 0.2)
    line = (
        json.dumps({"type": "ADDED", "object": {"metadata": {"name": "a", "padding": "x" * 100_000}}}).encode() + b"\n"
    )

    def handle(connection, request):
        connection.start_chunks()
        while not connection.server.stopping.wait(0.01):
            connection.chunk(line)

    stream = connect(serve(handle)).resource("v1", "Pod").list_watch().watch(timeout_seconds=0.2, timeout=5.0)
    with pytest.raises(RequestTimeout):
        deque(stream, maxlen=0)


@pytest.mark.usefixtures("patient")
def test_an_informer_syncs_with_a_slow_and_huge_list_and_gives_up_on_a_drip(serve, connect):
    body = listed(300)
    for pieces, size in ((8, len(body) // 8 + 1), (0, 1)):
        source = connect(serve(in_pieces(body, size, 0.15))).resource("v1", "Pod").list_watch()
        informer = SharedInformer(source, reflector_config=PAGED, request_timeout=1.0)
        informer.start()
        if pieces:
            informer.wait_for_sync(20)
            assert len(informer.lister.list()) == 300
        else:
            while not informer.status().last_error:
                threading.Event().wait(0.01)
            with pytest.raises(SyncTimeout, match="timed out"):
                informer.wait_for_sync(0)
        assert informer.stop(10)
