"""Fixtures for reading tests.

The tests share the clusters, so each uses its own namespace or definition.
"""

import secrets
from collections.abc import Iterator

import pytest

from informers.objects.views import Json
from pysedna.testing.cluster import LocalCluster
from tests.support.api import Api
from tests.support.cluster import Cluster


@pytest.fixture(scope="session")
def embedded_cluster() -> Iterator[LocalCluster]:
    """One for this folder, whose tests drop all watches and compact the history."""
    with LocalCluster(nodes=()) as cluster:
        yield cluster


@pytest.fixture
def maps(namespace: str) -> str:
    """The path of the case's ConfigMaps."""
    return f"/api/v1/namespaces/{namespace}/configmaps"


@pytest.fixture
def pods(namespace: str) -> str:
    """The path of the case's Pods."""
    return f"/api/v1/namespaces/{namespace}/pods"


def widget_definition(group: str) -> Json:
    """A definition of namespaced Widgets with a status, printer columns and a selectable field."""
    spec = {
        "type": "object",
        "properties": {
            "size": {"type": "integer", "minimum": 1, "maximum": 10},
            "mode": {"type": "string", "enum": ["a", "b"], "default": "a"},
        },
    }
    status = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "subresources": {
            "status": {},
            "scale": {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"},
        },
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": status}}},
        "additionalPrinterColumns": [
            {"name": "Size", "type": "integer", "jsonPath": ".spec.size"},
            {"name": "Mode", "type": "string", "jsonPath": ".spec.mode", "priority": 1},
        ],
        "selectableFields": [{"jsonPath": ".spec.mode"}],
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"widgets.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"plural": "widgets", "singular": "widget", "kind": "Widget"},
            "versions": [version],
        },
    }


@pytest.fixture
def group(cluster: Cluster, api: Api) -> Iterator[str]:
    """A group, this case's alone, in which Widgets are defined and served."""
    name = f"{secrets.token_hex(4)}.example.com"
    cluster.install_crds([widget_definition(name)])
    yield name
    api.delete(f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{name}")


@pytest.fixture
def widgets(group: str, namespace: str) -> str:
    """The path of the case's Widgets."""
    return f"/apis/{group}/v1/namespaces/{namespace}/widgets"
