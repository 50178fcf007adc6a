"""The programs on the pages about informers, work queues and leader election do what the pages say."""

import re
import signal
import textwrap
import threading
from typing import Any

import pytest
from hypothesis import settings

import workqueue.testing
from informers import Client, EventType, Object, SharedInformerFactory, field_index
from informers.testing import FakeListWatch
from pysedna.testing import FakeClient
from tests.examples.test_documents import ROOT, python_blocks
from tests.support.waiting import eventually
from workqueue import WorkQueue
from workqueue.testing import RuleBroken

WEB = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"namespace": "default", "name": "web", "labels": {"app": "web"}},
    "spec": {"containers": [{"name": "web", "image": "nginx"}]},
}


def run_queue_test(program: str, name: str) -> None:
    """Run the test case `name` of a program that the manual shows, always with the same examples."""
    shown: dict[str, Any] = {"__name__": "example"}
    exec(program, shown)
    shown[name].settings = settings(shown[name].settings, derandomize=True)
    shown[name]().runTest()


def blocks_of_docstring(documented: object) -> list[str]:
    blocks = re.findall(r"code-block:: \w+\n((?:\n|    .*\n)+)", str(documented.__doc__))
    return [textwrap.dedent(block) for block in blocks]


@pytest.mark.slow
def test_the_queues_that_are_shown_pass_the_state_machine_and_the_planted_bug_is_reported_as_shown() -> None:
    subclass, small, report = blocks_of_docstring(workqueue.testing)
    run_queue_test(subclass, "TestMyQueue")
    run_queue_test(small, "TestSmallQueue")
    with pytest.raises(RuleBroken) as failure:
        run_queue_test(small.replace("self.pending.add(item)", "self.ready.append(item)"), "TestSmallQueue")
    assert str(failure.value) in report


def opening_example(page: str) -> dict[str, Any]:
    """The names that the first Python block of a page in docs/concepts defines."""
    shown: dict[str, Any] = {"__name__": "example"}
    exec(next(python_blocks((ROOT / "docs/concepts" / page).read_text())), shown)
    return shown


def names_on(page: str) -> dict[str, Any]:
    """The names that all Python blocks of a page in docs define."""
    shown: dict[str, Any] = {"__name__": "example"}
    for block in python_blocks((ROOT / "docs" / page).read_text()):
        exec(block, shown)
    return shown


def test_the_worker_loop_that_is_shown_merges_keys_and_retries_a_failure(capsys: pytest.CaptureFixture[str]) -> None:
    work = opening_example("workqueue.md")["work"]
    assert capsys.readouterr().out.count("default/") == 2
    queue, attempts = WorkQueue[str](), []

    def process(key: str) -> None:
        attempts.append(queue.num_requeues(key))
        if len(attempts) < 3:
            raise OSError("not yet")
        queue.shut_down()

    queue.add("a")
    work(queue, process)
    assert attempts == [0, 1, 2]
    assert queue.num_requeues("a") == 0


def test_the_retries_that_are_shown_end_after_five() -> None:
    shown = names_on("concepts/workqueue.md")
    queue = shown["queue"] = WorkQueue[str]()
    counts = [shown["retry_five_times"]("a") or queue.num_requeues("a") for _ in range(6)]
    assert counts == [1, 2, 3, 4, 5, 0]


def test_the_handlers_that_are_shown_see_the_write_that_is_shown() -> None:
    shown, client = names_on("concepts/informers.md"), FakeClient(WEB)
    printed: list[tuple[object, ...]] = []
    shown["print"] = lambda *values: printed.append(values)
    with shown["factory_for_large_objects"](client) as factory:
        pods = factory.informer("v1", "Pod")
        shown["log_changes"](pods)
        factory.wait_for_sync(timeout=30)
        shown["mark_as_seen"](client, pods)
        assert pods.lister.get("default/web").labels["seen"] == "yes"
        client.resource("v1", "Pod").delete("default/web", grace_period=0)
        eventually(lambda: {"added", "changed", "deleted", EventType.DELETE} <= {what for what, _ in printed})


def test_the_examples_for_users_of_the_official_client_follow_a_pod(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    shown, client = names_on("start/coming-from-official-client.md"), FakeClient(WEB)
    client.resource("v1", "Pod").patch("default/web", {"status": {"phase": "Succeeded"}}, subresource="status")
    shown["wait_for_success"](client)
    monkeypatch.setattr(Client, "from_api_client", lambda _: client)
    follower = shown["PodFollower"]()
    follower.start(None)
    follower.stop()
    assert capsys.readouterr().out == "ADD web Succeeded\n"


def test_the_opening_example_of_connecting_lists_a_pod(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(Client, "from_environment", lambda: FakeClient(WEB))
    names_on("howto/kubeconfig.md")["print_pods"]()
    assert capsys.readouterr().out == "web\n"


def test_the_opening_example_of_informers_lists_a_pod(capsys: pytest.CaptureFixture[str]) -> None:
    client = FakeClient()
    metadata = {"name": "a", "namespace": "default", "labels": {"app": "web"}}
    client.resource("v1", "Pod").create({"metadata": metadata, "spec": {"containers": [{"name": "c", "image": "i"}]}})
    opening_example("informers.md")["show_pods"](client)
    assert "a runs i" in capsys.readouterr().out


@pytest.mark.parametrize(
    "options",
    [{}, {"transform": lambda pod: Object.from_dict(pod | {"status": {}})}],
    ids=["whole pods", "with a transform"],
)
def test_the_projection_that_is_shown_follows_the_pods(options: dict[str, Any]) -> None:
    page = (ROOT / "docs/concepts/informers.md").read_text()
    shown: dict[str, Any] = {"__name__": "example"}
    exec(next(block for block in python_blocks(page) if "add_projection" in block), shown)
    client = FakeClient()
    pods = client.resource("v1", "Pod")

    def count_after_creating(name: str, node: str) -> dict[str, int]:
        spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}
        informer.wait_for(pods.create({"metadata": {"name": name, "namespace": "default"}, "spec": spec}), timeout=30)
        return nodes.count_pods()

    with SharedInformerFactory(client) as factory:
        informer = factory.informer("v1", "Pod", **options)
        factory.wait_for_sync(timeout=30)
        nodes = shown["Nodes"](informer)
        assert count_after_creating("a", "left") == {"left": 1}
        assert count_after_creating("b", "left") == {"left": 2}
        pods.delete("default/b", grace_period=0)
        assert count_after_creating("b", "right") == {"left": 1, "right": 1}


def test_the_indexes_that_are_shown_find_pods() -> None:
    shown = names_on("concepts/informers.md")
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"nodeName": "n1"}}
    with SharedInformerFactory(FakeClient(pod)) as factory:
        assert [pod.name for pod in shown["pods_on_node"](factory, "n1")] == ["a"]
        assert factory.informer("v1", "Pod").lister.by_index("owner", "unknown") == []


def test_the_opening_example_of_leader_election_releases_the_lease_at_sigterm(monkeypatch: pytest.MonkeyPatch) -> None:
    client = FakeClient()
    leases = client.resource("coordination.k8s.io/v1", "Lease")
    leases.create({"metadata": {"namespace": "default", "name": "my-program"}})
    monkeypatch.setattr(Client, "from_environment", lambda: client)
    program = next(python_blocks((ROOT / "docs/concepts/leader-election.md").read_text()))
    before = signal.signal(signal.SIGTERM, lambda *_: pytest.fail("the example does not handle SIGTERM"))
    try:
        exec(program, {"__name__": "__main__", "print": lambda _: signal.raise_signal(signal.SIGTERM)})
    finally:
        signal.signal(signal.SIGTERM, before)
    spec = leases.get("default/my-program")["spec"]
    assert spec["renewTime"]
    assert not spec.get("holderIdentity")


def test_the_opening_example_of_leader_election_leads_until_it_is_stopped() -> None:
    client, stop = FakeClient(), threading.Event()
    lease = {"metadata": {"namespace": "default", "name": "my-program"}}
    client.resource("coordination.k8s.io/v1", "Lease").create(lease)  # avoids the wait of the first start
    shown = opening_example("leader-election.md")
    shown["print"] = lambda _: stop.set()
    shown["compete"](client, stop)
    assert stop.is_set()


def test_the_index_function_that_is_shown_reads_pods_as_servers_give_them() -> None:
    (source,) = blocks_of_docstring(field_index)
    shown: dict[str, Any] = {"__name__": "example"}
    exec(source, shown)
    volumes = [
        {"name": "a", "configMap": {"name": "settings", "defaultMode": 420, "items": [{"key": "k", "path": "p"}]}},
        {"name": "b", "emptyDir": {}},
    ]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": "default"}}
    pods = [{**pod, "spec": {"volumes": volumes}}, {**pod, "spec": {}}]
    assert [shown["by_config_map"](FakeListWatch([pod]).list().items[0]) for pod in pods] == [["settings"], []]
