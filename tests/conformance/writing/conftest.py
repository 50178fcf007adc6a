"""Fixtures for writing tests: raw requests, objects, definitions, and helpers that wait.

Each test uses the fixture `cluster`, directly or indirectly, so it runs on the embedded cluster and on a real one.
Unless it is marked `needs_cluster`, it also runs on a `FakeClient`.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

import pytest

from pysedna.testing import FakeClient
from pysedna.testing.control_plane.install import create_or_replace
from tests.conformance.writing.raw_client import Json, RawClient
from tests.support.cluster import Cluster


class FakeCluster:
    """A `FakeClient` in the place of a cluster."""

    def __init__(self) -> None:
        self.client = FakeClient()

    def install_crds(self, definitions: Iterable[Json]) -> None:
        for definition in definitions:
            create_or_replace(self.client, definition)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "cluster" in metafunc.fixturenames:
        fake = [] if metafunc.definition.get_closest_marker("needs_cluster") else ["fake"]
        metafunc.parametrize(
            "cluster", [*fake, "embedded", pytest.param("real", marks=pytest.mark.kube)], indirect=True
        )


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> object:
    if request.param == "fake":
        return FakeCluster()
    return request.getfixturevalue("embedded_cluster" if request.param == "embedded" else "control_plane")


@pytest.fixture
def api(cluster: Cluster) -> RawClient:
    return RawClient(cluster.client)


@pytest.fixture
def core(namespace: str) -> str:
    """The path of the core group in the case's namespace."""
    return f"/api/v1/namespaces/{namespace}"


@pytest.fixture
def apps(namespace: str) -> str:
    """The path of the group apps in the case's namespace."""
    return f"/apis/apps/v1/namespaces/{namespace}"


@pytest.fixture
def define(api: RawClient, cluster: Cluster, namespace: str) -> Iterator[Callable[..., str]]:
    """define(spec, ...) serves Widgets of a group of the case's own, and gives the path of those in its namespace.

    `spec` is the schema of that member, `root` more of the schema, `versions` more versions than v1; all other
    arguments are members of v1.
    """
    group = f"{namespace}.example.com"

    def make(
        spec: Json | None = None, *, root: Json | None = None, versions: tuple[Json, ...] = (), **members: Any
    ) -> str:
        schema = {"type": "object", "properties": {"spec": spec or {"type": "object"}}, **(root or {})}
        version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}, **members}
        names = {"plural": "widgets", "kind": "Widget"}
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"widgets.{group}"},
            "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version, *versions]},
        }
        cluster.install_crds([definition])
        return f"/apis/{group}/v1/namespaces/{namespace}/widgets"

    yield make
    api.delete(f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{group}")


@pytest.fixture
def widget(namespace: str) -> Callable[..., Json]:
    def make(name: str = "w", *, version: str = "v1", **spec: Any) -> Json:
        api_version = f"{namespace}.example.com/{version}"
        return {"apiVersion": api_version, "kind": "Widget", "metadata": {"name": name}, "spec": spec}

    return make


@pytest.fixture
def maps(core: str) -> str:
    return f"{core}/configmaps"
