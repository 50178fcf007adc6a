"""Fixtures for tests with other clients: kubectl, and objects for it."""

import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest
from kubernetes import client, config

from informers.objects.views import Json
from tests.support.cluster import Cluster
from tests.support.kubectl import Kubectl


@pytest.fixture
def kubectl(cluster: Cluster, namespace: str, tmp_path: Path) -> Kubectl:
    return Kubectl(cluster.kubeconfig, tmp_path, namespace)


@pytest.fixture
def official(cluster: Cluster) -> Iterator[client.ApiClient]:
    """The official Python client."""
    with config.new_client_from_config(cluster.kubeconfig) as api_client:
        yield api_client


@pytest.fixture
def group(cluster: Cluster) -> Iterator[str]:
    """The name of a group that is this case's alone; whatever is defined in it as Widgets goes with the case."""
    name = f"{secrets.token_hex(4)}.example.com"
    yield name
    definitions = cluster.client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    if definitions.list(field_selector=f"metadata.name=widgets.{name}").items:
        definitions.delete(f"widgets.{name}")


@pytest.fixture
def definition(group: str) -> Json:
    """A definition of Widgets with a scale, a printer column and a short name."""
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
        "additionalPrinterColumns": [{"name": "Size", "type": "integer", "jsonPath": ".spec.size"}],
    }
    names = {"plural": "widgets", "singular": "widget", "kind": "Widget", "shortNames": ["w" + group[:8]]}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"widgets.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }
