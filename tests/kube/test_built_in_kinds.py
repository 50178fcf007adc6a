"""The embedded cluster serves and stores the built-in kinds like kube-apiserver."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from informers import Client
from informers.errors import ApiError
from pysedna.testing import BinariesMissingError, ControlPlane
from pysedna.testing.apiserver.builtin.kinds import BUILT_IN
from pysedna.testing.cluster import LocalCluster
from tests.kube import built_in_types
from tests.support.kubectl import Kubectl, require_kubectl

pytestmark = pytest.mark.kube

SAMPLES = yaml.safe_load(Path(__file__).with_name("stored_kinds.yaml").read_text())
VOLATILE = {"creationTimestamp", "resourceVersion", "time", "uid"}
NOT_IMITATED = {"deprecated.daemonset.template.generation", "lastPhaseTransitionTime"}
CHANGED_BY_1_37 = {
    "CSIDriver": {"preventPodSchedulingIfMissing"},
    "CSINode": {"status"},
    "HorizontalPodAutoscaler": {"generation"},
    "StatefulSet": {"maxUnavailable"},
}
"""Fields in which the supported versions of Kubernetes differ."""


@pytest.fixture(scope="module")
def real() -> Iterator[Client]:
    """An API server of our own, because the samples configure it. Nothing would remove the finalizers of volumes."""
    flags = ["--disable-admission-plugins=StorageObjectInUseProtection"]
    try:
        with ControlPlane(controllers=(), api_server_args=flags) as plane:
            yield plane.client
    except BinariesMissingError as error:
        pytest.skip(str(error))


@pytest.fixture(scope="module")
def embedded() -> Iterator[LocalCluster]:
    with LocalCluster(controllers=False) as cluster:
        yield cluster


def prefix(api_version: str) -> str:
    return f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"


def discover(client: Client, api_version: str) -> dict[str, Any]:
    resources = json.loads(client.raw("GET", prefix(api_version)))["resources"]
    return {resource["name"]: without(resource, {"storageVersionHash"}) for resource in resources}


def without(value: Any, names: set[str]) -> Any:
    """Drop these fields and their entries in managedFields, nulls, and annotations of which none is left."""
    if isinstance(value, dict):
        fields = {
            name: without(field, names) for name, field in sorted(value.items()) if name.removeprefix("f:") not in names
        }
        return {name: field for name, field in fields.items() if field is not None and (field or name != "annotations")}
    return [without(item, names) for item in value] if isinstance(value, list) else value


def lifecycle(client: Client, api_version: str, kind: str) -> Iterator[tuple[str, Any]]:
    """Yield the responses to one request of each type, and the type of the first event after the creation."""
    built_in, sample = BUILT_IN[api_version, kind], SAMPLES[f"{api_version} {kind}"]
    obj = {"apiVersion": api_version, "kind": kind, "metadata": {"name": "sample"}, **sample}
    name, scope = obj["metadata"]["name"], "/namespaces/default" if built_in.resource.namespaced else ""
    status = obj.pop("status", None)

    def send(method: str, body: object = None, media_type: str = "json", subresource: str = "") -> Any:
        path = f"{prefix(api_version)}{scope}/{built_in.resource.plural}/{name}{subresource}"
        query, headers = {"fieldManager": media_type}, {"Content-Type": f"application/{media_type}"}
        data = None if body is None else json.dumps(body, separators=(",", ":")).encode()
        try:
            return json.loads(client.raw(method, path, query=query, body=data, headers=headers))
        except ApiError as error:
            if method != "PUT":
                raise
            return error.status

    created = send("PATCH", obj, "apply-patch+yaml")
    yield "apply", created
    yield "update without a version", send("PUT", without(created, {"resourceVersion", "managedFields"}))
    yield "patch", send("PATCH", {"metadata": {"labels": {"a": "b"}}}, "merge-patch+json")
    if status:
        yield "status", without(send("PATCH", {"status": status}, "merge-patch+json", "/status"), {"managedFields"})
    if "scale" in built_in.subresources:
        yield "scale", send("PATCH", {"spec": {"replicas": 3}}, "merge-patch+json", "/scale")
    yield "generation", send("GET")["metadata"] | {"managedFields": None}
    yield "delete", send("DELETE", {"propagationPolicy": "Background"})["kind"]
    version, resource = created["metadata"]["resourceVersion"], client.resource(api_version, kind)
    with resource.watch(
        resource_version=version, field_selector=f"metadata.name={name}", allow_bookmarks=False
    ) as watch:
        yield "watch", next(iter(watch)).type


def test_discovery_shows_every_stable_kind(real: Client, embedded: LocalCluster) -> None:
    groups = json.loads(real.raw("GET", "/apis"))["groups"]
    for version in ["v1", *(group["preferredVersion"]["groupVersion"] for group in groups)]:
        ours = discover(embedded.client, version)
        for name, resource in discover(real, version).items():
            if "watch" in resource["verbs"] or name.partition("/")[2] in built_in_types.SUBRESOURCES:
                assert ours.get(name) == resource


@pytest.mark.parametrize("sample", SAMPLES)
def test_the_embedded_server_stores_an_object_like_a_real_one(
    real: Client, embedded: LocalCluster, sample: str
) -> None:
    api_version, kind = sample.split()
    ignored = VOLATILE | NOT_IMITATED | CHANGED_BY_1_37.get(kind, set())
    ours = without(dict(lifecycle(embedded.client, api_version, kind)), ignored)
    served = {(info.api_version, info.kind) for info in real.resources()}
    if (api_version, kind) in served:  # older servers lack some kinds
        assert ours == without(dict(lifecycle(real, api_version, kind)), ignored)


def test_kubectl_applies_and_describes_every_sample(tmp_path: Path) -> None:
    require_kubectl(34)  # 1.32 asks for API versions that are not served
    objects = [
        {"apiVersion": name.split()[0], "kind": name.split()[1], "metadata": {"name": "sample"}, **sample}
        for name, sample in SAMPLES.items()
    ]
    with LocalCluster(controllers=False) as cluster:
        kubectl = Kubectl(cluster.kubeconfig, tmp_path)
        for verb in ("apply", "apply", "get", "describe", "delete"):
            kubectl(verb, "-f", "-", stdin=yaml.safe_dump_all(objects))


@pytest.mark.parametrize(
    "command",
    [
        "cronjob a --image=a --schedule=@daily",
        "ingress a --rule=example.com/=a:80",
        "pdb a --selector=app=a --min-available=50%",
        "role a --verb=get --resource=statefulsets",
        "rolebinding a --role=a --user=a",
    ],
)
def test_kubectl_creates_with_protobuf(embedded: LocalCluster, tmp_path: Path, command: str) -> None:
    assert Kubectl(embedded.kubeconfig, tmp_path)("create", *command.split()).endswith("/a created\n")


def test_the_tables_are_those_of_the_version_of_client_go() -> None:
    for file, text in built_in_types.generate().items():
        assert file.read_text() == text, f"run python -m {built_in_types.__name__}"
