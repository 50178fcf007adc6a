"""The whole layer in a manager, with a cluster in memory and simulated local controllers."""

import json
import ssl
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from informers import Object, ObjectKey, yaml
from informers.errors import BadRequestError, KindNotFoundError, NotFoundError, ServiceUnavailableError
from pysedna.controller import Controller, Manager
from pysedna.controller.loop.reporting.metrics import exposition
from pysedna.sedna.edge import Key, disconnections, layer
from pysedna.sedna.edge.identity import AnyClient, Identity
from pysedna.sedna.edge.layer import LEADER_LABEL, EdgeLayer, point_service
from pysedna.sedna.edge.ledger import LABEL, Ledger
from pysedna.sedna.edge.objects import edge_object
from pysedna.sedna.edge.server import EdgeServer, Tls
from pysedna.sedna.testing.local_controller import LocalController
from pysedna.testing import FakeClient
from tests.sedna.edge.test_identity import Authority
from tests.sedna.jobs import make
from tests.sedna.jobs.world import DEFINITIONS
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

API = "sedna.io/v1alpha1"
CREATED_BY_THE_TEST = {("create", "Secret"), ("create", "Dataset"), ("create", "Pod")}
DEPLOY = Path(__file__).parents[3] / "deploy"


def has_status(obj: Object | None) -> bool:
    """Whether the status has more than the default of the CRD."""
    return obj is not None and bool(obj.to_dict().get("status", {}).keys() - {"observedGeneration"})


class Site:
    """A manager that serves the edge."""

    def __init__(self, client: FakeClient, identity: Identity, tls: Tls | None) -> None:
        self.client = client
        self.manager = Manager(client, name="edge-test", http=None)
        self.layer = EdgeLayer(self.manager, "127.0.0.1:0", identity=identity, tls=tls)
        self._running = RunningManager(self.manager)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.layer.port(60)}"

    def stop(self) -> None:
        assert self._running.stop() is None

    def create(self, kind: str, name: str, **spec: Any) -> Key:
        metadata = {"name": name, "namespace": "default"}
        return Key.of(self.client.resource(API, kind).create({"metadata": metadata, "spec": spec}))

    def delete(self, kind: str, name: str) -> None:
        self.client.resource(API, kind).delete(ObjectKey("default", name))

    def status(self, kind: str, name: str) -> Any:
        """The object's status, as soon as the status has been written."""
        found = self.client.resource(API, kind).wait_until(ObjectKey("default", name), has_status, timeout=60)
        assert found is not None
        return found.to_dict()["status"]


@pytest.fixture
def start_site() -> Iterator[Callable[..., Site]]:
    """start_site(identity=AnyClient(), tls=None) -> a new manager for the cluster of this test."""
    client = FakeClient(kinds=DEFINITIONS)
    sites = []

    def start(identity: Identity | None = None, tls: Tls | None = None) -> Site:
        sites.append(Site(client, identity or AnyClient(), tls))
        return sites[-1]

    yield start
    for site in sites:
        site.stop()


def dataset(site: Site, **more: Any) -> Key:
    return site.create("Dataset", "data", url="/data.txt", format="txt", nodeName="edge-0", **more)


def test_without_a_ledger_nodes_are_served_only_after_learning_jobs_have_claimed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    kind = (API, "LifelongLearningJob")
    client = FakeClient(kinds=[kind])
    job = client.resource(kind).create({"metadata": {"name": "a", "namespace": "default"}, "spec": {}})
    client.resource(kind).patch(job.key, {"status": {"conditions": []}}, subresource="status")
    layer = EdgeLayer(Manager(client, name="edge-test", http=None), "127.0.0.1:0", identity=AnyClient())
    stop, accepted = threading.Event(), []
    monkeypatch.setattr(Controller, "is_ready", lambda _: True)
    monkeypatch.setattr(stop, "wait", lambda _: layer.claims.claim(Key.of(job), {"edge-0": [edge_object(job)]}))
    monkeypatch.setattr(EdgeServer, "run", lambda *_: accepted.append(layer.claims.on_report("edge-0", Key.of(job))))
    layer.run(stop)
    assert accepted == [True]


@pytest.mark.parametrize("missing", ["LifelongLearningJob", "ReidJob"])
def test_nodes_are_served_although_a_kind_is_not_installed(missing: str) -> None:
    client = FakeClient(kinds=[kind for kind in DEFINITIONS if kind["spec"]["names"]["kind"] != missing])
    manager = Manager(client, name="edge-test", http=None)
    manager.controller("missing", (API, missing), lambda key, context: None)
    layer = EdgeLayer(manager, "127.0.0.1:0", identity=AnyClient())
    datasets = client.resource(API, "Dataset")
    key = datasets.create(make.dataset("data", "/data.csv")).key
    with (
        RunningManager(manager),
        LocalController(f"http://127.0.0.1:{layer.port(20)}", "edge-0", samples={"/data.csv": 12}),
    ):
        datasets.wait_until(key, has_status, timeout=60)


def test_nodes_are_not_served_before_their_reports_can_be_written(monkeypatch: pytest.MonkeyPatch) -> None:
    manager = Manager(FakeClient(kinds=DEFINITIONS), name="edge-test", http=None)
    stop = threading.Event()
    monkeypatch.setattr(stop, "wait", lambda _: stop.set())
    monkeypatch.setattr(EdgeServer, "run", lambda *_: pytest.fail("no cache has synced"))
    EdgeLayer(manager, "127.0.0.1:0", identity=AnyClient()).run(stop)


def test_a_node_counts_its_dataset_and_forgets_it_when_it_is_deleted(start_site: Callable[..., Site]) -> None:
    site = start_site()
    data = dataset(site)
    with LocalController(site.url, "edge-0", samples={"/data.txt": 12}) as node:
        assert site.status("Dataset", "data")["numberOfSamples"] == 12
        assert node.state.objects.keys() == {data}
        site.delete("Dataset", "data")
        node.wait_for_objects()


def test_a_node_forgets_a_dataset_whose_deletion_the_watch_has_missed(start_site: Callable[..., Site]) -> None:
    site = start_site()
    missed = []
    site.manager.informers.informer(API, "Dataset").add_event_handler(
        on_delete=lambda dataset, final_state_unknown: missed.append(final_state_unknown)
    )
    data = dataset(site)
    with LocalController(site.url, "edge-0") as node:
        node.wait_for_objects(data)
        with site.client._fake.changed:  # no new watch can begin meanwhile
            site.client.drop_watches()
            site.delete("Dataset", "data")
            site.client.compact()
        node.wait_for_objects()
        assert eventually(lambda: missed) == [True]


DENIAL = 'admission webhook "a.example.com" denied the request: frozen'


@pytest.mark.parametrize(
    "error",
    [ServiceUnavailableError("away"), KindNotFoundError("not served"), BadRequestError(DENIAL), NotFoundError(DENIAL)],
)
def test_a_report_is_written_after_an_outage_or_a_denial(start_site: Callable[..., Site], error: Exception) -> None:
    site = start_site()
    site.client.fail_next("patch", "Dataset", error, times=3)
    dataset(site)
    with LocalController(site.url, "edge-0", samples={"/data.txt": 12}):
        assert site.status("Dataset", "data")["numberOfSamples"] == 12


def test_a_node_forgets_objects_that_were_deleted_while_no_manager_ran(start_site: Callable[..., Site]) -> None:
    first = start_site()
    data = dataset(first)
    with LocalController(first.url, "edge-0") as node:
        node.wait_for_objects(data)
        first.stop()
    first.delete("Dataset", "data")
    later = LocalController(start_site().url, "edge-0")
    later.state = node.state
    with later:
        later.wait_for_objects()


def with_credentials(site: Site) -> Key:
    annotations = {"s3-endpoint": "store", "kubectl.kubernetes.io/last-applied-configuration": "{}"}
    metadata = {"name": "keys", "namespace": "default", "annotations": annotations}
    site.client.resource("v1", "Secret").create(
        {"metadata": metadata, "data": {"ACCESS_KEY_ID": "aWQ=", "SECRET_ACCESS_KEY": "a2V5"}}
    )
    return dataset(site, credentialName="keys")


def test_a_node_with_a_certificate_gets_credentials_until_it_is_revoked(
    start_site: Callable[..., Site], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pysedna.sedna.edge.server.CHECK_GAP", 0.01)
    authority = Authority(tmp_path)
    site = start_site(authority.identity, authority.identity.context)
    data, certificate = with_credentials(site), authority.issue("edge-0")
    tunnel = authority.tunnel(certificate)
    with LocalController(site.url, "edge-0", tls=tunnel) as node:
        node.wait_for_objects(data)
        sent = node.state.objects[data]["metadata"]["annotations"]["sedna.io/credential"]
        assert json.loads(sent) == {"ACCESS_KEY_ID": "id", "SECRET_ACCESS_KEY": "key", "s3-endpoint": "store"}
        authority.revoke(certificate)
        site.client.resource("v1", "Secret").patch("default/keys", {"data": {"ACCESS_KEY_ID": "bmV3"}})
        node.wait(lambda: not node.connected)
        assert node.state.objects[data]["metadata"]["annotations"]["sedna.io/credential"] == sent


def test_a_dataset_reports_that_the_ledger_is_full(
    start_site: Callable[..., Site], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pysedna.sedna.edge.shares.CAPACITY", 0)
    monkeypatch.setattr(disconnections, "INTERVAL", 0.01)
    site = start_site()
    dataset(site)
    events = site.client.resource("v1", "Event").watch(namespace="default", timeout=60)
    found = next(event.object for event in events if event.object.get("reason"))
    assert found["reason"] == "NotSentToNode"
    assert "namespace default has used up its share" in found["message"]


def test_a_malformed_ledger_does_not_keep_the_layer_from_starting() -> None:
    client = FakeClient()
    Ledger(client, "default").save("edge-0", {})
    client.resource("v1", "ConfigMap").create(
        {"metadata": {"name": "x", "namespace": "default", "labels": {LABEL: ""}}}
    )
    assert Ledger(client, "default").load() == {"edge-0": {}}


def test_credentials_are_not_sent_without_encryption(start_site: Callable[..., Site]) -> None:
    site = start_site()
    with_credentials(site)
    events = site.client.resource("v1", "Event")
    found = next(event for event in events.watch(namespace="default", timeout=60) if event.object.get("reason"))
    assert found.object["reason"] == "InsecureConnection"
    assert site.layer.claims.status() == {}


def test_metrics_show_which_nodes_are_behind(start_site: Callable[..., Site]) -> None:
    site = start_site()
    key = site.create("FederatedLearningJob", "job")
    found = edge_object(site.client.stored(API, "FederatedLearningJob")[0])
    site.layer.claims.claim(key, {"edge-9": [found]})
    text, _ = exposition(site.manager.registry, "")
    assert b'pysedna_edge_connected{node="edge-9"} 0.0' in text
    assert b'pysedna_edge_outstanding_objects{node="edge-9"} 1.0' in text


def replica(client: FakeClient, name: str, labels: dict[str, str] | None = None) -> ObjectKey:
    metadata = {"name": name, "namespace": "default", "labels": labels or {}}
    spec = {"containers": [{"name": "manager", "image": "pysedna"}]}
    return client.resource("v1", "Pod").create({"metadata": metadata, "spec": spec}).key


def test_the_service_selects_only_the_leader_although_others_have_kept_or_regained_the_label(monkeypatch: Any) -> None:
    monkeypatch.setattr(layer, "RELABEL", 0.01)
    client = FakeClient(kinds=DEFINITIONS)
    selector = yaml.load_all((DEPLOY / "edge.yaml").read_text())[0]["spec"]["selector"]
    killed = replica(client, "killed", selector)
    replica(client, "leader", {name: value for name, value in selector.items() if name != LEADER_LABEL})

    def selected() -> list[str]:
        return [pod.name for pod in client.stored("v1", "Pod") if selector.items() <= pod.labels.items()]

    manager = Manager(client, name="edge-test", http=None)
    EdgeLayer(manager, "127.0.0.1:0", identity=AnyClient(), pod="leader")
    with RunningManager(manager):
        eventually(lambda: selected() == ["leader"])
        point_service(client, killed)  # the requests of a former leader arrive late
        eventually(lambda: selected() == ["leader"])


def test_a_node_that_trusts_the_published_certificate_connects() -> None:
    client = FakeClient(kinds=DEFINITIONS)
    manager = Manager(client, name="edge-test", http=None)
    edge = EdgeLayer(manager, "127.0.0.1:0", identity=AnyClient(), secret="tls")
    with RunningManager(manager):
        url = f"https://127.0.0.1:{edge.port(60)}"
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.check_hostname = False
        trust.load_verify_locations(cadata=client.resource("v1", "ConfigMap").get("default/tls")["data"]["tls.crt"])
        with LocalController(url, "edge-0", tls=trust) as node:
            assert node.connected


def allowed(file: str) -> set[tuple[str, str]]:
    """The verbs and resources of the roles in a manifest."""
    documents = [document for document in yaml.load_all((DEPLOY / file).read_bytes()) if "rules" in document]
    rules = [rule for document in documents for rule in document["rules"]]
    return {(verb, resource) for rule in rules for verb in rule["verbs"] for resource in rule["resources"]}


def test_the_manifest_grants_exactly_the_permissions_that_the_layer_uses(start_site: Callable[..., Site]) -> None:
    site = start_site()
    with_credentials(site)
    data = site.create("Dataset", "more", url="/more.txt", format="txt", nodeName="edge-0")
    with LocalController(site.url, "edge-0", samples={"/more.txt": 1}) as node:
        assert site.status("Dataset", "more")["numberOfSamples"] == 1
        node.wait_for_objects(data)
    eventually(lambda: ("get", "Secret") in {(action.verb, action.kind) for action in site.client.actions})
    point_service(site.client, replica(site.client, "leader"))
    ours = [action for action in site.client.actions if (action.verb, action.kind) not in CREATED_BY_THE_TEST]
    used = {
        (action.verb, f"{action.kind.lower()}s{'/' if action.subresource else ''}{action.subresource}")
        for action in ours
    }
    assert used - allowed("edge.yaml") - allowed("rbac.yaml") == set(), "requests that are not allowed"
    assert allowed("edge.yaml") - used == {("create", "tokenreviews"), ("create", "secrets")}, (
        "permissions that nothing needs"
    )


def test_a_node_is_listed_as_disconnected_until_it_connects_to_any_leader(
    start_site: Callable[..., Site], monkeypatch: Any
) -> None:
    monkeypatch.setattr(disconnections, "INTERVAL", 0.01)
    monkeypatch.setattr(disconnections, "GRACE", 0.0)
    site = start_site()
    dataset(site)
    assert [node["name"] for node in site.status("Dataset", "data")["disconnectedNodes"]] == ["edge-0"]
    site.stop()
    with LocalController(start_site().url, "edge-0"):
        site.client.resource(API, "Dataset").wait_until(
            "default/data", lambda obj: "disconnectedNodes" not in obj["status"], timeout=60
        )
