"""Watches over real sockets: events as they come, lines of any length, an end from any thread, honest failures."""

import itertools
import json
import os
import socket
import threading

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers import (
    Client,
    ClientClosed,
    ConnectionReset,
    ExpiredError,
    ForbiddenError,
    MalformedResponseError,
    RequestTimeout,
    ServiceUnavailableError,
    TransportError,
)
from informers.rest.watch_stream import Lines


def line(kind="ADDED", name="a", version="1", **extra):
    metadata = {"name": name, "namespace": "ns", "uid": f"u-{name}", "resourceVersion": version}
    return json.dumps({"type": kind, "object": {"kind": "Pod", "metadata": metadata, **extra}}).encode() + b"\n"


def stream_of(*pieces, end=b"0\r\n\r\n"):
    """A handler that sends these pieces as chunks, then the end, and keeps the connection open."""

    def handle(connection, request):
        connection.start_chunks()
        for piece in pieces:
            connection.chunk(piece)
        connection.send(end)
        connection.wait_for_end()

    return handle


def pods(connect, server):
    return connect(server).resource("v1", "Pod")


def test_events_come_in_order_and_the_stream_ends_with_the_answer(serve, connect):
    server = serve(stream_of(line(), line("MODIFIED", version="2"), line("BOOKMARK", "", "9")))
    with pods(connect, server).watch(resource_version="0") as stream:
        seen = [(event.type, event.object.resource_version) for event in stream]
    assert seen == [("ADDED", "1"), ("MODIFIED", "2"), ("BOOKMARK", "9")]


def test_options_are_sent_as_the_api_names_them(serve, connect):
    server = serve(stream_of())
    resource = pods(connect, server)
    list(
        resource.watch(
            namespace="ns", label_selector="a=b", field_selector="metadata.name=x", resource_version="5",
            timeout_seconds=7.4, send_initial_events=True,
        )
    )  # fmt: skip
    path, _, query = server.asked[-1].path.partition("?")
    assert path == "/api/v1/namespaces/ns/pods"
    assert sorted(query.split("&")) == [
        "allowWatchBookmarks=true", "fieldSelector=metadata.name%3Dx", "labelSelector=a%3Db", "resourceVersion=5",
        "resourceVersionMatch=NotOlderThan", "sendInitialEvents=true", "timeoutSeconds=7", "watch=true",
    ]  # fmt: skip
    list(resource.watch(allow_bookmarks=False))
    assert server.asked[-1].path == "/api/v1/pods?watch=true"


def test_lines_may_be_of_any_length_and_cut_anywhere(serve, connect):
    big = line(name="big", data="x" * 3_000_000)
    whole = line() + big + line(name="c")
    server = serve(stream_of(*(whole[at : at + 70_001] for at in range(0, len(whole), 70_001))))
    events = list(pods(connect, server).watch())
    assert [event.object.name for event in events] == ["a", "big", "c"]
    assert len(events[1].object["data"]) == 3_000_000


def test_an_answer_without_chunks_is_read_to_its_end(serve, connect):
    def handle(connection, request):
        connection.send(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + line() + line(name="b"))
        connection.close()

    assert [event.object.name for event in pods(connect, serve(handle)).watch()] == ["a", "b"]


def test_close_from_another_thread_ends_a_read_that_waits(serve, connect):
    stream = pods(connect, serve(stream_of(line(), end=b""))).watch()
    assert next(stream).object.name == "a"
    timer = threading.Timer(0.2, stream.close)
    timer.start()
    assert list(stream) == []
    timer.join()
    stream.close()
    assert list(stream) == []


def test_a_stream_that_is_closed_before_the_first_read_is_empty(serve, connect):
    stream = pods(connect, serve(stream_of(line()))).watch()
    stream.close()
    assert list(stream) == []


def test_closing_the_client_ends_its_watches(serve, connect):
    client = connect(serve(stream_of(line(), end=b"")))
    stream = client.resource("v1", "Pod").watch()
    next(stream)
    timer = threading.Timer(0.1, client.close)
    timer.start()
    with pytest.raises(ClientClosed):
        next(stream)
    timer.join()


def test_an_error_event_is_raised_and_ends_the_stream(serve, connect):
    status = {"type": "ERROR", "object": {"kind": "Status", "reason": "Expired", "message": "too old", "code": 410}}
    stream = pods(connect, serve(stream_of(line(), json.dumps(status).encode() + b"\n", end=b""))).watch()
    assert next(stream).type == "ADDED"
    with pytest.raises(ExpiredError, match="too old"):
        next(stream)
    assert list(stream) == []


def test_an_unreadable_event_is_counted_and_left_out(serve, connect, caplog):
    bad = b'{"type":"MODIFIED","object":{"metadata":{"name":"bad","namespace":"ns","uid":5}}}\n'
    stream = pods(connect, serve(stream_of(line(), bad, b"not json\n", b"\n", line(name="b")))).watch()
    assert [event.object.name for event in stream] == ["a", "b"]
    assert stream.unreadable == 2
    assert stream.last_unreadable == "unknown of an object with an unreadable key"
    assert "ns/bad" in caplog.text


def drop(*pieces):
    def handle(connection, request):
        connection.start_chunks()
        for piece in pieces:
            connection.chunk(piece)
        connection.close()

    return handle


def test_a_stream_that_is_cut_off_is_not_a_clean_end(serve, connect):
    stream = pods(connect, serve(drop(line()))).watch()
    assert next(stream).object.name == "a"
    with pytest.raises(ConnectionReset, match="while reading the response"):
        next(stream)
    assert list(stream) == []


def test_a_truncated_event_is_not_delivered(serve, connect):
    stream = pods(connect, serve(stream_of(line(), line(name="b")[:-20]))).watch()
    assert next(stream).object.name == "a"
    with pytest.raises(ConnectionReset):
        next(stream)


@pytest.mark.parametrize("garbage", [b"zz\r\n{}\r\n", b"-5\r\n", b"\r\n", b"x" * 5000])
def test_a_malformed_chunk_is_an_error(serve, connect, garbage):
    stream = pods(connect, serve(stream_of(end=garbage))).watch()
    with pytest.raises(MalformedResponseError):
        next(stream)


def test_a_watch_times_out_if_the_server_does_not_end_it_in_time(serve, connect, request_time):
    stream = pods(connect, serve(stream_of(line(), end=b""))).watch(timeout_seconds=600)
    assert next(stream).object.name == "a"
    request_time.advance(629.95)  # the server may be 30 s late
    with pytest.raises(RequestTimeout):
        next(stream)


def test_the_request_timeout_does_not_apply_to_an_open_stream(serve, connect, request_time):
    late = threading.Event()

    def handle(connection, request):
        connection.start_chunks()
        late.wait()
        connection.chunk(line())
        connection.send(b"0\r\n\r\n")

    stream = pods(connect, serve(handle)).watch(timeout=600)
    request_time.advance(601)
    late.set()
    assert [event.object.name for event in stream] == ["a"]


def test_a_watch_that_does_not_open_in_time_raises_a_timeout(serve, connect):
    with pytest.raises(RequestTimeout):
        pods(connect, serve(lambda connection, request: connection.wait_for_end())).watch(timeout=0.3)


@pytest.mark.parametrize(
    ("code", "body", "error"),
    [
        (403, {"kind": "Status", "reason": "Forbidden", "message": "no", "code": 403}, ForbiddenError),
        (410, {"kind": "Status", "reason": "Expired", "message": "no", "code": 410}, ExpiredError),
        (404, b"404 page not found", ServiceUnavailableError),
    ],
)
def test_a_refused_watch_raises_at_once(serve, connect, code, body, error):
    server = serve(lambda connection, request: connection.answer(body, code))
    with pytest.raises(error):
        pods(connect, server).watch()


def test_a_compressed_stream_is_refused(serve, connect):
    def handle(connection, request):
        connection.send(b"HTTP/1.1 200 OK\r\nContent-Encoding: br\r\nConnection: close\r\n\r\n")
        connection.close()

    with pytest.raises(MalformedResponseError, match="compressed"):
        pods(connect, serve(handle)).watch()


def test_a_metadata_only_watch_requests_metadata(serve, connect):
    def handle(connection, request):
        partial = b'{"type":"ADDED","object":{"kind":"PartialObjectMetadata","apiVersion":"meta.k8s.io/v1",'
        connection.start_chunks()
        connection.chunk(partial + b'"metadata":{"name":"a"}}}\n')
        connection.send(b"0\r\n\r\n")

    server = serve(handle)
    (event,) = pods(connect, server).watch(metadata_only=True)
    assert (event.object.kind, event.object.api_version) == ("Pod", "v1")
    assert "as=PartialObjectMetadata;" in server.asked[-1].headers["accept"]


def pieces_of(data, cuts):
    places = sorted({min(cut, len(data)) for cut in cuts} | {0, len(data)})
    return [data[start:end] for start, end in itertools.pairwise(places)]


@given(
    st.lists(st.binary(max_size=20).map(lambda text: text.replace(b"\n", b"")), max_size=6),
    st.lists(st.integers(0, 120)),
)
def test_lines_are_reassembled_however_the_data_is_split(texts, cuts):
    lines = Lines()
    data = b"\n".join([*texts, b"rest"])
    found = [line for piece in pieces_of(data, cuts) for line in lines.feed(piece)]
    assert [line.removesuffix(b"\n") for line in found] == [text for text in texts if text]
    assert lines.pending == b"rest"


def answered_with(head, body):
    """A handler that gives one whole answer and keeps the connection open."""

    def handle(connection, request):
        connection.send(b"HTTP/1.1 " + head + f"\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
        connection.wait_for_end()

    return handle


def test_a_watch_with_a_content_length_ends_although_the_connection_stays_open(serve, connect):
    body = line() + line(name="b")
    server = serve(answered_with(b"200 OK\r\nContent-Type: application/json", body))
    assert [event.object.name for event in pods(connect, server).watch()] == ["a", "b"]


def test_a_response_shorter_than_its_declared_length_is_reported_as_cut_off(serve, connect):
    def handle(connection, request):
        connection.send(b"HTTP/1.1 200 OK\r\nContent-Length: 9000\r\n\r\n" + line())
        connection.close()

    stream = pods(connect, serve(handle)).watch()
    assert next(stream).object.name == "a"
    with pytest.raises(ConnectionReset):
        next(stream)


@pytest.mark.parametrize(
    ("head", "body", "message"),
    [
        (b"200 OK\r\nContent-Type: text/html", b"<html>\n</html>\n", "content type text/html"),
        (b"204 No Content", b"", "status 204"),
        (b"202 Accepted", b"{}", "status 202"),
    ],
)
def test_a_response_that_is_not_a_stream_is_refused_on_opening(serve, connect, head, body, message):
    with pytest.raises(MalformedResponseError, match=message):
        pods(connect, serve(answered_with(head, body))).watch()


@pytest.mark.parametrize("chunks", [True, False])
def test_a_line_that_never_ends_is_given_up(serve, connect, monkeypatch, chunks):
    monkeypatch.setattr("informers.rest.watch_stream._LONGEST_LINE", 100_000)

    def handle(connection, request):
        if chunks:
            connection.start_chunks()
        else:
            connection.send(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n")
        while True:
            (connection.chunk if chunks else connection.send)(b" " * 10_000)

    stream = pods(connect, serve(handle)).watch()
    with pytest.raises(MalformedResponseError, match="100000 bytes"):
        next(stream)


def test_an_unreadable_deletion_is_an_error_because_it_requires_a_relist(serve, connect):
    bad = b'{"type":"DELETED","object":{"metadata":{"name":"bad","namespace":"ns","uid":5}}}\n'
    stream = pods(connect, serve(stream_of(line(), bad, line(name="b")))).watch()
    assert next(stream).object.name == "a"
    with pytest.raises(MalformedResponseError, match="DELETED event for ns/bad"):
        next(stream)
    assert list(stream) == []


AFTERWARDS = {
    "nothing": b"",
    "half a record": b"\x17\x03\x03\x00\x20half",
    "a bad record": b"\x17\x03\x03\x00\x20" + bytes(32),
}


@pytest.mark.parametrize("afterwards", AFTERWARDS.values(), ids=AFTERWARDS)
def test_events_that_have_arrived_over_tls_are_one_batch(afterwards, serve, server_tls, kubeconfig, certificates):
    opened, sent, read = threading.Event(), threading.Event(), threading.Event()

    def handle(connection, request):
        connection.start_chunks()
        opened.wait(60)
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)  # many records in one segment
        for name in "abc":
            connection.chunk(line(name=name))
        os.write(connection.sock.fileno(), afterwards)
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        sent.set()
        read.wait(60)
        connection.close()

    config = kubeconfig(serve(handle, tls=server_tls).url, **{"certificate-authority": str(certificates / "ca.crt")})
    with Client.from_kubeconfig(config) as client, client.resource("v1", "Pod").watch() as stream:
        opened.set()
        assert sent.wait(60)
        assert [event.object.name for event in stream.read_batch()] == ["a", "b", "c"]
        read.set()
        with pytest.raises(TransportError):
            stream.read_batch()


def test_watches_do_not_count_against_the_rate_limit(serve, connect):
    resource = connect(serve(stream_of(line())), qps=0.0001, burst=3).resource("v1", "Pod")
    for _ in range(5):
        with resource.watch() as stream:
            assert next(stream).object.name == "a"


def test_the_check_before_a_watch_is_resumed_does_not_count_against_the_rate_limit(serve, connect):
    empty = {"kind": "PodList", "metadata": {"resourceVersion": "7"}, "items": []}
    client = connect(serve(lambda connection, request: connection.answer(empty)), qps=0.0001, burst=3)
    source = client.resource("v1", "Pod").list_watch()
    assert [source.latest_version() for _ in range(5)] == ["7"] * 5
