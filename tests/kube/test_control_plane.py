"""The real control plane: who may do what on it, how it is disturbed, and that it comes back."""

import json
import secrets
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest
import urllib3

from informers import Client, ObjectKey
from informers.errors import (
    AlreadyExistsError,
    ApiError,
    ConnectionRefused,
    ExpiredError,
    ForbiddenError,
    NotFoundError,
    RequestTimeout,
    TlsError,
)
from informers.objects.views import Json
from pysedna.testing import ControlPlane, ExternalClusterError, ServerNotRunningError, Settings, install_webhooks
from tests.kube.serving_certificate import serving_certificate
from tests.support.waiting import TIMEOUT, eventually

pytestmark = pytest.mark.kube
READ_PODS = {"verbs": ["get", "list"], "apiGroups": [""], "resources": ["pods"]}


@pytest.fixture
def own_namespace(control_plane: ControlPlane) -> Iterator[str]:
    name = f"plane-{secrets.token_hex(4)}"
    control_plane.client.resource("v1", "Namespace").create({"metadata": {"name": name}})
    yield name
    control_plane.client.resource("v1", "Namespace").delete(name)


@pytest.fixture(scope="module")
def plane() -> Iterator[ControlPlane]:
    """One that is disturbed."""
    with ControlPlane() as plane:
        yield plane


def test_the_server_is_verified_with_the_authority_that_it_made(control_plane: ControlPlane, tmp_path: Path) -> None:
    config = json.loads(Path(control_plane.kubeconfig).read_text())
    del config["clusters"][0]["cluster"]["certificate-authority-data"]
    distrustful = tmp_path / "kubeconfig"
    distrustful.write_text(json.dumps(config))
    with Client.from_kubeconfig(distrustful) as client, pytest.raises(TlsError):
        client.raw("GET", "/version")
    assert json.loads(control_plane.client.raw("GET", "/version"))["major"] == "1"


def test_credentials_are_readable_only_by_their_owner(control_plane: ControlPlane) -> None:
    files = [control_plane.folder / name for name in ("kubeconfig", "tokens.csv", "signing.key")]
    assert [oct(file.stat().st_mode & 0o777) for file in files] == ["0o600"] * 3
    assert oct(control_plane.folder.stat().st_mode & 0o777) == "0o700"


def test_a_user_has_only_the_permissions_of_its_rules_in_the_namespace(
    control_plane: ControlPlane, own_namespace: str
) -> None:
    user = control_plane.add_user("reader", rules=[READ_PODS], namespace=own_namespace)
    assert user.name == f"system:serviceaccount:{own_namespace}:reader"
    with Client.from_kubeconfig(user.kubeconfig) as client:
        assert client.resource("v1", "Pod").list(namespace=own_namespace).items == []
    with pytest.raises(ForbiddenError, match=user.name):
        user.client.resource("v1", "Pod").list(namespace="default")
    with pytest.raises(ForbiddenError):
        user.client.resource("v1", "ConfigMap").list(namespace=own_namespace)
    with pytest.raises(ForbiddenError):
        user.client.resource("v1", "Pod").delete_collection(namespace=own_namespace)


def test_binding_an_aggregated_role_needs_its_permissions(control_plane: ControlPlane) -> None:
    rule = {"verbs": ["create"], "apiGroups": ["rbac.authorization.k8s.io"], "resources": ["rolebindings"]}
    user = control_plane.add_user(f"binder-{secrets.token_hex(4)}", rules=[rule], namespace="default")
    bindings = user.client.resource("rbac.authorization.k8s.io/v1", "RoleBinding")
    binding = {"metadata": {"name": "team", "namespace": "default"}, "roleRef": {"kind": "ClusterRole", "name": "edit"}}
    with pytest.raises(ForbiddenError, match="attempting to grant RBAC permissions not currently held"):
        bindings.create(binding, dry_run=True)


def test_a_privileged_pod_is_accepted(control_plane: ControlPlane) -> None:
    container = {"name": "main", "image": "driver", "securityContext": {"privileged": True}}
    pod = {"metadata": {"name": "a", "namespace": "default"}, "spec": {"containers": [container]}}
    assert control_plane.client.resource("v1", "Pod").create(pod, dry_run=True).name == "a"


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("PersistentVolumeClaim", {"resources": {"requests": {"storage": "1Gi"}}}),
        ("PersistentVolume", {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}),
    ],
)
def test_unused_storage_can_be_deleted(control_plane: ControlPlane, own_namespace: str, kind: str, spec: Json) -> None:
    resource = control_plane.client.resource("v1", kind)
    metadata = {"name": own_namespace, "namespace": own_namespace if resource.info().namespaced else ""}
    resource.delete(resource.create({"metadata": metadata, "spec": {**spec, "accessModes": ["ReadWriteOnce"]}}).key)
    eventually(lambda: own_namespace not in [each.name for each in resource.list().items])


def test_a_webhook_behind_a_service_without_endpoints_is_not_called(
    control_plane: ControlPlane, own_namespace: str
) -> None:
    metadata = {"name": "hook", "namespace": own_namespace}
    control_plane.client.resource("v1", "Service").create({"metadata": metadata, "spec": {"ports": [{"port": 443}]}})
    configurations = control_plane.client.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
    configurations.create(webhook_configuration(own_namespace, metadata))
    try:
        config_maps = control_plane.client.resource("v1", "ConfigMap")
        create = partial(config_maps.create, {"metadata": metadata}, dry_run=True)
        messages = ('no endpoints available for service "hook"', 'endpoints "hook" not found')  # the second is of 1.32
        eventually(lambda: any(message in refusal(create) for message in messages))
    finally:
        configurations.delete(own_namespace)


def test_a_user_without_a_namespace_gets_cluster_wide_permissions(control_plane: ControlPlane) -> None:
    name = f"auditor-{secrets.token_hex(4)}"
    health = {"verbs": ["get"], "nonResourceURLs": ["/metrics"]}
    one = {"verbs": ["get"], "apiGroups": [""], "resources": ["namespaces"], "resourceNames": ["default"]}
    user = control_plane.add_user(name, rules=[READ_PODS, health, one])
    assert user.client.raw("GET", "/metrics")
    assert user.client.resource("v1", "Pod").list().resource_version
    assert user.client.resource("v1", "Namespace").get("default").name == "default"
    with pytest.raises(ForbiddenError):
        user.client.resource("v1", "Namespace").get("kube-system")
    with pytest.raises(AlreadyExistsError):
        control_plane.add_user(name, rules=[])


def webhook_configuration(namespace: str, service: Json) -> Json:
    """Return a configuration, named like a namespace, that sends the writes of its ConfigMaps to a Service."""
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": namespace},
        "webhooks": [
            {
                "name": "all.example.com",
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["*"]}],
                "clientConfig": {"service": service},
            }
        ],
    }


def test_a_webhook_of_a_service_is_served_by_the_test(
    control_plane: ControlPlane, own_namespace: str, refusing_webhook: str
) -> None:
    configuration = webhook_configuration(own_namespace, {"namespace": "default", "name": "any", "path": "/check"})
    authority = serving_certificate(control_plane)[0].read_bytes()
    for _ in range(2):  # the second replaces the first
        install_webhooks(control_plane.client, [configuration], url=refusing_webhook, authority=authority)
    kind = control_plane.client.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
    try:
        config_map = {"metadata": {"generateName": "a-", "namespace": own_namespace}}
        resource = control_plane.client.resource("v1", "ConfigMap")
        eventually(lambda: "not through /check" in refusal(lambda: resource.create(config_map)))
    finally:
        kind.delete(own_namespace)


def refusal(call: Callable[[], object]) -> str:
    """Return why the server refuses a request, or ""."""
    try:
        call()
    except ApiError as error:
        return str(error)
    return ""


def test_a_frozen_server_keeps_connections_and_does_not_answer(plane: ControlPlane) -> None:
    for _ in range(20):
        assert plane.client.raw("GET", "/livez/ping") == b"ok"  # /readyz fails if etcd takes 2 s
        plane.freeze()
        with pytest.raises(RequestTimeout):
            plane.client.raw("GET", "/livez/ping", timeout=0.05)
        plane.thaw()
    assert plane.client.raw("GET", "/livez/ping", timeout=TIMEOUT) == b"ok"


def test_a_killed_server_refuses_connections_and_comes_back_with_its_data(plane: ControlPlane) -> None:
    user = plane.add_user("survivor", rules=[READ_PODS])
    made = plane.client.resource("v1", "ConfigMap").create({"metadata": {"name": "a", "namespace": "default"}})
    address = plane.address
    plane.kill_api_server()
    with pytest.raises(ConnectionRefused):
        plane.client.raw("GET", "/readyz")
    with pytest.raises(ServerNotRunningError):
        plane.freeze()
    plane.restart_api_server()
    assert plane.address == address
    assert plane.client.resource("v1", "ConfigMap").get(made.key) == made
    assert user.client.resource("v1", "Pod").list().items == []


def test_a_frozen_server_can_be_restarted(plane: ControlPlane) -> None:
    plane.freeze()
    plane.restart_api_server()
    assert plane.client.raw("GET", "/readyz") == b"ok"


def test_after_a_compaction_an_old_continue_token_is_refused_with_a_new_one(plane: ControlPlane) -> None:
    maps = plane.client.resource("v1", "ConfigMap")
    for name in "bcd":
        maps.create({"metadata": {"name": name, "namespace": "default"}})
    page = maps.list(namespace="default", limit=1)
    plane.compact()
    with pytest.raises(ExpiredError) as caught:
        maps.list(namespace="default", limit=1, continue_=page.continue_)
    assert caught.value.status == 410
    with pytest.raises(ExpiredError), maps.watch(resource_version=page.resource_version, timeout_seconds=10) as watch:
        next(watch)
    plane.compact()
    assert len(maps.list(namespace="default").items) >= 3


def test_the_controllers_resume_after_a_restart(plane: ControlPlane) -> None:
    plane.restart_api_server()
    name = f"later-{secrets.token_hex(4)}"
    plane.client.resource("v1", "Namespace").create({"metadata": {"name": name}})
    accounts = plane.client.resource("v1", "ServiceAccount")
    accounts.wait_until(ObjectKey(name, "default"), lambda one: one is not None, timeout=TIMEOUT)


@pytest.fixture
def existing(plane: ControlPlane, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> ControlPlane:
    """What stands for the cluster of the environment."""
    monkeypatch.setenv("KUBECONFIG", plane.kubeconfig)
    return ControlPlane(settings=Settings(cache=tmp_path, use_existing_cluster=True))


def test_an_existing_cluster_is_used_and_left_without_our_users(plane: ControlPlane, existing: ControlPlane) -> None:
    with existing:
        assert existing.address == plane.address
        everywhere = existing.add_user("guest", rules=[READ_PODS])
        here = existing.add_user("guest", rules=[READ_PODS], namespace="kube-system")
        assert everywhere.client.resource("v1", "Pod").list().resource_version
        assert here.client.resource("v1", "Pod").list(namespace="kube-system").resource_version
    accounts = plane.client.resource("v1", "ServiceAccount")
    for home in ("default", "kube-system"):
        with pytest.raises(NotFoundError):
            accounts.get(ObjectKey(home, "guest"))
    roles = plane.client.resource("rbac.authorization.k8s.io/v1", "ClusterRole").list().items
    assert [role.name for role in roles if role.name.endswith(":guest")] == []
    assert plane.client.raw("GET", "/readyz") == b"ok"


def test_a_role_of_an_existing_cluster_outlives_a_user_of_its_name(plane: ControlPlane, existing: ControlPlane) -> None:
    roles = plane.client.resource("rbac.authorization.k8s.io/v1", "Role")
    role = roles.create({"metadata": {"name": "namesake", "namespace": "default"}})
    with existing:
        existing.add_user("namesake", rules=[READ_PODS])
    assert roles.get(role.key) == role


def test_etcd_rejects_a_client_without_the_certificate(plane: ControlPlane) -> None:
    pool = urllib3.PoolManager(ca_certs=str(plane.folder / "etcd-certificate/tls.crt"), retries=False)
    with pool, pytest.raises((urllib3.exceptions.SSLError, urllib3.exceptions.ProtocolError)):
        pool.request("POST", f"{plane._servers._etcd_url}/v3/kv/range", json={"key": "AA=="})


def test_an_existing_cluster_cannot_be_disturbed(existing: ControlPlane) -> None:
    with existing:
        for disturb in (existing.freeze, existing.kill_api_server, existing.compact, existing.restart_api_server):
            with pytest.raises(ExternalClusterError, match="USE_EXISTING_CLUSTER"):
                disturb()
