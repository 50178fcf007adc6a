"""Video analytics, tracking and search: names, ports and environments, as Sedna's worker library expects."""

from types import SimpleNamespace
from typing import Any

import pytest

from informers import ForbiddenError, Object
from pysedna.sedna.jobs import dataset, feature_extraction, model, object_search, object_tracking, reid, video_analytics
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.reconcile.job_kind import JobKind
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world

COMMON = {"value": "32", "NAMESPACE": "ns"}
SERVICE = {**COMMON, "SERVICE_NAME": "a"}
TRACKING = {**SERVICE, "EDGEMESH_URL": "a-reidworker.ns:9378"}
JOB = {**COMMON, "JOB_NAME": "a", "LC_SERVER": "http://localhost:9100"}
MODEL = {"MODEL_URL": "/home/data/models/m.pb", "DATA_PATH_PREFIX": "/home/data"}

type Children = dict[str, dict[str, str]]
CASES: list[tuple[JobKind[Any], dict[str, int], Children]] = [
    (
        feature_extraction.FEATURE_EXTRACTION,
        {"a-fe": 6000},
        {"a-deployment-fe": {**SERVICE, **MODEL, "LC_SERVER": JOB["LC_SERVER"], "WORKER_NAME": "feworker-a"}},
    ),
    (
        object_tracking.OBJECT_TRACKING,
        {"a-reidworker": 9378},
        {
            "a-deployment-reidworker": {"value": "32"},
            "a-trackingworker-0": {**TRACKING, "WORKER_NAME": "trackingworker-a-0"},
            "a-trackingworker-1": {**TRACKING, "WORKER_NAME": "trackingworker-a-1"},
        },
    ),
    (
        object_search.OBJECT_SEARCH,
        {"a-reidworker": 9378, "a-userworker": 9379},
        {
            "a-deployment-reidworker": {"value": "32"},
            "a-deployment-userworker": {**SERVICE, "WORKER_NAME": "userworker-a"},
            **{
                f"a-trackingworker-{index}": {
                    **TRACKING,
                    "USERWORKER_URL": "a-userworker.ns:9379",
                    "WORKER_NAME": f"trackingworker-a-{index}",
                }
                for index in range(2)
            },
        },
    ),
    (
        reid.REID,
        {"a-reid": 5000},
        {f"a-reid-{index}": {**JOB, "WORKER_NAME": f"reidworker-a-{index}"} for index in range(2)},
    ),
    (
        video_analytics.VIDEO_ANALYTICS,
        {"a-videoanalytics": 4000},
        {
            f"a-videoanalytics-{index}": {
                **JOB,
                **MODEL,
                "MODEL_NAME": "model",
                "WORKER_NAME": f"videoanalyticsworker-a-{index}",
            }
            for index in range(2)
        },
    ),
]


def job(kind: JobKind[Any], **spec: Any) -> Any:
    metadata = {"name": "a", "namespace": "ns", "uid": "1", "generation": 1}
    body = {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata}
    return read_job(Object.from_dict({**body, "spec": {**make.spec_of(kind.name), **spec}}), kind.spec)


def environment(manifest: Any) -> dict[str, str]:
    spec = manifest["spec"]["template"]["spec"] if manifest["kind"] == "Deployment" else manifest["spec"]
    return {variable["name"]: variable["value"] for variable in spec["containers"][0]["env"]}


@pytest.mark.parametrize(("kind", "ports", "workers"), CASES, ids=[kind.name for kind, *_ in CASES])
def test_names_ports_and_environments_are_the_contract(
    kind: JobKind[Any], ports: dict[str, int], workers: Children
) -> None:
    children = make.children(kind, job(kind), make.found(make.model("model")))
    services = children["v1", "Service"]
    assert {name: service["spec"]["ports"][0]["port"] for name, service in services.items()} == ports
    made = {**children["v1", "Pod"], **children["apps/v1", "Deployment"]}
    assert {name: environment(manifest) for name, manifest in made.items()} == workers


@pytest.mark.parametrize(
    "kind",
    [reid.REID, video_analytics.VIDEO_ANALYTICS, feature_extraction.FEATURE_EXTRACTION],
    ids=lambda kind: kind.name,
)
def test_workers_use_kafka_only_if_the_spec_enables_it(kind: JobKind[Any]) -> None:
    for supported, expected in ((True, "true"), (False, None)):
        children = make.children(kind, job(kind, kafkaSupport=supported), make.found(make.model("model")))
        for manifest in (*children["v1", "Pod"].values(), *children["apps/v1", "Deployment"].values()):
            assert environment(manifest).get("KAFKA_ENABLED") == expected


class Scene:
    """A manager with the controllers of some kinds, moved step by step."""

    def __init__(self, *setups: Any) -> None:
        self.cluster = world.Cluster()
        self.recorder = FakeRecorder()
        self.manager = world.HandManager(self.cluster, setups, recorder=self.recorder)

    def settle(self) -> None:
        world.settle(self.cluster, self.manager)

    def create(self, kind: JobKind[Any], **spec: Any) -> None:
        body = {"apiVersion": kind.api_version, "kind": kind.name, "metadata": {"name": "a", "namespace": "ns"}}
        self.cluster.create({**body, "spec": {**make.spec_of(kind.name), **spec}})
        self.settle()

    def deployments(self) -> dict[str, Any]:
        return {deployment["metadata"]["name"]: deployment for deployment in self.cluster.all(world.DEPLOYMENT)}


def test_the_number_of_replicas_follows_the_spec_and_restarts_nothing() -> None:
    scene = Scene(feature_extraction.setup)
    scene.cluster.create(make.model("model"))
    scene.create(feature_extraction.FEATURE_EXTRACTION)
    template = scene.deployments()["a-deployment-fe"]["spec"]["template"]
    scene.cluster.patch(feature_extraction.FEATURE_EXTRACTION.resource, "a", {"spec": {"replicas": 3}})
    scene.settle()
    spec = scene.deployments()["a-deployment-fe"]["spec"]
    assert (spec["replicas"], spec["template"]) == (3, template)


def test_removing_a_camera_deletes_its_tracking_worker() -> None:
    scene = Scene(object_search.setup)
    scene.create(object_search.OBJECT_SEARCH)
    before = scene.deployments()
    spec = make.spec_of("ObjectSearchService", workers=1)
    scene.cluster.patch(object_search.OBJECT_SEARCH.resource, "a", {"spec": spec})
    scene.settle()
    assert before.keys() - scene.deployments().keys() == {"a-trackingworker-1"}
    assert scene.deployments()["a-trackingworker-0"] == before["a-trackingworker-0"]


def test_a_removed_camera_stops_although_another_worker_cannot_be_created() -> None:
    scene = Scene(object_search.setup)
    scene.create(object_search.OBJECT_SEARCH)
    scene.manager.fault = lambda verb, kind, key: (
        None if verb == "delete" or kind != world.DEPLOYMENT else ForbiddenError("no")
    )
    scene.cluster.delete(world.DEPLOYMENT, "a-deployment-userworker")
    scene.cluster.patch(
        object_search.OBJECT_SEARCH.resource, "a", {"spec": make.spec_of("ObjectSearchService", workers=1)}
    )
    world.pass_time(scene.cluster, scene.manager, 5)
    assert not scene.deployments().keys() & {"a-trackingworker-1", "a-deployment-userworker"}


def test_models_and_datasets_say_whether_jobs_can_use_them() -> None:
    scene = Scene(model.setup, dataset.setup)
    scene.cluster.create(make.model("good"))
    scene.cluster.create(make.model("root", "/"))
    scene.cluster.create(make.dataset("locked", "s3://store/d.csv", credentialName="keys"))

    def ready(kind: Any, name: str) -> tuple[str, str]:
        scene.settle()
        condition = scene.cluster.find(kind, name)["status"]["conditions"][0]
        return condition["status"], condition["reason"]

    assert ready(world.MODEL, "good") == ("True", "Usable")
    assert ready(world.MODEL, "root") == ("False", "HostPathForbidden")
    assert ready(world.DATASET, "locked") == ("False", "SecretNotFound")
    scene.cluster.create(make.secret("keys", **{"s3-endpoint": "store"}))
    assert ready(world.DATASET, "locked") == ("True", "Usable")


def test_a_dataset_is_ready_when_its_node_has_counted_samples_at_its_url() -> None:
    cluster, told = world.Cluster(), None
    obstacle: str | None = None
    sink = SimpleNamespace(delivered_since=lambda node, key: told, withheld=lambda key: obstacle)
    manager = world.HandManager(cluster, [dataset.setup], recorder=FakeRecorder(), sink=sink)
    cluster.create(make.dataset("data"))

    def ready_after(seconds: float) -> tuple[str, str]:
        world.pass_time(cluster, manager, seconds)
        (condition,) = cluster.find(world.DATASET, "data")["status"]["conditions"]
        return condition["status"], condition["reason"]

    assert ready_after(100) == ("Unknown", "NotCounted"), "the node is away"
    obstacle = "the ledger is full"
    assert ready_after(35) == ("False", "NotSentToNode")
    obstacle = None
    assert ready_after(35) == ("Unknown", "NotCounted")
    told = manager.clock.now()
    assert ready_after(25) == ("Unknown", "NotCounted")
    assert ready_after(10) == ("False", "NoSamples")
    cluster.patch(world.DATASET, "data", {"status": {"numberOfSamples": 3}}, subresource="status")
    assert ready_after(1) == ("True", "Counted")
    cluster.patch(world.DATASET, "data", {"spec": {"url": "/data/missing.txt"}})
    assert ready_after(35) == ("False", "NoSamples")


def status_of(scene: Scene, kind: JobKind[Any]) -> dict[str, Any]:
    found = scene.cluster.find(kind.resource, "a")
    assert found is not None
    return dict(found["status"])


def test_a_feature_extraction_service_runs_with_one_replica_if_it_names_no_number() -> None:
    scene = Scene(feature_extraction.setup)
    scene.cluster.create(make.model("model"))
    scene.create(feature_extraction.FEATURE_EXTRACTION, replicas=None)
    status = status_of(scene, feature_extraction.FEATURE_EXTRACTION)
    assert (status["active"], status["failed"], status.get("reason")) == (1, 0, None)


def test_a_job_with_an_empty_model_name_reports_it() -> None:
    scene = Scene(video_analytics.setup)
    scene.create(video_analytics.VIDEO_ANALYTICS, model={"name": ""})
    status = status_of(scene, video_analytics.VIDEO_ANALYTICS)
    assert status["reason"] == "InvalidSpec"
    assert "$.spec.model.name" in status["message"]
