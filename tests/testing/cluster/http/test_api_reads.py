"""Reading over HTTP: get, list, response formats, discovery, and refused requests."""

import pytest

from tests.support.api import Api
from tests.support.objects import pod

PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
METADATA = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
METADATA_LIST = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io"


def fill(api: Api, *names: str, **labels: str) -> None:
    for name in names:
        assert api("POST", MAPS, {"metadata": {"name": name, "labels": labels}}).status == 201


def test_all_pages_of_a_list_have_one_version(api: Api) -> None:
    fill(api, *"abcde")
    page = api.get(f"{MAPS}?limit=2")
    assert (page.names, page.metadata["remainingItemCount"]) == (["a", "b"], 3)
    fill(api, "bb")
    found = page.names
    while token := page.metadata.get("continue"):
        page = api.get(f"{MAPS}?limit=2&continue={token}")
        found += page.names
    assert found == [*"abcde"]


def test_items_of_built_in_lists_leave_out_their_kind(api: Api) -> None:
    fill(api, "a")
    listing = api.get(MAPS).json
    assert (listing["kind"], list(listing["items"][0])) == ("ConfigMapList", ["metadata"])
    for resource in ("secrets", "nodes", "services"):
        scope = "" if resource == "nodes" else "namespaces/default/"
        spec = {"spec": {"ports": [{"port": 80}]}} if resource == "services" else {}
        assert api("POST", f"/api/v1/{scope}{resource}", {"metadata": {"name": "a"}, **spec}).status == 201
        assert not {"kind", "apiVersion"} & api.get(f"/api/v1/{resource}").json["items"][0].keys()


def test_an_expired_token_is_410_with_a_fresh_one(api: Api) -> None:
    fill(api, *"abc")
    token = api.get(f"{MAPS}?limit=1").metadata["continue"]
    fill(api, "d")
    api.server.call(api.server.backend.store.compact)
    answer = api.get(f"{MAPS}?limit=1&continue={token}")
    assert (answer.status, answer.json["reason"]) == (410, "Expired")
    assert api.get(f"{MAPS}?limit=9&continue={answer.metadata['continue']}").names == ["b", "c", "d"]


def test_a_version_from_the_future_is_504_with_its_cause(api: Api) -> None:
    answer = api.get(f"{MAPS}?resourceVersion=99999")
    assert (answer.status, answer.headers["Retry-After"]) == (504, "1")
    assert answer.json["details"] == {
        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        "retryAfterSeconds": 1,
    }


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("labelSelector=app%3Dx", ["a"]),
        ("labelSelector=app+in+(x,y)", ["a", "b"]),
        ("fieldSelector=spec.nodeName%3Dn1", ["b"]),
        ("fieldSelector=status.phase%21%3DPending", []),
        ("fieldSelector=metadata.name%3Da", ["a"]),
    ],
)
def test_label_and_field_selectors_filter_a_list(api: Api, query: str, expected: list[str]) -> None:
    for name, app, node in [("a", "x", ""), ("b", "y", "n1")]:
        body = pod(name, **({"nodeName": node} if node else {}))
        body["metadata"]["labels"] = {"app": app}
        api("POST", PODS, body)
    assert api.get(f"{PODS}?{query}").names == expected


@pytest.mark.parametrize(
    ("path", "status", "message"),
    [
        (f"{PODS}?fieldSelector=spec.foo%3Dx", 400, "field label not supported: spec.foo"),
        (f"{PODS}?labelSelector=a%3D%3D%3D", 400, "unable to parse requirement"),
        (f"{PODS}?limit=abc", 400, 'strconv.ParseInt: parsing "abc": invalid syntax'),
        (f"{PODS}?resourceVersion=abc", 400, "invalid resource version"),
        (f"{PODS}?includeObject=Some", 400, "Unable to convert to Table as requested: includeObject"),
        (f"{PODS}/absent", 404, 'pods "absent" not found'),
        (f"{PODS}/absent/scale", 404, "the server could not find the requested resource"),
        ("/api/v1/pods/x", 404, "the server could not find the requested resource"),
        ("/api/v1/foos", 404, "the server could not find the requested resource"),
        ("/apis/apps/v2/deployments", 404, "the server could not find the requested resource"),
        ("/api/v1/namespaces/default/nodes", 404, "the server could not find the requested resource"),
        (f"{PODS}/x/attach", 501, "pods/attach: not supported by the embedded cluster, use a real API server"),
    ],
)
def test_an_invalid_read_is_refused_with_a_status(api: Api, path: str, status: int, message: str) -> None:
    answer = api.get(path)
    assert (answer.status, answer.json["kind"], answer.json["code"]) == (status, "Status", status)
    assert answer.json["message"].startswith(message)


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("PUT", PODS),
        ("POST", f"{PODS}/x"),
        ("PATCH", PODS),
        ("POST", "/api/v1/pods"),
        ("DELETE", "/api/v1/namespaces"),
    ],
)
def test_an_unsupported_method_is_405(api: Api, method: str, path: str) -> None:
    assert api(method, path, {"metadata": {"name": "x"}}).json["reason"] == "MethodNotAllowed"


def test_other_media_types_are_refused(api: Api) -> None:
    assert api.get(PODS, accept="application/vnd.kubernetes.protobuf").status == 406
    assert api.get(PODS, accept="application/vnd.kubernetes.protobuf,application/json").status == 200
    answer = api("POST", PODS, b"k8s", content="application/cbor")
    assert (answer.status, answer.json["reason"]) == (415, "UnsupportedMediaType")


# Forms


def test_get_and_list_can_return_partial_object_metadata(api: Api) -> None:
    fill(api, "a", app="x")
    one = api.get(f"{MAPS}/a", accept=METADATA).json
    assert (one["kind"], one["apiVersion"], one["metadata"]["labels"]) == (
        "PartialObjectMetadata",
        "meta.k8s.io/v1",
        {"app": "x"},
    )
    many = api.get(f"{MAPS}?limit=1", accept=METADATA_LIST + ",application/json").json
    assert (many["kind"], many["items"]) == ("PartialObjectMetadataList", [one])


def test_a_table_of_pods_shows_readiness_status_restarts_and_node(api: Api) -> None:
    api("POST", PODS, pod("a", nodeName="n1"))
    terminated = {"lastState": {"terminated": {"finishedAt": "2020-01-01T00:00:00Z"}}}
    waiting = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    statuses = [{"name": "main", "ready": False, "restartCount": 3, **waiting, **terminated}]
    api.patch(f"{PODS}/a/status", {"status": {"phase": "Running", "containerStatuses": statuses, "podIP": "10.0.0.1"}})
    table = api.get(PODS, accept=TABLE).json
    assert [column["name"] for column in table["columnDefinitions"] if not column["priority"]] == [
        "Name",
        "Ready",
        "Status",
        "Restarts",
        "Age",
    ]
    [row] = table["rows"]
    assert row["cells"][:3] == ["a", "0/1", "CrashLoopBackOff"]
    assert row["cells"][3].startswith("3 (")
    assert row["cells"][5:] == ["10.0.0.1", "n1", "<none>", "<none>"]
    assert row["object"]["kind"] == "PartialObjectMetadata"
    api("DELETE", f"{PODS}/a")
    table = api.get(f"{PODS}/a?includeObject=Object", accept=TABLE).json
    assert (table["rows"][0]["cells"][2], table["rows"][0]["object"]["kind"]) == ("Terminating", "Pod")


# Discovery


def test_discovery_lists_the_served_resources(api: Api) -> None:
    assert api.get("/api").json["versions"] == ["v1"]
    groups = [group["name"] for group in api.get("/apis").json["groups"]]
    stored = ["apps", "autoscaling", "batch", "coordination.k8s.io", "apiextensions.k8s.io"]
    assert set(groups) >= {*stored, "admissionregistration.k8s.io", "authentication.k8s.io", "authorization.k8s.io"}
    core = {resource["name"]: resource for resource in api.get("/api/v1").json["resources"]}
    assert core["pods"]["shortNames"] == ["po"]
    assert core["pods/status"]["verbs"] == ["get", "patch", "update"]
    assert core["pods/binding"] == {
        "name": "pods/binding",
        "singularName": "",
        "namespaced": True,
        "kind": "Binding",
        "verbs": ["create"],
    }
    assert "deletecollection" not in core["namespaces"]["verbs"]
    apps = {resource["name"]: resource for resource in api.get("/apis/apps/v1").json["resources"]}
    assert (apps["deployments/scale"]["group"], apps["deployments/scale"]["kind"]) == ("autoscaling", "Scale")
    assert api.get("/apis/apps").json["preferredVersion"] == {"groupVersion": "apps/v1", "version": "v1"}


def test_version_health_and_openapi_endpoints_are_served(api: Api) -> None:
    assert api.get("/version").json["major"] == "1"
    assert [api.get(path).text for path in ("/healthz", "/livez", "/readyz")] == ["ok"] * 3
    paths = api.get("/openapi/v3").json["paths"]
    document = api.get(paths["apis/apps/v1"]["serverRelativeURL"]).json
    patch = document["paths"]["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"]["patch"]
    assert "fieldValidation" in [parameter["name"] for parameter in patch["parameters"]]
    assert api.get("/nowhere").status == 404


# Who may talk to it


def test_browsers_and_foreign_host_names_are_refused(api: Api) -> None:
    assert api("GET", "/version", Origin="http://evil.example").status == 403
    assert api("GET", "/version", Host="evil.example").status == 403
    assert api("GET", "/version", Host="localhost:1234").status == 200


def test_large_bodies_are_refused(api: Api) -> None:
    body = {"metadata": {"name": "big"}, "data": {"x": "y" * (3 << 20)}}
    answer = api("POST", MAPS, body)
    assert (answer.status, answer.json["reason"]) == (413, "RequestEntityTooLarge")
