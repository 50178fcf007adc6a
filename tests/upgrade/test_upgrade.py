"""An earlier commit creates state on a real control plane and stops during a rollout. Then the checkout takes over.

The new version may write to objects, for example to add an annotation. The tests compare only what users depend on.
"""

import os
import shutil
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from informers import Object
from pysedna.testing import ControlPlane, LocalCluster
from pysedna.testing.cluster import real
from tests.controller.children.markers import MARKER
from tests.support.kubectl import Kubectl
from tests.support.ports import reserve_port
from tests.support.waiting import eventually
from tests.upgrade.learning import Learning, deploy_all
from tests.upgrade.programs import Version, versions
from tests.upgrade.scene import (
    BUDGET,
    CONFIG_MAP,
    DEPLOYMENT,
    JOB,
    MODEL,
    NEXT_MODEL,
    NODES,
    OTHER_FINALIZER,
    REPLICA_SET,
    SITE,
    SITES,
    WORKLOADS,
    Scene,
)
from tests.upgrade.steps import Steps


@dataclass(frozen=True)
class State:
    """The cluster at one moment."""

    objects: dict[str, Object]
    updated_workers: set[str]
    fleet: list[Object]

    @classmethod
    def of(cls, scene: Scene) -> State:
        fleet = scene.items(DEPLOYMENT, REPLICA_SET, namespaces=("fleet",))
        return cls(scene.snapshot(), scene.updated_workers(), fleet)


@dataclass(frozen=True)
class Upgrade:
    """A finished upgrade. The new version still runs."""

    scene: Scene
    before: State
    after: State
    created_jobs: list[str]
    inference_pods: list[Object]


def wait_until_empty(remaining: Callable[[], list[str]], what: str) -> None:
    """Wait until `remaining` returns an empty list. A failure shows the last list."""

    def is_empty() -> bool:
        if names := remaining():
            raise LookupError(names)
        return True

    # A program that has just started does not serve its metrics yet.
    eventually(is_empty, what, interval=0.5, retry_on=(LookupError, OSError))


def create_state(old: Version, scene: Scene) -> list[Object]:
    """Return the pods that serve a deployed model."""
    old.install()
    scene.create()
    with reserve_port() as port, old.running(port) as processes:
        inference_pods = deploy_all(scene.client, port)
        wait_until_empty(lambda: scene.unreconciled(processes) or scene.unsettled(), "the old version converges")
        scene.client.resource(MODEL).patch("fleet/shared", {"spec": {"url": NEXT_MODEL}})
        eventually(scene.updated_workers, "the old version updates the first site")
    return inference_pods


def with_image_volumes(api_server_args: list[str], **options: Any) -> ControlPlane:
    """Earlier commits mount a Model from a registry as an image volume."""
    return ControlPlane(api_server_args=[*api_server_args, "--feature-gates=ImageVolume=true"], **options)


@pytest.fixture(scope="module")
def exported() -> Path:
    """The folder into which `make test-upgrade` has installed the earlier commit."""
    if "UPGRADE_FROM" not in os.environ:
        pytest.exit("run these tests with: make test-upgrade FROM=commit", returncode=2)
    for program in ("kubectl", "jq"):  # a release must not count skipped tests as a success
        if shutil.which(program) is None:
            pytest.exit(f"make test-upgrade needs {program} on the PATH", returncode=2)
    return Path(os.environ["UPGRADE_FROM"])


@pytest.fixture(scope="module")
def upgrade(exported: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Upgrade]:
    folder = tmp_path_factory.mktemp("upgrade")
    print(f"The logs of both versions are in {folder}")
    with (
        mock.patch.object(real, "ControlPlane", with_image_volumes),
        LocalCluster(control_plane="real", nodes=NODES) as cluster,
    ):
        old, new = versions(exported, folder, Kubectl(cluster.kubeconfig, folder))
        scene, steps = Scene(cluster.client, exported / "examples"), Steps(old)
        steps.write_old_programs()
        inference_pods = create_state(old, scene)
        before, resource_version = State.of(scene), cluster.client.resource(JOB).list().resource_version
        assert len(before.updated_workers) < len(SITES), "the rollout has ended before the old version has stopped"

        steps.before_upgrade()
        new.install()
        with reserve_port() as port, new.running(port) as processes:
            wait_until_empty(lambda: scene.unreconciled(processes), "the new version reconciles every object")
            steps.after_upgrade()
            eventually(lambda: len(scene.updated_workers()) == len(SITES), "the rollout goes on", interval=0.5)
            wait_until_empty(lambda: scene.unreconciled(processes) or scene.unsettled(), "the new version converges")
            yield Upgrade(scene, before, State.of(scene), scene.jobs_created_since(resource_version), inference_pods)


def test_no_job_runs_again(upgrade: Upgrade) -> None:
    assert upgrade.created_jobs == []


def test_no_object_is_deleted_or_replaced(upgrade: Upgrade) -> None:
    living = {each.uid for each in upgrade.after.objects.values() if not each.deletion_timestamp}
    assert [name for name, each in upgrade.before.objects.items() if each.uid not in living] == []


def test_no_workload_is_started(upgrade: Upgrade) -> None:
    added = [name for name in upgrade.after.objects if name not in upgrade.before.objects]
    assert [name for name in added if name.split()[0] in {kind for _, kind in WORKLOADS}] == []


@pytest.mark.parametrize("field", ["spec", "data"])
def test_pod_templates_passwords_and_other_content_stay_the_same(upgrade: Upgrade, field: str) -> None:
    before, after = upgrade.before.objects, upgrade.after.objects
    names = before.keys() & after.keys()
    assert {name: after[name].get(field) for name in names} == {name: before[name].get(field) for name in names}


def test_the_finalizers_of_others_stay(upgrade: Upgrade) -> None:
    assert OTHER_FINALIZER in upgrade.after.objects["Deployment clients/web"].finalizers


def test_the_deletion_marker_has_a_label_and_a_controller(upgrade: Upgrade) -> None:
    [marker] = [each for each in upgrade.scene.items(MARKER) if each.name.startswith("pysedna-deletion-marker-")]
    assert marker.labels
    assert marker.controller.uid == upgrade.after.objects["Database default/orders"].uid


def test_the_rollout_ends_and_replaces_each_worker_once(upgrade: Upgrade) -> None:
    before, after = upgrade.before, upgrade.after
    assert before.updated_workers < after.updated_workers
    assert {each.uid for each in before.fleet} <= {each.uid for each in after.fleet}
    deployments = [each for each in after.fleet if each.kind == "Deployment"]
    revisions = Counter(each.annotations["deployment.kubernetes.io/revision"] for each in deployments)
    assert revisions == {"2": len(SITES)}


def test_a_deployed_model_is_checked_and_keeps_its_worker_with_and_without_hot_updates(upgrade: Upgrade) -> None:
    for old in upgrade.inference_pods:
        learning = Learning(upgrade.scene.client, old.namespace)
        eventually(lambda learning=learning: not learning.has_unchecked_copy(), "the deployed file is checked")
        pod = learning.next_inference_pod()
        assert (pod.uid, pod.deletion_timestamp) == (old.uid, None)


def test_a_site_downloads_its_next_model_from_the_registry_and_can_go_back_to_its_earlier_pods(
    upgrade: Upgrade,
) -> None:
    def pod_spec() -> Any:
        return client.resource(DEPLOYMENT).get(earlier.key)["spec"]["template"]["spec"]

    client, earlier = upgrade.scene.client, upgrade.before.objects["Deployment default/image-deployment-fe"]
    crash = {"simulate.pysedna.io/run-seconds": "0.1", "simulate.pysedna.io/exit-code": "1"}
    site = {"metadata": {"annotations": crash}, "spec": {"containers": [{"name": "main", "image": "crash"}]}}
    client.resource(SITE).patch("default/image", {"spec": {"template": site}})
    client.resource(MODEL).patch("default/image", {"spec": {"url": "oci://registry.test/net:2"}})
    eventually(lambda: "oci://registry.test/net:2" in str(pod_spec().get("initContainers")), "the site downloads")
    eventually(
        lambda: client.resource(SITE).get("default/image")["status"].get("reason") == "RolledBack", "it goes back"
    )
    assert pod_spec() == earlier["spec"]["template"]["spec"]


def test_every_object_can_be_deleted_with_its_children_except_the_password_of_a_volume(upgrade: Upgrade) -> None:
    scene = upgrade.scene
    for owner in scene.stored_owners():
        resource = scene.client.resource(owner.api_version, owner.kind)
        if OTHER_FINALIZER in owner.finalizers:
            others = [each for each in owner.finalizers if each != OTHER_FINALIZER]
            resource.patch(owner.key, {"metadata": {"finalizers": others}})
        resource.delete(owner.key)

    def remaining() -> list[str]:
        children = scene.items(*WORKLOADS, BUDGET, namespaces=("default", "clients", "fleet"))
        outside = [each for each in scene.items(CONFIG_MAP, namespaces=("clients",)) if each.name == "orders"]
        objects = [*scene.stored_owners(), *children, *outside]
        return [f"{each.kind} {each.key} with the finalizers {list(each.finalizers)}" for each in objects]

    assert "ConfigMap clients/orders" in upgrade.before.objects
    wait_until_empty(remaining, "all objects and their children are gone")
    assert scene.snapshot()["Secret default/orders"].uid == upgrade.before.objects["Secret default/orders"].uid
