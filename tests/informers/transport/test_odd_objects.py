"""An object with invalid text or very deep nesting harms only itself, in whichever field and response it arrives."""

import json
import logging
import sys

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from informers import Client, MalformedResponseError, ObjectKey, ReflectorConfig, SharedInformer
from informers.rest import MAX_DEPTH, ObjectDecoder
from tests.informers.transport.conftest import Server
from tests.support.waiting import TIMEOUT, eventually

WIDGETS = {"name": "widgets", "namespaced": True, "kind": "Widget", "verbs": ["list", "watch"]}
ODD = ObjectKey("tenant", "odd")


def nested(depth):
    return b'{"]":' * depth + b"0" + b"}" * depth


TEXTS = [b'"\xff"', b'"\xed\xa0\x80"', rb'"\ud83d"', rb'"\ude00"']
# Just over the limit, about where Python's recursion ends, and far beyond that.
DEPTHS = [MAX_DEPTH, sys.getrecursionlimit() - 50, 9_990, 30_000]
FIELDS = {
    "spec": {"spec": {"a": ["@"]}},
    "status": {"status": "@"},
    "a new field": {"data": "@"},
    "annotations": {"metadata": {"annotations": {"a": "@"}}},
    "managedFields": {"metadata": {"managedFields": [{"fieldsV1": "@"}]}},
}
KEYS = {"a key": {"spec": {"@": 1}}, "a top-level key": {"@": 1}, "a key in metadata": {"metadata": {"@": 1}}}
oddities = st.tuples(st.sampled_from([*FIELDS, *KEYS]), st.sampled_from(TEXTS)) | st.tuples(
    st.sampled_from([*FIELDS]), st.sampled_from(DEPTHS)
)


def widget(key, version, field="spec", value=b"0", **metadata):
    """Return the JSON of an object that has `value` in `field`. An int stands for a value of that depth."""
    part = (FIELDS | KEYS)[field]
    identity = {"namespace": key.namespace, "name": key.name, "uid": key.name, "resourceVersion": str(version)}
    manifest = part | {"metadata": identity | part.get("metadata", {}) | metadata}
    return json.dumps(manifest).encode().replace(b'"@"', nested(value) if isinstance(value, int) else value)


def healthy(name, version):
    return widget(ObjectKey("other", name), version)


def event(kind, obj):
    return b'{"type":"%b","object":%b}\n' % (kind.encode(), obj)


def page(*items, token=b""):
    return b'{"kind":"List","metadata":{"resourceVersion":"5","continue":"%b"},"items":[%b]}' % (
        token,
        b",".join(items),
    )


def serving(items, events):
    """Return a handler that serves `items` in two pages or as a streamed list, and then `events`."""
    end = {"metadata": {"resourceVersion": "5", "annotations": {"k8s.io/initial-events-end": "true"}}}
    stream = [*(event("ADDED", item) for item in items), event("BOOKMARK", json.dumps(end).encode())]

    def handle(connection, request):
        if "widgets" not in request.path:
            connection.answer({"kind": "APIResourceList", "groupVersion": "example.com/v1", "resources": [WIDGETS]})
        elif "watch=" in request.path:
            connection.start_chunks()
            connection.chunk(b"".join(stream + events if "sendInitialEvents" in request.path else events))
            connection.wait_for_end()
        else:
            connection.answer(page(*items[2:]) if "continue=" in request.path else page(*items[:2], token=b"next"))

    return handle


@settings(max_examples=60, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(
    oddity=oddities,
    arrives_in=st.sampled_from(["list", "ADDED", "MODIFIED", "DELETED"]),
    is_streamed=st.booleans(),
    managed_fields=st.booleans(),
)
def test_an_odd_object_harms_only_itself(caplog, oddity, arrives_in, is_streamed, managed_fields):
    """The odd object arrives, changes twice, and is deleted. Healthy objects come before, between and after."""
    first = {"list": [widget(ODD, 2, *oddity)], "ADDED": []}.get(arrives_in, [widget(ODD, 2)])
    changes = {"ADDED": ["ADDED", "MODIFIED"], "DELETED": []}.get(arrives_in, ["MODIFIED", "MODIFIED"])
    events = [event(kind, widget(ODD, version, *oddity)) for version, kind in enumerate(changes, 6)]
    events += [event("ADDED", healthy("d", 8)), event("DELETED", widget(ODD, 9, *oddity))]
    events += [event("ADDED", healthy("e", 10))]
    server = Server(serving([healthy("a", 1), *first, healthy("b", 3), healthy("c", 4)], events))
    seen = []
    caplog.clear()
    with Client.from_url(server.url, managed_fields=managed_fields) as client:
        source = client.resource("example.com/v1", "Widget").list_watch()
        informer = SharedInformer(source, reflector_config=ReflectorConfig(watch_list=is_streamed))
        informer.add_event_handler(on_event=seen.append)
        try:
            informer.start()
            eventually(lambda: any(each.object.name == "e" for each in seen))
            [status] = informer.status().sources
        finally:
            informer.stop(TIMEOUT)
            server.stop()

    assert (status.snapshots, status.watches, status.failures) == (1, 1, 0)
    assert sorted(obj.name for obj in informer.lister.list()) == [*"abcde"]
    for each in seen:
        json.dumps(each.object.to_dict(), ensure_ascii=False).encode()  # as a page that shows all objects would
    is_unreadable = isinstance(oddity[1], int) and oddity[0] != "managedFields"
    was_cached = not is_unreadable or arrives_in in ("MODIFIED", "DELETED")
    assert [each.new for each in seen if each.object.key == ODD][-1:] == [None] * was_cached
    assert status.unreadable_namespaces <= {"tenant"}
    warnings = [record.message for record in caplog.records if record.levelno >= logging.WARNING]
    is_dropped_anyway = oddity[0] == "managedFields" and not managed_fields
    assert len(warnings) == (arrives_in != "DELETED") or (is_dropped_anyway and not warnings)
    assert all("Widget tenant/odd: " in warning for warning in warnings)


@pytest.mark.parametrize("api_version", ["v1", "example.com/v1"])
@pytest.mark.parametrize("managed_fields", [False, True])
def test_managed_fields_of_no_depth_can_hide_an_object(api_version, managed_fields):
    decoder = ObjectDecoder(api_version, "Pod", managed_fields=managed_fields)
    for depth in [*DEPTHS, *range(sys.getrecursionlimit() - 100, sys.getrecursionlimit())]:
        odd = widget(ODD, 1, "managedFields", depth)
        [listed] = decoder.page(page(odd)).items
        assert decoder.event(event("ADDED", odd)).object == listed == decoder.object(odd)
        assert "managedFields" not in listed.metadata


def test_an_object_is_never_returned_in_a_shortened_form_that_an_update_could_store():
    decoder = ObjectDecoder("example.com/v1", "Widget")
    deepest = widget(ODD, 1, "status", MAX_DEPTH - 1)
    assert decoder.object(deepest)["status"] == json.loads(deepest)["status"]
    with pytest.raises(MalformedResponseError, match="nested more than 200 levels deep"):
        decoder.object(widget(ODD, 1, "status", MAX_DEPTH))


def test_a_deep_template_of_a_core_kind_is_unreadable_too():
    found = ObjectDecoder("v1", "ReplicationController").page(page(widget(ODD, 1, "spec", MAX_DEPTH)))
    assert (found.items, found.unreadable) == ([], [ODD])


def test_a_deep_object_that_is_being_deleted_shows_its_finalizers():
    odd = widget(ODD, 1, "spec", 9_990, finalizers=["a"], deletionTimestamp="2026-01-01T00:00:00Z")
    assert ObjectDecoder("example.com/v1", "Widget").event(event("MODIFIED", odd)).object.finalizers == ("a",)


@pytest.mark.parametrize("body", [nested(30_000), b'{"items":' + nested(30_000)[:-1]], ids=len)
def test_a_deep_response_that_is_no_list_and_no_event_is_malformed(body):
    decoder = ObjectDecoder("v1", "Pod")
    assert decoder.event(body).key is None
    with pytest.raises(MalformedResponseError):
        decoder.page(body)
