"""The sample controller as processes: its demo, its signals and its failover. Its unit tests are in its folder."""

import os
import re
import subprocess
import sys
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from informers import Client, Object
from pysedna.testing import ControlPlane
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT, eventually

EXAMPLE = Path(__file__).parents[2] / "examples/sample_controller"
BLOG = "default/blog"
LEASE = "default/website-controller"


@dataclass
class Replica:
    process: subprocess.Popen[bytes]
    log: Path

    def find(self, pattern: str) -> str:
        """Wait until the output matches, and return the first group."""
        eventually(lambda: re.search(pattern, self.log.read_text()))
        return str(re.findall(pattern, self.log.read_text())[0])

    def metrics(self) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(self.find(r"(http://127\.0\.0\.1:\d+/metrics)"), timeout=TIMEOUT) as response:
            return str(response.read().decode())

    def reports_leading(self, value: int) -> bool:
        return f'leader_election_master_status{{name="website-controller"}} {value}.0' in self.metrics()


type Start = Callable[[str, str], Replica]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Starts a script of the example with a kubeconfig, and kills it when the test ends."""
    with ExitStack() as stack:

        def start(script: str, kubeconfig: str) -> Replica:
            log = tmp_path / f"{len(list(tmp_path.glob('*.log')))}.log"
            with log.open("w") as file:
                environment = {**os.environ, "KUBECONFIG": kubeconfig}
                process = subprocess.Popen(
                    [sys.executable, EXAMPLE / script], env=environment, stdout=file, stderr=file
                )
            stack.enter_context(process)
            stack.callback(process.kill)
            return Replica(process, log)

        yield start


def observed(generation: int) -> Callable[[Object | None], bool]:
    return lambda website: website is not None and website.get("status", {}).get("observedGeneration") == generation


def test_the_controller_uses_only_the_low_level_packages() -> None:
    code = "import sys, main; print('pysedna' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], cwd=EXAMPLE, text=True) == "False\n"


@pytest.mark.slow
def test_the_demo_restores_a_deleted_deployment_serves_metrics_and_stops_on_sigterm(start: Start) -> None:
    demo = start("demo.py", "")
    demo.find("2 of 2 replicas are ready")
    with Client.from_kubeconfig(demo.find(r"export KUBECONFIG=(\S+)")) as client:
        deployments = client.resource("apps/v1", "Deployment")
        deleted = deployments.get(BLOG)
        deployments.delete(BLOG)
        deployments.wait_until(BLOG, lambda new: new is not None and new.uid != deleted.uid, TIMEOUT)
    for name in "workqueue_adds", "informer_synced", "leader_election_master", "rest_client_requests", "pysedna_events":
        assert f"\n{name}" in demo.metrics()
    lists = re.findall(r"^reflector_lists_total.* (\S+)$", demo.metrics(), re.MULTILINE)
    assert [float(count) >= 2 for count in lists] == [True, True], "a cache did not catch up after the election"
    demo.process.terminate()
    assert demo.process.wait(TIMEOUT) == 0
    assert "Traceback" not in demo.log.read_text()


@pytest.fixture
def installed(own_control_plane: ControlPlane, tmp_path: Path) -> Iterator[tuple[str, Client]]:
    """Installs the example on a real control plane, and returns a kubeconfig and a client."""
    kubeconfig = str(own_control_plane.kubeconfig)
    kubectl = Kubectl(kubeconfig, tmp_path)
    kubectl("apply", "-f", str(EXAMPLE / "crd.yaml"), "-f", str(EXAMPLE / "lease.yaml"))
    kubectl.wait_for_crd("websites.example.com")
    kubectl("apply", "-f", str(EXAMPLE / "website.yaml"))
    with Client.from_kubeconfig(kubeconfig) as client:
        yield kubeconfig, client


@pytest.mark.kube
def test_the_second_replica_takes_over_from_a_killed_leader(installed: tuple[str, Client], start: Start) -> None:
    kubeconfig, client = installed
    websites, deployments = client.resource("example.com/v1", "Website"), client.resource("apps/v1", "Deployment")
    leader = start("main.py", kubeconfig)
    websites.wait_until(BLOG, observed(1), TIMEOUT)
    standby = start("main.py", kubeconfig)
    eventually(lambda: standby.reports_leading(0))
    assert leader.reports_leading(1)

    leader.process.kill()
    leader.process.wait()
    deployments.delete(BLOG)
    websites.patch(BLOG, {"spec": {"replicas": 3}})

    websites.wait_until(BLOG, observed(2), timeout=15 + TIMEOUT)
    assert standby.reports_leading(1)
    assert deployments.get(BLOG)["spec"]["replicas"] == 3

    standby.process.terminate()
    assert standby.process.wait(TIMEOUT) == 0
    assert not client.resource("coordination.k8s.io/v1", "Lease").get(LEASE)["spec"].get("holderIdentity")


@pytest.mark.kube
def test_a_leader_that_loses_the_lease_exits_with_an_error(installed: tuple[str, Client], start: Start) -> None:
    kubeconfig, client = installed
    leader = start("main.py", kubeconfig)
    client.resource("example.com/v1", "Website").wait_until(BLOG, observed(1), TIMEOUT)
    client.resource("coordination.k8s.io/v1", "Lease").patch(LEASE, {"spec": {"holderIdentity": "somebody-else"}})
    assert leader.process.wait(TIMEOUT) == 1
    leader.find("lost the lease; exiting")
