"""One test per claim in docs/sedna/security.md: `pysedna manager` on a real API server, installed from deploy/."""

import json
import re
import secrets
import socket
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from informers import Client, Object, yaml
from informers.objects.views import Json
from informers.support.private_files import write_private
from pysedna.sedna.api import KINDS, crds
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge import EdgeObject, Key
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.ledger import Ledger
from pysedna.sedna.edge.node import Save
from pysedna.sedna.edge.objects import digest, edge_dataset
from pysedna.sedna.testing.local_controller import LocalController
from pysedna.testing import BinariesMissingError, ControlPlane, self_signed
from pysedna.testing.control_plane.credentials import for_user
from tests.support.ports import reserve_port
from tests.support.waiting import eventually

pytestmark = [pytest.mark.kube, pytest.mark.slow]


ROOT = Path(__file__).parents[2]
HOME = "pysedna-system"
WAIT = 90.0
NODES = [f"edge-{number}" for number in range(50)]
ALLOWED = ("/data", "/model", "/models", "/output", "/opt")
KEYS = {"ACCESS_KEY_ID": "id", "SECRET_ACCESS_KEY": "CANARY"}
UPGRADE = (
    b"GET / HTTP/1.1\r\nHost: manager\r\nNode-Name: silent\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)


def post(client: Client, path: str, spec: Json) -> Any:
    """Create a review or a token, and return its status."""
    body = json.dumps({"spec": spec}).encode()
    return json.loads(client.raw("POST", path, body=body, headers={"Content-Type": "application/json"}))["status"]


def job_specs(model: str = "m", dataset: str = "d", **pod: Any) -> dict[str, Json]:
    """A spec for each kind of job. `pod` is added to all templates."""
    worker = {"template": {"spec": {"containers": [{"name": "c", "image": "i"}], **pod}}}
    inference = {**worker, "model": {"name": model}}
    mining = {**inference, "hardExampleMining": {"name": "IBT"}}
    tracking = {"reidWorkers": worker, "trackingWorkers": [worker]}

    def above(metric: str) -> Json:
        return {"trigger": {"condition": {"metric": metric, "operator": ">", "threshold": 5}}}

    learning = {
        "dataset": {"name": dataset, "trainProb": 0.8},
        "trainSpec": worker | above("num_of_samples"),
        "evalSpec": worker,
        "outputDir": "/output",
    }
    trainer = {**worker, "dataset": {"name": dataset}}
    deploy = mining | above("precision_delta")
    return {
        "FeatureExtractionService": inference,
        "FederatedLearningJob": {"aggregationWorker": inference, "trainingWorkers": [trainer]},
        "IncrementalLearningJob": {**learning, "initialModel": {"name": model}, "deploySpec": deploy},
        "JointInferenceService": {"edgeWorker": mining, "cloudWorker": inference},
        "LifelongLearningJob": {**learning, "deploySpec": worker},
        "ObjectSearchService": {**tracking, "userWorker": worker},
        "ObjectTrackingService": tracking,
        "ReidJob": worker,
        "VideoAnalyticsJob": inference,
    }


@dataclass
class Tenant:
    """A namespace with its own edge node. `author` may only create Sedna's kinds."""

    admin: Client
    author: Client
    namespace: str
    node: str

    def create(self, kind: str, spec: Json, name: str = "") -> Object:
        metadata = {"namespace": self.namespace, "name": name or f"j{secrets.token_hex(4)}"}
        return self.author.resource(API_VERSION, kind).create({"metadata": metadata, "spec": spec})

    def job(self, kind: str, **changes: Any) -> Object:
        return self.create(kind, job_specs(**changes)[kind])

    def model(self, url: str = "/models/m.pb", name: str = "m", **more: str) -> Object:
        return self.create("Model", {"url": url, "format": "pb", **more}, name)

    def dataset(self, url: str = "/data/d.txt", name: str = "d", **more: str) -> Object:
        return self.create("Dataset", {"url": url, "format": "txt", "nodeName": self.node, **more}, name)

    def secret(self) -> str:
        metadata = {"namespace": self.namespace, "name": "keys", "annotations": {"s3-endpoint": "store"}}
        body = {"metadata": metadata, "stringData": {**KEYS, "password": "unrelated"}}
        return self.admin.resource("v1", "Secret").create(body).name

    def wait_for(self, text: str, *objects: Object) -> None:
        """Block until the status of each object contains the text."""
        for obj in objects:
            self.admin.resource(API_VERSION, obj.kind).wait_until(
                obj.key, lambda live: live is not None and text in json.dumps(live.to_dict().get("status")), WAIT
            )

    def workers(self) -> list[Json]:
        """The pod specs of all pods and Deployments."""
        pods = self.admin.resource("v1", "Pod").iterate(namespace=self.namespace)
        deployments = self.admin.resource("apps/v1", "Deployment").iterate(namespace=self.namespace)
        templates = [deployment.to_dict()["spec"]["template"] for deployment in deployments]
        return [pod.to_dict()["spec"] for pod in pods] + [template["spec"] for template in templates]


@dataclass
class Endpoints:
    """The ports of a running manager."""

    edge: int
    http: int
    tls: ssl.SSLContext
    folder: Path

    def connect(self, node: str, token: str | None = None, **options: Any) -> LocalController:
        token = f"token-of-{node}" if token is None else token
        return LocalController(f"wss://127.0.0.1:{self.edge}", node, token=token, tls=self.tls, **options)

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.edge)) == 0


@pytest.fixture(scope="module")
def plane() -> Iterator[ControlPlane]:
    """Not the shared control plane, because the manager acts on all namespaces."""
    with ExitStack() as stack:
        try:
            plane = stack.enter_context(ControlPlane(controllers=()))
        except BinariesMissingError as error:
            pytest.skip(str(error))
        for file in ("rbac.yaml", "edge.yaml"):
            for manifest in yaml.load_all((ROOT / "deploy" / file).read_text()):
                plane.client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)
        plane.install_crds(crds())
        yield plane


@contextmanager
def run_manager(plane: ControlPlane, folder: Path, *options: str) -> Iterator[Endpoints]:
    token = post(plane.client, f"/api/v1/namespaces/{HOME}/serviceaccounts/pysedna-manager/token", {})["token"]
    kubeconfig = write_private(folder / "kubeconfig", for_user(plane.kubeconfig, user="manager", token=token))
    certificate, key = self_signed(folder, "127.0.0.1")
    with reserve_port() as edge, reserve_port() as http:
        command = [
            *(sys.executable, "-m", "pysedna", "manager", f"--kubeconfig={kubeconfig}", "--log-level=warning"),
            *("--no-leader-elect", f"--lease-namespace={HOME}", f"--http=127.0.0.1:{http}"),
            *(f"--edge=127.0.0.1:{edge}", f"--edge-certificate={certificate}", f"--edge-key={key}", *options),
        ]
        endpoints = Endpoints(edge, http, ssl.create_default_context(cafile=certificate), folder)
        with subprocess.Popen(command) as process:
            try:
                eventually(lambda: endpoints.listens() or process.poll() is not None)
                assert process.poll() is None
                yield endpoints
            finally:
                process.kill()


@pytest.fixture(scope="module")
def manager(plane: ControlPlane, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Endpoints]:
    folder = tmp_path_factory.mktemp("manager")
    tokens = write_private(folder / "tokens", "".join(f"{node} token-of-{node}\n" for node in NODES))
    paths = [f"--allowed-host-path={path}" for path in ALLOWED]
    with run_manager(plane, folder, f"--edge-tokens={tokens}", f"--reserved-account={HOME}:lc", *paths) as endpoints:
        yield endpoints


@pytest.fixture(scope="module")
def open_manager(plane: ControlPlane, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Endpoints]:
    """A manager that sends the Datasets of the namespace `default` to any client."""
    options = ("--edge-any-client", "--namespace=default", "--controllers=model")
    with run_manager(plane, tmp_path_factory.mktemp("open"), *options) as endpoints:
        yield endpoints


@pytest.fixture(scope="module", autouse=True)
def silent(open_manager: Endpoints) -> Iterator[dict[str, socket.socket]]:
    """Connections that fall silent at each step. They are opened first, so their time runs during the other tests."""
    address = ("127.0.0.1", open_manager.edge)
    with ExitStack() as stack:
        connections = {"tcp": stack.enter_context(socket.create_connection(address, WAIT))}
        for step, data in {"tls": b"", "headers": UPGRADE[:30], "upgrade": UPGRADE}.items():
            tls = open_manager.tls.wrap_socket(socket.create_connection(address, WAIT), server_hostname=address[0])
            connections[step] = stack.enter_context(tls)
            tls.sendall(data)
        assert connections["upgrade"].recv(12) == b"HTTP/1.1 101"
        yield connections


type NewTenant = Callable[..., Tenant]


@pytest.fixture(scope="module")
def new_tenant(plane: ControlPlane, manager: Endpoints) -> NewTenant:
    """new_tenant(namespace="") -> a tenant in that namespace, or in a new one."""
    nodes = iter(NODES)
    rule = {"apiGroups": ["sedna.io"], "resources": [f"{kind.lower()}s" for kind in KINDS], "verbs": ["create"]}

    def create(namespace: str = "") -> Tenant:
        node = next(nodes)
        namespace = namespace or plane.client.resource("v1", "Namespace").create({"metadata": {"name": node}}).name
        author = plane.add_user(f"author-{node}", rules=[rule], namespace=namespace)
        return Tenant(plane.client, author.client, namespace, node)

    return create


@pytest.fixture
def tenant(new_tenant: NewTenant) -> Tenant:
    return new_tenant()


CLAIMS = {
    "author_uses_own_namespace": "**can** run any image on any node",
    "pod_security_applies_to_workers": "**can** run a privileged container",
    "references_stay_in_namespace": "cannot use a Secret, Model or Dataset of another namespace",
    "manager_has_own_namespace": "cannot get the manager's permissions",
    "accounts_are_reserved": "cannot use a service account that is named",
    "template_paths_are_checked": "cannot use a [forbidden host path]",
    "url_paths_are_checked": "cannot use such a path in a Model",
    "forbidden_paths_reach_no_node": "cannot have such a path sent",
    "only_allowed_directories_are_mounted": "cannot mount a forbidden parent directory",
    "namespaces_share_a_node": "cannot block other namespaces",
    "node_gets_only_its_keys": "**can** read the objects that it is sent",
    "node_can_report_false_metrics": "**can** put false counts and metrics",
    "node_cannot_pose_as_another": "cannot connect as another node",
    "revoked_node_gets_no_new_keys": "cannot stay connected once it is [revoked]",
    "node_reports_only_on_its_objects": "cannot report on an object that is not assigned",
    "node_cannot_report_the_stage_of_another_node": "cannot start or end a waiting [stage]",
    "reported_locations_follow_from_spec": "cannot make a worker mount or download",
    "reported_locations_are_not_expanded": "cannot leak a worker's secrets",
    "status_page_shows_no_keys": "**can** read the metrics",
    "anonymous_clients_get_no_keys": "**can** connect and report",
    "anonymous_clients_are_refused": "cannot otherwise connect as a node",
    "silent_connections_are_closed": "cannot keep a silent connection open",
}
"""For each test, the beginning of its claim, in the order of the page."""


def test_the_page_and_the_tests_agree() -> None:
    page = (ROOT / "docs/sedna/security.md").read_text()
    claims = re.findall(r"^- ((?:\*\*can\*\*|cannot) .*)", page, re.MULTILINE)
    for claim, beginning in zip(claims, CLAIMS.values(), strict=True):
        assert claim.startswith(beginning)
    agent_rows = re.findall(r"`(agent_\w+)`", (ROOT / "docs/qrm/reference.md").read_text())
    agent_tests = re.findall(r"def test_(agent_\w+)", (ROOT / "tests/kube/test_eviction.py").read_text())
    assert set(agent_rows) == set(agent_tests)
    tests = {name.removeprefix("test_") for name in globals() if name.startswith("test_")}
    assert set(CLAIMS) == tests - {"the_page_and_the_tests_agree"}
    assert {*job_specs(), "Model", "Dataset"} == set(KINDS)


# Authors of jobs


def test_author_uses_own_namespace(tenant: Tenant) -> None:
    volumes = [{"name": "v", "secret": {"secretName": tenant.secret()}}]
    tenant.job("ReidJob", nodeName="cloud", serviceAccountName="builder", volumes=volumes)
    (pod,) = eventually(tenant.workers)
    assert (pod["nodeName"], pod["serviceAccountName"]) == ("cloud", "builder")
    assert pod["volumes"][0]["secret"]["secretName"] == "keys"


def test_references_stay_in_namespace(tenant: Tenant, new_tenant: NewTenant) -> None:
    other = new_tenant()
    other.wait_for("Usable", other.model("s3://models/m.pb", credentialName=other.secret()))
    for prefix in ("", f"{other.namespace}/"):
        tenant.wait_for("SecretNotFound", tenant.model("s3://models/m.pb", "", credentialName=f"{prefix}keys"))
        tenant.wait_for("ModelNotFound", tenant.job("VideoAnalyticsJob", model=f"{prefix}m"))


def test_manager_has_own_namespace(plane: ControlPlane) -> None:
    def may_list_secrets(namespace: str) -> Any:
        access = {"verb": "list", "resource": "secrets", "namespace": "kube-system"}
        review = {"user": f"system:serviceaccount:{namespace}:pysedna-manager", "resourceAttributes": access}
        return post(plane.client, "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["allowed"]

    assert may_list_secrets(HOME)
    assert not may_list_secrets("default")


def test_accounts_are_reserved(new_tenant: NewTenant) -> None:
    tenant = new_tenant(HOME)
    tenant.model()
    tenant.dataset()
    jobs = [tenant.job(kind, serviceAccountName="pysedna-manager") for kind in job_specs()]
    jobs += [tenant.job("ReidJob", serviceAccount="pysedna-manager"), tenant.job("ReidJob", serviceAccountName="lc")]
    tenant.wait_for("ServiceAccountForbidden", *jobs)
    assert tenant.workers() == []


def test_template_paths_are_checked(tenant: Tenant) -> None:
    tenant.model()
    tenant.dataset()
    paths = ("/", "/opt", "/data/../etc", "etc", "/unlisted", "/var/lib/sedna/model-hot-update")
    cases = [*((kind, "/etc/kubernetes") for kind in job_specs()), *(("ReidJob", path) for path in paths)]
    jobs = [tenant.job(kind, volumes=[{"name": "v", "hostPath": {"path": path}}]) for kind, path in cases]
    tenant.wait_for("HostPathForbidden", *jobs)
    assert tenant.workers() == []


def test_url_paths_are_checked(tenant: Tenant) -> None:
    objects = [tenant.model("/unlisted/m.pb"), tenant.dataset("/etc/kubernetes/admin.conf")]
    without_urls = ("ObjectSearchService", "ObjectTrackingService", "ReidJob")
    objects += [tenant.job(kind) for kind in job_specs() if kind not in without_urls]
    tenant.dataset(name="good")
    spec = job_specs(dataset="good")["LifelongLearningJob"]
    objects.append(tenant.create("LifelongLearningJob", {**spec, "outputDir": "/etc/kubernetes/manifests"}))
    tenant.wait_for("HostPathForbidden", *objects)
    assert not re.search("/etc|/unlisted", json.dumps(tenant.workers()))


def test_forbidden_paths_reach_no_node(tenant: Tenant, manager: Endpoints) -> None:
    for url in ("/etc/shadow", "etc/shadow", "/data/../etc/shadow", "/unlisted/d.txt"):
        tenant.dataset(url, "")
    tenant.model("/etc/kubernetes/manifests/pod.yaml", "bad")
    allowed = [tenant.dataset(), tenant.model()]
    tenant.wait_for("HostPathForbidden", tenant.job("IncrementalLearningJob", model="bad"))
    allowed.append(tenant.job("IncrementalLearningJob"))
    with manager.connect(tenant.node, samples={"/data/d.txt": 1}) as node:
        node.wait_for_objects(*map(Key.of, allowed))


def test_only_allowed_directories_are_mounted(tenant: Tenant) -> None:
    tenant.model("/model")
    tenant.dataset("/data/1.txt")
    tenant.job("FederatedLearningJob")
    eventually(lambda: len(tenant.workers()) == 2)
    assert {volume["hostPath"]["path"] for pod in tenant.workers() for volume in pod["volumes"]} == {"/model", "/data"}


def test_namespaces_share_a_node(tenant: Tenant, plane: ControlPlane) -> None:
    """The API server accepts the fullest ledger that authors can cause. Creating its objects would take minutes."""
    claims = Claims()
    for space in range(5):
        for number in range(900):
            key = Key("dataset", f"author-{space}", f"{number:0253}")
            claims.claim(key, {tenant.node: [EdgeObject(key, b"{}", digest(key.name))]})
    ours = edge_dataset(tenant.dataset())
    claims.claim(ours.key, {tenant.node: [ours]})
    claims.connect(tenant.node, 0.0)
    step = claims.next(tenant.node, 1.0)
    assert isinstance(step, Save)
    assert ours.key in step.record
    Ledger(plane.client, tenant.namespace).save(tenant.node, step.record)


def test_pod_security_applies_to_workers(tenant: Tenant, new_tenant: NewTenant) -> None:
    metadata = {"name": "baseline", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}
    confined = new_tenant(tenant.admin.resource("v1", "Namespace").create({"metadata": metadata}).name)
    privileged = [{"name": "c", "image": "i", "securityContext": {"privileged": True}}]
    tenant.job("ReidJob", containers=privileged)
    eventually(tenant.workers)
    confined.model()
    jobs = [confined.job("ReidJob", containers=privileged), confined.job("VideoAnalyticsJob")]
    confined.wait_for("violates PodSecurity", *jobs)
    assert confined.workers() == []
    confined.job("VideoAnalyticsJob", model=confined.model("https://models.example/m.pb", "remote").name)
    eventually(confined.workers)


# Edge nodes


def test_node_gets_only_its_keys(tenant: Tenant, manager: Endpoints) -> None:
    tenant.dataset(name="other", nodeName="another")
    key = Key.of(tenant.dataset("s3://data/d.txt", credentialName=tenant.secret()))
    with manager.connect(tenant.node) as node:
        node.wait_for_objects(key)
        sent = node.state.objects[key]["metadata"]["annotations"]["sedna.io/credential"]
    assert json.loads(sent) == {**KEYS, "s3-endpoint": "store"}


def test_revoked_node_gets_no_new_keys(tenant: Tenant, manager: Endpoints) -> None:
    dataset, tokens = tenant.dataset("s3://data/d.txt", credentialName=tenant.secret()), manager.folder / "tokens"
    with manager.connect(tenant.node) as node:
        node.wait_for_objects(Key.of(dataset))
        tokens.write_text(tokens.read_text().replace(f"{tenant.node} token-of-{tenant.node}\n", ""))
        rotated = {"stringData": {"SECRET_ACCESS_KEY": "ROTATED"}}
        tenant.admin.resource("v1", "Secret").patch(f"{tenant.namespace}/keys", rotated)
        node.wait(lambda: node.rejected == 403, WAIT)
        assert "ROTATED" not in str(node.state.objects)


def test_node_cannot_pose_as_another(manager: Endpoints) -> None:
    with manager.connect(NODES[0], f"token-of-{NODES[1]}") as node:
        node.wait(lambda: node.rejected == 403)


def training_input(output: str = "/output", **changes: Any) -> Json:
    given = {"dataURL": f"{output}/data/train/1/data.txt", "outputDir": f"{output}/train/1", **changes}
    return {"phase": "Train", "status": "Ready", "input": given}


def send(node: LocalController, obj: Object, content: Json) -> None:
    """Report on an object once the node has it."""
    node.wait(lambda: Key.of(obj) in node.state.objects)
    node.report(Key.of(obj), content)


def test_node_reports_only_on_its_objects(tenant: Tenant, manager: Endpoints) -> None:
    other, own = tenant.dataset(name="other", nodeName="another"), tenant.dataset()
    with manager.connect(tenant.node) as node:
        node.report(Key.of(other), {"numberOfSamples": 77})
        send(node, own, {"numberOfSamples": 77})
        tenant.wait_for('"numberOfSamples": 77', own)
    assert "numberOfSamples" not in tenant.admin.resource(API_VERSION, "Dataset").get(other.key).get("status", {})


def test_node_cannot_report_the_stage_of_another_node(
    tenant: Tenant, new_tenant: NewTenant, manager: Endpoints
) -> None:
    def result(name: str) -> Json:
        return {"phase": "train", "status": "completed", "output": {"models": [{"url": f"/output/train/1/{name}"}]}}

    cloud = new_tenant().node
    dataset, job = tenant.dataset(), tenant.job("LifelongLearningJob", nodeName=cloud)
    pods = tenant.admin.resource("v1", "Pod")
    with manager.connect(tenant.node) as node, manager.connect(cloud) as trainer:
        send(node, job, training_input())
        eventually(lambda: pods.list(namespace=tenant.namespace).items)
        send(node, job, result("forged"))
        send(node, dataset, {"numberOfSamples": 77})
        tenant.wait_for('"numberOfSamples": 77', dataset)  # so the forged result has arrived first
        send(trainer, job, result("genuine"))
        tenant.wait_for("genuine", job)


@pytest.mark.parametrize("kind", ["IncrementalLearningJob", "LifelongLearningJob"])
def test_reported_locations_follow_from_spec(tenant: Tenant, manager: Endpoints, kind: str) -> None:
    tenant.model()
    tenant.dataset()
    reports = [
        training_input(outputDir="/etc/kubernetes/manifests/1"),
        training_input(dataURL="/data/foreign/d.txt"),
        training_input(models=[{"format": "pb", "url": "https://foreign.example/m.pb"}]),
    ]
    with manager.connect(tenant.node) as node:
        for report in reports:
            job = tenant.job(kind, nodeName="cloud")
            send(node, job, report)
            tenant.wait_for("BadReport", job)
    assert not re.search("/etc|foreign", json.dumps(tenant.workers()))


def test_reported_locations_are_not_expanded(tenant: Tenant, manager: Endpoints) -> None:
    tenant.model()
    tenant.dataset()
    kind, store = "IncrementalLearningJob", {"outputDir": "s3://results", "credentialName": tenant.secret()}
    job = tenant.create(kind, job_specs()[kind] | store)
    with manager.connect(tenant.node) as node:
        send(node, job, training_input("s3://results", models=[{"url": "s3://results/$(SECRET_ACCESS_KEY)/m.pb"}]))
        (pod,) = eventually(lambda: [pod for pod in tenant.workers() if "initContainers" in pod])
    assert "s3://results/$$(SECRET_ACCESS_KEY)/m.pb" in pod["initContainers"][0]["args"]
    assert "/$(" not in json.dumps(pod)


def test_node_can_report_false_metrics(tenant: Tenant, manager: Endpoints) -> None:
    model, _ = tenant.model(), tenant.dataset()
    job = tenant.job("FederatedLearningJob", nodeName=tenant.node)
    with manager.connect(tenant.node) as node:
        send(node, job, {"phase": "train", "status": "running", "output": {"models": [{"metrics": {"accuracy": 2}}]}})
        tenant.wait_for("accuracy", model)


# Anonymous clients


def test_anonymous_clients_are_refused(manager: Endpoints) -> None:
    with manager.connect(NODES[0], "") as client:
        client.wait(lambda: client.rejected == 403)
    url = f"https://127.0.0.1:{manager.edge}/sedna/workers/w/info"
    with pytest.raises(urllib.error.HTTPError, match="403") as refusal:
        urllib.request.urlopen(url, b"{}", WAIT, context=manager.tls)
    refusal.value.close()


def test_anonymous_clients_get_no_keys(new_tenant: NewTenant, open_manager: Endpoints) -> None:
    tenant = new_tenant("default")
    tenant.dataset("s3://data/d.txt", "private", credentialName=tenant.secret())
    events = tenant.admin.resource("v1", "Event")
    eventually(lambda: events.list(namespace="default", field_selector="reason=InsecureConnection").items)
    with open_manager.connect(tenant.node, "") as client:
        client.wait_for_objects(Key.of(tenant.dataset()))


def test_status_page_shows_no_keys(tenant: Tenant, manager: Endpoints) -> None:
    def get(path: str) -> str:
        with urllib.request.urlopen(f"http://127.0.0.1:{manager.http}{path}", timeout=WAIT) as response:
            return str(response.read().decode())

    tenant.model("https:/me:CANARY@models.example/m.pb", credentialName=tenant.secret())
    job = tenant.job("VideoAnalyticsJob")
    tenant.wait_for("InvalidURL", job)
    eventually(lambda: job.name in get("/api/state"))
    assert "CANARY" not in get("/api/state") + get("/metrics")


@pytest.mark.parametrize("step", ["tcp", "tls", "headers", "upgrade"])
def test_silent_connections_are_closed(silent: dict[str, socket.socket], step: str) -> None:
    deadline = time.monotonic() + WAIT
    with suppress(ConnectionError, ssl.SSLEOFError):
        while silent[step].recv(4096):
            assert time.monotonic() < deadline
