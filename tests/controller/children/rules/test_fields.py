"""How managedFields are read and rewritten, for the shapes that the other tests do not produce."""

from typing import Any

import pytest

from informers.objects.views import Json
from pysedna.controller.children.rules import fields

PORT = 'k:{"port":80,"protocol":"TCP"}'
PORTS: Json = {PORT: {".": {}, "f:port": {}, "f:name": {}}}
WEB = {"port": 80, "name": "web"}
MANIFEST = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}, "spec": {"a": 1}}


def entry(manager: str, *names: str, **more: str) -> Json:
    """Return an entry for fields of the spec. Only "us" applies."""
    owned: Json = {"f:spec": {f"f:{name}": {} for name in names}}
    return {"manager": manager, "operation": "Apply" if manager == "us" else "Update", "fieldsV1": owned, **more}


def stored(*entries: Json, **spec: Any) -> Json:
    return MANIFEST | {"metadata": {"name": "a", "managedFields": [*entries]}, "spec": {"a": 1, "b": 1} | spec}


def managers(entries: list[Json] | None) -> dict[str, str] | None:
    if entries is None:
        return None
    return {each["manager"]: " ".join(sorted(n[2:] for n in each["fieldsV1"].get("f:spec", ()))) for each in entries}


@pytest.mark.parametrize(
    ("manifest", "ours", "present", "path"),
    [
        pytest.param({"cpu": "0.5"}, {"f:cpu": {}}, {"cpu": "500m"}, None, id="rewritten by the server"),
        pytest.param({"a": 1}, {}, {"a": 1}, None, id="taken but equal"),
        pytest.param({"a": 1}, {}, {"a": 2}, ("f:a",), id="changed"),
        pytest.param({"a": {"b": 1}}, {"f:a": {}}, {}, ("f:a", "f:b"), id="removed"),
        pytest.param({"env": []}, {}, {}, None, id="empty list"),
        pytest.param({"args": ["a"]}, {"f:args": {}}, {"args": ["a", "b"]}, None, id="atomic list after a webhook"),
        pytest.param([WEB], PORTS, [WEB | {"protocol": "TCP"}, {"port": 1}], None, id="default key and added item"),
        pytest.param([WEB, {"port": 1}], PORTS, [WEB], (), id="removed item"),
        pytest.param([WEB], {PORT: {"f:port": {}}}, [WEB | {"name": "x"}], (PORT, "f:name"), id="changed item"),
    ],
)
def test_a_field_is_lost_if_it_has_another_manager_and_value(
    manifest: Any, ours: Json, present: Any, path: Any
) -> None:
    assert fields.lost(manifest, ours, present) == path


def test_a_loss_names_the_last_manager_of_the_field() -> None:
    obj = stored(entry("late", "a", time="2026"), entry("early", "a", time="2025"), entry("other", "b", time="2027"))
    assert fields.describe_loss(obj, ("f:spec", "f:a"), "us") == "late changed spec.a"
    assert fields.describe_loss(obj, ("f:ports", PORT), "us") == "ports[80,TCP] was changed or removed"


@pytest.mark.parametrize(
    ("obj", "all_content", "expected"),
    [
        pytest.param(stored(entry("helm", "a", "b")), True, {"us": "a b"}, id="new manifest"),
        pytest.param(stored(entry("helm", "a", "b")), False, {"us": "a"}, id="same manifest"),
        pytest.param(stored(entry("helm", "a"), a=2), False, {"us": ""}, id="edited value"),
        pytest.param(stored(entry("velero", "a", "clusterIP", "nodePort")), True, {"us": "a"}, id="allocated values"),
        pytest.param(stored(entry("helm", "a"), entry("mesh", "b")), True, {"mesh": "b", "us": "a"}, id="bystander"),
        pytest.param(stored(entry("hpa", "a", subresource="scale")), True, None, id="subresource"),
        pytest.param(stored(entry("us", "b"), entry("kubectl", "a")), True, None, id="edit after our apply"),
        pytest.param(stored(entry("us", "a"), entry("before-first-apply", "b")), True, {"us": "a b"}, id="reset"),
    ],
)
def test_only_the_fields_of_former_writers_are_inherited(obj: Json, all_content: bool, expected: Json | None) -> None:
    assert managers(fields.inherit(obj, MANIFEST, "us", all_content=all_content)) == expected


def test_releasing_the_replicas_leaves_no_ownership_of_the_whole_spec() -> None:
    assert fields.release_replicas([entry("us", "replicas")], "us") == [entry("us") | {"fieldsV1": {}}]
    assert managers(fields.release_replicas([entry("us", "a", "replicas")], "us")) == {"us": "a"}
    assert fields.release_replicas([entry("us", "a"), entry("hpa", "replicas")], "us") is None


@pytest.mark.parametrize(
    ("refused", "expected"), [("spec.b", {"us": "a b", "other": ""}), ("spec.a", None), ("spec.c[0]", None)]
)
def test_a_refused_field_is_claimed_only_if_the_manifest_does_not_set_it(refused: str, expected: Json | None) -> None:
    obj = stored(entry("us", "a"), entry("other", "b"))
    assert managers(fields.claim_obstacles(obj, MANIFEST, "us", [refused])) == expected


@pytest.mark.parametrize(
    ("applied", "expected"),
    [("2026-01-02T00:00:00Z", True), ("2026-01-01T23:59:59Z", True), ("2026-01-01T00:00:00Z", False)],
)
def test_an_apply_older_than_the_creation_timestamp_does_not_count_as_the_creation(
    applied: str, expected: bool
) -> None:
    obj = stored(entry("us", "a", time=applied))
    obj["metadata"]["creationTimestamp"] = "2026-01-02T00:00:00Z"
    assert fields.was_created_by(obj, "us") is expected


def test_an_apply_keeps_the_item_of_another_manager_that_only_has_the_same_name() -> None:
    our_mount, their_mount = ({"name": "data", "mountPath": path} for path in ("/data", "/backup"))
    ours, theirs = ({f'k:{{"mountPath":"{path}"}}': {".": {}, "f:name": {}}} for path in ("/data", "/backup"))
    assert fields.after_apply([our_mount, their_mount], [our_mount], ours, theirs) == [our_mount, their_mount]
