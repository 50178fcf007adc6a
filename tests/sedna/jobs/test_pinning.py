"""A worker that can run on only one node stays there during an outage. Other workers fail over."""

from typing import Any

import pytest

from informers.errors import ForbiddenError
from pysedna.sedna.jobs import federated_learning, joint_inference
from pysedna.sedna.jobs.children import pods
from pysedna.sedna.jobs.children.pinning import pinned_node, with_node_affinity
from pysedna.sedna.jobs.reconcile import inputs
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import FederatedScene

HOSTNAME = "kubernetes.io/hostname"
NOT_READY, UNREACHABLE = "node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"
FOREVER, FIVE_MINUTES = {NOT_READY: None, UNREACHABLE: None}, {NOT_READY: 300, UNREACHABLE: 300}


def term(key: str, *values: str, operator: str = "In") -> dict[str, Any]:
    field = "matchFields" if key == "metadata.name" else "matchExpressions"
    return {field: [{"key": key, "operator": operator, "values": [*values]}]}


def required(*terms: Any) -> dict[str, Any]:
    selector = {"nodeSelectorTerms": [*terms]}
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": selector}}}


def limits(pod: Any) -> dict[str, int | None]:
    """Return the seconds for which a pod tolerates each taint. The API server's default applies to all other taints."""
    return FIVE_MINUTES | {
        key: each.get("tolerationSeconds")
        for each in pod["spec"].get("tolerations", ())
        for key in FIVE_MINUTES
        if each.get("key", key) == key and each.get("effect", "NoExecute") == "NoExecute"
    }


@pytest.mark.parametrize(
    ("spec", "node"),
    [
        ({"nodeName": "a"}, "a"),
        ({"nodeSelector": {HOSTNAME: "a", "zone": "z"}}, "a"),
        (required(term(HOSTNAME, "a")), "a"),
        (required(term("metadata.name", "a")), "a"),
        ({**required(term(HOSTNAME, "a"), term("metadata.name", "a")), "nodeSelector": {"zone": "z"}}, "a"),
        ({}, ""),
        ({"nodeSelector": {"zone": "z"}}, ""),
        (required(term(HOSTNAME, "a", "b")), ""),
        (required(term(HOSTNAME, "a"), term(HOSTNAME, "b")), ""),
        (required(term(HOSTNAME, "a"), term("zone", "z")), ""),
        (required(term(HOSTNAME, "a", operator="NotIn")), ""),
        ({**required("text", {"matchFields": 3}), "nodeSelector": "text"}, ""),
    ],
)
def test_a_worker_is_pinned_if_its_template_allows_only_one_node(spec: Any, node: str) -> None:
    assert pinned_node(spec) == node


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"nodeName": "edge-0"}, FOREVER),
        ({}, FOREVER),  # the worker runs on the node of its Dataset
        ({"nodeSelector": {"zone": "z"}}, FIVE_MINUTES),
        ({"tolerations": [{"key": UNREACHABLE, "operator": "Exists", "effect": "NoSchedule"}]}, FOREVER),
        (
            {
                "tolerations": [
                    {"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 9}
                ]
            },
            {NOT_READY: None, UNREACHABLE: 9},
        ),
        (
            {"tolerations": [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 9}]},
            {NOT_READY: 9, UNREACHABLE: 9},
        ),
    ],
)
def test_a_pinned_worker_tolerates_an_outage_unless_its_template_says_otherwise(
    scene: FederatedScene, spec: Any, expected: Any
) -> None:
    job = make.federated_manifest(trainers=1)
    job["spec"]["trainingWorkers"][0]["template"] = make.template(**spec)
    scene.cluster.create({**job, "metadata": {"name": "defects", "namespace": "ns"}})
    scene.settle()
    assert limits(scene.pods()["defects-train-0"]) == expected


ON_A, APART = term("metadata.name", "a"), {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, required(ON_A)),
        ({"affinity": {"nodeAffinity": None}}, required(ON_A)),
        ({"affinity": APART}, {"affinity": APART | required(ON_A)["affinity"]}),
        (required(term("zone", "y"), term("gpu", "1")), required(term("zone", "y") | ON_A, term("gpu", "1") | ON_A)),
        ({"affinity": "text"}, {"affinity": "text"}),
        (required("text"), required("text")),
    ],
)
def test_a_node_name_narrows_the_affinity_of_the_template(given: Any, expected: Any) -> None:
    assert with_node_affinity({"nodeName": "a", **given}) == {"nodeName": "a", **expected}
    assert with_node_affinity(given) == given


@pytest.mark.parametrize(
    ("spec", "passes_taints"),
    [
        ({"nodeName": "edge-0"}, True),
        ({"nodeName": "edge-0", "nodeSelector": {HOSTNAME: "other-name"}}, True),
        ({}, True),
        ({"nodeSelector": {HOSTNAME: "edge-0"}}, False),
    ],
    ids=["by nodeName", "also by a hostname", "by the Dataset", "by a selector, which respects taints"],
)
def test_a_pod_that_is_restored_without_its_node_name_can_reach_only_its_node(
    scene: FederatedScene, spec: Any, passes_taints: bool
) -> None:
    def tolerates_no_schedule() -> bool:
        return {"operator": "Exists", "effect": "NoSchedule"} in scene.pods()["defects-train-0"]["spec"]["tolerations"]

    job = make.federated_manifest(trainers=1)
    job["spec"]["trainingWorkers"][0]["template"] = make.template(**spec)
    scene.cluster.create({**job, "metadata": {"name": "defects", "namespace": "ns"}})
    scene.settle()
    assert not tolerates_no_schedule()

    backup = scene.pods()["defects-train-0"]
    backup["spec"].pop("nodeName", None)
    metadata = {name: backup["metadata"][name] for name in ("name", "namespace", "labels", "annotations")}
    scene.cluster.delete(world.POD, "defects-train-0", grace=0)
    uid = scene.cluster.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": backup["spec"]}).uid
    scene.settle(kubelets=False)
    restored = scene.pods()["defects-train-0"]
    assert restored["metadata"]["uid"] == uid
    assert pinned_node({"affinity": restored["spec"].get("affinity")}) == ("edge-0" if passes_taints else "")
    assert tolerates_no_schedule() == passes_taints


def with_limits(limits: Any) -> Any:
    return {"name": "main", "image": "worker:1", "resources": {"limits": limits}}


def test_a_worker_without_a_device_keeps_its_node_name() -> None:
    spec = {"nodeName": "edge-0", "containers": [with_limits({"memory": "1Gi", "nvidia.com/gpu": 0})]}
    assert with_node_affinity(spec)["nodeName"] == "edge-0"


@pytest.mark.parametrize(
    "needs",
    [
        {"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]},
        {"schedulingGates": [{"name": "queue"}]},
        {"containers": [with_limits({"nvidia.com/gpu": 1})]},
        {"initContainers": [with_limits({"example.com/fpga": "2"}) | {"name": "flash"}]},
    ],
)
@pytest.mark.parametrize("place", [{"nodeName": "edge-0"}, {}], ids=["by nodeName", "by the Dataset"])
def test_a_worker_that_needs_the_scheduler_is_pinned_by_affinity(scene: FederatedScene, place: Any, needs: Any) -> None:
    job = make.federated_manifest(trainers=1)
    job["spec"]["trainingWorkers"][0]["template"] = make.template(**place, **needs)
    scene.cluster.create({**job, "metadata": {"name": "defects", "namespace": "ns"}})
    scene.settle(kubelets=False)
    pod = scene.pods()["defects-train-0"]
    assert (pod["spec"].get("nodeName"), pinned_node(pod["spec"]), limits(pod)) == (None, "edge-0", FOREVER)
    assert {"operator": "Exists", "effect": "NoSchedule"} in pod["spec"]["tolerations"]


@pytest.fixture
def upgraded(monkeypatch: pytest.MonkeyPatch) -> world.HandManager:
    """A manager that has not run yet, and the workers of an earlier release that added no tolerations."""
    cluster = world.Cluster()
    references = [*map(make.model, ("model", "little", "big")), *map(make.dataset, ("data-0", "data-1"))]
    for manifest in (*references, make.federated_manifest(), make.inference_manifest()):
        cluster.create({**manifest, "metadata": {"name": manifest["metadata"]["name"], "namespace": "ns"}})
    manager = world.HandManager(cluster, [federated_learning.setup, joint_inference.setup], recorder=FakeRecorder())
    with monkeypatch.context() as earlier:
        earlier.setattr(inputs, "with_outage_tolerations", lambda template: template)
        earlier.setattr(pods, "with_node_affinity", lambda spec: spec)
        world.settle(cluster, manager)
    cluster.set_phase("defects-train-1", "Succeeded")
    assert [limits(pod) for pod in cluster.all(world.POD)] == [FIVE_MINUTES] * 5
    manager.restart()
    return manager


def test_an_upgrade_adds_the_tolerations_to_the_pods_and_changes_no_deployment(upgraded: world.HandManager) -> None:
    cluster = upgraded.cluster
    uids, deployments = [pod["metadata"]["uid"] for pod in cluster.all(world.POD)], cluster.all(world.DEPLOYMENT)
    world.settle(cluster, upgraded)
    assert [(pod["metadata"]["uid"], limits(pod)) for pod in cluster.all(world.POD)] == [(uid, FOREVER) for uid in uids]
    assert cluster.all(world.DEPLOYMENT) == deployments


def test_a_rejected_patch_of_the_tolerations_is_reported_and_retried(upgraded: world.HandManager) -> None:
    cluster = upgraded.cluster
    upgraded.fault = lambda verb, kind, key: ForbiddenError("no") if key.name == "defects-train-0" else None
    world.pass_time(cluster, upgraded, 5)
    assert "cannot update Pod defects-train-0" in str(cluster.find(world.FL, "defects"))
    assert [limits(pod) for pod in cluster.all(world.POD)].count(FOREVER) == 4
    upgraded.fault = lambda verb, kind, key: None
    world.pass_time(cluster, upgraded, 60)
    assert limits(cluster.find(world.POD, "defects-train-0")) == FOREVER
