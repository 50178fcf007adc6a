"""Two elected managers while the API server is restarted, killed and frozen: one acts, never two, and all converges."""

import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from informers import Client, Object, ObjectKey
from informers.errors import InformersError
from leaderelection import Config
from pysedna.controller import LeaderElection, LeadershipLost, Manager
from pysedna.sedna.api import crds
from pysedna.sedna.demo import objects
from pysedna.sedna.jobs import federated_learning
from pysedna.testing import ControlPlane
from pysedna.testing.cluster.controllers import setup_nodes
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

pytestmark = [pytest.mark.kube, pytest.mark.slow]

NAMESPACE = "outages"
NODES = ("cloud-1", "edge-1", "edge-2")
CONFIG = Config(lease_duration=8, renew_deadline=5, retry_period=0.5)
WAIT = 60.0
JOB = ("sedna.io/v1alpha1", "FederatedLearningJob")
POD = ("v1", "Pod")


class Replica:
    """A manager that is started anew when it ends, as a Deployment would; its clients, its ends, when it led."""

    def __init__(self, name: str, kubeconfig: str) -> None:
        self.name = name
        self.ends: list[BaseException | None] = []
        self.manager: Manager | None = None
        self._kubeconfig = kubeconfig
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name=f"replica {name}")
        self._thread.start()

    def _run(self) -> None:
        while not self._stop.is_set():
            with Client.from_kubeconfig(self._kubeconfig) as client:
                election = LeaderElection(ObjectKey(NAMESPACE, "lock"), CONFIG, self.name)
                manager = Manager(client, name=self.name, namespaces=[NAMESPACE], leader_election=election, http=None)
                federated_learning.setup(manager)
                self.manager = manager
                error: BaseException | None = None
                try:
                    manager.run(self._stop)
                except LeadershipLost as lost:
                    error = lost
                self.ends.append(error)

    def leads(self) -> bool:
        return self.manager is not None and self.manager.is_leader()

    def stop(self) -> None:
        self._stop.set()
        self._thread.join(WAIT)
        assert not self._thread.is_alive()


class Pair:
    """Two replicas, and somebody who never looks away."""

    def __init__(self, kubeconfig: str) -> None:
        self.replicas = [Replica(name, kubeconfig) for name in "ab"]
        self.both: list[float] = []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._look, name="onlooker")
        self._thread.start()

    def _look(self) -> None:
        while not self._stop.wait(0.005):
            if len(self.leaders()) > 1:
                self.both.append(time.monotonic())

    def leaders(self) -> list[Replica]:
        return [replica for replica in self.replicas if replica.leads()]

    def stop(self) -> None:
        for replica in self.replicas:
            replica.stop()
        self._stop.set()
        self._thread.join(WAIT)


@pytest.fixture
def plane(own_control_plane: ControlPlane) -> ControlPlane:
    own_control_plane.install_crds(crds())
    own_control_plane.client.resource("v1", "Namespace").create({"metadata": {"name": NAMESPACE}})
    return own_control_plane


@pytest.fixture
def nodes(plane: ControlPlane) -> Iterator[None]:
    with Client.from_kubeconfig(plane.kubeconfig) as client:
        manager = Manager(client, name="nodes", namespaces=[NAMESPACE], http=None)
        setup_nodes(manager, NODES)
        with RunningManager(manager):
            yield


@pytest.fixture
def pair(plane: ControlPlane) -> Iterator[Pair]:
    pair = Pair(plane.kubeconfig)
    yield pair
    pair.stop()


until = partial(eventually, timeout=WAIT, retry_on=(InformersError,))


class Job:
    """One federated job and its three workers."""

    def __init__(self, client: Client) -> None:
        self.client = client
        for manifest in (*objects.models(NAMESPACE), *objects.datasets(NAMESPACE, NODES)):
            client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)
        body = objects.federated_learning_job(NAMESPACE, NODES, batch_size="32")
        client.resource(JOB).create(body)

    def workers(self) -> dict[str, Object]:
        return {pod.name: pod for pod in self.client.resource(POD).list(namespace=NAMESPACE).items}

    def whole(self) -> dict[str, Object]:
        """Its workers, once all of them run and the status says so."""

        def look() -> dict[str, Object] | None:
            status = self.client.resource(JOB).get(ObjectKey(NAMESPACE, objects.JOB)).get("status") or {}
            pods = self.workers()
            running = [
                pod for pod in pods.values() if pod["status"]["phase"] == "Running" and not pod.deletion_timestamp
            ]
            return pods if len(running) == len(pods) == status.get("active") == 3 else None

        found: dict[str, Object] = until(look, "all workers of the job run")
        return found

    def lose(self, index: int) -> Object:
        pod = self.workers()[f"{objects.JOB}-train-{index}"]
        self.client.resource(POD).delete(pod.key, uid=pod.uid)
        return pod

    def has_back(self, lost: Object) -> None:
        until(lambda: self.whole()[lost.name].uid != lost.uid, f"{lost.name} comes back")


@pytest.fixture
def lonely(plane: ControlPlane, tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A process that leads on a Lease of its own. It logs to a file, because a full pipe would block it."""
    words = ["manager", "--kubeconfig", plane.kubeconfig, "--namespace", "default", "--http", ""]
    words += ["--lease-name", "lonely", "--lease-duration", "8", "--renew-deadline", "5", "--retry-period", "0.5"]
    with (
        (tmp_path / "lonely.log").open("w") as log,
        subprocess.Popen([sys.executable, "-m", "pysedna", *words], stdout=subprocess.DEVNULL, stderr=log) as process,
    ):
        yield process
        process.kill()


def has_renewed(lease: Object) -> bool:
    """Whether the holder knows that it leads. The response to its first write may never have reached it."""
    return bool(lease["spec"].get("renewTime") != lease["spec"].get("acquireTime"))


@pytest.mark.usefixtures("nodes")
def test_through_every_outage_one_leads_at_most_and_the_job_becomes_whole_again(
    plane: ControlPlane, pair: Pair, lonely: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    job = Job(plane.client)
    before = job.whole()

    plane.restart_api_server()
    after = job.whole()
    assert {pod.uid for pod in after.values()} == {pod.uid for pod in before.values()}, "a restart replaces nobody"
    job.has_back(job.lose(0))

    lost = job.lose(1)
    plane.kill_api_server()
    time.sleep(1)
    plane.restart_api_server()
    job.has_back(lost)

    leases = plane.client.resource("coordination.k8s.io/v1", "Lease")
    until(lambda: lonely.poll() or has_renewed(leases.get("default/lonely")), "the process leads, or has lost already")
    (leader,) = until(pair.leaders, "one leads")
    ended = len(leader.ends)
    lost = job.lose(0)
    plane.freeze()
    frozen = time.monotonic()
    until(lambda: not leader.leads(), "leadership is lost")
    until(lambda: len(leader.ends) > ended, "the manager ends")
    assert isinstance(leader.ends[ended], LeadershipLost)
    assert lonely.wait(WAIT) == 1
    assert "lost the lease" in (tmp_path / "lonely.log").read_text()
    time.sleep(max(0.0, frozen + CONFIG.lease_duration + 1 - time.monotonic()))
    assert pair.leaders() == [], "nobody can lead without a server"
    plane.thaw()
    until(pair.leaders, "one leads again")
    job.has_back(lost)
    assert pair.both == []
