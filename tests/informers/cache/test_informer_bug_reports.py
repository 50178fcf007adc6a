"""Public bug reports about informers, in Go and in other languages: what was reported there cannot happen here.

The docstring of a test names the reports.
"""

import json
import logging
import socket
import threading

import pytest

from informers import Client, ReflectorConfig, SharedInformer
from informers.testing import HistoryChecker
from tests.informers.events import pod
from tests.informers.recording_list_watch import RecordingListWatch


def test_watches_that_end_on_time_are_not_logged(informers, caplog):
    """kubernetes#102464: a front end that ends watches each minute fills the log with errors."""
    caplog.set_level(logging.INFO)
    source = RecordingListWatch([pod("a")])
    informer, checker = informers(source), HistoryChecker()
    informer.add_event_handler(on_event=checker)
    informer.start()
    checker.wait_for(lambda: source.objects().values())
    for count in range(2, 8):
        source.add(pod(f"p{count}"))
        checker.wait_for(lambda: source.objects().values())
        source.drop_watches()
        source.wait_for_requests("watch", count)
    assert [record.message for record in caplog.records if record.name.startswith("informers")] == []


# ---- what servers and their users put into answers


def item(name: str, version: str, **members: object) -> dict[str, object]:
    return {"metadata": {"name": name, "namespace": "ns", "uid": f"u-{name}", "resourceVersion": version}, **members}


BAD_ITEMS = [
    {"metadata": {"name": "no-uid-text", "namespace": "ns", "uid": 5}},
    {"spec": {}},
    {"metadata": None},
    {"metadata": {"namespace": "ns"}},
    None,
    "text",
    [],
]
ODD_BUT_GOOD = [
    item("null-lists", "x1", spec={"containers": None, "subsets": None}, status=None),
    item("unknown", "x2", whatIsThis={"a": [None, {"b": 1e300}]}, spec={"containers": []}),
    item("annotated", "x3")
    | {"metadata": item("annotated", "x3")["metadata"] | {"annotations": {"a": None}, "finalizers": None}},  # type: ignore[operator]
]
BAD_EVENTS = [
    b"{",
    b"not json at all",
    b"null",
    b'{"type":"MODIFIED"}',
    b'{"type":"ADDED","object":null}',
    b'{"type":"ADDED","object":{"metadata":{}}}',
    b'{"type":"MODIFIED","object":{"metadata":{"name":"annotated","namespace":"ns","uid":[]}}}',
    b'{"type":7,"object":{"metadata":{"name":"x"}}}',
    b"\xff\xfe",
]


def event(kind: str, obj: object) -> bytes:
    return json.dumps({"type": kind, "object": obj}).encode()


@pytest.fixture
def odd_server():
    """A server whose versions are no numbers, with bad items in its list and bad events before each good one."""
    discovery = {"resources": [{"name": "pods", "namespaced": True, "kind": "Pod", "verbs": ["list", "watch"]}]}
    listed = {"kind": "PodList", "metadata": {"resourceVersion": "list-1"}, "items": [*BAD_ITEMS, *ODD_BUT_GOOD]}
    events = [
        *BAD_EVENTS,
        event("MODIFIED", item("unknown", "x4", padding="x" * 3_000_000)),
        *BAD_EVENTS,
        event("SOMETHING NEW", item("unknown", "x5")),
        event("DELETED", item("null-lists", "x6")),
        event("ADDED", item("last", "x7")),
    ]
    stop = threading.Event()

    def answer(connection: socket.socket) -> None:
        with connection, connection.makefile("rb") as file:
            while path := file.readline().decode().partition(" ")[2]:
                while file.readline().strip():
                    pass
                if "watch=" in path:
                    connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                    for line in events:
                        connection.sendall(b"%x\r\n%b\n\r\n" % (len(line) + 1, line))
                    stop.wait(60)
                    return
                body = json.dumps(listed if "pods" in path else discovery).encode()
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

    def accept() -> None:
        while not stop.is_set():
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            threads.append(threading.Thread(target=answer, args=(connection,)))
            threads[-1].start()

    threads: list[threading.Thread] = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        accepting = threading.Thread(target=accept)
        accepting.start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        stop.set()
        listener.shutdown(socket.SHUT_RDWR)
    for thread in (accepting, *threads):
        thread.join(10)
        assert not thread.is_alive()


def test_events_after_an_unusual_object_are_still_delivered(odd_server):
    """python#376, #627, #2214, and what pydantic refuses: null lists, null annotations, unknown members."""
    checker, told = HistoryChecker(), threading.Event()
    with Client.from_url(odd_server) as client:
        informer = SharedInformer(
            client.resource("v1", "Pod").list_watch(), reflector_config=ReflectorConfig(watch_list=False)
        )
        informer.add_event_handler(on_event=checker)
        informer.add_event_handler(on_add=lambda obj, is_initial: obj.name == "last" and told.set())
        informer.start()
        assert told.wait(20), informer.status()
        assert sorted(obj.name for obj in informer.lister.list()) == ["annotated", "last", "unknown"]
        large = informer.lister.get("ns/unknown")
        assert len(large["padding"]) == 3_000_000
        assert large.kind == "Pod"
        status = informer.status()
        assert status.unreadable == len(BAD_ITEMS) + 2 * len(BAD_EVENTS)
        assert status.last_unreadable
        assert status.internal_errors == 0
        assert status.sources[0].resource_version == "x7"
        assert informer.stop(10)
    checker.check()
