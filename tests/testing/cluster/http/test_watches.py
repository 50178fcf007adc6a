"""Watches over HTTP."""

import socket
from collections.abc import Callable
from contextlib import closing

import pytest

from informers.objects.views import Json
from tests.support.api import Api
from tests.support.waiting import eventually
from tests.support.widgets import widget

MAPS = "/api/v1/namespaces/default/configmaps"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
METADATA = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"


def add(api: Api, name: str, **labels: str) -> Json:
    answer = api("POST", MAPS, {"metadata": {"name": name, "labels": labels}})
    assert answer.status == 201
    found: Json = answer.json
    return found


def test_events_come_in_order_and_a_watch_resumes_anywhere(api: Api) -> None:
    start = api.get(MAPS).metadata["resourceVersion"]
    stream = api.watch(MAPS, resourceVersion=start)
    add(api, "a")
    version = api.patch(f"{MAPS}/a", {"data": {"x": "y"}}).metadata["resourceVersion"]
    api("DELETE", f"{MAPS}/a")
    assert stream.seen(3) == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a")]
    resumed = api.watch(MAPS, resourceVersion=version)
    event = resumed.next()
    assert (event["type"], event["object"]["data"]) == ("DELETED", {"x": "y"})
    assert int(event["object"]["metadata"]["resourceVersion"]) > int(version)


def test_entering_a_selector_is_added_and_leaving_it_is_deleted(api: Api) -> None:
    stream = api.watch(MAPS, labelSelector="on=yes", resourceVersion=1)
    add(api, "a", on="no")
    for value in ("yes", "no"):
        api.patch(f"{MAPS}/a", {"metadata": {"labels": {"on": value}}})
    assert stream.seen(2) == [("ADDED", "a"), ("DELETED", "a")]


def test_a_watch_ends_after_its_timeout(api: Api) -> None:
    add(api, "a")
    assert [event["type"] for event in api.watch(MAPS, timeoutSeconds=1)] == ["ADDED"]


def test_bookmarks_come_regularly_and_before_the_end(serve: Callable[..., Api]) -> None:
    api = serve(bookmark_interval=0.05)
    stream = api.watch(MAPS, allowWatchBookmarks="true", timeoutSeconds=1, resourceVersion=1)
    first = stream.next()
    assert (first["type"], first["object"]["kind"]) == ("BOOKMARK", "ConfigMap")
    assert list(first["object"]["metadata"]) == ["resourceVersion"]
    assert {event["type"] for event in stream} == {"BOOKMARK"}


def test_initial_events_end_with_their_bookmark(api: Api) -> None:
    for name in "ab":
        add(api, name)
    stream = api.watch(MAPS, sendInitialEvents="true", resourceVersionMatch="NotOlderThan", allowWatchBookmarks="true")
    assert stream.seen(2) == [("ADDED", "a"), ("ADDED", "b")]
    bookmark = stream.next()
    assert bookmark["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
    add(api, "c")
    assert stream.seen(1) == [("ADDED", "c")]


def test_initial_events_without_a_match_are_refused(api: Api) -> None:
    answer = api.get(f"{MAPS}?watch=1&sendInitialEvents=true")
    assert (answer.status, answer.json["details"]["causes"][0]["field"]) == (422, "resourceVersionMatch")


def test_a_compacted_version_is_an_error_event_in_a_200(api: Api) -> None:
    add(api, "a")
    api.server.call(api.server.backend.store.compact)
    [event] = api.watch(MAPS, resourceVersion=1)
    assert (event["type"], event["object"]["code"], event["object"]["reason"]) == ("ERROR", 410, "Expired")
    assert event["object"]["message"].startswith("too old resource version: 1 (")


def test_initial_events_from_the_future_are_an_error_event(api: Api) -> None:
    [event] = api.watch(MAPS, sendInitialEvents="true", resourceVersionMatch="NotOlderThan", resourceVersion=99999)
    assert (event["type"], event["object"]["code"]) == ("ERROR", 504)


def test_metadata_and_tables_are_watched_too(api: Api) -> None:
    add(api, "a")
    add(api, "b")
    event = api.watch(MAPS, accept=METADATA).next()
    assert (event["object"]["kind"], event["object"]["metadata"]["name"]) == ("PartialObjectMetadata", "a")
    stream = api.watch(MAPS, accept=TABLE)
    first, second = stream.next()["object"], stream.next()["object"]
    assert (len(first["columnDefinitions"]), second["columnDefinitions"]) == (3, None)
    assert [table["rows"][0]["cells"][0] for table in (first, second)] == ["a", "b"]


def test_deleting_a_definition_ends_the_watches_of_its_objects(api: Api, widgets: Json) -> None:
    api("POST", DEFINITIONS, widgets)
    api("POST", "/apis/ex.io/v1/namespaces/default/widgets", widget("w"))
    stream = api.watch("/apis/ex.io/v1/widgets")
    assert stream.seen(1) == [("ADDED", "w")]
    api("DELETE", f"{DEFINITIONS}/widgets.ex.io")
    assert [(event["type"], event["object"]["metadata"]["name"]) for event in stream] == [("DELETED", "w")]


def test_dropped_watches_are_cut(api: Api) -> None:
    streams = [api.watch(MAPS, resourceVersion=1) for _ in range(3)]
    api.server.drop_watches()
    eventually(lambda: api.server.watchers == 0)
    for stream in streams:
        with pytest.raises(Exception, match=r"Connection (broken|aborted|reset)|ended prematurely"):
            list(stream)


def test_a_watch_is_removed_when_its_client_disconnects(api: Api) -> None:
    stream = api.watch(MAPS, resourceVersion=1)
    assert api.server.watchers == 1
    stream.close()
    eventually(lambda: api.server.watchers == 0)


def test_a_stalled_reader_is_disconnected_and_does_not_slow_others(serve: Callable[..., Api]) -> None:
    api = serve(stall=1.0)
    stuck = socket.create_connection(("127.0.0.1", int(api.address.rpartition(":")[2])))
    stuck.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    stuck.sendall(f"GET {MAPS}?watch=1&resourceVersion=1 HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    assert stuck.recv(15) == b"HTTP/1.1 200 OK"
    reader = api.watch(MAPS, resourceVersion=1)
    with closing(stuck):
        add(api, "a")
        assert reader.next()["type"] == "ADDED"
        for number in range(60):
            api.patch(f"{MAPS}/a", {"data": {"x": f"{number}" + "y" * 200_000}})
            assert reader.next()["type"] == "MODIFIED"  # one at a time, so the server never waits for this reader
        eventually(lambda: api.server.watchers == 1)


def test_stopping_the_server_ends_watches_at_once(serve: Callable[..., Api]) -> None:
    api = serve()
    stream = api.watch(MAPS, resourceVersion=1)
    assert api.server.stop(timeout=20)
    assert list(stream) == []
