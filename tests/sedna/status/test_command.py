"""`pysedna status` for users who may not read everything."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from informers.errors import ForbiddenError
from pysedna.cli import cli
from pysedna.cli.sedna import status
from pysedna.sedna.api import crds
from pysedna.sedna.status import cluster_view
from pysedna.sedna.status.cluster_view import read_cluster
from pysedna.sedna.status.snapshot import Snapshot
from pysedna.testing import FakeClient
from tests.sedna.status.fleets import Fleet
from tests.sedna.status.status_scenes import IL, NOW, ago, condition, job, node
from tests.support.command_line import CliRunner

STALE = {"holderIdentity": "gone", "renewTime": "2020-01-01T00:00:00.000000Z", "leaseDurationSeconds": 15}


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """Lets time pass at once while the lease is observed."""
    sleeps: list[float] = []
    clock = SimpleNamespace(time=lambda: NOW, monotonic=lambda: sum(sleeps), sleep=sleeps.append)
    monkeypatch.setattr(cluster_view, "time", clock)
    return clock


def run(client: FakeClient, monkeypatch: pytest.MonkeyPatch, *options: str) -> Any:
    monkeypatch.setattr(status, "connect", lambda *_: client)
    return CliRunner().invoke(cli, ["status", *options])


def test_without_access_to_all_namespaces_the_command_explains_how_to_select_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    client = FakeClient(kinds=crds())
    client.fail_next("list", "*", ForbiddenError("jobs is forbidden"), times=2)
    assert "jobs is forbidden" in (rejected := run(client, monkeypatch).output)
    assert "--namespace" in rejected
    assert "--namespace" not in run(client, monkeypatch, "-n", "a").output


def test_watching_goes_on_after_an_error_and_prints_only_what_has_changed(monkeypatch: pytest.MonkeyPatch) -> None:
    forbidden = ForbiddenError("jobs is forbidden")
    answers = iter([forbidden, forbidden, None, None, KeyboardInterrupt()])

    def read(*arguments: Any, **options: Any) -> Snapshot:
        if (error := next(answers)) is not None:
            raise error
        return read_cluster(*arguments, **options)

    monkeypatch.setattr(cluster_view, "read_cluster", read)
    monkeypatch.setattr(status, "INTERVAL", 0.0)
    output = run(FakeClient(kinds=crds()), monkeypatch, "--watch").output
    assert (output.count("jobs is forbidden"), output.count("Nothing is wrong")) == (1, 1)


def test_watching_prints_the_progress_of_a_rollout(monkeypatch: pytest.MonkeyPatch) -> None:
    fleets = [Fleet(4), Fleet(4), Fleet(4).update("site-0")]
    read = Mock(side_effect=[*(fleet.snapshot() for fleet in fleets), KeyboardInterrupt()])
    monkeypatch.setattr(cluster_view, "read_cluster", read)
    monkeypatch.setattr(cluster_view, "server_time", lambda _: NOW)
    monkeypatch.setattr(status, "INTERVAL", 0.0)
    output = run(FakeClient(kinds=crds()), monkeypatch, "--watch").output
    assert (output.count("0 of 4 sites updated"), output.count("1 of 4 sites updated")) == (1, 1)


@pytest.mark.parametrize(("fleet", "code", "word"), [(Fleet(4), 0, "running"), (Fleet(4).halt("site-1"), 1, "halted")])
def test_the_exit_code_is_0_for_a_running_rollout_and_1_for_a_halt(
    monkeypatch: pytest.MonkeyPatch, fleet: Fleet, code: int, word: str
) -> None:
    result = run(FakeClient(*fleet.objects(), kinds=crds()), monkeypatch)
    assert (result.exit_code, f"The rollout of Model net in ns is {word}" in result.output) == (code, True)


def test_the_command_reports_that_it_may_not_read_the_records_of_rollouts(monkeypatch: pytest.MonkeyPatch) -> None:
    client = FakeClient(kinds=crds())
    client.fail_next("list", "ControllerRevision", ForbiddenError("controllerrevisions is forbidden"))
    result = run(client, monkeypatch)
    assert result.exit_code == 1
    assert "The rollouts of Models were not checked\n  controllerrevisions is forbidden" in result.output


@pytest.mark.parametrize("kind", ["Node", "Lease"])
def test_the_command_works_without_access_to_nodes_and_lease(monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    client = FakeClient(node(), kinds=crds())
    client.fail_next("*", kind, ForbiddenError("no"))
    result = run(client, monkeypatch)
    assert (result.exit_code, result.output) == (0, "Nothing is wrong. There are no jobs.\n")


@pytest.mark.parametrize(
    ("place", "options"), [("pysedna-system", ()), ("default", ()), ("sedna", ("--lease-namespace", "sedna"))]
)
def test_the_command_reports_that_the_manager_is_gone(
    monkeypatch: pytest.MonkeyPatch, place: str, options: tuple[str, ...]
) -> None:
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": STALE}
    client = FakeClient({**lease, "metadata": {"name": "pysedna-manager", "namespace": place}}, kinds=crds())
    result = run(client, monkeypatch, *options)
    assert (result.exit_code, "No manager leads" in result.output) == (1, True)


def test_the_command_explains_how_to_install_the_kinds(monkeypatch: pytest.MonkeyPatch) -> None:
    result = run(FakeClient(), monkeypatch)
    assert result.exit_code == 1
    assert result.output.startswith("1 problem.\n")
    assert "pysedna crds | kubectl apply -f -\n" in result.output


@pytest.mark.parametrize("skew", [-3600, 3600])
@pytest.mark.parametrize("renews", [True, False])
def test_a_manager_that_renews_is_the_leader_regardless_of_its_clock(
    clock: SimpleNamespace, skew: int, renews: bool
) -> None:
    key, client = cluster_view.LEASE, FakeClient(kinds=crds())
    leases = client.resource("coordination.k8s.io/v1", "Lease")
    leases.create({"metadata": key._asdict(), "spec": {**STALE, "renewTime": ago(skew).replace("Z", ".000000Z")}})
    if renews:
        clock.sleep = lambda _: leases.patch(key, {"spec": {"renewTime": ago(skew - 2).replace("Z", ".000000Z")}})
    leader = read_cluster(client, []).leader
    assert (leader.name, leader.expired) == (("gone", False) if renews else ("", True))


def test_the_command_names_a_dead_local_controller_and_a_dataset_without_samples(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    idle = job("idle", condition("Running"), kind=IL, disconnectedNodes=[{"name": "edge-1", "since": ago(40)}])
    empty = job("data", condition("Ready", "False", reason="NoSamples"), kind="Dataset")
    client = FakeClient({**idle.to_dict(), "spec": {"dataset": {"name": "data"}}}, empty, kinds=crds())
    output = run(client, monkeypatch).output
    assert "The local controller of edge-1 is not connected (40 s)" in output
    assert "Dataset data in ns has no samples" in output
    assert output.count("Affects IncrementalLearningJob ns/idle") == 2


def test_datasets_that_their_node_does_not_get_are_one_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    withheld = condition("Ready", "False", reason="NotSentToNode", message="ns has used up its share")
    datasets = [{**job(name, withheld, kind="Dataset").to_dict(), "spec": {"nodeName": "edge-1"}} for name in "ab"]
    for dataset in datasets:
        del dataset["metadata"]["uid"]
    output = run(FakeClient(*datasets, kinds=crds()), monkeypatch).output
    assert output.count("Node edge-1 does not get all Datasets in ns") == 1
    assert "ns has used up its share" in output
