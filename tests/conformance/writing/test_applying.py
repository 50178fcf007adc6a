"""Server-side apply: who owns a field, conflicts, and what is removed."""

from collections.abc import Callable
from typing import Any

import pytest

from informers.objects.views import Json
from tests.conformance.manifests import bound_pod, workload
from tests.conformance.writing.raw_client import RawClient

type Make = Callable[..., Json]

TEXT = {"type": "string"}


def owners(obj: Json) -> dict[str, Any]:
    """The fields of each manager, without times."""
    names = {"Apply": "{manager}", "Update": "{manager} (update)"}
    return {
        names[entry["operation"]].format(**entry) + entry.get("subresource", ""): entry["fieldsV1"]
        for entry in obj["metadata"].get("managedFields", ())
    }


def config(name: str = "a", **data: str) -> Json:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def test_an_applier_owns_applied_fields_and_an_updater_owns_changed_fields(api: RawClient, maps: str) -> None:
    made = api.apply(f"{maps}/a", config(x="1", y="1"))
    assert owners(made) == {"me": {"f:data": {"f:x": {}, "f:y": {}}}}
    patched = api.merge(f"{maps}/a", {"data": {"y": "2", "z": "2"}}, fieldManager="other")
    assert owners(patched) == {"me": {"f:data": {"f:x": {}}}, "other (update)": {"f:data": {"f:y": {}, "f:z": {}}}}
    replaced = api.replace(f"{maps}/a", {**patched, "data": {"x": "1"}}, fieldManager="third")
    assert owners(replaced) == {"me": {"f:data": {"f:x": {}}}}


def test_fields_of_other_managers_are_a_conflict_unless_forced(api: RawClient, maps: str) -> None:
    api.apply(f"{maps}/a", config(x="1", y="1"))
    refused = api.apply(f"{maps}/a", config(x="2", y="2"), "other")
    assert (refused["code"], refused["reason"]) == (409, "Conflict")
    assert refused["message"] == 'Apply failed with 2 conflicts: conflicts with "me":\n- .data.x\n- .data.y'
    cause = {"reason": "FieldManagerConflict", "message": 'conflict with "me"', "field": ".data.x"}
    assert refused["details"]["causes"][0] == cause
    forced = api.apply(f"{maps}/a", config(x="2"), "other", force="true")
    assert forced["data"] == {"x": "2", "y": "1"}
    assert owners(forced) == {"me": {"f:data": {"f:y": {}}}, "other": {"f:data": {"f:x": {}}}}


def test_a_field_that_no_manager_applies_any_more_is_removed(api: RawClient, maps: str) -> None:
    api.apply(f"{maps}/a", config(x="1", y="1"))
    api.apply(f"{maps}/a", config(x="1"), "other")
    assert api.apply(f"{maps}/a", config(z="1"))["data"] == {"x": "1", "z": "1"}


def test_a_repeated_apply_writes_nothing(api: RawClient, maps: str) -> None:
    first = api.apply(f"{maps}/a", config(x="1"))
    assert api.apply(f"{maps}/a", config(x="1")) == first


def test_defaults_belong_to_the_writer_and_server_set_fields_have_no_owner(api: RawClient, core: str) -> None:
    made = api.create(f"{core}/pods", bound_pod(containers=[{"name": "c", "image": "i:1"}]), fieldManager="me")
    spec = owners(made)["me (update)"]["f:spec"]
    given = {"f:containers", "f:nodeName"}
    assert spec.keys() == given | {
        "f:dnsPolicy",
        "f:enableServiceLinks",
        "f:restartPolicy",
        "f:schedulerName",
        "f:securityContext",
        "f:terminationGracePeriodSeconds",
    }
    container = spec["f:containers"]['k:{"name":"c"}']
    members = ["image", "imagePullPolicy", "name", "resources", "terminationMessagePath", "terminationMessagePolicy"]
    assert container == {".": {}} | {f"f:{name}": {} for name in members}


def test_a_list_with_keys_has_an_owner_for_each_item(api: RawClient, apps: str) -> None:
    head = {"apiVersion": "apps/v1", "kind": "Deployment"}
    first = {**head, **workload()}
    api.apply(f"{apps}/deployments/d", first)
    container = {"name": "side", "image": "side:1"}
    second = {**head, "metadata": {"name": "d"}, "spec": {"template": {"spec": {"containers": [container]}}}}
    both = api.apply(f"{apps}/deployments/d", second, "other")
    assert [container["name"] for container in both["spec"]["template"]["spec"]["containers"]] == ["main", "side"]
    name = 'k:{"name":"side"}'
    fields = {"f:containers": {name: {".": {}, "f:image": {}, "f:name": {}}}}
    assert owners(both)["other"] == {"f:spec": {"f:template": {"f:spec": fields}}}
    again = api.apply(f"{apps}/deployments/d", first)
    assert len(again["spec"]["template"]["spec"]["containers"]) == 2
    del second["spec"]
    last = api.apply(f"{apps}/deployments/d", second, "other")
    assert [container["name"] for container in last["spec"]["template"]["spec"]["containers"]] == ["main"]


def test_the_schema_decides_how_managers_share_a_custom_resource(
    api: RawClient, define: Callable[..., str], widget: Make
) -> None:
    rule = {"type": "object", "properties": {"name": TEXT, "port": {"type": "integer", "default": 80}, "to": TEXT}}
    rules = {
        "type": "array",
        "items": rule,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name", "port"],
    }
    rule["required"] = ["name"]
    texts = {"type": "object", "additionalProperties": TEXT}
    tags = {"type": "array", "items": TEXT, "x-kubernetes-list-type": "set"}
    properties = {"rules": rules, "tags": tags, "options": texts, "whole": {**texts, "x-kubernetes-map-type": "atomic"}}
    path = define({"type": "object", "properties": properties})
    mine = widget(rules=[{"name": "a"}], tags=["x"], options={"x": "1"}, whole={"x": "1"})
    api.apply(f"{path}/w", mine)
    both = api.apply(f"{path}/w", widget(rules=[{"name": "b"}], tags=["y"], options={"y": "1"}), "other")
    assert [(rule["name"], rule["port"]) for rule in both["spec"]["rules"]] == [("a", 80), ("b", 80)]
    assert (both["spec"]["tags"], both["spec"]["options"]) == (["x", "y"], {"x": "1", "y": "1"})
    refused = api.apply(f"{path}/w", widget(whole={"y": "1"}), "other")
    assert refused["details"]["causes"][0]["field"] == ".spec.whole"
    rule_fields = {'k:{"name":"b","port":80}': {".": {}, "f:name": {}}}
    fields = {"f:rules": rule_fields, "f:tags": {'v:"y"': {}}, "f:options": {"f:y": {}}}
    assert owners(both)["other"] == {"f:spec": fields}


def test_the_status_has_its_own_owners(api: RawClient, core: str) -> None:
    api.create(f"{core}/pods", bound_pod())
    condition = {"type": "Ready", "status": "True"}
    status = {"metadata": {"name": "p"}, "status": {"conditions": [condition]}}
    applied = api.apply(f"{core}/pods/p/status", {"apiVersion": "v1", "kind": "Pod", **status}, "kubelet")
    fields = {".": {}, "f:status": {}, "f:type": {}}
    assert owners(applied)["kubeletstatus"] == {"f:status": {"f:conditions": {'k:{"type":"Ready"}': fields}}}


def test_empty_managed_fields_reset_ownership_until_the_next_apply(api: RawClient, maps: str) -> None:
    api.apply(f"{maps}/a", config(x="1"))
    patched = api.merge(f"{maps}/a", {"metadata": {"managedFields": []}})
    assert owners(patched) == {}
    assert owners(api.merge(f"{maps}/a", {"data": {"y": "1"}})) == {}
    applied = api.apply(f"{maps}/a", config(z="1"))
    assert owners(applied) == {
        "before-first-apply (update)": {"f:data": {".": {}, "f:x": {}, "f:y": {}}},
        "me": {"f:data": {"f:z": {}}},
    }


def test_a_writer_may_change_the_managers(api: RawClient, maps: str) -> None:
    api.apply(f"{maps}/a", config(x="1"))
    api.apply(f"{maps}/a", config(y="1"), "other")
    patch = [{"op": "replace", "path": "/metadata/managedFields/0/manager", "value": "third"}]
    patched = api.json_patch(f"{maps}/a", patch)
    assert owners(patched).keys() == {"third", "other"}
    assert owners(api.apply(f"{maps}/a", config(x="2"), "third")).keys() == {"third", "other"}


def test_a_scale_takes_the_replicas_from_their_owner(api: RawClient, apps: str) -> None:
    api.apply(f"{apps}/deployments/d", {"apiVersion": "apps/v1", "kind": "Deployment", **workload(replicas=1)})
    api.merge(f"{apps}/deployments/d/scale", {"spec": {"replicas": 2}}, fieldManager="scaler")
    scaled = owners(api.get(f"{apps}/deployments/d"))
    assert scaled["scaler (update)scale"] == {"f:spec": {"f:replicas": {}}}
    assert "f:replicas" not in scaled["me"]["f:spec"]


@pytest.mark.parametrize(
    ("query", "change", "code", "message"),
    [
        ({}, {"kind": "Secret"}, 400, ""),
        ({}, {"metadata": {"name": "a", "managedFields": []}}, 400, "metadata.managedFields must be nil"),
        ({}, {"metadata": {"name": "b"}}, 400, "does not match the name on the URL"),
        ({}, {"typo": 1}, 500, ".typo: field not declared in schema"),
        ({"fieldValidation": "Ignore"}, {"typo": 1}, 500, ".typo: field not declared in schema"),
        ({}, {"data": [1]}, 500, "failed to create typed patch object"),
        ({"fieldManager": ""}, {}, 422, "fieldManager: Required value: is required for apply patch"),
        ({"fieldManager": "m" * 129}, {}, 422, "fieldManager: Too long"),
    ],
)
def test_an_invalid_apply_request_is_refused(
    api: RawClient, maps: str, query: dict[str, str], change: Json, code: int, message: str
) -> None:
    api.apply(f"{maps}/a", config(x="1"))
    refused = api(
        "PATCH",
        f"{maps}/a",
        {**config(x="1"), **change},
        content="application/apply-patch+yaml",
        **{"fieldManager": "me", **query},
    )
    assert refused.get("code") == code, refused
    assert message in refused["message"]


def test_only_an_apply_can_be_forced(api: RawClient, maps: str) -> None:
    api.create(maps, config(x="1"))
    refused = api.merge(f"{maps}/a", {"data": {"x": "2"}}, force="true")
    assert refused["code"] == 422
    assert "force: Forbidden: may not be specified for non-apply patch" in refused["message"]


@pytest.mark.parametrize("custom", [False, True])
def test_an_apply_with_resource_version_1_only_creates_and_with_a_uid_only_updates(
    api: RawClient, maps: str, define: Callable[..., str], widget: Make, custom: bool
) -> None:
    path, body = (define(), widget()) if custom else (maps, config())

    def apply(**preconditions: str) -> Json:
        return api.apply(f"{path}/a", {**body, "metadata": {"name": "a", **preconditions}})

    refused = apply(uid="another")
    assert refused["reason"] == "Conflict"
    assert refused["message"].endswith("the provided object specified uid another, and no existing object was found")
    created = apply(resourceVersion="1")["metadata"]
    assert apply(resourceVersion="1")["reason"] == "Conflict"
    assert apply(uid="another", resourceVersion="1")["reason"] == "Conflict"
    assert apply(uid=created["uid"], resourceVersion=created["resourceVersion"])["metadata"]["uid"] == created["uid"]
