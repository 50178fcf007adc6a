"""The life of examples/shop.py under the real Helm, Argo CD and Prometheus.

The Shop `books` is a Helm release, and the Shop `games` is an application of Argo CD.
"""

import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from informers import yaml
from pysedna.testing import LocalCluster
from tests.platform.argocd import ArgoCD
from tests.platform.images import ROOT, Images
from tests.platform.programs import TIMEOUT, run, until
from tests.platform.prometheus import Prometheus, run_prometheus

pytestmark = [pytest.mark.platform, pytest.mark.kube, pytest.mark.timeout(3 * TIMEOUT)]

SHOP, CRD = ("example.com/v1", "Shop"), ("apiextensions.k8s.io/v1", "CustomResourceDefinition")
SOURCE = (ROOT / "examples/shop.py").read_text()
SOURCE_WITH_NEW_FIELD = SOURCE.replace("    image: str\n", '    image: str\n    currency: str = "EUR"\n')
FIRING = 'ALERTS{alertstate="firing"}'


def shop(name: str, image: str) -> str:
    return yaml.dump({"apiVersion": SHOP[0], "kind": SHOP[1], "metadata": {"name": name}, "spec": {"image": image}})


class Platform:
    """The steps that a platform team takes."""

    def __init__(self, cluster: LocalCluster, images: Images, folder: Path) -> None:
        self.client, self._kubeconfig, self._images, self._folder = cluster.client, cluster.kubeconfig, images, folder

    def helm(self, *arguments: str | Path, fails: bool = False) -> str:
        options = ["--wait", f"--timeout={TIMEOUT}s", f"--kubeconfig={self._kubeconfig}"]
        return run("helm", *arguments, *options, fails=fails, HOME=str(self._folder))

    def release_operator(self, tag: str, source: str) -> Path:
        """Build an image and its chart, install or upgrade the release, and return the folder of the chart."""
        file, chart = self._images.build(f"shop:{tag}", source), self._folder / f"chart-{tag}"
        options = ["--chart", "--prometheus", "--argocd", f"--output={chart}"]
        run(sys.executable, "-m", "pysedna", "manifests", file, *options)
        values = f"--set=image.tag={tag},prometheus.enabled=true"
        self.helm("upgrade", "--install", "operator", chart, "--namespace=operators", "--create-namespace", values)
        return chart

    def release_shop(self, name: str, image: str, *, fails: bool = False) -> str:
        """Install or upgrade a release that consists of one Shop, and return what Helm says."""
        chart = self._folder / name
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text(yaml.dump({"apiVersion": "v2", "name": name, "version": "1.0.0"}))
        (chart / "templates/shop.yaml").write_text(shop(name, image))
        started = time.monotonic()
        said = self.helm("upgrade", "--install", name, chart, "--namespace=default", fails=fails)
        if fails:
            print(f"\nHelm failed after {time.monotonic() - started:.0f} s: {said}")
        return said

    def ready(self, name: str) -> dict[str, str]:
        conditions = self.client.resource(SHOP).get(f"default/{name}")["status"]["conditions"]
        return next(condition for condition in conditions if condition["type"] == "Ready")

    def data(self, *shops: str) -> dict[tuple[str, str], str]:
        """Return the UIDs of what must never be lost, and check that none of it is being deleted."""
        keys = [(CRD, "shops.example.com")]
        for name in shops:
            keys += [(kind, f"default/{name}") for kind in (SHOP, ("v1", "Secret"))]
            keys += [(("v1", "PersistentVolumeClaim"), f"default/data-{name}-db-0")]
        found = {(kind[1], key): self.client.resource(kind).get(key) for kind, key in keys}
        assert [key for key, each in found.items() if each.deletion_timestamp] == []
        return {key: each.uid for key, each in found.items()}


@pytest.fixture
def platform(cluster: LocalCluster, images: Images, tmp_path: Path) -> Platform:
    return Platform(cluster, images, tmp_path)


@pytest.fixture
def prometheus(cluster: LocalCluster, platform: Platform, argocd: ArgoCD, folder: Path) -> Iterator[Prometheus]:
    """Installs the operator's chart, and configures Argo CD and Prometheus with what comes with the chart."""
    chart = platform.release_operator("v1", SOURCE)
    [patch] = yaml.load_all((chart / "argocd-cm.yaml").read_text())
    with argocd.running(patch["data"]), run_prometheus(cluster, folder / "prometheus", "operators/shop") as prometheus:
        yield prometheus


def assert_failed_with_our_message(platform: Platform, name: str, said: str) -> None:
    ready = platform.ready(name)
    assert ready["reason"] == "ChildFailed"
    assert f"{name}-migrate" in ready["message"]
    assert ready["message"] in said
    assert "deadline exceeded" not in said  # Helm has not waited for its timeout


def test_every_tool_sees_a_failed_migration_and_none_deletes_data(
    platform: Platform, argocd: ArgoCD, prometheus: Prometheus
) -> None:
    platform.release_shop("books", "web:1")
    assert platform.ready("books")["status"] == "True"
    argocd.create("games", "default")
    argocd.sync("games", shop("games", "web:1"))
    argocd.wait_for_health("games", "Healthy")
    until(lambda: prometheus.query('sum(pysedna_objects{ready="True"}) == 2'), "Prometheus counts two ready Shops")
    assert prometheus.query(FIRING) == []
    data = platform.data("books", "games")

    # The migration breaks, in an upgrade and in a first installation.
    assert_failed_with_our_message(platform, "books", platform.release_shop("books", "web:broken", fails=True))
    assert_failed_with_our_message(platform, "toys", platform.release_shop("toys", "web:broken", fails=True))
    argocd.sync("games", shop("games", "web:broken"))
    assert_failed_with_our_message(platform, "games", argocd.wait_for_health("games", "Degraded"))
    [alert] = until(lambda: prometheus.query(FIRING), "an alert fires")
    assert (alert["alertname"], alert["reason"]) == ("OperatorObjectStalled", "ChildFailed")

    # The migration is repaired.
    for name in ("books", "toys"):
        platform.release_shop(name, "web:2")
        assert platform.ready(name)["status"] == "True"
    argocd.sync("games", shop("games", "web:2"))
    argocd.wait_for_health("games", "Healthy")
    until(lambda: prometheus.query('sum(pysedna_objects{ready="True"}) == 3'), "Prometheus counts three ready Shops")
    until(lambda: not prometheus.query(FIRING), "the alert clears")

    # The operator is upgraded, and its CRD gets a field.
    platform.release_operator("v2", SOURCE_WITH_NEW_FIELD)
    shops, pods = platform.client.resource(SHOP), platform.client.resource("v1", "Pod")

    def operator_images() -> set[str]:
        return {pod["spec"]["containers"][0]["image"] for pod in pods.list(namespace="operators")}

    until(lambda: shops.get("default/books")["spec"]["currency"] == "EUR", "the new field has its default")
    until(lambda: operator_images() == {"shop:v2"}, "only the new operator runs")
    platform.release_shop("books", "web:3")
    assert platform.ready("books")["status"] == "True"

    # Only the operator is uninstalled.
    platform.helm("uninstall", "operator", "--namespace=operators")
    until(lambda: not operator_images(), "the operator's pods are gone")
    assert platform.data("books", "games") == data
