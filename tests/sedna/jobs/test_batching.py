"""What it costs to start a job, and which events never wait for others."""

from collections import Counter
from collections.abc import Callable
from functools import partial

import pytest

from pysedna.sedna.jobs import add_job_controller
from pysedna.sedna.jobs.reconcile.batching import BATCH_PERIOD
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import FederatedScene
from tests.sedna.jobs.kinds import JOB_KINDS

AVAILABLE = {"status": world.rolled_out()}


def react(manager: world.HandManager, *, after: float = 0.0) -> None:
    """Let the manager do all that is due after that many seconds. Nothing else in the cluster moves."""
    manager.clock.advance(after)
    # Children first, in the order in which a reconcile writes.
    while manager.pull(world.POD) | manager.pull(world.DEPLOYMENT) | manager.pull_all() | manager.run_due():
        pass


@pytest.fixture
def starting(scene: FederatedScene) -> FederatedScene:
    """A job whose pods exist but have not started."""
    scene.job()
    react(scene.manager)
    return scene


@pytest.mark.parametrize(
    ("kind", "workers", "creations"),
    [("FederatedLearningJob", 4, 6), ("ReidJob", 5, 6), ("ObjectSearchService", 3, 7)],
)
def test_five_workers_that_start_in_turn_cost_two_status_writes_and_one_event(
    kind: str, workers: int, creations: int
) -> None:
    cluster, recorder, requests = world.Cluster(), FakeRecorder(), Counter[str]()
    for manifest in (make.model("model"), *(make.dataset(f"data-{index}") for index in range(workers))):
        cluster.create(manifest)
    manager = world.HandManager(cluster, [partial(add_job_controller, kind=JOB_KINDS[kind])], recorder=recorder)
    manager.fault = lambda verb, of, key: requests.update([verb] * (of[1] not in ("ControllerRevision", "Model")))
    metadata, spec = {"name": "job", "namespace": "ns"}, make.spec_of(kind, workers=workers)
    cluster.create({"apiVersion": world.SEDNA, "kind": kind, "metadata": metadata, "spec": spec})
    react(manager)
    for of, patch in ((world.POD, {"status": {"phase": "Running"}}), (world.DEPLOYMENT, AVAILABLE)):
        for worker in cluster.all(of):
            cluster.patch(of, worker["metadata"]["name"], patch, subresource="status")
            react(manager, after=0.1)
    assert cluster.all((world.SEDNA, kind))[0]["status"]["active"] == 5, "the last worker is reported at once"
    react(manager, after=60)
    sites = 5 if kind.endswith("Service") else 0  # the job is read once more before each site gets its record
    assert requests == {"get": 2 + sites, "create": creations, "patch": 2}
    # A service's manager also reconciles the Model, and looks once more at workers whose trials have begun.
    assert (len(recorder.events), manager.reconciles) == (1, 5 if kind.endswith("Service") else 3)


def test_progress_is_reported_after_the_batch_period(starting: FederatedScene) -> None:
    starting.cluster.set_phase("defects-aggregation-0", "Running")
    react(starting.manager)
    assert "defects-aggregation-0" in starting.status()["message"]
    react(starting.manager, after=BATCH_PERIOD)
    assert "defects-aggregation-0" not in starting.status()["message"]


RESTARTED = {"status": {"containerStatuses": [{"name": "worker", "restartCount": 1}]}}
URGENT: dict[str, Callable[[world.Cluster], None]] = {
    "pod is gone": lambda cluster: cluster.stop_pod("defects-train-0"),
    "pod is being deleted": lambda cluster: cluster.delete(world.POD, "defects-train-0"),
    "pod has failed": lambda cluster: cluster.set_phase("defects-train-0", "Failed"),
    "pod has succeeded": lambda cluster: cluster.set_phase("defects-train-0", "Succeeded"),
    "pod has restarted": lambda cluster: cluster.patch(world.POD, "defects-train-0", RESTARTED, subresource="status"),
    "pod is relabelled": lambda cluster: cluster.patch(world.POD, "defects-train-0", {"metadata": {"labels": None}}),
    "service is gone": lambda cluster: cluster.delete(world.SERVICE, "defects-aggregation"),
    "service is edited": lambda cluster: cluster.patch(
        world.SERVICE, "defects-aggregation", {"spec": {"selector": {"a": "b"}}}
    ),
    "model is edited": lambda cluster: cluster.patch(world.MODEL, "model", {"spec": {"url": "/models/other.pb"}}),
    "dataset is edited": lambda cluster: cluster.patch(world.DATASET, "data-0", {"spec": {"url": "/data/other.csv"}}),
    "job is edited": lambda cluster: cluster.patch(world.FL, "defects", {"spec": {"pretrainedModel": {"name": "m"}}}),
    "job is annotated": lambda cluster: cluster.patch(world.FL, "defects", {"metadata": {"annotations": {"a": "b"}}}),
    "job has finished": lambda cluster: cluster.patch(
        world.FL, "defects", {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}, subresource="status"
    ),
}


@pytest.mark.parametrize("change", URGENT)
def test_urgent_changes_are_not_batched_while_workers_start(starting: FederatedScene, change: str) -> None:
    URGENT[change](starting.cluster)
    starting.manager.pull_all()
    assert starting.manager.run_due()


@pytest.mark.parametrize(
    ("kind", "name", "status"),
    [
        (world.DATASET, "data-0", {"numberOfSamples": 7}),
        (world.MODEL, "model", {"metrics": [{"key": "accuracy", "value": "0.9"}]}),
    ],
    ids=["samples", "metrics"],
)
def test_a_report_about_an_input_does_not_reconcile_a_federated_job(
    starting: FederatedScene, kind: world.Kind, name: str, status: dict[str, object]
) -> None:
    starting.cluster.patch(kind, name, {"status": status}, subresource="status")
    starting.manager.pull_all()
    assert not starting.manager.run_due()


def test_the_binding_of_a_trainer_is_reconciled_without_batching(scene: FederatedScene) -> None:
    manifest = make.federated_manifest()
    manifest["spec"]["trainingWorkers"][0]["template"] = make.template(nodeSelector={"site": "a"})
    scene.cluster.create({**manifest, "metadata": {"name": "defects", "namespace": "ns"}})
    react(scene.manager)
    scene.cluster.bind("defects-train-0", "edge-7")
    scene.manager.pull_all()
    assert scene.manager.run_due()


def test_the_event_about_many_new_workers_has_a_limited_length(scene: FederatedScene) -> None:
    for index in range(2, 10):
        scene.cluster.create(make.dataset(f"data-{index}"))
    scene.job(trainers=10)
    react(scene.manager)
    (event,) = scene.recorder.events
    assert event.message.startswith("Created Service defects-aggregation, Pod defects-aggregation-0, ")
    assert event.message.endswith("Pod defects-train-7 and 2 more")
