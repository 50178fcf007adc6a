"""Simulated nodes on the embedded and the real cluster."""

from collections.abc import Iterator
from typing import Any

import pytest

from informers import Client, Object
from pysedna.controller import Manager
from pysedna.testing import FakeClient
from pysedna.testing.cluster.controllers import setup_nodes
from pysedna.testing.cluster.nodes.node_keeper import OwnNode, node_labels, node_status
from tests.support.managers import RunningManager
from tests.support.waiting import eventually
from tests.testing.cluster.controllers.kit import Kit


def phase(wanted: str) -> Any:
    return lambda obj: obj is not None and (obj.get("status") or {}).get("phase") == wanted


@pytest.mark.parametrize(("machine", "architecture"), [("x86_64", "amd64"), ("aarch64", "arm64")])
def test_a_node_names_its_architecture_as_kubernetes_does(machine: str, architecture: str) -> None:
    node = OwnNode("n", node_labels("n", machine), "127.0.0.1", "process", "private mounts")
    assert node.labels["kubernetes.io/arch"] == architecture
    assert node_status(node, [], "2027-01-15T08:00:00Z")["nodeInfo"]["architecture"] == architecture


def test_a_pod_is_bound_and_runs(kit: Kit) -> None:
    kit.pod("p")
    running = kit.wait("Pod", "p", phase("Running"))
    assert running["spec"]["nodeName"] in ("n1", "n2")
    assert running["status"]["podIP"].startswith("10.244.")
    assert running["status"]["containerStatuses"][0]["ready"]


def test_pods_are_spread_over_the_nodes(kit: Kit) -> None:
    for number in range(4):
        kit.pod(f"p{number}")
    nodes = [kit.wait("Pod", f"p{number}", phase("Running"))["spec"]["nodeName"] for number in range(4)]
    assert set(nodes) == {"n1", "n2"}


def test_each_pod_has_an_address_of_its_own(kit: Kit) -> None:
    for number in range(3):
        kit.pod(f"p{number}")
    addresses = {kit.wait("Pod", f"p{number}", phase("Running"))["status"]["podIP"] for number in range(3)}
    assert len(addresses) == 3


def test_a_pod_that_names_its_node_runs_there(kit: Kit) -> None:
    kit.pod("p", nodeName="n2")
    assert kit.wait("Pod", "p", phase("Running"))["spec"]["nodeName"] == "n2"


def test_a_pod_is_scheduled_to_the_node_that_matches_its_node_selector(kit: Kit) -> None:
    for number in range(3):
        kit.pod(f"p{number}", nodeSelector={"kubernetes.io/hostname": "n2"})
        assert kit.wait("Pod", f"p{number}", phase("Running"))["spec"]["nodeName"] == "n2"


@pytest.fixture
def cordoned(client: Client) -> Iterator[str]:
    """The name of a node that takes no more pods."""
    nodes = client.resource("v1", "Node")
    nodes.wait_until("n1", lambda node: node is not None, 60)
    nodes.patch("n1", {"spec": {"unschedulable": True}})
    yield "n1"
    nodes.patch("n1", {"spec": {"unschedulable": None}})


def test_a_cordoned_node_gets_no_pods_until_it_is_uncordoned(kit: Kit, client: Client, cordoned: str) -> None:
    there = {"kubernetes.io/hostname": cordoned}
    kit.pod("waits", nodeSelector=there)
    waiting = kit.wait("Pod", "waits", _scheduled)
    assert _scheduled(waiting)["message"].startswith("0/2 nodes are available: 1 node(s) didn't match")
    for number in range(3):
        kit.pod(f"p{number}")
        assert kit.wait("Pod", f"p{number}", phase("Running"))["spec"]["nodeName"] == "n2"
    client.resource("v1", "Node").patch(cordoned, {"spec": {"unschedulable": None}})
    assert kit.wait("Pod", "waits", phase("Running"))["spec"]["nodeName"] == cordoned


def test_a_pod_that_waits_for_a_label_is_bound_when_a_node_gets_it(kit: Kit, client: Client) -> None:
    kit.pod("p", nodeSelector={"camera": "yes"})
    kit.wait("Pod", "p", _scheduled)
    client.resource("v1", "Node").patch("n2", {"metadata": {"labels": {"camera": "yes"}}})
    assert kit.wait("Pod", "p", phase("Running"))["spec"]["nodeName"] == "n2"
    client.resource("v1", "Node").patch("n2", {"metadata": {"labels": {"camera": None}}})


def _scheduled(obj: Object) -> Any:
    found = (obj.get("status") or {}).get("conditions") or ()
    return next((condition for condition in found if condition["type"] == "PodScheduled"), None)


def test_a_pod_that_fits_no_node_is_reported_as_unschedulable(kit: Kit) -> None:
    kit.pod("p", nodeSelector={"gpu": "yes"})
    pod = kit.wait("Pod", "p", _scheduled)
    condition = _scheduled(pod)
    assert (condition["status"], condition["reason"]) == ("False", "Unschedulable")
    assert pod["status"]["phase"] == "Pending"
    [event] = eventually(lambda: kit.list("Event", field_selector="involvedObject.name=p"))
    assert (event["reason"], event["message"]) == ("FailedScheduling", condition["message"])


@pytest.mark.parametrize(
    "spec", [{"nodeName": "elsewhere"}, {"schedulerName": "mine"}], ids=["another node", "another scheduler"]
)
def test_pods_that_the_simulation_does_not_manage_stay_pending(kit: Kit, spec: dict) -> None:
    kit.pod("other", **spec)
    kit.pod("ours")
    kit.wait("Pod", "ours", phase("Running"))
    assert kit.get("Pod", "other")["status"]["phase"] == "Pending"


@pytest.mark.parametrize(("code", "wanted"), [("0", "Succeeded"), ("4", "Failed")])
def test_a_pod_ends_as_configured(kit: Kit, code: str, wanted: str) -> None:
    annotations = {"simulate.pysedna.io/run-seconds": "0.05", "simulate.pysedna.io/exit-code": code}
    kit.pod("p", annotations=annotations, restartPolicy="Never")
    ended = kit.wait("Pod", "p", phase(wanted))
    assert ended["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"] == int(code)


def test_a_deleted_pod_is_stopped_and_then_gone(kit: Kit) -> None:
    kit.pod("p", annotations={"simulate.pysedna.io/stop-seconds": "3600"}, terminationGracePeriodSeconds=3600)
    kit.wait("Pod", "p", phase("Running"))
    kit.delete("Pod", "p")
    stopping = kit.get("Pod", "p")
    assert stopping.deletion_timestamp is not None
    assert stopping["status"]["phase"] == "Running"
    kit.delete("Pod", "p", grace_period=1)
    kit.gone("Pod", "p")


def test_a_pod_recreated_under_the_same_name_runs_with_a_new_uid(kit: Kit) -> None:
    first = kit.pod("p")
    kit.wait("Pod", "p", phase("Running"))
    kit.delete("Pod", "p")
    kit.gone("Pod", "p")
    second = kit.pod("p")
    running = kit.wait("Pod", "p", phase("Running"))
    assert running.uid == second.uid != first.uid


def test_a_pod_that_a_finalizer_holds_has_ended(kit: Kit, client: Client) -> None:
    kit.create(
        "Pod", "p", metadata={"finalizers": ["example.com/hold"]}, spec={"containers": [{"name": "c", "image": "i"}]}
    )
    kit.wait("Pod", "p", phase("Running"))
    kit.delete("Pod", "p")
    held = kit.wait("Pod", "p", phase("Failed"))
    assert held["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 143
    client.resource("v1", "Pod").patch(f"{kit.namespace}/p", {"metadata": {"finalizers": None}})
    kit.gone("Pod", "p")


def test_a_pod_on_a_node_that_does_not_exist_reports_it(kit: Kit) -> None:
    kit.pod("p", nodeName="elsewhere")
    [event] = eventually(lambda: kit.list("Event", field_selector="involvedObject.name=p"))
    assert (event["type"], event["reason"]) == ("Warning", "NodeNotFound")
    assert event["message"].startswith('node "elsewhere" does not exist')
    assert kit.get("Pod", "p")["status"]["phase"] == "Pending"


def test_a_deleted_pod_on_a_node_that_does_not_exist_is_soon_gone(kit: Kit) -> None:
    kit.pod("p", nodeName="elsewhere")
    kit.delete("Pod", "p")
    kit.gone("Pod", "p")


def test_nodes_are_ready(client: Client) -> None:
    def ready() -> dict[str, bool]:
        return {
            node.name: any(
                condition["type"] == "Ready" and condition["status"] == "True"
                for condition in node["status"]["conditions"]
            )
            for node in client.resource("v1", "Node").list().items
            if node.name in ("n1", "n2") and (node.get("status") or {}).get("conditions")
        }

    eventually(lambda: ready() == {"n1": True, "n2": True})


def test_a_deleted_node_is_recreated(client: Client) -> None:
    nodes = client.resource("v1", "Node")
    old = nodes.wait_until("n1", bool, 60)
    nodes.delete("n1")
    nodes.wait_until("n1", lambda obj: obj is not None and obj.uid != old.uid, 60)


def test_simulated_nodes_work_in_a_manager_that_is_limited_to_a_namespace() -> None:
    """Nodes are cluster-scoped, so their cache must not be limited."""
    pod = {"metadata": {"name": "p", "namespace": "ns"}, "spec": {"containers": [{"name": "main", "image": "img"}]}}
    client = FakeClient({"apiVersion": "v1", "kind": "Pod", **pod})
    manager = Manager(client, name="nodes", namespaces=["ns"], http=None)
    setup_nodes(manager, ["n1"])
    with RunningManager(manager):
        client.resource("v1", "Pod").wait_until("ns/p", phase("Running"), 30)
