"""Jobs are deleted in each way that there is, and written by others, on both clusters, while a manager runs."""

import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from informers import Client, Object, ObjectKey, Resource, SharedInformerFactory, retry_on_conflict
from informers.errors import ConflictError
from pysedna.controller import Manager, add_finalizer, remove_finalizer
from pysedna.sedna.api import crds
from pysedna.sedna.jobs import add_job_controller
from pysedna.sedna.jobs.learning.lifecycle import WAITING_FOR_SAMPLES
from pysedna.testing.cluster.controllers import setup_nodes
from tests.sedna.jobs import make
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.support.cluster import Cluster
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

SEDNA = "sedna.io/v1alpha1"
FL, JI = (SEDNA, "FederatedLearningJob"), (SEDNA, "JointInferenceService")
DEPLOYMENT = ("apps/v1", "Deployment")
CHILDREN = (("v1", "Pod"), ("v1", "Service"), DEPLOYMENT)
NODES = ("cloud", "edge-0", "edge-1")
IL = "IncrementalLearningJob"
WAIT = 90.0  # the real garbage collector learns of a new kind within half a minute

pytestmark = pytest.mark.slow


@pytest.fixture
def key(namespace: str) -> Callable[[str], ObjectKey]:
    return lambda name: ObjectKey(namespace, name)


@pytest.fixture
def client(cluster: Cluster, namespace: str) -> Iterator[Client]:
    """With a manager of all kinds of jobs, and the nodes that they name."""
    cluster.install_crds(crds())
    manager = Manager(cluster.client, name="gm", namespaces=[namespace], http=None)
    for kind in JOB_KINDS.values():
        add_job_controller(manager, kind, options=None, sink=None)
    setup_nodes(manager, NODES)
    with RunningManager(manager):
        yield cluster.client


@pytest.fixture
def create(client: Client, namespace: str) -> Callable[..., Object]:
    def create(manifest: dict[str, Any], name: str | None = None) -> Object:
        metadata = {"name": name or manifest["metadata"]["name"], "namespace": namespace}
        return client.resource(manifest["apiVersion"], manifest["kind"]).create({**manifest, "metadata": metadata})

    return create


@pytest.fixture
def jobs(client: Client, create: Callable[..., Object]) -> Callable[..., list[Object]]:
    """jobs(name, ...) gives a job and a service of each name, all of whose workers run."""

    def made(*names: str) -> list[Object]:
        for name in ("model", "big", "little"):
            create(make.model(name))
        for number in range(2):
            create(make.dataset(f"data-{number}"))
        create(make.dataset("samples", format="txt"))
        objects = [create(make.federated_manifest(), f"job-{name}") for name in names]
        objects += [create(make.inference_manifest(), f"service-{name}") for name in names]
        for obj in objects:
            active = 3 if obj.kind == FL[1] else 2
            client.resource(SEDNA, obj.kind).wait_until(obj.key, lambda live, active=active: runs(live, active), WAIT)
        return objects

    return made


@pytest.fixture
def other_jobs(client: Client, create: Callable[..., Object]) -> Callable[..., list[Object]]:
    """other_jobs(name, ...) gives a job of each other kind and name, all of whose workers run."""
    active = {"ObjectSearchService": 4, "ObjectTrackingService": 3, "FeatureExtractionService": 1}

    def made(*names: str) -> list[Object]:
        # A LifelongLearningJob has no children before its first round.
        kinds = [kind for kind in JOB_KINDS if kind not in (FL[1], JI[1], "LifelongLearningJob")]
        bodies = [{"apiVersion": SEDNA, "kind": kind, "spec": make.spec_of(kind)} for kind in kinds]
        objects = [create(body, f"{body['kind'].lower()}-{name}") for body in bodies for name in names]
        for obj in objects:
            expected = active.get(obj.kind, 2)
            client.resource(SEDNA, obj.kind).wait_until(obj.key, lambda job, count=expected: runs(job, count), WAIT)
        return objects

    return made


def runs(job: Object | None, active: int) -> bool:
    status = job.to_dict().get("status", {}) if job is not None else {}
    if job is not None and job.kind == IL:  # it counts no workers, but says what it waits for
        return "conditions" in status and status["conditions"][-1].get("reason") == WAITING_FOR_SAMPLES
    return bool(status.get("active") == active)


def children(client: Client, namespace: str, owner: str) -> list[Object]:
    """What a job's name stands in front of, its own children and theirs."""
    found = [obj for kind in CHILDREN for obj in client.resource(kind).list(namespace=namespace).items]
    return [obj for obj in found if obj.name.startswith(owner)]


def test_deleting_a_job_deletes_or_orphans_its_children_as_requested(
    client: Client, namespace: str, jobs: Callable[..., list[Object]], other_jobs: Callable[..., list[Object]]
) -> None:
    names = ("background", "foreground", "orphan")
    made = [*jobs(*names), *other_jobs(*names)]
    factory = SharedInformerFactory(client, namespace=namespace)
    gone: dict[str, int] = {}
    with factory:
        for kind in (*CHILDREN, *(kind.resource for kind in JOB_KINDS.values())):
            factory.informer(kind).add_event_handler(
                on_delete=lambda obj, unknown: gone.__setitem__(obj.uid, int(obj.resource_version))
            )
        factory.wait_for_sync(WAIT)
        owned = {owner.uid: children(client, namespace, owner.name) for owner in made}
        assert all(len(owned[owner.uid]) >= (1 if owner.kind == IL else 3) for owner in made)
        for owner in made:
            propagation: Any = owner.name.partition("-")[2].capitalize()
            client.resource(SEDNA, owner.kind).delete(owner.key, propagation=propagation)
        for owner in made:
            client.resource(SEDNA, owner.kind).wait_until(owner.key, lambda live: live is None, WAIT)
            for child in owned[owner.uid]:
                if not owner.name.endswith("orphan"):
                    client.resource(child.api_version, child.kind).wait_until(
                        child.key, lambda live, uid=child.uid: live is None or live.uid != uid, WAIT
                    )
        waited = [each for owner in made if owner.name.endswith("foreground") for each in (owner, *owned[owner.uid])]
        eventually(lambda: all(each.uid in gone for each in waited), "the informers have seen the deletions")
    for owner in made:
        left = children(client, namespace, owner.name)
        if owner.name.endswith("orphan"):
            assert {child.uid for child in left} == {child.uid for child in owned[owner.uid]}
            assert [child.name for child in left if any(ref.uid == owner.uid for ref in child.owner_references)] == []
        else:
            assert left == [], "nothing came back"
        if owner.name.endswith("foreground"):
            own = [
                child
                for child in owned[owner.uid]
                if child.controller is not None and child.controller.uid == owner.uid
            ]
            assert own
            assert all(gone[child.uid] < gone[owner.uid] for child in own), "the owner goes last"


def hold(resource: Resource, key: ObjectKey, finalizer: str) -> None:
    retry_on_conflict(lambda: add_finalizer(resource, resource.get(key), finalizer), attempts=12)


def let_go(resource: Resource, key: ObjectKey, finalizer: str) -> None:
    retry_on_conflict(lambda: remove_finalizer(resource, resource.get(key), finalizer), attempts=12)


class Reporter:
    """Reports rounds of training into a job's status, and puts finalizers on it and away, as fast as it can."""

    def __init__(self, client: Client, job: ObjectKey, number: int) -> None:
        self._jobs = client.resource(FL)
        self._job, self._number = job, number
        self.error: BaseException | None = None
        self.thread = threading.Thread(target=self._run, name=f"reporter {number}")
        self.thread.start()

    def _run(self) -> None:
        try:
            for step in range(8):
                self._report(f"round {step} of {self._number}")
                hold(self._jobs, self._job, f"example.com/reporter-{self._number}")
                if step % 2:
                    let_go(self._jobs, self._job, f"example.com/reporter-{self._number}")
        except BaseException as error:  # noqa: BLE001 - whatever it was, the test looks at it
            self.error = error

    def _report(self, message: str) -> None:
        """As a local controller: the whole status, on top of the version that was read."""
        while True:
            live = self._jobs.get(self._job).to_dict()
            told = {"type": "Training", "status": "True", "reason": "DoTraining", "message": message}
            live.setdefault("status", {}).setdefault("conditions", []).append(told)
            try:
                self._jobs.replace(live, subresource="status")
                return
            except ConflictError:
                continue


def test_no_update_of_other_writers_is_lost_and_the_final_status_is_right(
    client: Client, namespace: str, jobs: Callable[..., list[Object]], key: Callable[[str], ObjectKey]
) -> None:
    (job, _service) = jobs("busy")
    reporters = [Reporter(client, job.key, number) for number in range(3)]
    pods = client.resource("v1", "Pod")
    lost = 0
    while any(reporter.thread.is_alive() for reporter in reporters) or lost < 3:
        live = {pod.name: pod for pod in pods.list(namespace=namespace).items}.get("job-busy-train-0")
        if live is not None and live.deletion_timestamp is None:
            pods.delete(live.key, uid=live.uid)
            lost += 1
            pods.wait_until(live.key, lambda one, uid=live.uid: one is not None and one.uid != uid, WAIT)
    for reporter in reporters:
        reporter.thread.join()
        assert reporter.error is None
    resource = client.resource(FL)
    after = resource.wait_until(job.key, lambda one: runs(one, 3), WAIT)
    assert after is not None
    told = [
        condition["message"] for condition in after["status"]["conditions"] if condition.get("reason") == "DoTraining"
    ]
    assert sorted(told) == sorted(f"round {step} of {number}" for number in range(3) for step in range(8))
    assert after.finalizers == ()
    assert after.generation == job.generation


def test_finalizers_and_status_hold_against_a_controller_that_writes_all_the_time(
    client: Client, namespace: str, jobs: Callable[..., list[Object]], key: Callable[[str], ObjectKey]
) -> None:
    jobs("rolled")
    deployments = client.resource(DEPLOYMENT)
    name = key("service-rolled-deployment-cloud")

    def scale() -> None:
        for replicas in (3, 1, 4, 2) * 5:
            deployments.patch(name, {"spec": {"replicas": replicas}})

    thread = threading.Thread(target=scale, name="scaler")
    thread.start()
    try:
        while thread.is_alive():
            hold(deployments, name, "example.com/hold")
            let_go(deployments, name, "example.com/hold")
    finally:
        thread.join()
    hold(deployments, name, "example.com/hold")
    services = client.resource(JI)
    services.wait_until(key("service-rolled"), lambda one: runs(one, 2), WAIT)
    assert deployments.get(name)["spec"]["replicas"] == 2, "replicas belong to the user"
    deployments.delete(name, propagation="Background")
    held = deployments.get(name)
    assert held.finalizers == ("example.com/hold",)
    assert held.deletion_timestamp is not None
    let_go(deployments, name, "example.com/hold")
    deployments.wait_until(name, lambda one: one is not None and one.uid != held.uid, WAIT)


def slow_to_stop(manifest: dict[str, Any]) -> dict[str, Any]:
    """The job with workers that take a second to stop (the simulated nodes read that)."""
    spec = manifest["spec"]
    workers = [*spec.get("trainingWorkers", ()), *(spec[name] for name in spec if name.endswith("Worker"))]
    for worker in workers:
        worker["template"]["metadata"] = {"annotations": {"simulate.pysedna.io/stop-seconds": "1"}}
    return manifest


def text(obj: Object | None) -> str:
    return str(obj.to_dict()) if obj is not None else ""


def together(pods: Resource, namespace: str, since: str, worker: Callable[[Object], Any]) -> list[set[str]]:
    """The names of pods that could run at once and are the same worker, in all that happened `since`."""
    alive: dict[str, Object] = {}
    found = []
    with pods.watch(namespace=namespace, resource_version=since, timeout_seconds=2, allow_bookmarks=False) as events:
        for event in events:
            pod = event.object
            alive.pop(pod.uid, None)
            if event.type != "DELETED" and pod.get("status", {}).get("phase") not in ("Succeeded", "Failed"):
                alive[pod.uid] = pod
            same = [other for other in alive.values() if worker(other) and worker(other) == worker(pod)]
            if len(same) > 1:
                found.append({other.name for other in same})
    return found


def test_two_edge_workers_of_a_service_never_run_at_once_whatever_is_edited_deleted_or_rolled_back(
    client: Client, namespace: str, create: Callable[..., Object], key: Callable[[str], ObjectKey]
) -> None:
    services, deployments, pods = client.resource(JI), client.resource(DEPLOYMENT), client.resource("v1", "Pod")
    since = pods.list(namespace=namespace).resource_version
    name, edge = key("helmets"), key("helmets-deployment-edge")

    def settled(threshold: str) -> Object:
        """The one edge worker runs with this parameter, and the service says that all is well."""

        def is_there(live: Object | None) -> bool:
            status = live.get("status", {}) if live is not None else {}
            return (status.get("updatedReplicas"), status.get("availableReplicas")) == (1, 1) and threshold in text(
                live
            )

        found = deployments.wait_until(edge, is_there, WAIT)
        assert found is not None
        services.wait_until(name, lambda live: runs(live, 2), WAIT)
        return found

    def edit(threshold: str) -> None:
        mining = {"name": "IBT", "parameters": [{"key": "threshold_img", "value": threshold}]}
        services.patch(name, {"spec": {"edgeWorker": {"hardExampleMining": mining}}})

    for model in ("big", "little"):
        create(make.model(model))
    create(slow_to_stop(make.inference_manifest()))
    first = settled("0.9")
    edit("0.5")
    deployments.wait_until(edge, lambda live: "0.5" in text(live), WAIT)
    edit("0.9")  # back, while the first pod is still stopping
    settled("0.9")
    edit("0.5")
    settled("0.5")
    deployments.patch(edge, {"spec": {"template": first["spec"]["template"]}})  # kubectl rollout undo
    deployments.wait_until(edge, lambda live: "0.5" in text(live), WAIT)
    old = settled("0.5")
    deployments.delete(edge)
    deployments.wait_until(edge, lambda live: live is not None and live.uid != old.uid, WAIT)
    settled("0.5")
    services.delete(name)  # kubectl replace --force
    create(slow_to_stop(make.inference_manifest()))
    settled("0.9")
    edge_worker = "jointinferenceservice.sedna.io/worker-type"
    assert together(pods, namespace, since, lambda pod: pod.labels.get(edge_worker) == "edge") == []
