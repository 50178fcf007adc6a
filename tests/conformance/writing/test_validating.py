"""Validation errors of built-in objects, on both clusters and on `FakeClient`."""

from collections.abc import Callable
from typing import Any

import pytest

from informers import ApiError, Client, Object
from informers.objects.views import Json

CONTAINER = {"name": "main", "image": "busybox:1"}
LABELS = {"app": "a"}
TEMPLATE = {"metadata": {"labels": LABELS}, "spec": {"containers": [CONTAINER]}}
API_VERSIONS = {"CronJob": "batch/v1", "Deployment": "apps/v1", "StatefulSet": "apps/v1"}


@pytest.fixture
def create(cluster: Any, namespace: str) -> Callable[..., Object]:
    """create(kind, name, metadata=, **members)"""
    client: Client = cluster.client

    def make(kind: str, name: str = "a", *, strict: bool = False, **members: Any) -> Object:
        metadata = {"name": name, "namespace": namespace, **members.pop("metadata", {})}
        validation = "Strict" if strict else None
        resource = client.resource(API_VERSIONS.get(kind, "v1"), kind)
        return resource.create({"metadata": metadata, **members}, field_validation=validation)

    return make


@pytest.fixture
def patch(cluster: Any) -> Callable[..., Object]:
    client: Client = cluster.client
    return lambda obj, changes: client.resource(obj.api_version, obj.kind).patch(obj.key, changes)


def pod(**spec: Any) -> Json:
    return {"spec": {"containers": [CONTAINER], **spec}}


def container(**members: Any) -> Json:
    return pod(containers=[{**CONTAINER, **members}])


def wrong_type(kind: str, found: str, field: str, type: str) -> str:
    text = f"json: cannot unmarshal {found} into Go struct field {field} of type {type}"
    return f'{kind} in version "v1" cannot be handled as a {kind}: {text}'


@pytest.mark.parametrize(
    ("kind", "members", "message"),
    [
        ("ConfigMap", {"data": {"a": 5}}, wrong_type("ConfigMap", "number", "ConfigMap.data", "string")),
        ("ConfigMap", {"data": []}, wrong_type("ConfigMap", "array", "ConfigMap.data", "map[string]string")),
        (
            "ConfigMap",
            {"metadata": {"labels": {"a": True}}},
            wrong_type("ConfigMap", "bool", "ObjectMeta.metadata.labels", "string"),
        ),
        (
            "Pod",
            container(env=[{"name": "a", "value": 5}]),
            wrong_type("Pod", "number", "EnvVar.spec.containers.env.value", "string"),
        ),
        (
            "Pod",
            container(ports=[{"containerPort": "80"}]),
            wrong_type("Pod", "string", "ContainerPort.spec.containers.ports.containerPort", "int32"),
        ),
        (
            "Pod",
            container(command="sh"),
            wrong_type("Pod", "string", "Container.spec.containers.command", "[]string"),
        ),
        (
            "Deployment",
            {"spec": {"replicas": 1.5, "selector": {"matchLabels": LABELS}, "template": TEMPLATE}},
            wrong_type("Deployment", "number 1.5", "DeploymentSpec.spec.replicas", "int32"),
        ),
        (
            "Secret",
            {"data": {"a": "plain text"}},
            'Secret in version "v1" cannot be handled as a Secret: illegal base64 data at input byte 5',
        ),
    ],
)
def test_a_value_of_the_wrong_json_type_cannot_be_decoded(
    create: Callable[..., Object], kind: str, members: Json, message: str
) -> None:
    with pytest.raises(ApiError) as caught:
        create(kind, **members)
    assert (caught.value.status, caught.value.reason) == (400, "BadRequest")
    assert caught.value.message == message


@pytest.mark.parametrize(
    ("kind", "name", "members", "field", "message"),
    [
        ("ConfigMap", "Bad_Name", {}, "metadata.name", 'Invalid value: "Bad_Name": a lowercase RFC 1123 subdomain'),
        (
            "Service",
            "a.b",
            {"spec": {"ports": [{"port": 80}]}},
            "metadata.name",
            '"a.b": must not contain dots',
        ),
        ("ConfigMap", "a", {"metadata": {"labels": {"a": "b c"}}}, "metadata.labels", 'Invalid value: "b c": a valid'),
        ("Pod", "a", {}, "spec.containers", "Required value"),
        ("Pod", "a", container(name=""), "spec.containers[0].name", "Required value"),
        ("Pod", "a", pod(volumes=[{"name": "../b"}]), "spec.volumes[0].name", 'Invalid value: "../b": a lowercase RFC'),
        ("Pod", "a", pod(nodeName="$NODE"), "spec.nodeName", 'Invalid value: "$NODE": a lowercase RFC 1123 subdomain'),
        ("Pod", "a", pod(restartPolicy="Sometimes"), "spec.restartPolicy", 'Unsupported value: "Sometimes": supported'),
        (
            "Deployment",
            "a",
            {"spec": {"selector": {"matchLabels": {"app": "b"}}, "template": TEMPLATE}},
            "spec.template.metadata.labels",
            'Invalid value: {"app":"a"}: `selector` does not match template `labels`',
        ),
    ],
)
def test_an_invalid_object_is_refused_with_the_field_and_the_value(
    create: Callable[..., Object],
    kind: str,
    name: str,
    members: Json,
    field: str,
    message: str,
    server_version: tuple[int, int],
) -> None:
    with pytest.raises(ApiError) as caught:
        create(kind, name, **members)
    assert (caught.value.status, caught.value.reason) == (422, "Invalid")
    qualified = "Deployment.apps" if kind == "Deployment" else kind
    assert caught.value.message.startswith(f'{qualified} "{name}" is invalid: ')
    assert f"{field}: " in caught.value.message
    if kind == "Service" and server_version < (1, 37):
        message = f'Invalid value: "{name}": '  # older servers have a stricter rule, DNS-1035
    if kind == "Deployment" and server_version < (1, 34):
        message = message.partition("}: ")[2]  # older servers print the value in the syntax of Go
    assert message in caught.value.message


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        (pod(hostname="other"), "spec: Forbidden: pod updates may not change fields other than `spec.containers[*]"),
        (container(command=["sh"]), "spec: Forbidden: pod updates may not change fields other than `spec.containers"),
        (
            pod(containers=[CONTAINER, {**CONTAINER, "name": "b"}]),
            "spec.containers: Forbidden: pod updates may not add",
        ),
        (pod(tolerations=None), "spec.tolerations: Forbidden: existing toleration can not be modified except"),
        (pod(schedulingGates=[{"name": "c"}]), "spec.schedulingGates[0].name: Forbidden: only deletion is allowed"),
    ],
)
def test_most_of_a_pods_spec_cannot_be_changed(
    create: Callable[..., Object], patch: Callable[..., Object], changes: Json, message: str
) -> None:
    made = create("Pod", **pod(tolerations=[{"key": "a", "operator": "Exists"}], schedulingGates=[{"name": "b"}]))
    with pytest.raises(ApiError) as caught:
        patch(made, changes)
    assert caught.value.status == 422
    assert message in caught.value.message


def test_the_image_tolerations_and_scheduling_gates_of_a_pod_can_be_changed(
    create: Callable[..., Object], patch: Callable[..., Object]
) -> None:
    made = create("Pod", **pod(schedulingGates=[{"name": "b"}]))
    tolerations = [*(made["spec"].get("tolerations") or []), {"key": "a", "operator": "Exists"}]
    image = [{**made["spec"]["containers"][0], "image": "busybox:2"}]
    changed = patch(made, {"spec": {"containers": image, "tolerations": tolerations, "schedulingGates": None}})
    assert changed["spec"]["containers"][0]["image"] == "busybox:2"
    assert changed["spec"]["tolerations"] == tolerations
    assert "schedulingGates" not in changed["spec"]


@pytest.mark.parametrize(
    ("strategy", "message"),
    [
        ({"type": "Recreate"}, "must be 'RollingUpdate' or 'OnDelete'"),
        ({"rollingUpdate": {"maxUnavailable": 0}}, "spec.updateStrategy.rollingUpdate.maxUnavailable"),
        ({"rollingUpdate": {"maxUnavailable": "half"}}, "spec.updateStrategy.rollingUpdate.maxUnavailable"),
    ],
)
def test_an_invalid_strategy_of_a_stateful_set_is_rejected(
    create: Callable[..., Object], strategy: Json, message: str, server_version: tuple[int, int]
) -> None:
    has_other_gate = server_version > (1, 37) if "type" in strategy else server_version < (1, 37)
    if has_other_gate:
        pytest.skip("the embedded cluster has the feature gates of Kubernetes 1.37")
    with pytest.raises(ApiError, match=message):
        create(
            "StatefulSet", spec={"selector": {"matchLabels": LABELS}, "template": TEMPLATE, "updateStrategy": strategy}
        )


def test_a_patch_to_a_wrong_type_is_invalid(create: Callable[..., Object], patch: Callable[..., Object]) -> None:
    made = create("ConfigMap", data={"a": "b"})
    with pytest.raises(ApiError) as caught:
        patch(made, {"data": {"a": 5}})
    assert (caught.value.status, caught.value.reason) == (422, "Invalid")
    assert "cannot unmarshal number into Go struct field ConfigMap.data of type string" in caught.value.message


def test_an_unknown_field_is_dropped_or_refused_if_the_writer_is_strict(create: Callable[..., Object]) -> None:
    misspelled = container(comand=["sh"])
    made = create("Pod", **misspelled)
    assert "comand" not in made["spec"]["containers"][0]
    with pytest.raises(ApiError) as caught:
        create("Pod", "b", strict=True, **misspelled)
    assert caught.value.status == 400
    assert 'strict decoding error: unknown field "spec.containers[0].comand"' in caught.value.message


def test_a_null_is_an_absent_member_and_inside_a_map_an_empty_value(create: Callable[..., Object]) -> None:
    made = create("ConfigMap", data={"a": None}, immutable=None)
    assert made["data"] == {"a": ""}
    assert "immutable" not in made


JOB_POD = "spec.jobTemplate.spec.template.spec"


@pytest.mark.parametrize(
    ("name", "changes", "message"),
    [
        ("a", {"jobTemplate": {"spec": {"template": pod()}}}, f"{JOB_POD}.restartPolicy: Required value: valid values"),
        ("a", {"jobTemplate": None}, f"{JOB_POD}.containers: Required value"),
        ("a", {"schedule": ""}, "spec.schedule: Required value"),
        ("a", {"concurrencyPolicy": "Never"}, 'supported values: "Allow", "Forbid", "Replace"'),
        ("a" * 53, {}, "must be no more than 52 characters"),
    ],
)
def test_an_invalid_cron_job_is_refused(create: Callable[..., Object], name: str, changes: Json, message: str) -> None:
    spec = {"schedule": "@yearly", "jobTemplate": {"spec": {"template": pod(restartPolicy="Never")}}}
    create("CronJob", "b" * 52, spec=spec)
    with pytest.raises(ApiError, match=message):
        create("CronJob", name, spec=spec | changes)


@pytest.mark.parametrize("kind", ["RoleBinding", "ClusterRoleBinding"])
def test_a_binding_can_change_its_subjects_but_not_its_role(cluster: Any, namespace: str, kind: str) -> None:
    bindings = cluster.client.resource("rbac.authorization.k8s.io/v1", kind)
    metadata = {"name": namespace} | ({"namespace": namespace} if kind == "RoleBinding" else {})
    manifest = {"metadata": metadata, "roleRef": {"kind": "ClusterRole", "name": "edit"}}
    key = bindings.apply(manifest, field_manager="test").key
    bindings.apply(manifest | {"subjects": [{"kind": "User", "name": "ann"}]}, field_manager="test")
    with pytest.raises(ApiError, match=r"roleRef: Invalid value: .*(cannot change roleRef|immutable)") as caught:
        bindings.patch(key, {"roleRef": {"name": "view"}})
    assert caught.value.status == 422
    bindings.delete(key)


@pytest.mark.parametrize(
    ("metadata", "gates", "message"),
    [
        ({"uid": "of-an-earlier-pod"}, [], "UID in precondition: of-an-earlier-pod, UID in object meta"),
        ({}, [{"name": "quota"}], 'pods/binding "a": pod a has non-empty .spec.schedulingGates'),
    ],
)
def test_a_binding_is_rejected_for_another_uid_and_for_a_scheduling_gate(
    cluster: Any, create: Callable[..., Object], metadata: Json, gates: list[Json], message: str
) -> None:
    pod = create("Pod", spec={"containers": [CONTAINER], "schedulerName": "none", "schedulingGates": gates})
    binding = {"metadata": {"namespace": pod.namespace, "name": pod.name, **metadata}, "target": {"name": "n1"}}
    with pytest.raises(ApiError, match=message) as caught:
        cluster.client.resource("v1", "Pod").create(binding, subresource="binding")
    assert caught.value.status == 409
