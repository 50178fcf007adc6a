"""The webhooks of a manager behind an API server, the embedded one and the real one."""

from collections.abc import Iterator
from typing import Any

import pytest

from informers import InvalidError, NotFoundError, Object
from pysedna.controller import AdmissionRequest, CustomResource, Manager
from pysedna.testing import FakeClient, install_webhooks, local_webhooks
from pysedna.testing.control_plane import install
from tests.support.cluster import Cluster


class ConfigMap(CustomResource):
    """Lacks `binaryData`, and has a default that Kubernetes does not have."""

    api_version = "v1"
    data: dict[str, str] = {}  # noqa: RUF012 - msgspec copies it
    immutable: bool = True


def default(config: ConfigMap, request: AdmissionRequest[ConfigMap]) -> None:
    config.data.setdefault("size", "1")


def validate(config: ConfigMap, request: AdmissionRequest[ConfigMap]) -> None:
    if request.old is not None and config.data["size"] < request.old.data.get("size", ""):
        request.deny("must not shrink", field="data.size")
    if "legacy" in config.data:
        request.deny("is no longer supported", field="data.legacy")


def test_writes_are_defaulted_and_validated_exactly_within_the_block(cluster: Cluster, namespace: str) -> None:
    def config(name: str, *finalizers: str, **fields: Any) -> dict[str, Any]:
        return {"metadata": {"name": name, "namespace": namespace, "finalizers": finalizers}, **fields}

    configs = cluster.client.resource("v1", "ConfigMap")
    legacy = configs.create(config("legacy", "example.com/keep", data={"legacy": "yes"}))
    manager = Manager(cluster.client, name=namespace, namespaces=[namespace])
    manager.webhook(ConfigMap, default=default, validate=validate)
    with local_webhooks(manager):
        new = configs.create(config("new", binaryData={"a": "YQ=="}))
        assert (new["data"], new["binaryData"], new.get("immutable")) == ({"size": "1"}, {"a": "YQ=="}, None)
        with pytest.raises(InvalidError, match=r'ConfigMap "new" is invalid: data\.size: must not shrink'):
            configs.patch(new.key, {"data": {"size": "0"}})
        elsewhere = configs.create({"metadata": {"name": namespace, "namespace": "default"}}, dry_run=True)
        assert "data" not in elsewhere

        configs.delete(legacy.key)
        with pytest.raises(InvalidError, match="is no longer supported"):
            configs.patch(legacy.key, {"data": {"size": "2"}})
        configs.patch(legacy.key, {"metadata": {"finalizers": None}})
        with pytest.raises(NotFoundError):
            configs.get(legacy.key)
    configs.patch(new.key, {"data": {"size": "0"}})


def test_a_client_whose_cluster_cannot_call_this_machine_is_refused() -> None:
    with pytest.raises(ValueError, match="not fake://store"), local_webhooks(Manager(FakeClient(), name="fake")):
        pass


@pytest.fixture
def deployed(embedded_cluster: Cluster, namespace: str) -> Iterator[Any]:
    """The webhook configuration of a deployed operator, which matches no request."""
    service = {"service": {"name": "a", "namespace": "b"}}
    hook = {"name": "a.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "clientConfig": service}
    resource = embedded_cluster.client.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
    created = resource.create({"metadata": {"name": namespace}, "webhooks": [hook]})
    yield created
    assert resource.get(created.key) == created
    resource.delete(created.key)


def test_a_deployed_configuration_of_the_same_name_is_neither_replaced_nor_deleted(
    embedded_cluster: Cluster, deployed: Any
) -> None:
    manager = Manager(embedded_cluster.client, name=deployed.name)
    with local_webhooks(manager):
        pass
    manager.webhook(ConfigMap, default=default)
    with pytest.raises(ValueError, match="not this test's"), local_webhooks(manager):
        pass


def test_install_webhooks_redirects_no_deployed_configuration_of_an_existing_cluster(
    embedded_cluster: Cluster, deployed: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("USE_EXISTING_CLUSTER", "true")
    with pytest.raises(ValueError, match="not this test's"):
        install_webhooks(embedded_cluster.client, [deployed], url="https://127.0.0.1:1", authority=b"")


def test_a_crd_of_an_existing_cluster_keeps_its_deployed_conversion_webhook(monkeypatch: pytest.MonkeyPatch) -> None:
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    spec = {"group": "a.example", "scope": "Cluster", "names": {"kind": "A", "plural": "as"}, "versions": [version]}
    plain = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": spec}
    plain["metadata"] = {"name": "as.a.example"}
    hook = {"conversionReviewVersions": ["v1"], "clientConfig": {"service": {"name": "a", "namespace": "b"}}}
    stored = Object.from_dict(plain | {"spec": spec | {"conversion": {"strategy": "Webhook", "webhook": hook}}})
    monkeypatch.setattr(install, "find", lambda *key: stored)  # only a real API server stores such a CRD
    monkeypatch.setenv("USE_EXISTING_CLUSTER", "true")
    with pytest.raises(ValueError, match="not this test's"):
        install.install_crds(FakeClient(), [plain], timeout=1)
