"""Changes that a plain server-side apply gets wrong, on both clusters."""

from contextlib import suppress
from functools import partial
from typing import Any

import pytest

from informers import ApiError, ForbiddenError, NotFoundError
from pysedna.controller import Owns, TemporaryError
from pysedna.controller.children.rules.plan import may_be_name_or_quota_clash
from tests.controller.children.apps import (
    DAEMON_SET,
    DEPLOYMENT,
    JOB,
    MAP,
    POD,
    SECRET,
    SERVICE,
    STATEFUL_SET,
    App,
    Json,
    child,
    condition,
    definition,
    job,
    naming,
    new_kind,
    pod_spec,
    workload,
)
from tests.support.cluster import Cluster, kubernetes_version
from tests.support.waiting import eventually

PORTS = [{"port": 80}]
FROM_FIELD = {"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}


@pytest.fixture
def app(cluster: Cluster, namespace: str) -> App:
    cluster.install_crds([definition()])
    return App(cluster.client, namespace)


def service(name: str = "a", **spec: Any) -> Json:
    return child(SERVICE, name, spec={"ports": PORTS, **spec})


def contains(stored: Any, part: Any) -> bool:
    if isinstance(part, dict):
        return all(name in stored and contains(stored[name], value) for name, value in part.items())
    if isinstance(part, list):
        return len(stored) == len(part) and all(map(contains, stored, part, strict=False))
    return bool(stored == part)


def assert_applied(app: App, manifest: Json) -> None:
    """It is stored after one reconcile, and the next one changes nothing."""
    kind = manifest["apiVersion"], manifest["kind"]
    app.apply([manifest])
    stored = app.get(kind)
    assert contains(stored.to_dict(), manifest)
    app.apply([manifest])
    assert app.get(kind)["spec"] == stored["spec"]


UNIONS = {
    "Recreate": (workload(), workload(strategy={"type": "Recreate"})),
    "Recreate after a surge": (
        workload(strategy={"rollingUpdate": {"maxSurge": 2}}),
        workload(strategy={"type": "Recreate"}),
    ),
    "StatefulSet OnDelete": (workload(STATEFUL_SET), workload(STATEFUL_SET, updateStrategy={"type": "OnDelete"})),
    "DaemonSet OnDelete": (workload(DAEMON_SET), workload(DAEMON_SET, updateStrategy={"type": "OnDelete"})),
    "no load balancer": (service(type="LoadBalancer", externalTrafficPolicy="Local"), service(type="ClusterIP")),
    "ExternalName": (service(type="NodePort"), service(type="ExternalName", externalName="example.com")),
    "no affinity": (service(sessionAffinity="ClientIP"), service(sessionAffinity="None")),
    "probe": (
        workload(container={"readinessProbe": {"httpGet": {"port": 80}}}),
        workload(container={"readinessProbe": {"exec": {"command": ["true"]}}}),
    ),
    "env": (workload(container={"env": [FROM_FIELD]}), workload(container={"env": [{"name": "A", "value": "1"}]})),
}


@pytest.mark.parametrize("name", UNIONS)
def test_a_union_can_be_switched_and_switched_back(app: App, name: str) -> None:
    old, new = UNIONS[name]
    app.apply([old])
    assert_applied(app, new)
    assert_applied(app, old)


def containers(**container: Any) -> Json:
    return {"template": {"spec": pod_spec(**container)}}


EDITS = {
    "a variable that now comes from a field": (
        workload(container={"env": [{"name": "A", "value": "1"}]}),
        containers(env=[{"name": "A", "value": "2"}]),
        workload(container={"env": [FROM_FIELD]}),
    ),
    "another kind of probe": (
        workload(container={"readinessProbe": {"httpGet": {"port": 80}}}),
        containers(readinessProbe={"tcpSocket": {"port": 80}}),
        workload(container={"image": "web:2", "readinessProbe": {"httpGet": {"port": 80}}}),
    ),
    "a surge, and then Recreate": (
        workload(),
        {"strategy": {"rollingUpdate": {"maxSurge": 3}}},
        workload(strategy={"type": "Recreate"}),
    ),
    "Recreate, and then a surge": (
        workload(),
        {"strategy": {"type": "Recreate", "rollingUpdate": None}},
        workload(strategy={"rollingUpdate": {"maxSurge": 3}}),
    ),
    "the number of a named port": (
        service(ports=[{"name": "web", "port": 80}]),
        {"ports": [{"name": "web", "port": 81}]},
        service(ports=[{"name": "web", "port": 82}, {"name": "admin", "port": 90}]),
    ),
    "a node port, and then no longer NodePort": (
        service(type="NodePort"),
        {"externalTrafficPolicy": "Local"},
        service(type="ClusterIP"),
    ),
    "a request above the new limit": (
        workload(),
        containers(resources={"requests": {"cpu": "2"}}),
        workload(container={"resources": {"limits": {"cpu": "1"}}}),
    ),
}


@pytest.mark.parametrize("name", EDITS)
def test_a_new_manifest_wins_over_a_hand_edit(app: App, name: str) -> None:
    old, edit, new = EDITS[name]
    app.apply([old])
    app.edit((old["apiVersion"], old["kind"]), {"spec": edit})
    assert_applied(app, new)


@pytest.mark.parametrize(
    ("kind", "change"), [(DEPLOYMENT, {"strategy": {"type": "Recreate"}}), (STATEFUL_SET, {"minReadySeconds": 1})]
)
def test_dropping_replicas_keeps_the_size(app: App, kind: tuple[str, str], change: Json) -> None:
    app.apply([workload(kind, replicas=3)])
    assert_applied(app, workload(kind, **change))
    assert app.get(kind)["spec"]["replicas"] == 3


def pod(**container: Any) -> Json:
    return child(POD, spec=pod_spec(**container) | {"automountServiceAccountToken": False})


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (job(), job("migrate:2")),
        (pod(), pod(args=["serve"])),
        (service(), service(clusterIP="None")),
        (workload(STATEFUL_SET, serviceName="x"), workload(STATEFUL_SET, serviceName="y")),
        (child(MAP, immutable=True, data={"a": "1"}), child(MAP, immutable=True, data={"a": "2"})),
    ],
    ids=lambda manifest: manifest["kind"],
)
def test_an_immutable_child_is_replaced_only_on_request(app: App, old: Json, new: Json) -> None:
    kind = old["apiVersion"], old["kind"]
    eventually(lambda: app.apply([old]) or True, retry_on=(ApiError,))  # a Pod needs the default service account
    uid = app.get(kind).uid
    with pytest.raises(TemporaryError, match="an immutable field of"):
        app.apply([new])
    assert app.get(kind).uid == uid

    def is_replaced() -> bool:
        if kind == STATEFUL_SET:  # it has to be observed first, and not every cluster runs its controller
            with suppress(NotFoundError):
                app.edit(kind, {"status": {"observedGeneration": 1}}, subresource="status")
        app.apply([new], replace=True)
        return (stored := app.get(kind)) is not None and stored.uid != uid

    eventually(is_replaced)
    assert contains(app.get(kind).to_dict(), new)


@pytest.mark.parametrize(
    ("old", "bad"),
    [
        (job(), job("")),
        (job(), job("migrate:2", completionMode="already")),
        (child(MAP, immutable=True, data={"a": "1"}), child(MAP, immutable=True, data={"already there": "2"})),
    ],
)
def test_a_manifest_that_cannot_be_created_replaces_nothing(app: App, old: Json, bad: Json) -> None:
    app.apply([old])
    with pytest.raises(ApiError):
        app.apply([bad], replace=True)
    assert app.get((old["apiVersion"], old["kind"])).deletion_timestamp is None


@pytest.mark.kube
@pytest.mark.parametrize("replace", [False, True])
def test_a_pod_keeps_each_resize_and_can_still_be_edited(
    control_plane: Cluster, replace: bool, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")

    def containers(image: str, memory: str) -> Json:
        return {"containers": [{"name": "main", "image": image, "resources": {"requests": {"memory": memory}}}]}

    def reconcile(image: str) -> None:
        app.reconcile(naming([child(POD, spec=containers(image, "100Mi"))]), Owns(POD, replace=replace))

    if kubernetes_version(control_plane.client) < (1, 33):
        pytest.skip("pods can be resized since Kubernetes 1.33")
    control_plane.install_crds([definition()])
    namespace = control_plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "a"}})
    app, pods = App(control_plane.client, namespace.name), control_plane.client.resource(POD)
    reconcile("db:1")
    created = app.get(POD)
    for memory, before, after in [("200Mi", "db:1", "db:1"), ("300Mi", "db:1", "db:2")]:
        pods.patch(created.key, {"spec": containers(before, memory)}, type="strategic", subresource="resize")
        reconcile(after)
        assert app.get(POD).uid == created.uid
        assert contains(app.get(POD).to_dict()["spec"], containers(after, memory))
    assert "kept the resize of Pod" in caplog.text


@pytest.mark.kube  # the embedded cluster does not notice that a node port is taken
def test_a_service_is_replaced_only_if_its_node_port_is_free_or_its_own(control_plane: Cluster) -> None:
    def replace(name: str, **spec: Any) -> None:
        ports = [{"port": 80, "nodePort": app.get(SERVICE, name)["spec"]["ports"][0]["nodePort"]}]
        app.apply(
            [balancer("a", ports=ports, loadBalancerClass="example.com/new", **spec), balancer("b")], replace=True
        )

    control_plane.install_crds([definition()])
    namespaces = control_plane.client.resource("v1", "Namespace")
    app = App(control_plane.client, namespaces.create({"metadata": {"generateName": "test-"}}).name)
    balancer = partial(service, type="LoadBalancer")
    app.apply([balancer("a", loadBalancerClass="example.com/old"), balancer("b")])
    uid = app.get(SERVICE).uid
    for mistake in (partial(replace, "b"), partial(replace, "a", sessionAffinity="Sticky")):
        with pytest.raises(ApiError):
            mistake()
        assert app.get(SERVICE).uid == uid
    replace("a")
    assert app.get(SERVICE).uid != uid


@pytest.mark.kube
def test_a_renamed_service_displaces_only_the_service_that_has_its_node_port(control_plane: Cluster) -> None:
    control_plane.install_crds([definition()])
    namespaces = control_plane.client.resource("v1", "Namespace")
    app = App(control_plane.client, namespaces.create({"metadata": {"generateName": "test-"}}).name)
    public = partial(service, type="NodePort")

    def rename(port_of: str) -> None:
        ports = [{"port": 80, "nodePort": app.get(SERVICE, port_of)["spec"]["ports"][0]["nodePort"]}]
        with pytest.raises(ApiError, match="already allocated"):
            app.apply([public("new", ports=ports), public("other")])

    app.apply([public("old"), public("other")])
    rename(port_of="other")
    assert app.get(SERVICE, "old") is not None
    rename(port_of="old")
    assert app.get(SERVICE, "old") is None


@pytest.mark.kube
def test_a_renamed_service_displaces_the_service_that_has_its_health_check_port(control_plane: Cluster) -> None:
    control_plane.install_crds([definition()])
    namespaces = control_plane.client.resource("v1", "Namespace")
    app = App(control_plane.client, namespaces.create({"metadata": {"generateName": "test-"}}).name)
    balancer = partial(service, type="LoadBalancer", externalTrafficPolicy="Local")
    app.apply([balancer("old")])
    port = app.get(SERVICE, "old")["spec"]["healthCheckNodePort"]
    with pytest.raises(ApiError, match="already allocated"):
        app.apply([balancer("new", healthCheckNodePort=port)])
    assert app.get(SERVICE, "old") is None


@pytest.mark.parametrize(
    "manifest",
    [child(MAP, bogus=1), workload(container={"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]})],
    ids=["unknown field", "duplicate variable"],
)
def test_a_child_that_was_created_despite_a_mistake_needs_no_update(app: App, manifest: Json) -> None:
    for _ in range(2):
        app.apply([manifest], strict=False)
    assert condition(app.get())["reason"] in ("ChildrenReady", "ChildNotReady")


def test_undoing_the_rejected_edit_of_a_manifest_with_a_mistake_ends_the_failure(app: App) -> None:
    app.apply([first := child(MAP, bogus=1, data={"a": "1"})], strict=False)
    with pytest.raises(ApiError):
        app.apply([child(MAP, bogus=1, data={"a": "2"})], strict=False)
    app.apply([first], strict=False)
    assert condition(app.get())["status"] == "True"


def test_an_old_child_with_data_stays_until_a_deleted_desired_child_exists_again(app: App) -> None:
    def apply(*children: Json) -> None:
        app.reconcile(naming([*children]), MAP, Owns(SECRET, update=False, prune=True))

    app.reconcile(naming([child(SECRET), child(SECRET, "old"), child(MAP)]), MAP, Owns(SECRET, update=False))
    app.edit(SECRET, {"metadata": {"finalizers": ["example.com/hold"]}})
    app.client.resource(SECRET).delete(app.key)
    apply(child(SECRET))
    assert app.get(SECRET, "old") is not None
    assert app.get(MAP) is None  # a child without data is pruned, because it may be what delays the deletion
    app.edit(SECRET, {"metadata": {"finalizers": None}})
    apply(child(SECRET))
    assert app.get(SECRET, "old") is None


def test_a_stateful_set_with_negative_replicas_is_rejected(app: App) -> None:
    with pytest.raises(ApiError, match="replicas"):
        app.apply([workload(STATEFUL_SET, replicas=-1)])


@pytest.mark.parametrize(
    ("field", "spec"),
    [
        ("replicas", {"replicas": 2**32}),
        ("replicas", {"replicas": -(2**32)}),
        ("replicas", {"replicas": 2.0**32}),
        ("ordinals.start", {"ordinals": {"start": 2**32}}),
        ("updateStrategy.rollingUpdate.partition", {"updateStrategy": {"rollingUpdate": {"partition": 2**32}}}),
    ],
)
def test_a_number_that_the_server_would_truncate_is_rejected_in_a_stateful_set(
    app: App, field: str, spec: Json
) -> None:
    app.apply([workload(STATEFUL_SET, replicas=2)])
    with pytest.raises(ValueError, match=rf"spec\.{field}.*2147483647.*4294967296"):
        app.apply([workload(STATEFUL_SET, **spec)])
    assert app.get(STATEFUL_SET)["spec"]["replicas"] == 2


@pytest.mark.parametrize(("requested", "fits"), [("1500m", True), ("3", False)])
def test_a_child_is_not_replaced_by_one_that_exceeds_the_whole_quota(requested: str, fits: bool) -> None:
    amounts = f"requested: cpu={requested},pods=1, used: cpu=1,pods=1, limited: cpu=2,pods=1"
    assert may_be_name_or_quota_clash(ForbiddenError(f'pods "a" is forbidden: exceeded quota: team, {amounts}')) is fits


def finish(app: App, outcome: str) -> None:
    now = "2030-01-01T00:00:00Z"
    types = ["SuccessCriteriaMet" if outcome == "Complete" else "FailureTarget", outcome]
    status = {"startTime": now, "conditions": [{"type": name, "status": "True"} for name in types]}
    app.edit(JOB, {"status": status | ({"completionTime": now} if outcome == "Complete" else {})}, subresource="status")


def test_a_stage_waits_for_a_job_that_runs_once_and_a_failed_release_can_be_rolled_back(app: App) -> None:
    def release(version: str, *more: Json) -> Any:
        stages = [job(version, ttlSecondsAfterFinished=60)], [child(MAP, data={"version": version}), *more]
        app.apply(*stages, replace=True)
        return condition(app.get())

    assert release("1", child(MAP, "old"))["message"] == f"Job {app.key} is not ready: it has not completed yet"
    assert app.get(MAP) is None
    assert "ttlSecondsAfterFinished" not in app.get(JOB)["spec"]
    finish(app, "Complete")
    assert release("1", child(MAP, "old"))["status"] == "True"
    assert app.get(JOB)["spec"]["ttlSecondsAfterFinished"] == 60
    app.client.resource(JOB).delete(app.key, propagation="Background")
    assert release("1", child(MAP, "old"))["status"] == "True"
    assert app.get(JOB) is None

    release("2")
    finish(app, "Failed")
    assert release("2")["reason"] == "ChildFailed"
    assert app.get(MAP)["data"] == {"version": "1"}
    assert app.get(MAP, "old") is not None

    eventually(lambda: release("1")["status"] == "True")
    assert (app.get(JOB), app.get(MAP, "old")) == (None, None)


def test_a_refused_child_holds_up_only_those_that_refer_to_it(app: App) -> None:
    app.apply([child(MAP, "old"), service("old")])
    user = workload(container={"envFrom": [{"configMapRef": {"name": "bad"}}]})
    with pytest.raises(ApiError):
        app.apply([user, child(MAP, "bad", data={"no spaces": ""}), workload(STATEFUL_SET), service()])
    assert app.get(DEPLOYMENT) is None
    assert app.get(STATEFUL_SET) is not None
    assert app.get(SERVICE, "old") is None
    assert app.get(MAP, "old") is not None
    assert "bad" in condition(app.get())["message"]


def test_a_definition_and_its_object_are_installed_from_one_list(app: App) -> None:
    kind = new_kind()

    def is_ready() -> bool:
        app.apply([child(kind, spec={}), definition(kind, subresource=False)])
        return bool(condition(app.get())["status"] == "True")

    eventually(is_ready)
    assert app.get(kind) is not None


@pytest.mark.parametrize("propagation", ["Orphan", "Foreground"])
def test_an_owner_with_finalize_can_be_deleted(app: App, propagation: Any) -> None:
    owner = App(app.client, app.namespace, ("v1", "Secret"))  # the garbage collector may not know a new kind yet
    apply = naming([child(MAP)])
    owner.reconcile(apply, MAP, finalize=apply)
    app.client.resource(owner.kind).delete(owner.key, propagation=propagation)
    eventually(lambda: len(owner.get().finalizers) == 1)
    owner.reconcile(apply, MAP, finalize=apply)
    assert owner.get() is None
    if propagation == "Orphan":
        assert not app.get(MAP).owner_references
    else:
        eventually(lambda: app.get(MAP) is None)
