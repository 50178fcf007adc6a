"""Manifests that other projects publish, from the folder in the variable RELEASES. Without it, a test is skipped.

The folder has files of JSON compressed with xz. The tests of a missing file are skipped.

Each `PROJECT.json.xz` is an object with the `namespace` of the installation, and the lists of manifests `old` and
`new`. Render a chart with `helm template --include-crds --no-hooks`. These are the projects, with their repositories on
GitHub, their two tags and their namespaces:

- `boutique`: GoogleCloudPlatform/microservices-demo, v0.8.0 and v0.10.6, in `boutique`;
  `release/kubernetes-manifests.yaml`.
- `cert-manager`: cert-manager/cert-manager, v1.15.0 and v1.21.1, in `cert-manager`;
  the chart `deploy/charts/cert-manager`, with `crds.enabled=true`.
- `ingress-nginx`: kubernetes/ingress-nginx, controller-v1.10.0 and controller-v1.15.1, in `ingress-nginx`;
  `deploy/static/provider/cloud/deploy.yaml`.
- `istio`: istio/istio, 1.24.0 and 1.30.0, in `istio-system`;
  the charts `base` and `istio-control/istio-discovery` in `manifests/charts`.
- `knative`: knative/serving, knative-v1.14.0 and knative-v1.23.0, in `knative-serving`;
  `config/core`, with `ko://` in images replaced by `example.com/`.
- `kube-prometheus`: prometheus-operator/kube-prometheus, v0.14.0 and v0.18.0, in `monitoring`; `manifests`.
- `kuberay`: ray-project/kuberay, v1.2.2 and v1.7.0, in `kuberay`;
  the charts `kuberay-operator` and `ray-cluster` in `helm-chart`.
- `metrics-server`: kubernetes-sigs/metrics-server, v0.7.0 and v0.9.0, in `kube-system`;
  the kustomization `manifests/overlays/release`.

`crds.json.xz` is a list of 109 CRDs of Argo CD, cert-manager, CloudNativePG, Gateway API, Istio, JobSet, Knative,
KServe, KubeRay, Kueue, Longhorn and prometheus-operator, and `examples.json.xz` lists their published examples. Their
commits are not recorded. If you collect them again, update the counts and `REFUSED` in the two tests that call
`published_crds`. `REFUSED` must list what a real API server rejects, which `make test-releases` shows.
"""

import json
import lzma
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from informers.objects.views import Json


@dataclass(frozen=True, slots=True)
class Releases:
    """Two releases of a project, and the namespace to install them in."""

    namespace: str
    old: list[Json]
    new: list[Json]


def published_crds() -> list[Json]:
    """Return the CustomResourceDefinitions of a dozen projects."""
    return list(_load("crds"))


def published_examples() -> list[Json]:
    """Return objects of these kinds. Some are invalid."""
    return list(_load("examples"))


def projects() -> list[str]:
    """Return the names of the projects that have releases; none without the variable."""
    files = Path(folder).glob("*.json.xz") if (folder := os.environ.get("RELEASES")) else ()
    return sorted({file.name.removesuffix(".json.xz") for file in files} - {"crds", "examples"})


def releases(project: str) -> Releases:
    """Return the releases of a project, such as "istio"."""
    found = _load(project)
    return Releases(found["namespace"], found["old"], found["new"])


def _load(name: str) -> Any:
    folder = os.environ.get("RELEASES") or pytest.skip("RELEASES does not name a folder with published manifests")
    if not (file := Path(folder, f"{name}.json.xz")).exists():
        pytest.skip(f"the folder in RELEASES has no {file.name}")
    return json.loads(lzma.decompress(file.read_bytes()))
