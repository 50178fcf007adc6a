"""While an API server is away, whatever stands before it answers. None of that says anything about objects."""

import json
import socket
import threading
from dataclasses import replace
from queue import SimpleQueue
from typing import Any

import pytest

from informers import BackoffConfig, SharedInformer
from tests.support.reflector import tuned_config

# A kind that is missing is taken for deleted at the second answer that says so.
QUICK = tuned_config(backoff=BackoffConfig(base=0.001, cap=0.01), _not_found_cap=0.01)
PODS = "/api/v1/pods"
RESOURCES = {
    "kind": "APIResourceList",
    "groupVersion": "v1",
    "resources": [{"name": "pods", "kind": "Pod", "namespaced": True, "verbs": ["list", "watch"]}],
}
API = {"/api": {"kind": "APIVersions", "versions": ["v1"]}, "/api/v1": RESOURCES}
NOT_FOUND = {"kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound", "message": "no such path"}

HTML = b"<html>default backend - 404</html>"
EVERYTHING = {
    "404 as HTML": (404, HTML),
    "404 as text": (404, b"404 page not found\n"),
    "404 as JSON": (404, {"error": "no route"}),
    "401 as HTML": (401, HTML),
    "403 as HTML": (403, HTML),
    "410 as text": (410, b"Gone\n"),
    "503 as HTML": (503, HTML),
    "a page of HTML": (200, HTML),
    "any JSON object": (200, {}),
    "an empty list of no kind": (200, {"items": [], "metadata": {"resourceVersion": "9"}}),
}
"""What a proxy answers to each request, those of discovery too."""

OBJECTS_ONLY = {
    "404 as HTML": (404, HTML),
    "404 as a Status": (404, NOT_FOUND),
    "404 as a Status that names something else": (
        404,
        NOT_FOUND | {"details": {"name": "backend", "kind": "services"}},
    ),
}
"""What is answered in place of an aggregated API server, while discovery lists its resources."""


class ApiServer:
    """Serves pods, until `instead` is set: that is then answered to each path that begins with `under`."""

    def __init__(self) -> None:
        self.pods = [pod("a", 5)]
        self.under = "/"
        self.instead: tuple[int, object] | None = None
        self.answered_instead = threading.Semaphore(0)
        self._watches: SimpleQueue[Any] = SimpleQueue()

    def __call__(self, connection, request):
        path = request.path.partition("?")[0]
        if self.instead is not None and path.startswith(self.under):
            status, body = self.instead
            connection.answer(body, status)
            self.answered_instead.release()
        elif path in API:
            connection.answer(API[path])
        elif "watch=" in request.path:
            self._watch(connection, "sendInitialEvents" in request.path)
        else:
            metadata = {"resourceVersion": self.pods[-1]["metadata"]["resourceVersion"]}
            connection.answer({"kind": "PodList", "apiVersion": "v1", "metadata": metadata, "items": self.pods})

    def _watch(self, connection, initial):
        connection.start_chunks()
        for pod in self.pods if initial else self.pods[1:]:
            connection.chunk(event("ADDED", pod))
        if initial:
            end = {"resourceVersion": "5", "annotations": {"k8s.io/initial-events-end": "true"}}
            connection.chunk(event("BOOKMARK", {"metadata": end}))
        self._watches.put(connection)
        connection.wait_for_end()

    def fail(self, under: str, answer: tuple[int, object]) -> None:
        """Wait for the watch, and drop it."""
        watch = self._watches.get(timeout=20)
        self.under, self.instead = under, answer
        watch.sock.shutdown(socket.SHUT_RDWR)


def pod(name: str, version: int) -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": "ns", "uid": name, "resourceVersion": str(version)}}


def event(type_: str, obj: object) -> bytes:
    return json.dumps({"type": type_, "object": obj}).encode() + b"\n"


@pytest.mark.parametrize(
    ("under", "answer"),
    [("/", answer) for answer in EVERYTHING.values()] + [(PODS, answer) for answer in OBJECTS_ONLY.values()],
    ids=[*EVERYTHING, *(f"{name}, of the objects alone" for name in OBJECTS_ONLY)],
)
@pytest.mark.parametrize("watch_list", [False, True], ids=["pages", "streamed"])
def test_only_an_api_server_can_report_that_objects_are_gone(serve, connect, recorder, under, answer, watch_list):
    server = ApiServer()
    client = connect(serve(server, discovery=False))
    informer = SharedInformer(
        client.resource("v1", "Pod").list_watch(), reflector_config=replace(QUICK, watch_list=watch_list)
    )
    informer.add_event_handler(on_event=recorder)
    informer.start()
    recorder.wait(1)
    server.fail(under, answer)
    for _ in range(8):
        assert server.answered_instead.acquire(timeout=20)
    server.pods.append(pod("b", 6))
    server.instead = None
    recorder.wait(2)
    assert informer.stop(10)
    assert [line.split()[:2] for line in recorder.lines()] == [["add", "a@5"], ["add", "b@6"]]
