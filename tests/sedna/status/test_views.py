"""What a manager's page and `pysedna status` know of a cluster."""

import json
import time
import urllib.request
from collections.abc import Callable, Iterator
from email.message import Message
from functools import partial
from typing import Any

import pytest

from informers import Client, ObjectKey
from pysedna.cli import cli
from pysedna.controller import Manager, TerminalError
from pysedna.sedna.api import crds
from pysedna.sedna.edge.claims import NodeStatus
from pysedna.sedna.jobs import federated_learning, reid
from pysedna.sedna.jobs.reconcile.controller import JobReconciler
from pysedna.sedna.jobs.reconcile.models import add_model_controller
from pysedna.sedna.status import manager_view, web
from pysedna.sedna.status.cluster_view import read_cluster
from pysedna.sedna.status.diagnose import diagnose
from pysedna.sedna.status.manager_view import ManagerView, add_status_page
from pysedna.testing import FakeClient
from pysedna.testing.cluster import LocalCluster
from tests.sedna.status.fleets import Fleet
from tests.support.command_line import CliRunner
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

PATIENCE = 60.0
LACKING = "Model net does not exist in default"
JOB = {
    "apiVersion": "sedna.io/v1alpha1",
    "kind": "FederatedLearningJob",
    "metadata": {"name": "defects", "namespace": "default"},
    "spec": {
        "aggregationWorker": {
            "model": {"name": "net"},
            "template": {"spec": {"nodeName": "cloud", "containers": [{"name": "a", "image": "a:1"}]}},
        },
        "trainingWorkers": [
            {
                "dataset": {"name": "images"},
                "template": {"spec": {"nodeName": "edge", "containers": [{"name": "t", "image": "t:1"}]}},
            }
        ],
    },
}
MODEL = {
    "kind": "Model",
    "metadata": {"name": "net", "namespace": "default"},
    "spec": {"url": "/models/net.pb", "format": "pb"},
}
DATASET = {
    "kind": "Dataset",
    "metadata": {"name": "images", "namespace": "default"},
    "spec": {"url": "/data/d.txt", "format": "txt", "nodeName": "edge"},
}


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch, reserved_port: int) -> Iterator[LocalCluster]:
    monkeypatch.setattr(web, "MAX_AGE", 0.0)
    with LocalCluster(nodes=["cloud", "edge"], port=reserved_port) as cluster:
        yield cluster


@pytest.fixture
def state(cluster: LocalCluster) -> Iterator[Callable[[], dict[str, Any]]]:
    """state() -> what the page of a running manager reads."""
    with Client.from_kubeconfig(cluster.kubeconfig) as client:
        manager = Manager(client, name="gm")
        federated_learning.setup(manager)
        add_status_page(manager, links=lambda: {"edge": NodeStatus(True, 0)})
        with RunningManager(manager):
            eventually(lambda: manager.http_address)

            def read() -> dict[str, Any]:
                with urllib.request.urlopen(f"http://{manager.http_address}/api/state", timeout=PATIENCE) as answer:
                    state: dict[str, Any] = json.load(answer)
                    return state

            yield read


def titles(state: dict[str, Any]) -> list[str]:
    return [problem["title"] for problem in state["problems"]]


def create(cluster: LocalCluster, *manifests: dict[str, Any]) -> None:
    for manifest in manifests:
        cluster.client.resource("sedna.io/v1alpha1", manifest["kind"]).create(manifest)


def test_the_page_and_the_command_name_the_same_cause_until_it_is_gone(
    cluster: LocalCluster, state: Callable[[], dict[str, Any]]
) -> None:
    def command(*options: str) -> tuple[int, str]:
        result = CliRunner().invoke(cli, ["status", "--kubeconfig", cluster.kubeconfig, *options])
        return result.exit_code, result.output

    cluster.install_crds(crds())
    create(cluster, DATASET, JOB)
    told = eventually(lambda: titles(found := state()) == [LACKING] and found["nodes"] and found["events"] and found)
    assert [(node["name"], node["edge"], bool(node["link"])) for node in told["nodes"]] == [
        ("cloud", False, False),
        ("edge", False, True),
    ]
    assert told["events"][0]["job"] == "FederatedLearningJob/default/defects"
    assert told["leader"]["name"] == "gm"
    code, output = command()
    assert (code, LACKING in output) == (1, True)
    assert titles(json.loads(command("--json")[1])) == [LACKING]
    create(cluster, MODEL)
    eventually(lambda: [worker["state"] for job in state()["jobs"] for worker in job["workers"]] == ["running"] * 2)
    eventually(lambda: not state()["problems"])
    eventually(lambda: command() == (0, "Nothing is wrong. 1 job: 1 running.\n"))
    assert command("-n", "other") == (0, "Nothing is wrong. There are no jobs.\n")


def test_the_event_about_an_ignored_field_is_left_to_its_condition() -> None:
    manager = Manager(FakeClient(), name="m", http=None)
    for reason in ("NotImplemented", "SuccessfulCreate"):
        manager.recorder("c").event(JOB, "Warning", reason, "text")
    assert [event.reason for event in manager_view.events_of(manager.recent_events(), {})] == ["SuccessfulCreate"]


def test_both_views_know_of_an_ignored_edit_and_of_the_pod_of_a_deleted_job(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(JobReconciler, "__call__", lambda *_: None)
    client: Any = FakeClient(kinds=crds())
    jobs, pods = client.resource("sedna.io/v1alpha1", "FederatedLearningJob"), client.resource("v1", "Pod")
    jobs.create(JOB)
    jobs.patch(
        "default/defects",
        {"status": {"observedGeneration": 1, "conditions": [{"type": "Training", "status": "True"}]}},
        subresource="status",
    )
    jobs.patch("default/defects", {"spec": {"aggregationWorker": {"model": {"name": "other"}}}})
    metadata = {"name": "p", "namespace": "default", "labels": {"reidjob.sedna.io/name": "gone"}}
    pods.create({"metadata": metadata, "spec": {"nodeName": "edge", "containers": [{"name": "a", "image": "a:1"}]}})
    pods.delete("default/p")
    manager = Manager(client, name="gm", http=None)
    federated_learning.setup(manager)
    reid.setup(manager)
    view = ManagerView(manager, namespaces=(), links=None)
    with RunningManager(manager):
        eventually(lambda: view.snapshot().api.synced)
        for snapshot in (
            view.snapshot(),
            read_cluster(client, [federated_learning.FEDERATED_LEARNING.resource, reid.REID.resource]),
        ):
            assert {finding.title for finding in diagnose(snapshot, time.time() + 3600)} >= {
                "An edit of defects has not been applied",
                "Deleted pods do not stop on node edge",
            }


def test_the_page_reads_the_rollouts_from_the_caches_that_the_manager_already_has() -> None:
    client: Any = FakeClient(*Fleet(4).halt("site-1").objects(), kinds=crds())
    manager = Manager(client, name="gm", http=None)
    add_model_controller(manager, None)
    view, caches = ManagerView(manager, namespaces=(), links=None), manager.informers.informers()
    with RunningManager(manager):
        (rollout,) = eventually(lambda: view.snapshot().rollouts)
        assert (rollout.model, rollout.phase, rollout.sites) == ("net", "Halted", 4)
        assert manager.informers.informers() == caches


def test_nothing_is_watched_for_the_page_while_it_has_no_readers(
    monkeypatch: pytest.MonkeyPatch, living_threads: Callable[[], list[str]]
) -> None:
    monkeypatch.setattr(manager_view, "INTERVAL", 0.01)
    client: Any = FakeClient({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
    manager = Manager(client, name="gm", http=None)
    view = ManagerView(manager, namespaces=(), links=None)
    manager.add(view, needs_leadership=False)
    with RunningManager(manager):
        eventually(lambda: "gm-others-status" in living_threads())
        quiet = set(living_threads())
        eventually(lambda: view.snapshot().nodes)
        assert set(living_threads()) > quiet
        monkeypatch.setattr(manager_view, "IDLE", 0.0)
        eventually(lambda: set(living_threads()) == quiet)


def test_missing_kinds_and_an_outage_are_named_while_the_manager_waits(
    cluster: LocalCluster, state: Callable[[], dict[str, Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(manager_view, "BRIEF", 0.0)
    missing = eventually(lambda: state()["problems"])[0]
    assert missing["title"] == "Some kinds that the manager needs are not installed"
    assert missing["blocks"]
    assert "FederatedLearningJob" in eventually(lambda: state()["problems"][0]["message"])
    cluster.stop()
    eventually(lambda: titles(state())[:1] == ["The API server does not respond"])
    eventually(lambda: "refused" in state()["api"]["message"])


def test_the_error_of_a_controller_goes_with_its_job() -> None:
    def fail(key: ObjectKey, context: object) -> None:
        if key.name in existing:
            raise TerminalError(f"{key.name} is broken")

    def shows(error: str) -> bool:
        return view.snapshot().controllers[0].last_error == error

    client: Any = FakeClient(kinds=crds())
    jobs, existing = client.resource("sedna.io/v1alpha1", "FederatedLearningJob"), {"a", "b"}
    manager = Manager(client, name="gm", http=None)
    manager.controller("jobs", ("sedna.io/v1alpha1", "FederatedLearningJob"), fail)
    view = ManagerView(manager, namespaces=(), links=None)
    with RunningManager(manager):
        for name in "ab":
            jobs.create({**JOB, "metadata": {"name": name, "namespace": "default"}})
            eventually(partial(shows, f"default/{name}: TerminalError: {name} is broken"))
        for name, error in (("b", "default/a: TerminalError: a is broken"), ("a", "")):
            existing.remove(name)
            jobs.delete(f"default/{name}")
            eventually(partial(shows, error))


def test_a_request_during_the_shutdown_is_told_so() -> None:
    client: Any = FakeClient(kinds=crds())
    manager = Manager(client, name="gm", http=None)
    federated_learning.setup(manager)
    add_model_controller(manager, None)
    view, headers = ManagerView(manager, namespaces=(), links=None), Message()
    headers["Host"] = "localhost"
    with RunningManager(manager):
        eventually(lambda: view.snapshot().api.synced)
    answer = web.StatusPage(view.snapshot).state(headers)
    assert (answer.status, answer.body) == (503, b"The manager is stopping.\n")
