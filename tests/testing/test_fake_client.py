"""The fake client: what it is given, what it records, how it fails on demand, and what it is good for."""

import threading

import pytest

from informers import (
    ApiError,
    BadRequestError,
    Client,
    ClientClosed,
    ConflictError,
    ExpiredError,
    ForbiddenError,
    InvalidError,
    KindNotFoundError,
    NotFoundError,
    Object,
    ObjectKey,
    RequestTimeout,
    SharedInformerFactory,
)
from pysedna.testing import FakeClient
from workqueue.testing import FakeClock

SPEC = {"containers": [{"name": "main", "image": "busybox:1"}]}
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "p", "namespace": "ns"},
    "spec": {**SPEC, "nodeName": "n"},
}
FOO = {"apiVersion": "x.io/v1", "kind": "Foo", "metadata": {"name": "f", "namespace": "ns"}, "status": {"ready": True}}
CRD = {
    "kind": "CustomResourceDefinition",
    "spec": {
        "group": "y.io",
        "scope": "Cluster",
        "names": {"kind": "Bar", "plural": "barren"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "subresources": {"status": {}},
                "selectableFields": [{"jsonPath": ".spec.x"}],
            }
        ],
    },
}


def test_the_fake_client_is_a_client():
    with FakeClient() as client:
        assert isinstance(client, Client)
        assert client.raw("GET", "/readyz") == b"ok"
        with pytest.raises(ApiError, match="404"):
            client.raw("GET", "/apis")
    with pytest.raises(ClientClosed):
        client.resource("v1", "Pod").list()
    with pytest.raises(TypeError):
        FakeClient.from_url("http://127.0.0.1:1")


def test_initial_objects_get_server_set_fields():
    client = FakeClient(POD, Object.from_dict(FOO))
    pod = client.resource("v1", "Pod").get("ns/p")
    foo = client.resource("x.io/v1", "Foo").get("ns/f")
    assert pod.uid
    assert pod.uid != foo.uid
    assert int(pod.resource_version) < int(foo.resource_version)
    assert pod.creation_timestamp
    assert (pod.generation, foo.generation) == (1, 1)
    assert foo["status"] == {"ready": True}


def test_initial_objects_are_dated_by_the_clock_of_the_client():
    pod = FakeClient(POD, now=lambda: 2_000_000_000).resource("v1", "Pod").get("ns/p")
    assert pod.creation_timestamp == "2033-05-18T03:33:20Z"


def test_initial_objects_keep_their_own_metadata():
    metadata = {**POD["metadata"], "uid": "mine", "resourceVersion": "77", "deletionTimestamp": "2026-01-01T00:00:00Z"}
    client = FakeClient({**POD, "metadata": metadata})
    pods = client.resource("v1", "Pod")
    assert pods.get("ns/p").uid == "mine"
    assert pods.get("ns/p").deletion_timestamp
    assert int(pods.create({"metadata": {"name": "q", "namespace": "ns"}, "spec": SPEC}).resource_version) > 77


@pytest.mark.parametrize("obj", [{"metadata": {"name": "x"}}, {**POD, "metadata": {}}, {**POD, "kind": 5}])
def test_incomplete_initial_objects_are_refused(obj):
    with pytest.raises(ValueError):
        FakeClient(obj)


@pytest.mark.parametrize(
    ("members", "error"),
    [
        ({"data": {"a": 5}}, BadRequestError),
        ({"metadata": {"name": "Bad_Name"}}, InvalidError),
        ({"metadata": {"name": "a", "labels": {"b": "c d"}}}, InvalidError),
    ],
)
def test_an_initial_object_that_no_server_could_hold_is_refused(members, error):
    with pytest.raises(error):
        FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, **members})


def test_an_initial_object_may_be_incomplete_and_still_be_changed():
    pods = FakeClient({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "ns"}}).resource(
        "v1", "Pod"
    )
    assert pods.patch("ns/p", {"metadata": {"labels": {"a": "b"}}}).labels == {"a": "b"}
    with pytest.raises(InvalidError, match=r"metadata\.labels"):
        pods.patch("ns/p", {"metadata": {"labels": {"a": "b c"}}})


def test_only_the_metadata_of_a_custom_resource_is_validated():
    foos = FakeClient(FOO).resource("x.io/v1", "Foo")
    assert foos.create({"metadata": {"name": "g", "namespace": "ns"}, "spec": {"size": "any"}})["spec"]["size"] == "any"
    with pytest.raises(InvalidError, match=r'Foo.x.io "Bad_Name" is invalid: metadata.name: Invalid value: "Bad_Name"'):
        foos.create({"metadata": {"name": "Bad_Name", "namespace": "ns"}})


def test_a_role_may_have_a_name_that_is_no_domain_name():
    roles = FakeClient().resource("rbac.authorization.k8s.io/v1", "ClusterRole")
    assert roles.create({"metadata": {"name": "system:Some_Role"}}).name == "system:Some_Role"
    with pytest.raises(InvalidError, match="may not contain '/'"):
        roles.create({"metadata": {"name": "a/b"}})


def test_a_deleted_namespace_stays_until_a_test_finalizes_it():
    namespaces = FakeClient().resource("v1", "Namespace")
    namespaces.create({"metadata": {"name": "ns"}})
    namespaces.delete("ns")
    deleted = namespaces.get("ns")
    assert deleted["status"]["phase"] == "Terminating"
    namespaces.replace({**deleted, "spec": {"finalizers": []}}, subresource="finalize")
    with pytest.raises(NotFoundError):
        namespaces.get("ns")


def test_custom_kinds_can_be_registered():
    client = FakeClient(kinds=[("x.io/v1", "Policy"), CRD])
    infos = {info.kind: info for info in client.resources()}
    assert (infos["Policy"].plural, infos["Policy"].namespaced) == ("policies", True)
    assert (infos["Bar"].plural, infos["Bar"].namespaced) == ("barren", False)
    assert infos["Ingress"].plural == "ingresses"
    assert infos["Endpoints"].plural == "endpoints"
    assert infos["NetworkPolicy"].plural == "networkpolicies"
    client.resource("y.io/v1", "Bar").create({"metadata": {"name": "b"}, "spec": {"x": "1"}})
    assert len(client.resource("y.io/v1", "Bar").list(field_selector="spec.x=1")) == 1
    with pytest.raises(TypeError):
        FakeClient(kinds=["Policy"])


def test_an_unknown_kind_is_not_found_and_the_message_says_what_to_do():
    with pytest.raises(KindNotFoundError, match="kinds="):
        FakeClient().resource("x.io/v1", "Foo").list()


def test_requests_are_recorded():
    client = FakeClient(POD)
    pods = client.resource("v1", "Pod")
    pods.list(label_selector="a=b")
    pods.patch("ns/p", {"status": {"phase": "Running"}}, subresource="status")
    with pytest.raises(NotFoundError):
        pods.delete("ns/none")
    assert [str(action) for action in client.actions] == [
        "list Pod ",
        "patch Pod/status ns/p",
        "delete Pod ns/none",
    ]
    assert client.actions[0].query == {"labelSelector": "a=b"}
    assert client.writes[0].body == {"status": {"phase": "Running"}}
    assert client.writes[0].key == ObjectKey("ns", "p")
    client.clear_actions()
    assert not client.actions


def test_spec_and_status_are_written_through_separate_endpoints():
    foos = FakeClient(FOO).resource("x.io/v1", "Foo")
    current = foos.get("ns/f")
    spec = foos.replace({**current, "spec": {"a": 1}, "status": {"ready": False}})
    assert (spec["status"], spec["spec"], spec.generation) == ({"ready": True}, {"a": 1}, 2)
    status = foos.patch("ns/f", {"spec": {"a": 2}, "status": {"ready": False}}, subresource="status")
    assert (status["status"], status["spec"], status.generation) == ({"ready": False}, {"a": 1}, 2)
    assert "status" not in foos.create({"metadata": {"name": "g", "namespace": "ns"}, "status": {"ready": True}})
    with pytest.raises(KindNotFoundError):
        foos.get("ns/f", subresource="scale")


def test_pods_are_bound_once():
    client = FakeClient()
    pods = client.resource("v1", "Pod")
    pods.create({"metadata": {"name": "p", "namespace": "ns"}, "spec": SPEC})
    binding = {"metadata": {"name": "p", "namespace": "ns"}, "target": {"kind": "Node", "name": "n1"}}
    pods.create(binding, subresource="binding")
    assert pods.get("ns/p")["spec"]["nodeName"] == "n1"
    with pytest.raises(ConflictError, match="already assigned"):
        pods.create(binding, subresource="binding")


def test_a_scheduled_pod_is_deleted_gracefully():
    pods = FakeClient(POD).resource("v1", "Pod")
    assert pods.delete("ns/p").deletion_timestamp
    pods.delete("ns/p", grace_period=0)
    assert not pods.list()


def test_fail_next_fails_the_matching_requests():
    client = FakeClient(POD)
    pods = client.resource("v1", "Pod")
    client.fail_next("get", "Pod", ForbiddenError("no"), times=2)
    for _ in range(2):
        with pytest.raises(ForbiddenError):
            pods.get("ns/p")
    pods.get("ns/p")
    client.fail_next("*", "*", RequestTimeout("slow"))
    client.resource("v1", "Pod").info()
    with pytest.raises(RequestTimeout):
        pods.list()
    pods.list()
    with pytest.raises(ValueError, match="verb"):
        client.fail_next("steal", "Pod", ForbiddenError("no"))


def test_a_write_can_be_applied_although_its_response_is_lost():
    client = FakeClient()
    pods = client.resource("v1", "Pod")
    client.fail_next("create", "Pod", RequestTimeout("lost", maybe_applied=True), applied=True)
    with pytest.raises(RequestTimeout):
        pods.create({"metadata": {"name": "p", "namespace": "ns"}, "spec": SPEC})
    assert [obj.name for obj in client.stored("v1", "Pod")] == ["p"]
    assert client.stored("v1", "Pod", "ns/other") == ()


def test_uids_and_generated_names_are_deterministic():
    def run():
        client = FakeClient(POD, now=lambda: 0.0)
        pods = client.resource("v1", "Pod")
        for _ in range(3):
            pods.create({"metadata": {"generateName": "x-", "namespace": "ns"}, "spec": SPEC})
        return [obj.to_dict() for obj in client.stored("v1", "Pod")]

    assert run() == run()


def test_a_compacted_history_expires_watches_and_tokens():
    client = FakeClient(POD)
    pods = client.resource("v1", "Pod")
    for number in range(3):
        pods.create({"metadata": {"name": f"p{number}", "namespace": "ns"}, "spec": SPEC})
    token = pods.list(limit=1).continue_
    pods.delete("ns/p0")
    client.compact()
    with pytest.raises(ExpiredError), pods.watch(resource_version="1") as stream:
        next(stream)
    with pytest.raises(ExpiredError) as caught:
        pods.list(limit=1, continue_=token)
    assert [obj.name for obj in pods.list(continue_=caught.value.continue_token)] == ["p1", "p2"]


def test_resource_version_match_without_a_version_is_refused():
    with pytest.raises(InvalidError):
        FakeClient(POD).resource("v1", "Pod").list(resource_version_match="Exact")


def test_a_watch_ends_when_its_time_is_up_on_the_clock_given():
    clock = FakeClock()
    pods = FakeClient(POD, clock=clock).resource("v1", "Pod")
    stream = pods.watch(timeout_seconds=30)
    assert next(stream).type == "ADDED"
    ended = threading.Event()
    thread = threading.Thread(target=lambda: (list(stream), ended.set()))
    thread.start()
    clock.wait_for_sleepers(1)
    assert not ended.is_set()
    clock.advance(31)
    assert ended.wait(10)
    thread.join()


@pytest.mark.parametrize("allow_bookmarks", [True, False])
def test_a_watch_gets_a_bookmark_before_its_time_is_up_as_on_a_real_server(allow_bookmarks):
    clock = FakeClock()
    client = FakeClient(clock=clock)
    secrets = client.resource("v1", "Secret")
    listed = secrets.list().resource_version
    stream = secrets.watch(resource_version=listed, timeout_seconds=30, allow_bookmarks=allow_bookmarks)
    version = client.resource("v1", "Pod").create(POD).resource_version
    clock.advance(30)
    events = [(event.type, event.object.resource_version) for event in stream]
    assert events == [("BOOKMARK", version)] * allow_bookmarks


def test_a_watch_is_closed_from_another_thread():
    pods = FakeClient().resource("v1", "Pod")
    stream = pods.watch(allow_bookmarks=False)
    timer = threading.Timer(0.05, stream.close)
    timer.start()
    assert list(stream) == []
    timer.join()


def test_the_fake_client_feeds_informers():
    client = FakeClient(POD, FOO)
    pods = client.resource("v1", "Pod")
    with SharedInformerFactory(client) as factory:
        informer = factory.informer("v1", "Pod")
        factory.start()
        factory.wait_for_sync(10)
        assert [obj.name for obj in informer.lister.list()] == ["p"]
        created = pods.create({"metadata": {"name": "q", "namespace": "ns"}, "spec": SPEC})
        informer.wait_for(created, 10)
        assert informer.lister.get("ns/q") == created
        client.compact()
        client.drop_watches()
        pods.delete("ns/q")
        informer.wait_for_deletion(created.key, created.uid, 10)


def test_the_fake_client_is_thread_safe():
    client = FakeClient()
    pods = client.resource("v1", "Pod")

    def work(number):
        for turn in range(20):
            pods.create({"metadata": {"name": f"p{number}-{turn}", "namespace": "ns"}, "spec": SPEC})

    threads = [threading.Thread(target=work, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    listed = client.stored("v1", "Pod")
    assert len(listed) == len({obj.resource_version for obj in listed}) == 80


def test_an_incomplete_initial_object_stays_writable_but_changes_are_validated():
    spec = {"type": "object", "required": ["x"], "properties": {"x": {"type": "string"}, "y": {"type": "string"}}}
    version = {"name": "v1", "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}}
    definition = {**CRD, "spec": {**CRD["spec"], "versions": [version]}}
    bar = {"apiVersion": "y.io/v1", "kind": "Bar", "metadata": {"name": "b"}, "spec": {}}
    bars = FakeClient(bar, kinds=[definition]).resource("y.io/v1", "Bar")
    bars.patch("b", {"metadata": {"labels": {"a": "b"}}})
    with pytest.raises(InvalidError, match=r"spec\.x: Required"):
        bars.patch("b", {"spec": {"y": "1"}})


def test_an_initial_object_without_its_namespace_is_in_the_default_one() -> None:
    client = FakeClient({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}})
    assert client.resource("v1", "Secret").get("default/a").namespace == "default"


@pytest.mark.parametrize(
    ("kind", "subresource"),
    [("Pod", "eviction"), ("Pod", "resize"), ("Pod", "ephemeralcontainers"), ("ServiceAccount", "token")],
)
def test_a_subresource_that_only_a_real_server_has_points_to_the_real_control_plane(kind, subresource):
    body = {"metadata": {"name": "p", "namespace": "ns"}}
    with pytest.raises(KindNotFoundError, match=f'/{subresource}: .*control_plane="real"'):
        FakeClient(POD).resource("v1", kind).create(body, subresource=subresource)
