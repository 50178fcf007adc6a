"""A watch over HTTP times out if the server neither ends it on time nor sends anything."""

import threading

import pytest

from informers import RequestTimeout
from informers.transport.urgency import urgent
from tests.informers.transport.test_watch import line, stream_of
from tests.support.waiting import TIMEOUT, eventually


def test_a_watch_that_is_silent_after_its_time_raises(serve, connect, request_time, monkeypatch):
    monkeypatch.setattr("informers.rest.watch_stream.WATCH_GRACE", 0.05)
    with connect(serve(stream_of(end=b""))).resource("v1", "Pod").watch(timeout_seconds=3600) as stream:
        request_time.advance(3600)
        with pytest.raises(RequestTimeout):
            next(stream)


def test_a_watch_does_not_time_out_while_data_arrives_however_late_the_caller_reads(serve, connect, request_time):
    asked = threading.Semaphore(0)

    def handle(connection, request):
        connection.start_chunks()
        for name in "ab":
            asked.acquire(timeout=TIMEOUT)
            connection.chunk(line(name=name))

    with connect(serve(handle)).resource("v1", "Pod").watch(timeout_seconds=10) as stream:
        for name in "ab":
            request_time.advance(3600)
            asked.release()
            assert next(stream).object.name == name


def end_at_once(connection, request):
    connection.start_chunks()
    connection.send(b"0\r\n\r\n")


@pytest.mark.parametrize(("lasts", "connections"), [(600, 1), (300, 3)], ids=["on time", "early"])
def test_the_connection_of_a_watch_is_reused_only_if_the_watch_has_ended_on_time(
    serve, connect, request_time, lasts, connections
):
    server = serve(end_at_once)
    pods = connect(server).resource("v1", "Pod")
    for _ in range(3):
        with pods.watch(timeout_seconds=600) as stream:
            request_time.advance(lasts)
            assert list(stream) == []
    assert server.connections == connections


def test_the_watches_of_a_lease_leave_no_idle_connections_behind(serve, connect, request_time):
    closed = threading.Event()

    def handle(connection, request):
        end_at_once(connection, request)
        connection.wait_for_end()
        closed.set()

    with urgent(), connect(serve(handle)).resource("v1", "Pod").watch(timeout_seconds=600) as stream:
        request_time.advance(600)
        assert list(stream) == []
    eventually(closed.is_set, "the connection is closed")


@pytest.mark.parametrize("hangs", ["list", "watch"])
def test_wait_until_repeats_a_request_that_hangs(serve, connect, monkeypatch, hangs):
    monkeypatch.setattr("informers.rest.wait_until._REQUEST_SECONDS", 0.5)
    first = threading.Lock()

    def handle(connection, request):
        verb = "watch" if "watch=" in request.path else "list"
        if verb == hangs and first.acquire(blocking=False):
            connection.wait_for_end()
        elif verb == "list":
            connection.answer({"kind": "PodList", "metadata": {"resourceVersion": "1"}, "items": []})
        else:
            stream_of(line(version="2"))(connection, request)

    assert connect(serve(handle)).resource("v1", "Pod").wait_until("ns/a", bool, timeout=3600).name == "a"


def test_a_watch_shows_how_much_of_its_next_event_has_arrived(serve, connect):
    with connect(serve(stream_of(line() + line()[:20], end=b""))).resource("v1", "Pod").watch() as stream:
        reader = threading.Thread(target=list, args=(stream,))
        reader.start()
        eventually(lambda: stream.pending_bytes == 20)
    reader.join()
