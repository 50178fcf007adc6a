"""Jobs that Sedna's Global Manager has started go on with the same workers.

The children and conditions here have the shape that sedna-gm 0.6.0 and 0.7.0 give them on a real API server.
"""

import copy
import json
from typing import Any

import pytest

from informers import Object
from informers.errors import ForbiddenError
from pysedna.controller import owner_reference
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report, encode
from pysedna.sedna.jobs.children.inherited_models import changed_models
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.takeover import drift
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.sedna.jobs.learning_scene import STORED_URL, NewScene

SEDNA = "sedna.io/v1alpha1"
FEDERATED, SEARCH, JOINT = "FederatedLearningJob", "ObjectSearchService", "JointInferenceService"
FEATURES = "FeatureExtractionService"
KINDS = [FEDERATED, SEARCH, "ReidJob", "VideoAnalyticsJob", JOINT, FEATURES]
SERVICES = [SEARCH, JOINT, FEATURES]
VERSIONS = [*((kind, "0.7") for kind in KINDS), *((kind, "0.6") for kind in SERVICES)]
ON_NODE = "/home/data/models/m.pb"


class Upstream:
    """Creates the children of the job "a" as Sedna's manager does."""

    def __init__(self, cluster: Any, kind: str, version: str = "0.7") -> None:
        self.is_old = version == "0.6"
        self.owner_kind = kind.removesuffix("Service") if self.is_old and kind != FEATURES else kind
        self.cluster, self.job = cluster, Object.from_dict(cluster.find((SEDNA, kind), "a"))
        self.spec = self.job.to_dict()["spec"]
        self._suffixes = (letter * 5 for letter in "zxwvtsrq")  # the names sort against the order of creation

    def start(self) -> None:
        spec = self.spec
        match self.job.kind:
            case "FederatedLearningJob":
                common = {"PARTICIPANTS_COUNT": "2", "TRANSMITTER": "ws"}
                self.pod("aggregation", spec["aggregationWorker"], MODEL_URL=ON_NODE, **common)
                for worker in spec["trainingWorkers"]:
                    self.pod("train", worker, DATASET_NAME=worker["dataset"]["name"], MODEL_NAME="model", **common)
            case "ObjectSearchService":
                self.deployment("reidworker", spec["reidWorkers"])
                self.deployment("userworker", spec["userWorker"])
                self.service("userworker")
                for worker in spec["trackingWorkers"]:
                    self.pod("trackingworker", worker)
            case "JointInferenceService" if self.is_old:
                edge = {"template": {"spec": {**spec["edgeWorker"]["template"]["spec"], "hostNetwork": True}}}
                self.pod("cloud", spec["cloudWorker"], MODEL_URL=ON_NODE)
                self.service("cloud")
                self.pod("edge", edge, HEM_NAME="IBT", MODEL_URL=ON_NODE)
            case "JointInferenceService":
                self.deployment("Cloud", spec["cloudWorker"], MODEL_URL=ON_NODE)
                self.deployment("Edge", spec["edgeWorker"], HEM_NAME="IBT", MODEL_URL=ON_NODE)
            case "FeatureExtractionService":
                self.deployment("fe", spec, MODEL_URL=ON_NODE)
                self.service("fe")
            case "ReidJob":
                self.pod("reid", spec)
            case "VideoAnalyticsJob":
                self.pod("videoanalytics", spec, MODEL_NAME="model")

    def pod(self, type: str, worker: Any, phase: str = "Running", **environment: str) -> str:
        self.cluster.time += 1
        name = f"a-{type}-{next(self._suffixes)}"
        metadata = {**self._metadata(name, type), "generateName": f"a-{type}-"}
        spec = self._pod_spec(worker, environment)
        self.cluster.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        self.cluster.set_phase(name, phase)
        return name

    def deployment(self, type: str, worker: Any, **environment: str) -> None:
        metadata = self._metadata(f"a-deployment-{type.lower()}", type.lower())
        metadata["labels"]["app.sedna.io"] = f"a-{type}-svc"
        if self.is_old:
            metadata["generateName"] = f"{metadata.pop('name')}-"
        template = {"metadata": {"labels": metadata["labels"]}, "spec": self._pod_spec(worker, environment)}
        spec = {"selector": {"matchLabels": metadata["labels"]}, "template": template}
        self.cluster.create({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
        world.settle(self.cluster)

    def service(self, type: str) -> None:
        metadata = self._metadata(f"a-{type}", type)
        spec = {"selector": metadata["labels"], "ports": [{"name": "tcp-0", "port": 5000}]}
        self.cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})

    def _metadata(self, name: str, type: str) -> dict[str, Any]:
        values = {"name": "a", "uid": self.job.uid, "worker-type": type}
        labels = {f"{self.owner_kind.lower()}.sedna.io/{key}": value for key, value in values.items()}
        owner = {**owner_reference(self.job), "kind": self.owner_kind}
        return {"name": name, "namespace": "ns", "labels": labels, "ownerReferences": [owner]}

    def _pod_spec(self, worker: Any, environment: dict[str, str]) -> Any:
        spec = copy.deepcopy(worker["template"]["spec"])
        spec["containers"][0]["env"] += [{"name": name, "value": value} for name, value in environment.items()]
        return spec


class Switch:
    """A job with the workers of Sedna's manager, and our manager, which has not run yet."""

    def __init__(self, kind: str, version: str = "0.7", **fields: Any) -> None:
        self.kind, self.cluster = kind, world.Cluster()
        for manifest in (make.model("model"), make.model("little"), make.dataset("data-0"), make.dataset("data-1")):
            self.cluster.create(manifest)
        metadata, spec = {"name": "a", "namespace": "ns"}, self._spec("32") | fields
        self.cluster.create({"apiVersion": SEDNA, "kind": kind, "metadata": metadata, "spec": spec})
        self.upstream = Upstream(self.cluster, kind, version)
        self.upstream.start()
        self.before = self.pods()
        self.manager = world.HandManager(self.cluster, [self._setup], recorder=FakeRecorder())

    def _setup(self, manager: Any, **options: Any) -> None:
        add_job_controller(manager, JOB_KINDS[self.kind], **options)

    def _spec(self, value: str) -> Any:
        return make.spec_of(self.kind, workers=2 if self.kind in (FEDERATED, SEARCH) else 1, value=value)

    def edit(self, value: str) -> None:
        self.cluster.patch((SEDNA, self.kind), "a", {"spec": self._spec(value)})

    def settle(self, *, kubelets: bool = True) -> None:
        world.settle(self.cluster, self.manager, kubelets=kubelets)
        assert not self.manager.errors

    def pods(self) -> dict[str, str]:
        return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in self.cluster.all(world.POD)}

    def status(self) -> Any:
        return self.cluster.find((SEDNA, self.kind), "a")["status"]

    def workers(self, type: str) -> list[Any]:
        """Return the pods of a worker, without its download pods."""
        pods = self.cluster.all(world.POD)
        return [pod for pod in pods if type in pod["metadata"]["name"] and "download" not in pod["metadata"]["name"]]

    def set_url(self, model: str, url: str) -> None:
        self.cluster.patch(world.MODEL, model, {"spec": {"url": url}})


@pytest.fixture
def switch(kind: str) -> Switch:
    return Switch(kind)


@pytest.mark.parametrize(("kind", "version"), VERSIONS)
def test_workers_keep_running_until_their_spec_changes(kind: str, version: str) -> None:
    switch = Switch(kind, version)
    switch.edit("64")
    switch.edit("32")  # only the workers of an edited job are compared with its spec
    switch.settle()
    switch.manager.restart()
    switch.settle()
    assert switch.pods() == switch.before
    assert switch.status()["active"] == len(switch.before)
    assert "reason" not in switch.status()
    switch.edit("64")
    switch.settle()
    assert len(switch.pods()) == len(switch.before)
    assert not switch.pods().items() & switch.before.items()


@pytest.mark.parametrize("kind", SERVICES)
def test_the_services_of_sedna_0_6_select_the_old_and_the_new_pods(kind: str) -> None:
    switch = Switch(kind, "0.6")
    for value in ("32", "64"):
        switch.edit(value)
        switch.settle()
        for service in switch.cluster.all(world.SERVICE):
            selector = service["spec"]["selector"].items()
            assert sum(selector <= pod["metadata"]["labels"].items() for pod in switch.cluster.all(world.POD)) == 1


@pytest.mark.parametrize("kind", SERVICES)
def test_adopted_children_refer_to_a_kind_that_the_garbage_collector_can_find(kind: str) -> None:
    switch = Switch(kind, "0.6")
    switch.settle()
    children = [child for each in (world.POD, world.SERVICE, world.DEPLOYMENT) for child in switch.cluster.all(each)]
    assert {child["metadata"]["ownerReferences"][0]["kind"] for child in children} - {"Deployment"} == {kind}


@pytest.mark.parametrize("lost", [(), (world.POD,), (world.POD, world.SERVICE)])
def test_the_edge_worker_of_sedna_0_6_stays_on_the_host_network(lost: Any) -> None:
    switch = Switch(JOINT, "0.6")
    switch.edit("64")
    switch.settle()
    for kind in lost:
        for child in switch.cluster.all(kind):
            switch.cluster.delete(kind, child["metadata"]["name"], grace=0)
    switch.manager.restart()
    switch.edit("128")
    switch.settle()
    assert [pod["spec"].get("hostNetwork") for type in ("cloud", "edge") for pod in switch.workers(type)] == [
        None,
        True,
    ]


def test_adopted_pods_are_replaced_like_the_pods_of_a_deployment() -> None:
    switch = Switch(JOINT, "0.6")
    switch.edit("64")
    switch.settle(kubelets=False)
    switch.cluster.run_kubelets(only=lambda name: "-download-" in name)
    switch.settle(kubelets=False)
    states = {
        type: sorted((pod["status"]["phase"], "deletionTimestamp" in pod["metadata"]) for pod in switch.workers(type))
        for type in ("cloud", "edge")
    }
    assert states == {"cloud": [("Pending", False), ("Running", False)], "edge": [("Running", True)]}


def test_an_adopted_pod_keeps_serving_if_the_deployment_of_its_successor_is_rejected() -> None:
    switch = Switch(JOINT, "0.6")
    switch.manager.fault = lambda verb, kind, key: ForbiddenError("no") if kind == world.DEPLOYMENT else None
    switch.edit("64")
    world.pass_time(switch.cluster, switch.manager, 5)
    assert (switch.status()["reason"], switch.pods()) == ("WorkerRejected", switch.before)


@pytest.mark.parametrize("version", ["0.6", "0.7"])
def test_a_worker_with_an_old_model_serves_until_the_new_model_is_downloaded(version: str) -> None:
    switch = Switch(JOINT, version)
    switch.set_url("little", "https://host/new.pb")  # Sedna ignores this edit, and the service itself is unchanged
    switch.settle(kubelets=False)
    (download,) = switch.pods().keys() - switch.before.keys()
    assert (switch.status()["active"], switch.status()["reason"]) == (1, "Downloading")
    assert "deletionTimestamp" not in switch.workers("edge")[0]["metadata"]
    switch.cluster.set_phase(download, "Succeeded")
    switch.settle()
    assert ["new.pb" in str(pod["spec"]) for pod in switch.workers("edge")] == [True]


def test_a_worker_whose_model_was_missing_at_the_switch_serves_until_a_new_model_is_downloaded() -> None:
    switch = Switch(JOINT, "0.6")
    switch.cluster.delete(world.MODEL, "little")
    switch.settle()
    switch.cluster.create(make.model("little", "https://host/new.pb"))
    switch.settle(kubelets=False)
    assert switch.status()["reason"] == "Downloading"
    assert "deletionTimestamp" not in switch.workers("edge")[0]["metadata"]


@pytest.mark.parametrize("kind", [FEDERATED])
def test_a_run_keeps_the_model_that_it_had_under_sedna_and_says_so(switch: Switch) -> None:
    switch.set_url("model", "/models/new.pb")
    switch.cluster.delete(world.POD, "a-train-xxxxx", grace=0)
    switch.settle()
    assert switch.pods().keys() - switch.before.keys() == {"a-train-0"}
    assert "new.pb" not in str([switch.cluster.all(world.POD), switch.status()["inputs"]])
    assert "InputsChanged" in [each["type"] for each in switch.status()["conditions"] if each["status"] == "True"]


@pytest.mark.parametrize(
    ("path", "downloaded", "url", "loaded"),
    [
        ("/home/data/models/m.pb", None, "/models//m.pb", None),
        ("/home/data/models/dir", None, "/models/dir/", None),
        ("/home/data/models/m.pb.old", None, "/models/m.pb", "/models/m.pb.old"),
        ("/home/data/old/models/m.pb", None, "/models/m.pb", "/old/models/m.pb"),
        ("/downloads/host/a b.pb", "https://me:pw@host/a%20b.pb?v=1", "https://me:pw@host/a%20b.pb?v=1", None),
        ("/downloads/host/m.pb", "https://host/m.pb?v=1", "https://host/m.pb?v=2", "https://host/m.pb?v=1"),
        ("/downloads/host/m.pb", "https://host/m.pb", "s3://host/m.pb", "https://host/m.pb"),
        ("/downloads/a/https:/b/m.pb", "https://a/https://b/m.pb", "https://a/https://b/m.pb", None),
        ("/downloads/a/https:/b/m.pb", "https://a/https://b/m.pb#1", "https://a/new.pb", "https://a/https://b/m.pb#1"),
        ("/home/data/models/a;b.pb", None, "/models/a;b.pb", None),
        ("s3://bucket/m.pb", None, "s3://bucket/m.pb", None),
        ("s3://bucket/m.pb", None, "s3://bucket/m", "s3://bucket/m.pb"),
    ],
)
def test_the_pod_spec_tells_which_model_a_worker_of_sedna_has_loaded(
    path: str, downloaded: str | None, url: str, loaded: str | None
) -> None:
    spec = {"containers": [{"env": [{"name": "MODEL_URL", "value": path}]}]}
    spec["initContainers"] = (
        [{"name": "storage-initializer", "args": [downloaded, "/downloads/"]}] if downloaded else []
    )
    worker = Worker("edge", {}, {}, [Input("MODEL_URL", model="m")])
    assert changed_models(worker, spec, make.found(make.model("m", url))).get("m") == loaded


@pytest.mark.parametrize("kind", [FEDERATED, SEARCH])
def test_workers_of_an_earlier_spec_are_replaced(switch: Switch) -> None:
    switch.edit("64")
    switch.settle()
    assert len(switch.pods()) == len(switch.before)
    assert not switch.pods().items() & switch.before.items()


@pytest.mark.parametrize("kind", [FEDERATED])
def test_a_trainer_that_was_moved_under_sedna_makes_all_workers_outdated(switch: Switch) -> None:
    trainers = switch.upstream.spec["trainingWorkers"]
    trainers[0]["template"]["spec"]["nodeName"] = "elsewhere"
    switch.cluster.patch((SEDNA, FEDERATED), "a", {"spec": {"trainingWorkers": trainers}})
    switch.settle()
    assert switch.pods().keys() == {"a-aggregation-0", "a-train-0", "a-train-1"}


@pytest.mark.parametrize("kind", [FEDERATED])
def test_no_new_worker_starts_until_all_adopted_workers_of_an_outdated_job_are_gone(switch: Switch) -> None:
    spec = switch.upstream.spec
    spec["trainingWorkers"][0] = make.spec_of(FEDERATED, workers=2, value="64")["trainingWorkers"][0]
    switch.cluster.patch((SEDNA, FEDERATED), "a", {"spec": spec})
    switch.settle(kubelets=False)
    switch.cluster.stop_pod("a-train-xxxxx")
    switch.settle(kubelets=False)
    assert switch.pods().keys() == switch.before.keys() - {"a-train-xxxxx"}
    switch.settle()
    assert len(switch.pods()) == len(switch.before)
    assert not switch.pods().items() & switch.before.items()


@pytest.mark.parametrize(
    ("kind", "old", "new"),
    [(FEDERATED, "a-train-wwwww", "a-train-1"), (SEARCH, "a-trackingworker-xxxxx", "a-trackingworker-1-")],
)
def test_only_the_deleted_worker_is_recreated_and_only_after_it_has_stopped(switch: Switch, old: str, new: str) -> None:
    switch.settle()
    switch.cluster.delete(world.POD, old)
    switch.settle(kubelets=False)
    assert switch.pods() == switch.before
    switch.settle()
    (added,) = switch.pods().keys() - switch.before.keys()
    assert added.startswith(new)
    assert switch.before.keys() - switch.pods().keys() == {old}


@pytest.mark.parametrize("kind", [SEARCH])
def test_of_duplicates_the_newest_is_kept(switch: Switch) -> None:
    newest = switch.upstream.pod("trackingworker", switch.upstream.spec["trackingWorkers"][0])
    switch.settle()
    assert switch.pods().keys() ^ switch.before.keys() == {"a-trackingworker-zzzzz", newest}


def trainer_on(node: str | None, dataset: str = "data-0", **fields: Any) -> dict[str, Any]:
    container = make.container(env=[{"name": "a", "value": "1"}], **fields)
    return {"dataset": {"name": dataset}, "template": make.template(node=node, containers=[container])}


ANYWHERE, HERE, THERE = trainer_on(None), trainer_on("edge-0"), trainer_on("edge-1", "data-1")
DETAILED, MIRRORED = trainer_on("edge-0", workingDir="/work"), trainer_on("edge-0", image="mirror/worker:1")
# The trainers of a job, and the job's pods from the oldest to the newest. Each pod has a spec, a phase, and the index
# of the trainer that adopts the pod.
LAYOUTS = {
    "one is unpinned": ([ANYWHERE, HERE], [(trainer_on("edge-1"), "Running", 0), (HERE, "Running", 1)]),
    "one sets more": ([HERE, DETAILED], [(DETAILED, "Failed", None), (HERE, "Running", 0), (DETAILED, "Running", 1)]),
    "the plainer one has no pod": ([HERE, DETAILED], [(DETAILED, "Running", 1)]),
    "a duplicate fits both": (
        [HERE, DETAILED],
        [(HERE, "Running", 0), (DETAILED, "Running", None), (DETAILED, "Running", 1)],
    ),
    "a duplicate and a missing pod": ([HERE, THERE], [(HERE, "Running", None), (HERE, "Running", 0)]),
    "a failed and a missing pod": ([HERE, THERE], [(HERE, "Failed", None), (HERE, "Running", 0)]),
    "a webhook changed the image": ([HERE, THERE], [(HERE, "Failed", None), (MIRRORED, "Running", 0)]),
    "a duplicate is pending": ([HERE, THERE], [(HERE, "Running", 0), (HERE, "Pending", None)]),
}


@pytest.mark.parametrize(("trainers", "pods"), LAYOUTS.values(), ids=LAYOUTS)
def test_each_trainer_keeps_its_own_running_pod(trainers: Any, pods: Any) -> None:
    switch, expected = Switch(FEDERATED, trainingWorkers=trainers), {}
    for pod in switch.workers("train"):
        switch.cluster.delete(world.POD, pod["metadata"]["name"], grace=0)
    common = {"PARTICIPANTS_COUNT": "2", "TRANSMITTER": "ws", "MODEL_NAME": "model"}
    for worker, phase, index in pods:
        expected[switch.upstream.pod("train", worker, phase, DATASET_NAME=worker["dataset"]["name"], **common)] = index
    switch.settle(kubelets=False)
    switch.settle()
    label = "federatedlearningjob.sedna.io/worker-index"
    indexes = {pod["metadata"]["name"]: int(pod["metadata"]["labels"][label]) for pod in switch.workers("train")}
    assert {name: indexes.get(name) for name in expected} == expected
    assert (switch.status()["phase"], sorted(indexes.values())) == ("Running", [0, 1])


def test_an_edited_trainer_makes_all_workers_outdated_even_if_its_pod_resembles_another_trainer() -> None:
    switch = Switch(FEDERATED, trainingWorkers=[trainer_on("edge-1"), THERE])
    switch.cluster.patch((SEDNA, FEDERATED), "a", {"spec": {"trainingWorkers": [DETAILED, THERE]}})
    switch.settle()
    assert switch.pods().keys() == {"a-aggregation-0", "a-train-0", "a-train-1"}


@pytest.mark.parametrize("kind", [FEDERATED])
def test_a_trainer_that_is_adopted_late_is_replaced_with_the_other_workers(switch: Switch) -> None:
    trainers = switch.upstream.spec["trainingWorkers"]
    trainers[0]["template"]["spec"]["containers"][0]["image"] = "worker:new"
    switch.cluster.patch((SEDNA, FEDERATED), "a", {"spec": {"trainingWorkers": trainers}})
    switch.manager.fault = lambda verb, kind, key: ForbiddenError("no") if "a-train-wwwww" in str(key) else None
    world.pass_time(switch.cluster, switch.manager, 5)
    switch.manager.fault = lambda verb, kind, key: None
    world.pass_time(switch.cluster, switch.manager, 120)
    assert switch.pods().keys() == {"a-aggregation-0", "a-train-0", "a-train-1"}


@pytest.mark.parametrize("kind", [SEARCH])
def test_a_worker_of_a_service_is_not_replaced_with_an_outdated_twin(switch: Switch) -> None:
    first, _ = switch.upstream.spec["trackingWorkers"]
    switch.cluster.patch((SEDNA, SEARCH), "a", {"spec": {"trackingWorkers": [first, first]}})
    switch.settle()
    assert switch.before.keys() - switch.pods().keys() == {"a-trackingworker-xxxxx"}


@pytest.mark.parametrize("kind", [FEDERATED])
def test_a_duplicate_from_an_earlier_spec_does_not_displace_a_finished_trainer(switch: Switch) -> None:
    switch.edit("64")
    switch.upstream.pod("train", make.spec_of(FEDERATED, workers=2, value="64")["trainingWorkers"][0])
    switch.edit("32")
    switch.cluster.set_phase("a-train-wwwww", "Succeeded")
    switch.settle()
    assert switch.pods() == switch.before


@pytest.mark.parametrize("kind", [FEDERATED, "ReidJob"])
def test_workers_that_succeed_during_the_switch_complete_the_job(switch: Switch) -> None:
    for name in switch.before:
        switch.cluster.set_phase(name, "Succeeded")
    switch.settle()
    assert (switch.status()["phase"], switch.pods()) == ("Succeeded", switch.before)


@pytest.mark.parametrize("kind", ["ReidJob"])
def test_restarts_under_sedna_do_not_fail_the_job(switch: Switch) -> None:
    status = {"containerStatuses": [{"name": "worker", "restartCount": 50}]}
    switch.cluster.patch(world.POD, "a-reid-zzzzz", {"status": status}, subresource="status")
    switch.settle()
    assert (switch.status()["phase"], switch.pods()) == ("Running", switch.before)


@pytest.mark.parametrize("kind", [FEDERATED])
def test_a_worker_that_reaches_the_cache_during_a_reconcile_is_not_pruned(switch: Switch) -> None:
    switch.cluster.delete(world.MODEL, "model")  # so that no other worker is created
    switch.cluster.delete(world.POD, "a-aggregation-zzzzz", grace=0)
    switch.manager.pull_all()
    switch.manager.begin()
    late = switch.upstream.pod("aggregation", switch.upstream.spec["aggregationWorker"])
    switch.manager.pull(world.POD)
    switch.settle()
    assert late in switch.pods()


@pytest.mark.parametrize("kind", [FEDERATED])
def test_a_rejected_adoption_is_reported_and_costs_no_worker(switch: Switch) -> None:
    switch.manager.fault = lambda verb, kind, key: ForbiddenError("no") if (verb, kind[1]) == ("patch", "Pod") else None
    world.pass_time(switch.cluster, switch.manager, 5)
    assert (switch.status()["reason"], switch.pods()) == ("WorkerRejected", switch.before)


@pytest.mark.parametrize(
    ("wanted", "live", "same"),
    [
        ({"resources": {"limits": {"cpu": "0.5"}}}, {"resources": {"limits": {"cpu": "500m"}}}, True),
        ({"resources": {"limits": {"cpu": "0.5"}}}, {"resources": {"limits": {"cpu": "200m"}}}, False),
        ({"env": [{"name": "a", "value": ""}]}, {"env": [{"name": "b"}, {"name": "a"}]}, True),
        ({"env": [{"name": "a", "value": "1"}]}, {}, False),
        ({"env": [{"name": "a", "value": ""}]}, {"env": [{"name": "a", "value": "1"}]}, False),
        ({"securityContext": {"privileged": False}}, {}, True),
        ({"securityContext": {"privileged": False}}, {"securityContext": {"privileged": True}}, False),
        ({"securityContext": {"runAsUser": 0}}, {"securityContext": {"runAsUser": 1000}}, False),
        ({"resources": {}}, {"resources": {"limits": {"cpu": "1"}}}, True),
        ({"args": ["a", "b"]}, {"args": ["b", "a"]}, False),
        ({}, {"args": ["a"]}, False),
        ({}, {"imagePullPolicy": "IfNotPresent"}, True),
    ],
)
def test_fields_that_the_cluster_adds_or_normalizes_are_not_drift(wanted: Any, live: Any, same: bool) -> None:
    worker = Worker("train", {"spec": {"containers": [{"name": "c", **wanted}]}}, {}, [])
    assert (drift(worker, {"containers": [{"name": "c", **live}]}, ResolvedReferences({}, {}, {})) == 0) is same


def test_the_host_network_that_sedna_imposes_is_not_drift() -> None:
    worker = Worker("train", {"spec": {"hostNetwork": False, "dnsPolicy": "ClusterFirst"}}, {}, [])
    live = {"hostNetwork": True, "dnsPolicy": "ClusterFirstWithHostNet", "containers": [{"name": "c"}]}
    assert drift(worker, live, ResolvedReferences({}, {}, {})) == 0


INCREMENTAL, LIFELONG = "IncrementalLearningJob", "LifelongLearningJob"
STEPS = ["Waiting", "Ready", "Starting", "Running", "Completed"]
ROUND = [f"{stage}/{type}" for stage in ("Train", "Eval") for type in STEPS]
ROUND += ["Deploy/Waiting", "Deploy/Ready", "Deploy/Completed"]


def history(number: int, states: list[str], kind: str = INCREMENTAL) -> list[dict[str, str]]:
    """The conditions of one round. Only those that a local controller has reported have data."""
    old = {"format": "pb", "url": "/models/deployed.pb", "metrics": {"precision": [0.5]}}
    new = {"format": "pb", "url": f"/output/train/{number}/model.pb", "metrics": {"precision": [0.9]}}
    training = {"dataURL": f"/output/data/train/{number}/data.txt", "outputDir": f"/output/train/{number}"}
    base = {"format": "pb", "url": f"/output/train/{number - 1}/model.pb" if number > 1 else "/models/initial.pb"}
    bases, compared = ([base], [new, old]) if kind == INCREMENTAL else ([], [new])
    reports = {
        "Train/Ready": {"input": {"models": bases, **training}},
        "Train/Completed": {"output": {"models": [new]}},
        "Eval/Ready": {"input": {"models": compared, "dataURL": f"/output/data/eval/{number}/data.txt"}},
        "Eval/Completed": {"output": {"models": compared}},
        "Deploy/Ready": {"input": {"models": compared}},
    }
    common = {"status": "True", "lastTransitionTime": f"2001-01-0{number}T00:00:00Z"}
    return [
        dict(zip(("stage", "type"), state.split("/"), strict=True), **common)
        | ({"data": json.dumps(reports.pop(state))} if state in reports else {})
        for state in states
    ]


def inherit(scene: Any, second_round: list[dict[str, str]], **spec: Any) -> Upstream:
    """A job with 40 samples and its inference worker, in the second round."""
    scene.references()
    scene.create(**spec)
    scene.samples(40)
    scene.cluster.patch(world.DATASET, "samples", {"status": {"numberOfSamples": 40}}, subresource="status")
    conditions = [*history(1, [*ROUND[:5], *ROUND[4:]], scene.kind[1]), *second_round]
    scene.cluster.patch(scene.kind, "a", {"status": {"conditions": conditions}}, subresource="status")
    upstream = Upstream(scene.cluster, scene.kind[1])
    upstream.pod("inference", upstream.spec["deploySpec"])
    upstream.pod("train", upstream.spec["trainSpec"], "Succeeded")
    upstream.pod("eval", upstream.spec["evalSpec"], "Succeeded")
    return upstream


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "state"),
    [*((INCREMENTAL, state) for state in ROUND), *((LIFELONG, ROUND[index]) for index in (0, 3, 11))],
)
def test_a_learning_job_resumes_from_every_state(learning_scene: NewScene, kind: str, state: str) -> None:
    scene = learning_scene(kind)
    upstream = inherit(scene, history(2, ROUND[: ROUND.index(state) + 1], kind))
    stage, type = state.lower().split("/")
    has_worker = stage != "deploy" and type in ("ready", "starting", "running")
    if has_worker:
        urls = {"MODEL_URL": "/output/train/2", "MODEL_URLS": "/output/train/2/model.pb;/models/deployed.pb"}
        upstream.pod(stage, upstream.spec[f"{stage}Spec"], DATA=f"/home/data/output/data/{stage}/2/data.txt", **urls)
    rounds = 1 if state == "Train/Waiting" else 2

    def is_idle() -> bool:
        assert sum("inference" in name and "download" not in name for name in scene.pods()) <= 1
        assert "Failed" not in scene.state()
        return bool(scene.rounds() == rounds)

    scene.until(is_idle)
    scene.pass_time(40)
    assert (scene.state(), scene.rounds()) == ("Train/Waiting", rounds)
    assert "a-train-0" not in scene.pods()
    assert not (has_worker and f"a-{stage}-0" in scene.pods())
    has_new_model = state not in ("Train/Waiting", "Deploy/Completed")
    assert ("a-inference-0" if has_new_model else "a-inference-zzzzz") in scene.pods()
    scene.samples(10)
    scene.until(lambda: "a-train-0" in scene.pods())
    environment = scene.environment("a-train-0")
    assert f"/train/{rounds + 1}/" in environment["TRAIN_DATASET_URL"]
    assert f"/train/{rounds}/" in environment["BASE_MODEL_URL" if kind == INCREMENTAL else "CLOUD_KB_INDEX"]


def leave_on_node(scene: Any, **annotations: str) -> None:
    """Send edge-0 the job and its references as Sedna's manager does. It has used up all samples."""
    job = copy.deepcopy(scene.cluster.find(scene.kind, "a"))
    job["metadata"]["annotations"] = {"sedna.io/rounds": "2", "sedna.io/number-of-samples": "40", **annotations}
    for age, obj in enumerate([*scene.cluster.all(world.DATASET), *scene.cluster.all(world.MODEL), job]):
        frame = encode("insert", Key.of(Object.from_dict(obj)), json.dumps(obj).encode())
        scene.nodes["edge-0"].handle(frame, scene.now - 10 + age)


@pytest.mark.parametrize("state", ["Eval/Waiting", "Deploy/Waiting", "Deploy/Ready"])
def test_a_node_that_has_the_job_from_sedna_evaluates_and_deploys_to_its_own_file_system(
    learning_scene: NewScene, monkeypatch: pytest.MonkeyPatch, state: str
) -> None:
    scene = learning_scene()
    inherit(scene, history(2, ROUND[: ROUND.index(state) + 1]))
    leave_on_node(scene)
    node = scene.nodes["edge-0"]
    reports: list[Report] = []
    queued = node.poll()  # while no manager runs
    poll = node.poll

    def record() -> list[Report]:
        found = poll()
        reports.extend(found)
        return found

    monkeypatch.setattr(node, "poll", record)
    scene.until(lambda: "basis" in str(scene.conditions()))
    for report in queued:
        scene.report("edge-0", report.key.name, **report.content)
    scene.until(lambda: scene.rounds() == 2 or "Failed" in scene.state(), 120)
    assert scene.rounds() == 2
    (deployment,) = (report.content for report in reports if report.content.get("phase") == "Deploy")
    assert [model["url"] for model in deployment["input"]["models"]] == [
        "/output/train/2/model.pb",
        "/rootfs/models/deployed.pb",
    ]


def test_the_folder_for_hot_updates_survives_the_switch(learning_scene: NewScene) -> None:
    scene, deploy = learning_scene(), make.spec_of(INCREMENTAL)["deploySpec"]
    deploy["model"]["hotUpdateEnabled"] = True
    inherit(scene, history(2, ["Train/Waiting"]), deploySpec=deploy)
    leave_on_node(scene, **{"sedna.io/model-hot-update-config": "/var/lib/sedna/model-hot-update/a/config.json"})
    scene.pass_time(5)
    assert scene.nodes["edge-0"].removed_files == {"/var/lib/sedna/model-hot-update/-/-"}


def test_a_hot_update_of_files_on_the_node_that_sedna_has_begun_replaces_the_worker(learning_scene: NewScene) -> None:
    scene, deploy = learning_scene(), make.spec_of(INCREMENTAL)["deploySpec"]
    deploy["model"]["hotUpdateEnabled"] = True
    inherit(scene, history(2, [*ROUND[:-1], "Deploy/Starting"]), deploySpec=deploy)
    scene.until(lambda: scene.rounds() == 2, 60)
    scene.until(lambda: [name for name in scene.pods() if "inference" in name] == ["a-inference-0"], 60)
    assert scene.nodes["edge-0"].hot_updates == []


def test_a_hot_update_reaches_the_adopted_worker_on_another_node(learning_scene: NewScene) -> None:
    scene, deploy = learning_scene(), make.spec_of(INCREMENTAL)["deploySpec"]
    deploy["model"]["hotUpdateEnabled"] = True
    deploy["template"]["spec"]["nodeName"] = "edge-1"
    scene.set_key("first")
    store = {"outputDir": "s3://store/output", "credentialName": "keys"}
    conditions = json.dumps(history(2, [*ROUND[:-1], "Deploy/Starting"])).replace("/output", store["outputDir"])
    inherit(scene, json.loads(conditions), deploySpec=deploy, **store)
    scene.cluster.patch(world.DATASET, "samples", {"spec": {"url": STORED_URL, "credentialName": "keys"}})
    scene.until(lambda: any(key.name == "a" for key in scene.nodes["edge-1"].objects))
    scene.report("edge-1", phase="deploy", status="completed")
    scene.until(lambda: scene.rounds() == 2, 30)
    assert [name for name in scene.pods() if "inference" in name] == ["a-inference-zzzzz"]


def test_a_lost_result_is_waited_for_and_then_the_round_is_repeated(learning_scene: NewScene) -> None:
    scene, conditions = learning_scene(), history(2, ROUND[:6])
    del conditions[4]["data"]
    inherit(scene, conditions)
    scene.until(lambda: scene.reason() == "NoResult")
    scene.until(lambda: "a-train-0" in scene.pods())
    assert scene.environment("a-train-0")["MODEL_URL"].endswith("/train/2")


def test_the_user_can_state_how_many_samples_were_used(learning_scene: NewScene) -> None:
    scene = learning_scene()
    inherit(scene, history(2, ["Train/Waiting"]))
    scene.cluster.patch(scene.kind, "a", {"metadata": {"annotations": {"sedna.io/number-of-samples": "20"}}})
    scene.until(lambda: scene.state() == "Train/Running", 60)


@pytest.mark.parametrize(
    ("kind", "forged", "states", "trains"),
    [
        (INCREMENTAL, "/output/data/train/2", ROUND[:2], 2),
        (INCREMENTAL, "/output/train/2", ROUND[:4], 2),
        (INCREMENTAL, "/output/data/eval/2", ROUND[:7], 2),
        (INCREMENTAL, "/output/train/2/model.pb", ROUND, 2),
        (LIFELONG, "/output/train/2/model.pb", [*ROUND, "Train/Waiting"], 3),
    ],
)
def test_an_inherited_location_that_does_not_follow_from_the_spec_is_not_used(
    learning_scene: NewScene, kind: str, forged: str, states: list[str], trains: int
) -> None:
    scene = learning_scene(kind)
    conditions = history(2, states, kind)
    conditions[0]["data"] = json.dumps({"input": {}})  # a node can report this state too
    inherit(scene, json.loads(json.dumps(conditions).replace(forged, "/other-tenant/2")))
    scene.pass_time(1)
    assert "other-tenant" not in str([condition.get("data") for condition in scene.conditions()])
    assert "BadReport" in [event.reason for event in scene.recorder.events]
    scene.samples(10)
    scene.until(lambda: "a-train-0" in scene.pods())
    assert "other-tenant" not in str(scene.pods())
    assert "/output/train/1/model.pb" in str(scene.environment("a-train-0"))
    assert f"/train/{trains}/" in scene.environment("a-train-0")["TRAIN_DATASET_URL"]


def test_a_trainer_keeps_running_if_its_locations_are_only_spelled_differently(learning_scene: NewScene) -> None:
    scene = learning_scene()
    upstream = inherit(scene, json.loads(json.dumps(history(2, ROUND[:4])).replace("/output/", "/output//")))
    trainer = upstream.pod("train", upstream.spec["trainSpec"])
    scene.pass_time(3)
    assert [name for name in scene.pods() if "train" in name] == [trainer]
