"""The tables of built-in kinds are those of the Kubernetes version under test."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pysedna.apiserver.builtin.kinds import BUILT_IN
from pysedna.testing import Cluster
from tests.kube import built_in_types

pytestmark = pytest.mark.kube


@pytest.mark.parametrize("cluster", ["real"], indirect=True)
def test_discovery_shows_the_table_of_kinds(cluster: Cluster, server_version: tuple[int, int]) -> None:
    served: dict[tuple[str, str], dict[str, Any]] = {}
    subresources: dict[tuple[str, str], set[str]] = {}
    for version in {version for version, _ in BUILT_IN}:
        path = f"/apis/{version}" if "/" in version else f"/api/{version}"
        for entry in json.loads(cluster.client.raw("GET", path))["resources"]:
            plural, _, subresource = entry["name"].partition("/")
            if subresource:
                subresources.setdefault((version, plural), set()).add(subresource)
            else:
                served[version, entry["kind"]] = entry
    if server_version < (1, 37):
        subresources["storage.k8s.io/v1", "csinodes"] = {"status"}
    for (version, name), kind in BUILT_IN.items():
        found, resource = served[version, name], kind.resource
        assert (found["name"], found["namespaced"]) == (resource.plural, resource.namespaced)
        assert tuple(found.get("shortNames", ())) == kind.short_names, name
        assert ("all" in found.get("categories", ())) == ("all" in kind.categories), name
        assert set(kind.subresources) <= subresources.get((version, resource.plural), set()), name
        assert "status" in kind.subresources or "status" not in subresources.get((version, resource.plural), ()), name


def test_the_tables_are_those_of_the_version_of_client_go() -> None:
    for file, text in built_in_types.generate().items():
        assert file.read_text() == text, f"run python -m {built_in_types.__name__}"
