"""The example operators, on both clusters."""

import runpy
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import yaml

from informers import NotFoundError, Object, Resource
from pysedna.controller import Manager
from pysedna.testing import ControlPlane
from tests.support.cluster import Cluster
from tests.support.managers import RunningManager
from tests.support.waiting import TIMEOUT, eventually

EXAMPLES = Path(__file__).parents[2] / "examples"


@contextmanager
def operator(cluster: Cluster, example: str, *namespaces: str) -> Iterator[Resource]:
    """Run an example, and yield the resource of its custom kind."""
    module = runpy.run_path(str(EXAMPLES / example))
    cluster.install_crds([module["CRD"]])
    manager = Manager(cluster.client, name="test", namespaces=namespaces or None, http=None)
    module["setup"](manager)
    with RunningManager(manager):
        yield cluster.client.resource("example.com/v1", module["CRD"]["spec"]["names"]["kind"])


def wait_for(resource: Resource, key: str, predicate: Callable[[Object], bool] = lambda _: True) -> Any:
    return resource.wait_until(key, lambda obj: obj is not None and predicate(obj), TIMEOUT)


def wait_for_deletion(resource: Resource, key: str) -> None:
    resource.wait_until(key, lambda obj: obj is None, TIMEOUT)


def reports(reason: str) -> Callable[[Object], bool]:
    def predicate(obj: Object) -> bool:
        status = obj.get("status", {})
        return status.get("observedGeneration") == obj.generation and status["conditions"][0]["reason"] == reason

    return predicate


@pytest.mark.parametrize(
    ("example", "limit"),
    [
        ("pages.py", 25),
        ("shared_secrets.py", 40),
        ("application.py", 60),
        ("shop.py", 50),
        ("cronjob/controller.py", 100),
    ],
)
def test_an_operator_stays_short(example: str, limit: int) -> None:
    assert sum(map(bool, (EXAMPLES / example).read_text().splitlines())) <= limit


def test_a_config_map_comes_back_and_follows_its_page(cluster: Cluster, namespace: str) -> None:
    key, config_maps = f"{namespace}/welcome", cluster.client.resource("v1", "ConfigMap")
    with operator(cluster, "pages.py", namespace) as pages:
        pages.create({"metadata": {"name": "welcome", "namespace": namespace}, "spec": {"title": "Hello"}})
        wait_for(pages, key, reports("ChildrenReady"))
        config_maps.delete(key)
        assert wait_for(config_maps, key)["data"] == {"index.md": "# Hello"}
        pages.patch(key, {"spec": {"title": "Bye"}})
        wait_for(config_maps, key, lambda obj: obj["data"] == {"index.md": "# Bye"})


def test_the_children_of_an_app_follow_its_spec_and_its_password_stays(cluster: Cluster, namespace: str) -> None:
    key, resource = f"{namespace}/shop", cluster.client.resource
    secrets, stateful_sets = resource("v1", "Secret"), resource("apps/v1", "StatefulSet")
    budgets, ingresses = resource("policy/v1", "PodDisruptionBudget"), resource("networking.k8s.io/v1", "Ingress")
    spec = {"image": "shop:1", "replicas": 2, "host": "shop.example.com", "resources": {"limits": {"cpu": "0.5"}}}
    with operator(cluster, "application.py", namespace) as apps:
        app = apps.create({"metadata": {"name": "shop", "namespace": namespace}, "spec": spec})
        wait_for(apps, key, reports("ChildNotReady"))
        for children in (secrets, resource("v1", "Service"), stateful_sets, budgets, ingresses):
            assert children.get(key).controller.uid == app.uid
        password = secrets.get(key)["data"]["PASSWORD"]

        apps.patch(key, {"spec": {"issuer": "acme"}})
        failed = wait_for(apps, key, reports("ReconcileFailed"))  # cert-manager is not installed
        assert "cert-manager.io" in failed["status"]["conditions"][0]["message"]

        apps.patch(key, {"spec": {"host": None}})
        apps.patch(key, {"spec": {"replicas": 0}}, subresource="scale")
        wait_for(apps, key, reports("ChildrenReady"))
        wait_for_deletion(budgets, key)
        wait_for_deletion(ingresses, key)
        assert stateful_sets.get(key)["spec"]["replicas"] == 0
        assert secrets.get(key)["data"]["PASSWORD"] == password

    apps.patch(key, {"status": {"replicas": 1}}, subresource="status")  # so `finalize` tries a pod that is gone
    apps.delete(key)
    assert apps.get(key).deletion_timestamp
    with operator(cluster, "application.py", namespace):
        wait_for_deletion(apps, key)


@pytest.fixture(scope="module")
def plane() -> Iterator[ControlPlane]:
    """A control plane with workload controllers but no nodes, so a test decides what happens to each pod."""
    with ControlPlane(controllers=["statefulset", "job", "deployment", "replicaset", "garbagecollector"]) as plane:
        yield plane


@pytest.mark.kube
def test_an_app_recovers_when_a_wrong_image_is_corrected(plane: ControlPlane) -> None:
    def images_after_kubelet() -> list[str]:
        images = {pod.key: pod["spec"]["containers"][0]["image"] for pod in pods.list(label_selector="example.com/app")}
        for key in (key for key, image in images.items() if image != "typo"):
            with suppress(NotFoundError):
                pods.patch(key, {"status": running}, subresource="status")
        return [*images.values()]

    running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    with operator(plane, "application.py") as apps:
        pods = plane.client.resource("v1", "Pod")
        apps.create({"metadata": {"name": "shop", "namespace": "default"}, "spec": {"image": "typo", "replicas": 3}})
        for image in ("v1", "v2", "v2"):  # after a wrong first image, a wrong update, and as a rollback
            apps.patch("default/shop", {"spec": {"image": "typo"}})
            eventually(lambda: "typo" in images_after_kubelet(), "a pod has the wrong image")
            apps.patch("default/shop", {"spec": {"image": image}})
            eventually(lambda: images_after_kubelet() == [image] * 3, f"all pods have {image}")  # noqa: B023


@pytest.mark.kube
def test_a_shop_installs_upgrades_survives_a_failed_migration_and_rolls_back(plane: ControlPlane) -> None:
    def finish(tier: str, image: str, phase: str) -> None:
        """Play the kubelet until a pod of this tier and image is in this phase."""

        def patch() -> list[Object]:
            listed = pods.list(label_selector=f"tier={tier}")
            found = [pod for pod in listed if image_of(pod) == image and pod["status"]["phase"] == "Pending"]
            status = {"phase": phase, "conditions": [{"type": "Ready", "status": str(phase == "Running")}]}
            return [pods.patch(pod.key, {"status": status}, subresource="status") for pod in found[:1]]

        eventually(patch, f"a pod of {tier} with {image} is pending")

    def image_of(pod: Any) -> Any:
        return pod["spec"]["containers"][0]["image"]

    def waits_for(child: str) -> None:
        wait_for(shops, key, lambda shop: reports("ChildNotReady")(shop) and child in str(shop["status"]))

    def roll_out(image: str) -> Any:
        waits_for("Job default/books-migrate")
        assert image not in [image_of(each["spec"]["template"]) for each in deployments.list()]
        finish("migrate", image, "Succeeded")
        waits_for("Deployment default/books")
        for _ in range(2):
            finish("web", image, "Running")
        wait_for(shops, key, reports("ChildrenReady"))
        assert [image_of(pod) for pod in pods.list(label_selector="tier=web")] == [image] * 2
        return deployments.get(key)

    key = "default/books"
    with operator(plane, "shop.py") as shops:
        pods, secrets = plane.client.resource("v1", "Pod"), plane.client.resource("v1", "Secret")
        jobs, deployments = plane.client.resource("batch/v1", "Job"), plane.client.resource("apps/v1", "Deployment")
        shops.create({"metadata": {"name": "books", "namespace": "default"}, "spec": {"image": "shop:1"}})
        waits_for("StatefulSet default/books-db")
        assert not jobs.list().items
        finish("db", "postgres:18", "Running")
        roll_out("shop:1")
        password, database = secrets.get(key)["data"], pods.get("default/books-db-0").uid

        shops.patch(key, {"spec": {"image": "shop:2"}})
        web = roll_out("shop:2")

        shops.patch(key, {"spec": {"image": "shop:3"}})
        finish("migrate", "shop:3", "Failed")
        ready, stalled = wait_for(shops, key, reports("ChildFailed"))["status"]["conditions"]
        assert (stalled["type"], stalled["message"]) == ("Stalled", ready["message"])
        assert ready["message"].startswith("Job default/books-migrate has failed: BackoffLimitExceeded")
        assert deployments.get(key).generation == web.generation

        shops.patch(key, {"spec": {"image": "shop:2"}})
        wait_for(shops, key, reports("ChildrenReady"))
        assert not jobs.list().items  # the migration of shop:2 has completed before
        assert deployments.get(key).generation == web.generation
        assert (secrets.get(key)["data"], pods.get("default/books-db-0").uid) == (password, database)


def test_copies_follow_the_secret_and_the_labels_of_namespaces(cluster: Cluster, namespace: str) -> None:
    secrets, namespaces = cluster.client.resource("v1", "Secret"), cluster.client.resource("v1", "Namespace")
    copy, labels = f"{namespace}/token", {"share": namespace}
    namespaces.create({"metadata": {"name": "shared-secrets", "labels": labels}})
    namespaces.patch(namespace, {"metadata": {"labels": labels}})
    foreign = secrets.create({"metadata": {"name": "token", "namespace": namespace}})
    with operator(cluster, "shared_secrets.py") as shared:
        spec = {"secretName": "token", "namespaceSelector": f"share={namespace}"}
        shared.create({"metadata": {"name": "token"}, "spec": spec})
        wait_for(shared, "token", reports("SecretNotFound"))
        original = secrets.create({"metadata": {"name": "token", "namespace": "shared-secrets"}, "data": {"a": "MQ=="}})
        wait_for(shared, "token", reports("ReconcileFailed"))
        assert secrets.get(copy).resource_version == foreign.resource_version

        secrets.delete(copy)
        wait_for(shared, "token", reports("Copied"))
        secrets.patch(original.key, {"data": {"a": None, "b": "Mg=="}})
        wait_for(secrets, copy, lambda obj: obj["data"] == {"b": "Mg=="})

        namespaces.patch(namespace, {"metadata": {"labels": {"share": None}}})
        wait_for_deletion(secrets, copy)
        namespaces.patch(namespace, {"metadata": {"labels": labels}})
        wait_for(secrets, copy)
        secrets.delete(original.key)
        wait_for_deletion(secrets, copy)
        shared.delete("token")
    namespaces.delete("shared-secrets")


def test_a_training_is_scaled_retried_and_deleted_after_its_time_to_live(cluster: Cluster, namespace: str) -> None:
    key, pods = f"{namespace}/mnist", cluster.client.resource("v1", "Pod")
    manifest = yaml.safe_load((EXAMPLES / "training/mnist.yaml").read_text())
    manifest["metadata"]["namespace"] = namespace
    manifest["spec"] |= {"workers": 1, "ttlSecondsAfterFinished": 0}
    manifest["spec"]["template"]["spec"]["schedulerName"] = "absent"  # only this test writes the status of the pods

    def end_master(run: str, phase: str) -> None:
        wait_for(pods, f"{key}-master", lambda pod: pod.labels["example.com/run"] == run)
        pods.patch(f"{key}-master", {"status": {"phase": phase}}, subresource="status")

    with operator(cluster, "training/controller.py", namespace) as jobs:
        jobs.create(manifest)
        wait_for(pods, f"{key}-worker-0")
        jobs.patch(key, {"spec": {"replicas": 2}}, subresource="scale")
        end_master("retry-0-with-2-workers", "Failed")
        end_master("retry-1-with-2-workers", "Succeeded")
        wait_for_deletion(jobs, key)
