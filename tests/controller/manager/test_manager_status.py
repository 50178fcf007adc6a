"""What a manager tells about itself without a request, and the pages that it serves."""

import sys
import time
from contextlib import closing
from email.message import Message
from http.client import HTTPConnection
from typing import Any

import pytest

from informers.errors import ForbiddenError
from informers.record.recorder import MESSAGE_LIMIT, RECENT
from leaderelection import Config
from pysedna.controller import LeaderElection, Manager
from pysedna.controller.loop.reporting.metrics import CollectorRegistry
from pysedna.controller.manager.health import HealthServer, Response
from pysedna.testing import FakeClient
from tests.support.cluster import Cluster
from tests.support.http import http_get
from tests.support.managers import RunManager
from tests.support.waiting import eventually

CONFIG_MAP = ("v1", "ConfigMap")


def test_the_last_events_are_kept_even_if_they_are_not_written() -> None:
    manager = Manager(FakeClient(), name="m", http=None)
    about = {"kind": "Pod", "metadata": {"name": "a", "namespace": "b"}}
    for number in range(RECENT + 5):
        manager.recorder("c").event(about, "Normal", "Said", f"{number} " + "x" * 5000)
    events = manager.recent_events()
    assert (len(events), events[-1][1].message[:4]) == (RECENT, f"{RECENT + 4} ")
    assert len(events[0][1].message) == MESSAGE_LIMIT
    assert events[0][0] <= events[-1][0] <= time.time()


def test_without_election_a_manager_reports_itself_as_the_leader() -> None:
    manager = Manager(FakeClient(), name="m", http=None)
    assert manager.leader() == (manager.identity, None) == ("m", None)


def test_every_replica_knows_who_leads_and_since_when(cluster: Cluster, namespace: str, run: RunManager) -> None:
    leases = cluster.client.resource("coordination.k8s.io/v1", "Lease")
    leases.create({"metadata": {"name": "lock", "namespace": namespace}})  # released, so that a manager leads at once
    began = time.time()

    def make(identity: str) -> Manager:
        election = LeaderElection(f"{namespace}/lock", Config(60, 40, 0.2), identity)
        return Manager(cluster.client, name=identity, http=None, leader_election=election)

    first, second = make("a"), make("b")
    assert first.leader() == ("", None)
    run(first)
    eventually(first.is_leader)
    run(second)
    eventually(lambda: second.leader()[0] == "a")
    since = second.leader()[1]
    assert since is not None
    assert int(began) <= since <= time.time()


def test_controller_status_shows_running_reconciles_and_their_duration(
    cluster: Cluster, namespace: str, run: RunManager
) -> None:
    def reconcile(key: object, context: object) -> None:
        time.sleep(0.01)

    cluster.client.resource(CONFIG_MAP).create({"metadata": {"name": "a", "namespace": namespace}})
    manager = Manager(cluster.client, name="m", namespaces=[namespace], http=None)
    controller = manager.controller("maps", CONFIG_MAP, reconcile)
    assert manager.controllers() == [controller]
    assert controller.kind == CONFIG_MAP
    run(manager)
    eventually(lambda: controller.status().runs)
    assert controller.status().seconds >= 0.01


def test_a_manager_serves_further_pages(run: RunManager) -> None:
    manager = Manager(FakeClient(), name="m")
    manager.add_page("/", lambda headers: Response(200, headers["Host"].encode(), headers={"ETag": '"1"'}))
    run(manager)
    address = eventually(lambda: manager.http_address)
    assert http_get(f"http://{address}/?a=b") == (200, address)
    assert http_get(f"http://{address}/other")[0] == 404


@pytest.mark.parametrize(
    ("peer", "is_public", "status"),
    [
        ("127.0.0.1", False, 200),
        ("::1", False, 200),
        ("::ffff:127.0.0.1", False, 200),
        ("10.244.1.7", False, 403),
        ("127.0.0.6", False, 403),
        ("10.244.1.7", True, 200),
    ],
)
def test_pages_answer_only_on_localhost_but_probes_and_metrics_everywhere(
    peer: str, is_public: bool, status: int
) -> None:
    pages = {"/": lambda headers: Response(200, b"jobs")}
    server = HealthServer(":0", {"healthz": {}}, CollectorRegistry(), pages, public_pages=is_public)
    assert [server.respond(path, Message(), peer).status for path in ("/", "/healthz", "/metrics")] == [
        status,
        200,
        200,
    ]


@pytest.mark.skipif(sys.platform != "linux", reason="needs a second loopback address")
@pytest.mark.parametrize(("is_public", "text"), [(False, "--public-pages"), (True, "jobs")])
def test_a_client_at_another_address_is_told_the_option(run: RunManager, is_public: bool, text: str) -> None:
    manager = Manager(FakeClient(), name="m", public_pages=is_public)
    manager.add_page("/", lambda headers: Response(200, b"jobs"))
    run(manager)
    with closing(HTTPConnection(eventually(lambda: manager.http_address), source_address=("127.0.0.6", 0))) as client:
        client.request("GET", "/", headers={"X-Forwarded-For": "127.0.0.1"})
        assert text in client.getresponse().read().decode()


def test_a_page_that_fails_is_answered_and_logged(caplog: pytest.LogCaptureFixture) -> None:
    def broken(headers: Message) -> Response:
        raise ForbiddenError("no")

    server = HealthServer("127.0.0.1:0", {}, CollectorRegistry(), {"/": broken})
    assert server.respond("/", Message(), "127.0.0.1").status == 500
    assert "cannot serve /" in caplog.text


@pytest.mark.parametrize(("path", "page"), [("status", print), ("/status", None)])
def test_a_page_needs_a_path_and_a_function(path: str, page: Any) -> None:
    with pytest.raises((TypeError, ValueError), match="expected a"):
        Manager(FakeClient(), name="m", http=None).add_page(path, page)
