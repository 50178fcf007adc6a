"""examples/hub.py, with fake members, and with two real control planes under its generated roles."""

import runpy
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from informers import Object, TooManyRequestsError, yaml
from pysedna import TemporaryError
from pysedna.testing import ControlPlane, FakeClient, reconcile_once, running_manager
from pysedna.testing.control_plane.credentials import for_user
from tests.examples.test_documents import ROOT, python_blocks
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT, eventually

HUB = runpy.run_path(str(ROOT / "examples/hub.py"))
CONFIG_MAP, SECRET, PLACEMENT = ("v1", "ConfigMap"), ("v1", "Secret"), ("hub.example.com/v1", "Placement")
LEASE = ("coordination.k8s.io/v1", "Lease")
EDGE = "hub-system/edge"


def manifest(kind, key, labels=None, **body):
    namespace, name = key.split("/")
    metadata = {"namespace": namespace, "name": name, "labels": labels or {}}
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, **body}


MEMBER = manifest(SECRET, EDGE, {HUB["MEMBER"]: ""})
PRICES = manifest(CONFIG_MAP, "default/prices", data={"tea": "3"})
SHOP = manifest(PLACEMENT, "default/shop", spec={"configMaps": ["prices"], "members": ["edge"]})


def test_the_hub_of_the_guide_passes_the_test_that_is_shown_with_it():
    shown = {"__name__": "example"}
    for block in python_blocks((ROOT / "docs/howto/manage-other-clusters.md").read_text()):
        exec(block, shown)
    shown["test_a_config_map_is_copied"]()
    authority = Object.from_dict(manifest(SECRET, "team/c1-ca", {"cluster.x-k8s.io/cluster-name": "c1"}))
    assert shown["connect"](authority) is None


def test_the_loop_of_the_guide_serves_the_members_after_one_that_fails():
    shown = {"__name__": "example"}
    for block in python_blocks((ROOT / "docs/howto/manage-other-clusters.md").read_text()):
        exec(block, shown)
    shown["reconcile"] = lambda key, context: shown["copy_everywhere"](PRICES, ["hub-system/gone", EDGE], context)
    hub, edge = FakeClient(manifest(SECRET, EDGE, {"example.com/member": ""})), FakeClient()
    with pytest.raises(TemporaryError, match="hub-system/gone"):
        reconcile_once(shown["setup"], hub, "default/prices", clusters={EDGE: edge})
    assert edge.resource(CONFIG_MAP).get("default/prices")["data"] == {"tea": "3"}


def test_a_deletion_waits_for_an_unavailable_member_but_not_for_a_removed_one():
    hub = FakeClient(MEMBER, PRICES, SHOP, kinds=[HUB["CRD"]])
    reconcile_once(HUB["setup"], hub, "default/shop", clusters={EDGE: FakeClient()})
    hub.resource(PLACEMENT).delete("default/shop")
    with pytest.raises(TemporaryError, match=EDGE):
        reconcile_once(HUB["setup"], hub, "default/shop")
    hub.resource(SECRET).delete(EDGE)
    reconcile_once(HUB["setup"], hub, "default/shop")
    assert not hub.stored(*PLACEMENT)


def test_a_deletion_does_not_wait_for_a_member_that_was_never_reached():
    hub = FakeClient(MEMBER, PRICES, SHOP, kinds=[HUB["CRD"]])
    with pytest.raises(TemporaryError, match=EDGE):
        reconcile_once(HUB["setup"], hub, "default/shop")
    hub.resource(PLACEMENT).delete("default/shop")
    reconcile_once(HUB["setup"], hub, "default/shop")
    assert not hub.stored(*PLACEMENT)


def test_a_member_that_is_still_connecting_does_not_hold_back_the_others():
    slow, edge = FakeClient(), FakeClient()
    slow.fail_next("*", "ConfigMap", TooManyRequestsError("later"), times=10**6)
    both = SHOP | {"spec": {"configMaps": ["prices"], "members": ["slow", "edge"]}}
    hub = FakeClient(MEMBER, manifest(SECRET, "hub-system/slow", {HUB["MEMBER"]: ""}), PRICES, both, kinds=[HUB["CRD"]])
    with running_manager(HUB["setup"], hub, clusters={EDGE: edge, "hub-system/slow": slow}):
        status = eventually(lambda: hub.resource(PLACEMENT).get("default/shop").get("status"))
        eventually(lambda: edge.stored(*CONFIG_MAP))
    assert "conditions" not in status or not status["conditions"], "the slow member has not failed yet"


def test_a_config_map_of_somebody_else_is_left_alone():
    hub = FakeClient(MEMBER, PRICES, SHOP, kinds=[HUB["CRD"]])
    edge = FakeClient(PRICES | {"data": {"tea": "local"}})
    with pytest.raises(TemporaryError, match="already exists"):
        reconcile_once(HUB["setup"], hub, "default/shop", clusters={EDGE: edge})
    assert not edge.writes[1:]
    assert edge.resource(CONFIG_MAP).get("default/prices")["data"] == {"tea": "local"}


@contextmanager
def replica(command, log):
    with log.open("w") as output, subprocess.Popen(command, cwd=ROOT, stdout=output, stderr=output) as process:
        try:
            yield process
        finally:
            process.kill()


def install(hub, folder):
    """Apply the generated manifests, and return the command of the Deployment, with the rights of its pods."""
    kubectl, kubeconfig = Kubectl(hub.kubeconfig, folder), folder / "pod.kubeconfig"
    generate = [sys.executable, "-m", "pysedna", "manifests", "examples/hub.py", f"--output={folder}/manifests"]
    subprocess.run(generate, cwd=ROOT, check=True)
    kubectl("apply", "-k", str(folder / "manifests"))
    kubectl.wait_for_crd("placements.hub.example.com")
    token = kubectl("create", "token", "hub", "--namespace=hub-system").strip()
    kubeconfig.write_text(for_user(hub.kubeconfig, user="hub", token=token))
    role = hub.client.resource("rbac.authorization.k8s.io/v1", "Role").get("hub-system/hub")
    for name in (name for rule in role["rules"] for name in rule.get("resourceNames", ())):
        hub.client.resource(LEASE).create(manifest(LEASE, f"hub-system/{name}", spec={}))  # saves the first wait
    options = [f"--kubeconfig={kubeconfig}", "--lease-namespace=hub-system", "--http="]
    return [sys.executable, "-m", "pysedna", "run", "examples/hub.py", "--leader-elect", *options]


@pytest.mark.kube
def test_a_hub_survives_a_rotation_a_failover_and_a_hang(tmp_path):
    def ready():
        conditions = placements.get("default/shop").get("status", {}).get("conditions", ())
        return next((f"{each['status']} {each['message']}" for each in conditions if each["type"] == "Ready"), "")

    def has_price(price):
        edge.client.resource(CONFIG_MAP).wait_until(
            "default/prices", lambda copy: copy is not None and copy["data"] == {"tea": price}, TIMEOUT
        )

    def set_price(price):
        hub.client.resource(CONFIG_MAP).patch("default/prices", {"data": {"tea": price}})

    def credentials(name):
        verbs = ["list", "watch", "create", "update", "delete"]
        user = edge.add_user(name, rules=[{"apiGroups": [""], "resources": ["configmaps"], "verbs": verbs}])
        texts.append(Path(user.kubeconfig).read_text())
        return {"stringData": {"kubeconfig": texts[-1]}}

    texts, logs = [], [tmp_path / "first.log", tmp_path / "second.log"]
    with ExitStack() as stack:
        hub, edge = (stack.enter_context(ControlPlane(controllers=())) for _ in range(2))
        command, placements = install(hub, tmp_path), hub.client.resource(PLACEMENT)
        for each in (MEMBER | credentials("old"), PRICES, SHOP):
            hub.client.resource(each["apiVersion"], each["kind"]).create(each)
        first = stack.enter_context(replica(command, logs[0]))
        has_price("3")
        eventually(lambda: ready().startswith("True"))
        stack.enter_context(replica(command, logs[1]))
        version = placements.get("default/shop").resource_version

        hub.client.resource(SECRET).patch(EDGE, credentials("new"))
        eventually(lambda: logs[0].read_text().count("connected to") == 2)
        edge.client.resource("v1", "ServiceAccount").delete("default/old")
        edge.client.resource(CONFIG_MAP).delete("default/prices")
        has_price("3")

        eventually(lambda: "is running" in logs[1].read_text())
        assert "connected to" not in logs[1].read_text(), "a standby does not connect"
        first.terminate()
        assert first.wait(TIMEOUT) == 0
        set_price("4")
        has_price("4")
        assert placements.get("default/shop").resource_version == version, "the status was never written"

        edge.freeze()
        stack.callback(edge.thaw)
        set_price("5")
        eventually(lambda: ready() == f"False cluster {EDGE}: the API server does not answer", interval=0.5)
        edge.thaw()
        has_price("5")
        eventually(lambda: ready().startswith("True"))

        placements.delete("default/shop")
        placements.wait_until("default/shop", lambda placement: placement is None, TIMEOUT)
        assert not edge.client.resource(CONFIG_MAP).list(label_selector=HUB["OWNER"]).items
    output = "".join(log.read_text() for log in logs)
    assert not any(word in output for word in ("Traceback", "Forbidden", *map(token_of, texts)))


def token_of(kubeconfig):
    return yaml.load(kubeconfig.encode())["users"][0]["user"]["token"]
