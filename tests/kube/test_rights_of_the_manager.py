"""The manager under the rights of deploy/rbac.yaml: it is refused nothing, and has no right to spare.

The demo also has an edge node, for which deploy/edge.yaml gives further rights. `tests/sedna/edge` compares these.
The same is shown for an operator whose rights are all derived from its declarations.
"""

import json
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from informers import Client, NotFoundError, Object, ObjectKey, yaml
from informers.errors import ForbiddenError
from informers.support.private_files import write_private
from leaderelection import Config
from pysedna.controller import (
    Context,
    CustomResource,
    LeaderElection,
    LeadershipLost,
    Manager,
    Status,
    crd,
    owner_reference,
    rbac_manifests,
)
from pysedna.controller.rbac.permission import policy_rules
from pysedna.sedna.api import KINDS, crds
from pysedna.sedna.demo import story as demo
from pysedna.sedna.demo.edge_node import EdgeNode
from pysedna.sedna.demo.recorder import Recorder
from pysedna.sedna.demo.replicas import Replicas
from pysedna.sedna.demo.run import WATCHED
from pysedna.sedna.status.manager_view import ManagerView
from pysedna.testing import BinariesMissingError, ControlPlane, reconcile_once, running_manager
from pysedna.testing.cluster.controllers import setup_nodes
from pysedna.testing.control_plane.credentials import for_user
from tests.kube import all_kinds
from tests.support.managers import LONG_LEASE, RunningManager
from tests.support.waiting import eventually

pytestmark = [pytest.mark.kube, pytest.mark.slow]

RBAC = "rbac.authorization.k8s.io/v1"
SEDNA = "sedna.io/v1alpha1"
AUTOSCALER = ("autoscaling/v2", "HorizontalPodAutoscaler")
ACCOUNT = "system:serviceaccount:pysedna-system:pysedna-manager"
OPERATOR = "system:serviceaccount:operators:widgets"
DEPLOY = Path(__file__).parents[2] / "deploy"
NAMESPACE = "story"
NODES = ("cloud-1", "edge-1", "edge-2")
WAIT = 60.0
POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata", "users": [ACCOUNT, OPERATOR]}, {"level": "None"}],
}
# What only a race, or an admission plugin instead of a request, makes use of.
SELDOM = {
    ("list", "", "events"),  # only while the status page shows a pod that does not start
    ("get", "", "pods"),
    ("get", "", "services"),
    ("get", "apps", "controllerrevisions"),  # only if the cache of a rollout's records lags
    ("get", "apps", "deployments"),
    ("get", "autoscaling", "horizontalpodautoscalers"),
    ("create", "coordination.k8s.io", "leases"),  # the demo creates the Lease, so that the first manager leads at once
    ("get", "sedna.io", "datasets"),
    ("get", "sedna.io", "models"),
    *(("update", "sedna.io", f"{kind.lower()}s/finalizers") for kind in KINDS),
}


class Widget(CustomResource):
    api_version = "rights.example.com/v1"
    spec: dict[str, list[str]]
    status: Status


def documents(file: str = "rbac.yaml") -> list[dict[str, Any]]:
    found = yaml.load_all((DEPLOY / file).read_text())
    return [
        document
        for document in found
        if document["apiVersion"] == RBAC or document["kind"] in ("Namespace", "ServiceAccount")
    ]


def rules(file: str = "rbac.yaml") -> list[dict[str, Any]]:
    return [
        rule
        for document in documents(file)
        if document["kind"] in ("Role", "ClusterRole")
        for rule in document["rules"]
    ]


def granted(file: str = "rbac.yaml") -> set[tuple[str, str, str]]:
    return {
        (verb, group, resource)
        for rule in rules(file)
        for verb in rule["verbs"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
    }


class Audit:
    """What the API server notes of the manager's requests."""

    def __init__(self, folder: Path) -> None:
        self.policy, self.log = folder / "policy.json", folder / "audit.log"
        self.policy.write_text(json.dumps(POLICY))
        self._from = 0

    def begin(self) -> None:
        """Forget what was asked so far."""
        self._from = len(self._lines())

    def _lines(self) -> list[str]:
        return self.log.read_text().split("\n")[:-1] if self.log.exists() else []  # the last may be incomplete

    def requests(self, user: str = ACCOUNT) -> Iterator[tuple[tuple[str, str, str], int]]:
        for line in self._lines()[self._from :]:
            event = json.loads(line)
            about = event.get("objectRef") or {}
            resource = "/".join(filter(None, (about.get("resource", ""), about.get("subresource", ""))))
            if resource and event["user"]["username"] == user:
                yield (event["verb"], about.get("apiGroup", ""), resource), event["responseStatus"].get("code", 0)


@pytest.fixture(scope="module")
def audit(tmp_path_factory: pytest.TempPathFactory) -> Audit:
    return Audit(tmp_path_factory.mktemp("audit"))


@pytest.fixture(scope="module")
def plane(audit: Audit) -> Iterator[ControlPlane]:
    """A control plane that notes who asked for what, and checks who may block the deletion of an owner."""
    arguments = [
        f"--audit-policy-file={audit.policy}",
        f"--audit-log-path={audit.log}",
        "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
    ]
    plane = ControlPlane(api_server_args=arguments)
    try:
        plane.start()
    except BinariesMissingError as error:
        pytest.skip(str(error))
    try:
        plane.install_crds([*crds(), crd(Widget)])
        plane.client.resource("v1", "Namespace").create({"metadata": {"name": NAMESPACE}})
        yield plane
    finally:
        plane.stop()


@pytest.fixture(scope="module")
def kubeconfig(plane: ControlPlane, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The manager's own. The files are applied as they are, and the Roles also where the story's Lease is."""
    here = {"namespace": NAMESPACE}
    for document in [*documents(), *documents("edge.yaml")]:
        plane.client.resource(document["apiVersion"], document["kind"]).create(document)
        if document["kind"] in ("Role", "RoleBinding"):
            again = {**document, "metadata": {**document["metadata"], **here}}
            plane.client.resource(document["apiVersion"], document["kind"]).create(again)
    return kubeconfig_of(plane, "pysedna-system", "pysedna-manager", tmp_path_factory.mktemp("rights"))


def kubeconfig_of(plane: ControlPlane, namespace: str, account: str, folder: Path) -> Path:
    request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"expirationSeconds": 3600}}
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
    headers = {"Content-Type": "application/json"}
    answer = json.loads(plane.client.raw("POST", path, body=json.dumps(request).encode(), headers=headers))
    text = for_user(plane.kubeconfig, user=account, token=answer["status"]["token"])
    return write_private(folder / "kubeconfig", text)


@pytest.fixture(scope="module")
def itself(kubeconfig: Path) -> Iterator[Client]:
    """A client of the manager's account, whose rights are in force."""
    with Client.from_kubeconfig(kubeconfig) as client:
        deadline = time.monotonic() + WAIT
        while True:
            try:
                client.resource(SEDNA, "Model").list()
                with suppress(NotFoundError):
                    client.resource("coordination.k8s.io/v1", "Lease").get(ObjectKey(NAMESPACE, "pysedna-manager"))
                break
            except ForbiddenError:
                assert time.monotonic() < deadline
                time.sleep(0.1)
        yield client


@pytest.fixture
def nodes(plane: ControlPlane) -> Iterator[None]:
    manager = Manager(plane.client, name="nodes", namespaces=[NAMESPACE], http=None)
    setup_nodes(manager, NODES)
    with RunningManager(manager):
        yield


def limits_come_and_go(told: demo.Story) -> str:
    scalers, services = told.client.resource(AUTOSCALER), told.resource("JointInferenceService")
    key = told.key(f"hpa-{demo.SERVICE}-deployment-cloud")

    def limit(value: Any, holds: Callable[[Object | None], bool]) -> None:
        services.patch(told.key(demo.SERVICE), {"spec": {"cloudWorker": {"hpa": value}}})
        scalers.wait_until(key, holds, WAIT)

    limit({"maxReplicas": 2}, lambda one: one is not None)
    limit({"maxReplicas": 3}, lambda one: one is not None and one["spec"]["maxReplicas"] == 3)
    limit(None, lambda one: one is None)
    return "made, replaced and deleted"


def service_is_led_astray(told: demo.Story) -> str:
    services = told.resource("Service")
    key = told.key(f"{demo.SERVICE}-cloud")
    before = services.get(key)["spec"]["selector"]
    services.patch(key, {"spec": {"selector": {"app": "somebody"}}})
    services.wait_until(key, lambda one: one is not None and one["spec"]["selector"] == before, WAIT)
    return "it leads to its workers again"


def secret_is_missing(told: demo.Story) -> str:
    jobs = told.resource("FederatedLearningJob")
    body = jobs.get(told.key(demo.JOB)).to_dict()
    model = {"url": "s3://bucket/model.pb", "format": "pb", "credentialName": "keys"}
    metadata = {"name": "secured", "namespace": told.namespace}
    told.resource("Model").create({"metadata": metadata, "spec": model})
    spec = {**body["spec"], "aggregationWorker": {**body["spec"]["aggregationWorker"], "model": {"name": "secured"}}}
    made = jobs.create({"metadata": metadata, "spec": spec})
    jobs.wait_until(made.key, lambda one: one is not None and reason(one) == "SecretNotFound", WAIT)
    annotations = {"s3-endpoint": "store:9000"}
    metadata = {"name": "keys", "namespace": told.namespace, "annotations": annotations}
    told.client.resource("v1", "Secret").create({"metadata": metadata})
    jobs.wait_until(made.key, lambda one: one is not None and one.get("status", {}).get("active") == 3, WAIT)
    jobs.delete(made.key, propagation="Foreground")
    jobs.wait_until(made.key, lambda one: one is None, WAIT)
    told.resource("Model").delete(told.key("secured"))
    return "waited for, used, and never read whole"


def other_kinds_come_and_go(told: demo.Story) -> str:
    all_kinds.play(told.client, told.namespace, WAIT)
    return "their workers ran"


def open_status_page(client: Client, audit: Audit) -> None:
    """Let a manager with this client show the nodes."""
    manager = Manager(client, name="page", namespaces=[NAMESPACE], http=None)
    view = ManagerView(manager, namespaces=[NAMESPACE], links=None)
    manager.add(view, needs_leadership=False)
    with RunningManager(manager):
        eventually(lambda: view.snapshot().nodes)
        eventually(lambda: ("watch", "", "nodes") in dict(audit.requests()), "the watch follows the list", interval=0.1)


def reason(job: Object) -> str:
    conditions = job.get("status", {}).get("conditions", ())
    return next((condition.get("reason", "") for condition in conditions if condition["type"] == "Pending"), "")


@pytest.mark.usefixtures("nodes")
def test_the_demo_needs_exactly_the_permissions_that_the_manager_is_granted(
    plane: ControlPlane, itself: Client, kubeconfig: Path, audit: Audit, tmp_path: Path, reserved_port: int
) -> None:
    audit.begin()
    recorder = Recorder(plane.client, WATCHED, NAMESPACE)
    address = f"127.0.0.1:{reserved_port}"
    replicas = Replicas(plane.client, kubeconfig, NAMESPACE, tmp_path, edge=address)
    edge = EdgeNode(address, WAIT)
    told = demo.Story(plane.client, NAMESPACE, NODES, recorder, replicas, edge, WAIT, lambda text: None)
    *steps, last = (step.play for step in demo.STEPS)
    recorder.start()
    replicas.start()
    try:
        for play in (
            *steps,
            limits_come_and_go,
            service_is_led_astray,
            secret_is_missing,
            other_kinds_come_and_go,
            last,
        ):
            play(told)
        open_status_page(itself, audit)
    finally:
        edge.stop()
        replicas.stop()
        recorder.stop()
    requests = list(audit.requests())
    assert [request for request, code in requests if code in (401, 403)] == []
    used = {request for request, _ in requests}
    used |= {("create", *request[1:]) for request, code in requests if code == 201}  # an apply that creates
    assert used <= granted() | granted("edge.yaml")
    assert granted() - used <= SELDOM
    listed = {(group, resource) for verb, group, resource in granted() if verb == "list"}
    uncached = {("", "events")}
    assert {("watch", *resource) for resource in listed - uncached} <= used


def test_block_owner_deletion_needs_the_rule_for_finalizers(plane: ControlPlane, itself: Client) -> None:
    template = {"spec": {"containers": [{"name": "c", "image": "i"}]}}
    spec: Mapping[str, Any] = {
        "aggregationWorker": {"model": {"name": "m"}, "template": template},
        "trainingWorkers": [{"dataset": {"name": "d"}, "template": template}],
    }
    metadata = {"name": "owner", "namespace": "default"}
    owner = plane.client.resource(SEDNA, "FederatedLearningJob").create({"metadata": metadata, "spec": spec})
    metadata = {"name": "child", "namespace": "default", "ownerReferences": [owner_reference(owner)]}
    child = {"metadata": metadata, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    assert itself.resource("v1", "Pod").create(child, dry_run=True).controller == owner_of(owner)
    others = [rule for rule in rules() if not any(name.endswith("/finalizers") for name in rule["resources"])]
    poorer = plane.add_user("poorer", rules=others)
    with pytest.raises(ForbiddenError, match="blockOwnerDeletion"):
        poorer.client.resource("v1", "Pod").create(child, dry_run=True)


def owner_of(owner: Object) -> Any:
    return Object.from_dict({"metadata": {"name": "x", "ownerReferences": [owner_reference(owner)]}}).controller


def test_an_operator_runs_under_its_derived_rights_and_needs_each_of_them(
    plane: ControlPlane, audit: Audit, tmp_path: Path
) -> None:
    def reconcile(widget: Widget, context: Context) -> None:
        context.apply_children(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}} for name in widget.spec["parts"]
        )
        widget.status.set("Ready", True, reason="Applied")
        widgets.patch(widget.key, {"metadata": {"labels": {"edited": "meanwhile"}}})  # the status meets a conflict

    def setup(manager: Manager) -> None:
        manager.reconciler(Widget, reconcile, owns=[("v1", "ConfigMap")], finalize=lambda widget, context: None)

    def used() -> set[tuple[str, str, str]]:
        return {request for request, _ in audit.requests(OPERATOR)}

    widgets, config_maps = plane.client.resource(Widget), plane.client.resource("v1", "ConfigMap")
    leases, lease = plane.client.resource("coordination.k8s.io/v1", "Lease"), "operators/widgets"
    for name in ("operators", "shop"):
        plane.client.resource("v1", "Namespace").create({"metadata": {"name": name}})
    declared = Manager(plane.client, name="widgets", namespaces=["shop"], leader_election=LeaderElection(lease))
    setup(declared)
    permissions = declared.permissions([crd(Widget)])
    for manifest in rbac_manifests(permissions, "operators/widgets"):
        assert manifest["metadata"]["namespace"], "nothing is cluster-wide"
        plane.client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)

    with Client.from_kubeconfig(kubeconfig_of(plane, "operators", "widgets", tmp_path)) as client:
        # The authorizer takes a moment to see new roles, and the admission plugin up to 30 s to see a new kind.
        owner = {
            "apiVersion": Widget.api_version,
            "kind": "Widget",
            "name": "w",
            "uid": "1",
            "blockOwnerDeletion": True,
        }
        probe = {"metadata": {"name": "probe", "namespace": "shop", "ownerReferences": [owner]}}
        eventually(lambda: client.resource("v1", "ConfigMap").create(probe, dry_run=True), retry_on=(ForbiddenError,))
        eventually(
            lambda: Context(client).get(("coordination.k8s.io/v1", "Lease"), lease) is None, retry_on=(ForbiddenError,)
        )
        audit.begin()
        # A missing Lease is created only after a lease duration. A short one may be lost on a busy machine.
        hasty = LeaderElection(lease, Config(lease_duration=1.0, renew_deadline=0.8, retry_period=0.2))
        with suppress(LeadershipLost), running_manager(setup, client, namespaces=["shop"], leader_election=hasty):
            leases.wait_until(lease, lambda found: found is not None, WAIT)
        leases.patch(lease, {"spec": {"holderIdentity": "other", "leaseDurationSeconds": 600}})
        with running_manager(setup, client, namespaces=["shop"], leader_election=LeaderElection(lease, LONG_LEASE)):
            eventually(lambda: ("watch", "coordination.k8s.io", "leases") in used(), "it waits for a release")
            leases.patch(lease, {"spec": {"holderIdentity": ""}})
            taken = config_maps.create({"metadata": {"name": "b", "namespace": "shop"}})
            widgets.create({"metadata": {"name": "w", "namespace": "shop"}, "spec": {"parts": ["a", "b"]}})
            eventually(lambda: ("patch", "", "events") in used(), "the conflict is reported twice")
            config_maps.delete(taken.key)
            widgets.wait_until("shop/w", lambda found: found is not None and found.status.is_true("Ready"), WAIT)
            widgets.patch("shop/w", {"spec": {"parts": ["a"]}})
            config_maps.wait_until("shop/b", lambda found: found is None, WAIT)
            widgets.delete("shop/w")
            widgets.wait_until("shop/w", lambda found: found is None, WAIT)
    assert [request for request, code in audit.requests(OPERATOR) if code in (401, 403)] == []

    # The server checks these two during an apply, so they are not in the audit log.
    implied = {("create", "", "configmaps"), ("update", "rights.example.com", "widgets/finalizers")}
    rights = {(each.verb, each.api_group, each.resource) for each in permissions}
    eventually(lambda: rights - used() <= implied, "all other rights were used")
    widgets.create({"metadata": {"name": "v", "namespace": "shop"}, "spec": {"parts": ["c"]}})
    for verb, group, resource in implied:
        fewer = [each for each in permissions if (each.verb, each.api_group, each.resource) != (verb, group, resource)]
        poorer = plane.add_user(f"no-{verb}", rules=policy_rules(fewer)["shop"])
        with pytest.raises(ForbiddenError, match=r"cannot create|blockOwnerDeletion"):
            reconcile_once(setup, poorer.client, "shop/v")
