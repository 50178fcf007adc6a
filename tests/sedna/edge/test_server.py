"""Local controllers on real sockets: what they get, who is let in, and what a bad one costs the others."""

import asyncio
import logging
import math
import queue
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest
from aiohttp import ClientSession, WSMsgType

from informers import Object
from informers.errors import ApiError, InternalError, InvalidError, ServiceUnavailableError
from pysedna.sedna.edge import Key, Rejected
from pysedna.sedna.edge.frames import MAX_FRAME, Report
from pysedna.sedna.edge.identity import Credentials, NodeTokens
from pysedna.sedna.edge.objects import edge_dataset, edge_object
from pysedna.sedna.edge.server import FULL, Connection
from pysedna.testing import FakeClient
from tests.sedna.edge.running_edge import StartEdge
from tests.support.waiting import TIMEOUT

JOB = Key("federatedlearningjob", "default", "job")
DATA = Key("dataset", "default", "data")


def job(name: str = "job", **spec: Any) -> Object:
    metadata = {"name": name, "namespace": "default", "uid": name}
    return Object.from_dict(
        {"apiVersion": "sedna.io/v1alpha1", "kind": "FederatedLearningJob", "metadata": metadata, "spec": spec}
    )


def dataset(url: str) -> Object:
    metadata = {"name": "data", "namespace": "default", "uid": "data"}
    spec = {"url": url, "format": "txt", "nodeName": "edge-0"}
    return Object.from_dict({"apiVersion": "sedna.io/v1alpha1", "kind": "Dataset", "metadata": metadata, "spec": spec})


def test_a_node_receives_claimed_objects_and_reports_on_them(start_edge: StartEdge) -> None:
    edge = start_edge()
    with edge.node("edge-0", samples={"/data": 7}) as node:
        edge.claims.claim(DATA, {"edge-0": [edge_dataset(dataset("/data"))]})
        edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
        node.wait_for_objects(DATA, JOB)
        edge.claims.claim(JOB, {})
        node.wait_for_objects(DATA)
        assert edge.reports(1) == [Report(DATA, {"numberOfSamples": 7})]


def test_a_node_that_restarts_gets_everything_again(start_edge: StartEdge) -> None:
    edge = start_edge()
    edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
    with edge.node("edge-0") as node:
        node.wait_for_objects(JOB)
        with node.offline(restart=True):
            assert not node.state.objects
        node.wait_for_objects(JOB)


def test_reports_of_a_node_without_a_connection_arrive_when_it_has_one(start_edge: StartEdge) -> None:
    edge = start_edge()
    edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
    with edge.node("edge-0") as node:
        node.wait_for_objects(JOB)
        with node.offline():
            node.report(JOB, {"round": 1})
        assert edge.reports(1) == [Report(JOB, {"round": 1})]


def test_a_new_manager_deletes_previously_claimed_objects_that_no_longer_exist(start_edge: StartEdge) -> None:
    client = FakeClient()
    first = start_edge(client)
    first.claims.claim(JOB, {"edge-0": [edge_object(job())]})
    with first.node("edge-0") as node:
        node.wait_for_objects(JOB)
        first.stop()
        state = node.state
    second = start_edge(client)
    node = second.node("edge-0")
    node.state = state
    with node:
        node.wait_for_objects()


def test_nothing_is_sent_until_the_ledger_is_written(start_edge: StartEdge) -> None:
    client = FakeClient()
    edge = start_edge(client)
    client.fail_next("patch", "ConfigMap", ServiceUnavailableError("away"))
    edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
    with edge.node("edge-0") as node:
        node.wait_for_objects(JOB)
    assert [action.verb for action in client.writes] == ["patch", "patch", "create"]


@pytest.mark.parametrize("error", [InvalidError("Too long"), InternalError("etcdserver: request is too large")])
def test_a_record_that_the_api_server_rejects_is_not_tried_again(
    start_edge: StartEdge, monkeypatch: pytest.MonkeyPatch, error: ApiError
) -> None:
    client, retries = FakeClient(), queue.Queue[float]()
    edge = start_edge(client)
    monkeypatch.setattr(edge.claims, "on_save_failed", lambda node, record, reason, retry: retries.put(retry))
    client.fail_next("patch", "ConfigMap", error)
    edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
    with edge.node("edge-0"):
        assert retries.get(timeout=60) == math.inf


def test_a_node_stays_connected_while_it_cannot_be_checked_and_until_it_is_rejected(
    start_edge: StartEdge, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("pysedna.sedna.edge.server.RECHECK", 0.01)
    caplog.set_level(logging.INFO, "pysedna.sedna.edge")
    answers = [None, ServiceUnavailableError("away"), None]

    class Scripted:
        def check(self, credentials: Credentials) -> None:
            if error := answers.pop(0) if answers else Rejected("revoked"):
                raise error

    node = start_edge(identity=Scripted()).node("edge-0")
    with node:
        node.wait(lambda: node.rejected == 403)
    assert caplog.text.count("has connected") == caplog.text.count("is no longer accepted: revoked") == 1


def test_a_wait_for_a_node_ends_when_the_node_is_stopped(start_edge: StartEdge) -> None:
    with ThreadPoolExecutor(1) as pool:
        with start_edge().node("edge-0") as node:
            waiting = pool.submit(node.wait, lambda: False, 100)
        assert isinstance(waiting.exception(60), TimeoutError)


def test_a_second_client_of_the_same_name_is_rejected_while_the_first_answers(
    start_edge: StartEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pysedna.sedna.edge.server.RESPONSE_TIMEOUT", TIMEOUT)
    edge = start_edge()
    with edge.node("edge-0") as first, edge.node("edge-0") as second:
        assert (first.connected, second.rejected) == (True, 409)


@pytest.mark.parametrize(("node", "token"), [("edge-0", ""), ("edge-0", "b"), ("edge-1", "a"), ("Edge 0", "a")])
def test_a_client_without_the_token_of_its_node_is_rejected(start_edge: StartEdge, node: str, token: str) -> None:
    edge = start_edge(identity=NodeTokens({"edge-0": "a", "edge-1": "b"}))
    with edge.node(node, token=token) as client:
        assert client.rejected == 403


def test_a_report_about_an_object_of_another_node_is_ignored(start_edge: StartEdge) -> None:
    edge = start_edge()
    edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
    edge.claims.claim(DATA, {"edge-1": [edge_dataset(dataset("/data"))]})
    with edge.node("edge-0"), edge.node("edge-1", samples={"/data": 1}) as other:
        other.report(JOB, {"phase": "stolen"})
        other.wait_for_objects(DATA)
        assert [report.key for report in edge.reports(1)] == [DATA]


@pytest.mark.parametrize("frame", ["{", "x" * (MAX_FRAME + 1)], ids=["damaged", "giant"])
def test_a_bad_frame_costs_only_its_sender_the_connection(start_edge: StartEdge, frame: str) -> None:
    edge = start_edge()

    async def send() -> WSMsgType:
        headers = {"Node-Name": "bad"}
        async with ClientSession() as session, session.ws_connect(edge.url, headers=headers) as socket:
            with suppress(ConnectionError):
                await socket.send_str(frame)
            return (await socket.receive()).type

    with edge.node("edge-0") as node:
        assert asyncio.run(send()) in (WSMsgType.CLOSE, WSMsgType.CLOSED, WSMsgType.ERROR)
        edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
        node.wait_for_objects(JOB)


def test_a_node_waits_while_its_reports_are_not_accepted_and_loses_none(
    start_edge: StartEdge, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "pysedna.sedna.edge")
    edge, ping = start_edge(), Connection._ping

    async def ping_behind_the_reports(connection: Connection, transfer: float = 0.0) -> None:
        while connection.node == "edge-0" and edge.full.is_set() and not connection._congested:
            await asyncio.sleep(FULL)
        await ping(connection, transfer)

    monkeypatch.setattr(Connection, "_ping", ping_behind_the_reports)
    monkeypatch.setattr("pysedna.sedna.edge.server.RESPONSE_TIMEOUT", FULL)
    edge.claims.claim(JOB, {"edge-0": [edge_object(job())], "edge-1": [edge_object(job())]})
    edge.full.set()
    node = edge.node("edge-0")
    for number in range(100):
        node.report(JOB, {"round": number})
    with node, edge.node("edge-1") as other:
        other.wait_for_objects(JOB)
        node.wait_for_objects(JOB)
        edge.wait_for_rejections(5)  # several times the patience
        assert "edge-0 does not answer" not in caplog.text
        monkeypatch.setattr("pysedna.sedna.edge.server.RESPONSE_TIMEOUT", TIMEOUT)
        edge.full.clear()
        assert [report.content["round"] for report in edge.reports(100)] == list(range(100))


def test_a_second_client_replaces_the_first_if_that_no_longer_answers(
    start_edge: StartEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pysedna.sedna.edge.server.RESPONSE_TIMEOUT", 0.2)
    edge = start_edge()

    def connect_again() -> None:
        edge.claims.claim(JOB, {"edge-0": [edge_object(job())]})
        with edge.node("edge-0") as second:
            second.wait_for_objects(JOB)

    async def freeze() -> None:
        async with ClientSession() as session, session.ws_connect(edge.url, headers={"Node-Name": "edge-0"}):
            await asyncio.to_thread(connect_again)  # meanwhile nothing is read here, not even pings

    asyncio.run(freeze())
