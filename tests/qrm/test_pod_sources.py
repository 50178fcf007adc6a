"""The pods of a node, from an API server."""

import queue
from collections.abc import Iterator
from typing import Any
from urllib.parse import parse_qs

import pytest

from informers import Client, RequestTrace
from informers.errors import ConnectionRefused
from pysedna.testing import FakeClient
from qrm import QrmError
from qrm.pod_sources import ApiPods
from qrm.qos import ENHANCEMENT_KEY
from tests.support import objects
from tests.support.cluster import Cluster
from tests.support.waiting import TIMEOUT, eventually


def pod(name: str, node: str) -> dict[str, Any]:
    return objects.pod(name, namespace="default", nodeName=node)


@pytest.fixture
def client() -> FakeClient:
    return FakeClient(pod("web", "here"), pod("other", "there"))


@pytest.fixture
def changes() -> queue.Queue[None]:
    return queue.Queue()


@pytest.fixture
def source(client: FakeClient, changes: queue.Queue[None]) -> Iterator[ApiPods]:
    source = ApiPods(client, "here")
    with pytest.raises(QrmError, match="the pods on node here are not known yet"):
        source.pods()
    source.start(lambda: changes.put(None))
    changes.get(timeout=TIMEOUT)
    source._informer.wait_for_sync(TIMEOUT)  # handlers may get the first list a moment earlier
    yield source
    source.stop()


def test_the_pods_of_the_node_are_known_after_the_first_list(source: ApiPods) -> None:
    assert [str(pod) for pod in source.pods()] == ["default/web"]


def test_only_changes_that_matter_for_priorities_are_passed_on(
    source: ApiPods, client: FakeClient, changes: queue.Queue[None]
) -> None:
    pods = client.resource("v1", "Pod")
    pods.patch("default/web", {"metadata": {"labels": {"a": "b"}, "annotations": {"a": "b"}}})
    eventually(lambda: (handler := source._informer.status().handlers[0]).delivered == 2 and not handler.pending)
    assert changes.empty()
    pods.patch("default/web", {"metadata": {"annotations": {ENHANCEMENT_KEY: '{"oom_priority": 7}'}}})
    changes.get(timeout=TIMEOUT)
    assert source.pods()[0].annotations[ENHANCEMENT_KEY] == '{"oom_priority": 7}'
    pods.delete("default/web", grace_period=0)
    changes.get(timeout=TIMEOUT)
    assert changes.empty()


def test_the_last_known_pods_are_used_during_an_api_server_outage_and_this_is_reported(
    source: ApiPods, client: FakeClient
) -> None:
    assert source.problem() == ""
    for verb in ("list", "watch"):
        client.fail_next(verb, "Pod", ConnectionRefused("the API server is away"), times=1000)
    client.drop_watches()
    eventually(lambda: "the API server is away" in source.problem())
    assert [str(pod) for pod in source.pods()] == ["default/web"]


def test_a_node_without_pods_is_an_error_because_its_name_is_probably_wrong(client: FakeClient) -> None:
    source = ApiPods(client, "nowhere")
    source.start(lambda: None)
    try:
        source._informer.wait_for_sync(TIMEOUT)
        with pytest.raises(QrmError, match="there are no pods on node nowhere; check its name"):
            source.pods()
    finally:
        source.stop()


def test_large_pods_are_not_kept_whether_they_are_listed_or_watched(client: FakeClient) -> None:
    def create(name: str) -> None:
        large = pod(name, "here")
        large["metadata"]["annotations"] = {ENHANCEMENT_KEY: " " * 100_000 + "{}", "other": "x" * 100_000}
        large["spec"]["containers"][0]["args"] = ["x" * 100_000]
        client.resource("v1", "Pod").create(large)

    source, sizes = ApiPods(client, "here"), queue.Queue[int]()
    source.add_handler(lambda event, _: sizes.put(len(event.object.raw)))
    create("listed")
    source.start(lambda: None)
    try:
        found = [sizes.get(timeout=TIMEOUT), sizes.get(timeout=TIMEOUT)]
        create("watched")
        assert max(*found, sizes.get(timeout=TIMEOUT)) < 3000
        assert sum("expected at most 2048 characters" in each.problem for each in source.pods()) == 2
    finally:
        source.stop()


def test_the_agent_renews_its_watch_seldom_because_it_runs_on_every_node(cluster: Cluster) -> None:
    requests: queue.Queue[RequestTrace] = queue.Queue()
    with Client.from_kubeconfig(cluster.kubeconfig, on_request=requests.put) as client:
        source = ApiPods(client, "here")
        source.start(lambda: None)
        while (request := requests.get(timeout=TIMEOUT)).verb != "watch":
            pass
        source.stop()
    assert 80 <= int(parse_qs(request.url)["timeoutSeconds"][0]) <= 120
