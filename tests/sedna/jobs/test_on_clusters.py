"""Two managers without any election, both acting at once, over real HTTP, real threads and real caches."""

import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest

from informers import Client, Object, ObjectKey
from informers.errors import InformersError
from pysedna.controller import Manager
from pysedna.sedna.api import crds
from pysedna.sedna.jobs import feature_extraction, federated_learning, joint_inference, reid
from pysedna.sedna.jobs.rollouts.site import MIN_READY
from pysedna.testing.cluster.controllers import setup_nodes
from tests.sedna.jobs import make
from tests.sedna.jobs.recording_sink import RecordingSink
from tests.support.cluster import Cluster
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

FL, JI = ("sedna.io/v1alpha1", "FederatedLearningJob"), ("sedna.io/v1alpha1", "JointInferenceService")
POD, DEPLOYMENT = ("v1", "Pod"), ("apps/v1", "Deployment")
WORKERS = ["defects-aggregation-0", "defects-train-0", "defects-train-1"]
NODES = ("cloud", "edge-0", "edge-1")
PATIENCE = 60.0


class Watcher:
    """Sees every pod event, and what was there at once: two workers with one index, if it ever comes to that."""

    def __init__(self, client: Client, namespace: str) -> None:
        listing = client.resource(POD).list(namespace=namespace)
        self._stream = client.resource(POD).watch(namespace=namespace, resource_version=listing.resource_version)
        self.created: list[str] = []
        self.doubled: list[str] = []
        self._alive: dict[str, tuple[str, ...]] = {}
        self._thread = threading.Thread(target=self._run, name="watcher")
        self._thread.start()

    def _run(self) -> None:
        try:
            for event in self._stream:
                self._see(event.type, event.object)
        except InformersError:
            return

    def _see(self, type: str, pod: Object) -> None:
        prefix = "federatedlearningjob.sedna.io/"
        if type == "DELETED":
            self._alive.pop(pod.uid, None)
        elif type == "ADDED" and prefix + "uid" in pod.labels:
            worker = tuple(pod.labels[prefix + name] for name in ("uid", "worker-type", "worker-index"))
            if worker in self._alive.values():
                self.doubled.append(pod.name)
            self._alive[pod.uid] = worker
            self.created.append(pod.name)

    def stop(self) -> None:
        self._stream.close()
        self._thread.join(PATIENCE)


@contextmanager
def running(*managers: Manager) -> Iterator[None]:
    with ExitStack() as stack:
        for manager in managers:
            stack.enter_context(RunningManager(manager))
        yield


@pytest.fixture
def nodes(cluster: Cluster, namespace: str) -> Iterator[None]:
    """Simulated nodes under the names that the jobs pin their workers to."""
    manager = Manager(cluster.client, name="nodes", namespaces=[namespace], http=None)
    setup_nodes(manager, NODES)
    with running(manager):
        yield


def global_manager(client: Client, namespace: str, name: str, sink: RecordingSink) -> Manager:
    manager = Manager(client, name=name, namespaces=[namespace], http=None)
    federated_learning.setup(manager, sink=sink)
    joint_inference.setup(manager, sink=sink)
    return manager


class Story:
    def __init__(self, client: Client, namespace: str) -> None:
        self.client, self.namespace = client, namespace

    def key(self, name: str) -> ObjectKey:
        return ObjectKey(self.namespace, name)

    def create(self, manifest: dict[str, Any]) -> None:
        manifest["metadata"] = {"name": manifest["metadata"]["name"], "namespace": self.namespace}
        self.client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)

    def pods(self, prefix: str) -> dict[str, Object]:
        found = self.client.resource(POD).list(namespace=self.namespace).items
        return {pod.name: pod for pod in found if pod.name.startswith(prefix)}

    def running(self, prefix: str) -> dict[str, Object]:
        return {
            name: pod
            for name, pod in self.pods(prefix).items()
            if (pod.get("status") or {}).get("phase") == "Running" and pod.deletion_timestamp is None
        }

    def status(self, kind: tuple[str, str], name: str) -> dict[str, Any]:
        return dict(self.client.resource(kind).get(self.key(name)).to_dict().get("status") or {})

    def whole(self, kind: tuple[str, str], name: str, active: int) -> bool:
        obj = self.client.resource(kind).get(self.key(name)).to_dict()
        status = obj.get("status") or {}
        return status.get("active") == active and status.get("observedGeneration") == obj["metadata"]["generation"]

    def value(self, pod: Object, name: str) -> str | None:
        variables = pod.to_dict()["spec"]["containers"][0].get("env", [])  # a download pod has none
        return next((variable.get("value") for variable in variables if variable["name"] == name), None)


@pytest.mark.slow
@pytest.mark.usefixtures("nodes")
def test_two_managers_without_election_never_make_two_workers_with_one_index_and_leave_no_surplus(
    cluster: Cluster, namespace: str
) -> None:
    cluster.install_crds(crds())
    client, sink = cluster.client, RecordingSink()
    story = Story(client, namespace)
    for manifest in (make.model("model"), make.model("big"), make.model("little")):
        story.create(manifest)
    story.create(make.dataset("data-0"))
    watcher = Watcher(client, namespace)
    with running(*(global_manager(client, namespace, f"gm-{number}", sink) for number in range(2))):
        story.create(make.federated_manifest())
        story.create(make.inference_manifest())
        eventually(lambda: story.whole(JI, "helmets", 2), "both workers of the service run")
        pending = eventually(lambda: story.status(FL, "defects").get("conditions"), "the job says what is missing")
        assert any(condition.get("reason") == "DatasetNotFound" for condition in pending)
        story.create(make.dataset("data-1"))
        eventually(lambda: story.whole(FL, "defects", 3) and len(story.running("defects")) == 3, "all workers run")
        tell_deletions(client, story)
        edit_both(client, story)
        watcher.stop()
        assert watcher.doubled == []
        assert {owner.name for owner in sink.claims} == {"defects", "helmets"}
        assert sorted(story.pods("defects")) == WORKERS
        for kind, name in ((FL, "defects"), (JI, "helmets")):
            client.resource(kind).delete(story.key(name), propagation="Foreground")
        eventually(lambda: not story.pods("defects") and not story.pods("helmets"), "all children are collected")
        eventually(lambda: not sink.claims, "the edge is told")


def tell_deletions(client: Client, story: Story) -> None:
    """Workers are deleted by hand, one of them again and again, gently and by force."""
    for number in range(3):
        old = eventually(lambda: story.running("defects-train-1").get("defects-train-1"), "the worker runs")
        client.resource(POD).delete(old.key, grace_period=0 if number == 1 else None)
        eventually(lambda old=old: _other(story, old), "exactly one comes back")
    client.resource(DEPLOYMENT).delete(story.key("helmets-deployment-edge"), propagation="Foreground")
    eventually(
        lambda: story.whole(JI, "helmets", 2) and len(story.running("helmets")) == 2, "the edge worker comes back"
    )


def _other(story: Story, old: Object) -> bool:
    new = story.running("defects-train-1").get("defects-train-1")
    return new is not None and new.uid != old.uid


def edit_both(client: Client, story: Story) -> None:
    """Two edits in a row of the job and one of the service, seen by two managers at different times."""
    for size in ("16", "8"):
        spec = make.federated_manifest()["spec"]
        for worker in spec["trainingWorkers"]:
            worker["template"]["spec"]["containers"][0]["env"][0]["value"] = size
        client.resource(FL).patch(story.key("defects"), {"spec": spec})
    parameters = [{"key": "threshold_img", "value": "0.1"}]
    mining = {"hardExampleMining": {"name": "IBT", "parameters": parameters}}
    client.resource(JI).patch(story.key("helmets"), {"spec": {"edgeWorker": mining}})

    def rolled() -> bool:
        trainers = story.running("defects-train")
        edge = story.running("helmets-deployment-edge")
        return (
            sorted(story.pods("defects")) == WORKERS
            and [story.value(pod, "batch_size") for pod in trainers.values()] == ["8", "8"]
            and ["0.1" in str(story.value(pod, "HEM_PARAMETERS")) for pod in edge.values()] == [True]
            and story.whole(FL, "defects", 3)
            and story.whole(JI, "helmets", 2)
        )

    eventually(rolled, "all workers have the new spec, and there is no surplus")


@pytest.mark.slow
def test_a_template_may_have_duplicates_and_unknown_fields(cluster: Cluster, namespace: str) -> None:
    cluster.install_crds(crds())
    story, path = Story(cluster.client, namespace), [{"name": "P", "value": value} for value in ("/a", "$(P):/b")]

    def spec(image: str) -> dict[str, Any]:
        worker = make.container(image=image, env=path, ports=[{"containerPort": 80}] * 2, fieldOfTomorrow=1)
        return {"template": make.template(containers=[worker], initContainers=[make.container("init", env=path)])}

    def workers(image: str) -> list[Any]:
        pods = [pod.to_dict() for pod in story.pods("odd-reid").values()]
        listed = cluster.client.resource(DEPLOYMENT).list(namespace=namespace).items
        pods += [deployment.to_dict()["spec"]["template"] for deployment in listed]
        return [worker for pod in pods for worker in pod["spec"]["containers"] if worker["image"] == image]

    kinds = {"ReidJob": {}, "FeatureExtractionService": {"model": {"name": "model"}, "replicas": 1}}
    story.create(make.model("model"))
    for kind, more in kinds.items():
        story.create({"apiVersion": FL[0], "kind": kind, "metadata": {"name": "odd"}, "spec": spec("first") | more})
    manager = Manager(cluster.client, name="gm", namespaces=[namespace], http=None)
    reid.setup(manager)
    feature_extraction.setup(manager)
    with running(manager):
        eventually(lambda: len(workers("first")) == 2, "the pod and the Deployment are created")
        for kind in kinds:
            cluster.client.resource(FL[0], kind).patch(story.key("odd"), {"spec": spec("second")})
        eventually(lambda: len(workers("second")) == 2, "both get the new template")
    assert [worker["env"][:2] for worker in workers("second")] == [path, path]


@pytest.mark.slow
@pytest.mark.usefixtures("nodes")
def test_a_new_model_is_rolled_out_even_if_the_node_has_no_room_for_two(cluster: Cluster, namespace: str) -> None:
    cluster.install_crds(crds())
    story, cloud = Story(cluster.client, namespace), "helmets-deployment-cloud"
    services, key = cluster.client.resource(JI), story.key("helmets")

    def message() -> str:
        return str((services.get(key).get("status") or {}).get("message"))

    for manifest in (make.model("little"), make.model("big"), make.inference_manifest()):
        story.create(manifest)
    # The site will be down, and then waits for its place until the worker has stayed ready for this long.
    services.patch(key, {"metadata": {"annotations": {MIN_READY: "1"}}})
    with running(global_manager(cluster.client, namespace, "manager", RecordingSink())):
        eventually(lambda: (services.get(key).get("status") or {}).get("active") == 2, timeout=PATIENCE)
        (old,) = story.running(cloud)
        slow = {"annotations": {"simulate.pysedna.io/start-seconds": "3600"}}
        services.patch(key, {"spec": {"cloudWorker": {"template": {"metadata": slow}}}})
        eventually(lambda: "old replicas" in message(), timeout=PATIENCE)
        (new,) = story.pods(cloud).keys() - {old}
        rejected = {"status": {"phase": "Failed", "reason": "OutOfmemory"}}  # as a kubelet would
        cluster.client.resource(POD).patch(story.key(new), rejected, subresource="status")
        (download,) = eventually(lambda: story.pods(f"{cloud}-download"), timeout=PATIENCE)
        done = {"status": {"phase": "Succeeded"}}  # the download pod has the template's annotation too
        cluster.client.resource(POD).patch(story.key(download), done, subresource="status")
        eventually(lambda: old not in story.pods(cloud), timeout=PATIENCE)

        services.patch(key, {"spec": {"cloudWorker": {"template": {"metadata": None}}}})
        cluster.client.resource(JI[0], "Model").patch(story.key("big"), {"spec": {"url": "/models/v2.pb"}})
        eventually(
            lambda: any("v2.pb" in str(pod.to_dict()) for pod in story.running(cloud).values()), timeout=PATIENCE
        )
        eventually(lambda: services.get(key)["status"]["active"] == 2, timeout=PATIENCE)
