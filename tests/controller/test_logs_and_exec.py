"""A reconcile reads logs and runs commands, within its deadline and its Lease."""

import asyncio
import sys
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from informers import (
    BadRequestError,
    Client,
    CommandError,
    CommandResult,
    ForbiddenError,
    NotFoundError,
    RequestTimeout,
    RequestTrace,
    ServiceUnavailableError,
)
from pysedna.controller import Cancelled, Context, NotLeading
from pysedna.testing import FakeClient
from pysedna.testing.cluster import LocalCluster, ProcessOptions
from tests.support.waiting import eventually
from workqueue.testing import FakeClock

KEY = "default/db"
CONTAINER = {"name": "main", "image": "none", "command": ["sh", "-c", "echo one; echo two; exec sleep 600"]}
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "db", "namespace": "default"},
    "spec": {"containers": [CONTAINER], "terminationGracePeriodSeconds": 0},
}


@pytest.fixture(scope="module", params=["embedded", pytest.param("real", marks=pytest.mark.kube)])
def running(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    if sys.platform != "linux":
        pytest.skip("process nodes need Linux")
    options = ProcessOptions(allow_root=True)
    with LocalCluster(nodes=["n"], processes=True, process_options=options, control_plane=request.param) as cluster:
        pods = cluster.client.resource("v1", "Pod")
        pods.create(POD)
        pods.wait_until(KEY, lambda pod: pod["status"]["phase"] == "Running", 60)
        eventually(lambda: "two" in cluster.client.logs(KEY, default=""))
        yield cluster


def test_a_fake_client_reads_logs_as_a_cluster_does(running: LocalCluster) -> None:
    fake = FakeClient(POD)
    fake.set_logs(KEY, "one\ntwo\n")
    for client in (running.client, fake):
        assert [client.logs(KEY, tail=lines) for lines in (None, 1, 0)] == ["one\ntwo\n", "two\n", ""]
        assert asyncio.run(Context(client).async_client.logs(KEY, limit_bytes=2)) == "on"
        assert client.logs("default/missing", default="none") == "none"
        with pytest.raises(NotFoundError):
            client.logs("default/missing")
        with pytest.raises(NotFoundError):
            client.exec("default/missing", ["true"])
        with pytest.raises(BadRequestError, match="container typo is not valid"):
            client.logs(KEY, container="typo", default="")


def test_a_failed_command_raises_without_its_arguments_or_output(running: LocalCluster) -> None:
    command = ["sh", "-c", "echo out; echo hunter2 >&2; exit 3"]
    traces: list[RequestTrace] = []
    with Client.from_kubeconfig(running.kubeconfig, on_request=traces.append) as client:
        assert client.exec(KEY, command, check=False) == CommandResult(3, b"out\n", b"hunter2\n")
        with pytest.raises(CommandError, match="sh in pod default/db exited with code 3") as caught:
            asyncio.run(Context(client).async_client.exec(KEY, command))
    assert "hunter2" not in f"{caught.value} {traces}"


def test_input_larger_than_all_buffers_is_sent_and_the_output_is_bounded(running: LocalCluster) -> None:
    data = bytes(range(256)) * (1 << 16)
    assert running.client.exec(KEY, ["cat"], stdin=data, check=False) == CommandResult(0, data[: 1 << 20], b"", True)


def test_a_command_need_not_read_its_input(running: LocalCluster) -> None:
    assert running.client.exec(KEY, ["true"], stdin=b"unread") == CommandResult()


@pytest.mark.parametrize("command", [["sleep", "600"], ["yes"]])
def test_a_command_is_abandoned_at_the_deadline(running: LocalCluster, command: list[str]) -> None:
    clock = FakeClock()
    with pytest.raises(RequestTimeout):
        Context(running.client, clock=clock, deadline=clock.now() + 0.3).client.exec(KEY, command, timeout=3600)


@pytest.mark.slow
def test_the_official_client_runs_a_command_with_input(running: LocalCluster) -> None:
    from kubernetes import client, config, stream

    with config.new_client_from_config(str(running.kubeconfig)) as api:
        call = client.CoreV1Api(api).connect_get_namespaced_pod_exec
        options = {"stdin": True, "stdout": True, "_preload_content": False}
        session = stream.stream(call, "db", "default", command=["head", "-n1"], **options)
        session.write_stdin("hi\n")
        assert session.readline_stdout(timeout=30) == "hi"
        session.close()


@pytest.mark.parametrize("origin", ["http://example.com", "http://127.0.0.1:1", "null"])
def test_a_web_page_cannot_run_a_command(embedded_cluster: LocalCluster, origin: str) -> None:
    headers = {"Origin": origin, "Upgrade": "websocket"}
    with pytest.raises(ForbiddenError, match="Origin"):
        embedded_cluster.client.raw("GET", "/api/v1/namespaces/default/pods/db/exec", headers=headers)


def test_nothing_runs_without_the_lease() -> None:
    def gate() -> None:
        raise NotLeading("the Lease has expired")

    client = FakeClient(POD)
    with pytest.raises(NotLeading):
        Context(client, gate=gate).client.exec(KEY, ["true"])
    with pytest.raises(NotLeading):
        Context(client, gate=gate).client.logs(KEY, default="")
    assert not client.actions


def test_a_fake_client_records_commands_and_lets_the_test_answer() -> None:
    client = FakeClient(POD)
    assert client.exec(KEY, ["sync"]) == CommandResult()
    assert [(str(write), write.body["command"]) for write in client.writes] == [(f"create Pod/exec {KEY}", ["sync"])]
    client.on_exec(lambda pod, command: CommandResult(stdout=b"long"))
    with pytest.raises(CommandError, match="exceeded limit_bytes=2"):
        client.exec(KEY, ["sync"], limit_bytes=2)


def test_waiting_for_a_pod_during_an_outage_ends_at_the_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    client, clock = FakeClient(), FakeClock()
    monkeypatch.setattr("informers.rest.wait_until.time", SimpleNamespace(sleep=clock.advance))
    client.fail_next("list", "Pod", ServiceUnavailableError("down", retry_after=60))
    context = Context(client, clock=clock, deadline=clock.now() + 1)
    with pytest.raises(Cancelled):
        context.client.resource("v1", "Pod").wait_until(KEY, bool)
    assert clock.now() == context.deadline
