"""What the real Argo CD deletes, and in which order, beside the operator in vaults.py."""

import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from informers import Object, yaml
from pysedna.testing import LocalCluster
from tests.platform.argocd import BACKGROUND, ArgoCD
from tests.platform.images import Images
from tests.platform.programs import TIMEOUT, run, until
from tests.support.kubectl import Kubectl

pytestmark = [pytest.mark.platform, pytest.mark.kube, pytest.mark.timeout(3 * TIMEOUT)]

VAULT, CLAIM, SECRET = ("example.com/v1", "Vault"), ("v1", "PersistentVolumeClaim"), ("v1", "Secret")
TRACKING_ID, INSTANCE = "argocd.argoproj.io/tracking-id", "app.kubernetes.io/instance"


def vault(name: str, **spec: bool) -> str:
    metadata = {"name": name, "labels": {"team": "a"}}
    return yaml.dump({"apiVersion": VAULT[0], "kind": VAULT[1], "metadata": metadata, "spec": spec})


class Namespace:
    """A new namespace with an operator of its own."""

    def __init__(self, cluster: LocalCluster, name: str) -> None:
        self.client, self.name = cluster.client, name
        self.client.resource("v1", "Namespace").create({"metadata": {"name": name}})

    def find(self, kind: tuple[str, str], name: str) -> Object | None:
        return next((each for each in self.client.resource(kind).list(namespace=self.name) if each.name == name), None)

    def living(self, kind: tuple[str, str], name: str) -> Object:
        """Return an object that must exist, and must not be waiting for its deletion."""
        found = self.client.resource(kind).get(f"{self.name}/{name}")
        assert found.deletion_timestamp is None, f"the {kind[1]} {name} is being deleted"
        return found

    def wait_for_ready(self, name: str, text: str) -> None:
        """Wait until the reason or the message of a Vault's condition Ready contains the text."""

        def says_so() -> bool:
            conditions = self.client.resource(VAULT).get(f"{self.name}/{name}")["status"]["conditions"]
            return any(text in each["reason"] + each["message"] for each in conditions if each["type"] == "Ready")

        until(says_so, f"the condition Ready of {name} says {text!r}")

    def let_finalize(self, name: str) -> None:
        self.client.resource(VAULT).patch(f"{self.name}/{name}", {"spec": {"busy": False}})


@pytest.fixture(scope="module")
def operator_for(images: Images, folder: Path) -> Callable[[Namespace], str]:
    """operator_for(namespace) -> the manifests of an operator that runs in the namespace and watches it."""
    file = images.build("vaults:1", Path(__file__).with_name("vaults.py").read_text())

    def manifests(namespace: Namespace) -> str:
        name, output = namespace.name, folder / f"manifests-{namespace.name}"
        options = [f"--name={name}", f"--namespace={name}", f"--install-namespace={name}", "--image=vaults:1"]
        run(sys.executable, "-m", "pysedna", "manifests", file, *options, f"--output={output}")
        return run("kubectl", "kustomize", output)

    return manifests


@pytest.fixture(scope="module")
def vaults(cluster: LocalCluster, operator_for: Callable[[Namespace], str], folder: Path) -> Iterator[Namespace]:
    """A namespace whose operator is not part of an application."""
    namespace, kubectl = Namespace(cluster, "vaults"), Kubectl(cluster.kubeconfig, folder)
    kubectl("apply", "--filename=-", stdin=operator_for(namespace))
    kubectl.wait_for_crd("vaults.example.com")
    yield namespace
    kubectl("delete", "deployment", "vaults", "--namespace=vaults")


def test_an_application_with_an_operator_deletes_the_objects_first_and_keeps_the_crd(
    cluster: LocalCluster, argocd: ArgoCD, operator_for: Callable[[Namespace], str]
) -> None:
    namespace, operator = Namespace(cluster, "together"), ("apps/v1", "Deployment")
    crds = cluster.client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    with argocd.running({}):
        argocd.create("together", namespace.name)
        argocd.sync("together", f"{operator_for(namespace)}---\n{vault('a', busy=True)}")
        namespace.wait_for_ready("a", "ChildrenReady")
        crd = crds.get("vaults.example.com")

        argocd.delete("together")
        namespace.wait_for_ready("a", "the vault is busy")
        until(lambda: not namespace.find(SECRET, "a"), "the garbage collector deletes the Secret")
        for kind in (operator, ("v1", "ServiceAccount"), ("rbac.authorization.k8s.io/v1", "RoleBinding")):
            namespace.living(kind, "together")

        namespace.let_finalize("a")
        until(lambda: argocd.is_gone("together"), "the application is gone")
    assert (namespace.find(VAULT, "a"), namespace.find(operator, "together")) == (None, None)
    kept = crds.get(crd.name)
    assert (kept.uid, kept.deletion_timestamp) == (crd.uid, None)


def test_a_kept_claim_survives_pruning_under_label_tracking(vaults: Namespace, argocd: ArgoCD) -> None:
    with argocd.running({"application.resourceTrackingMethod": "label"}):
        argocd.create("labelled", vaults.name)
        argocd.sync("labelled", f"{vault('labelled')}---\n{vault('pruned')}")
        vaults.wait_for_ready("labelled", "ChildrenReady")
        vaults.wait_for_ready("pruned", "ChildrenReady")
        assert vaults.living(VAULT, "labelled").labels[INSTANCE] == "labelled"
        claims = [vaults.living(CLAIM, name) for name in ("labelled", "pruned")]
        assert [claim.labels["team"] for claim in claims] == ["a", "a"]

        argocd.sync("labelled", vault("labelled"))
        until(lambda: not vaults.find(VAULT, "pruned"), "the Vault that left the repository is pruned")
    assert [vaults.living(CLAIM, claim.name).uid for claim in claims] == [claim.uid for claim in claims]


def test_a_kept_claim_survives_its_application_under_annotation_tracking(vaults: Namespace, argocd: ArgoCD) -> None:
    with argocd.running({"application.resourceTrackingMethod": "annotation"}):
        argocd.create("annotated", vaults.name)
        argocd.sync("annotated", vault("annotated"))
        vaults.wait_for_ready("annotated", "ChildrenReady")
        assert TRACKING_ID in vaults.living(VAULT, "annotated").annotations
        claim = vaults.living(CLAIM, "annotated")

        argocd.delete("annotated")
        until(lambda: argocd.is_gone("annotated"), "the application is gone")
    assert vaults.find(VAULT, "annotated") is None
    assert vaults.living(CLAIM, "annotated").uid == claim.uid


def test_a_finalize_that_needs_its_secret_hangs_in_the_foreground_and_says_why(
    vaults: Namespace, argocd: ArgoCD
) -> None:
    with argocd.running({}):
        argocd.create("hanging", vaults.name)
        argocd.sync("hanging", vault("hanging", busy=True, locked=True))
        vaults.wait_for_ready("hanging", "ChildrenReady")

        argocd.delete("hanging")
        until(lambda: not vaults.find(SECRET, "hanging"), "the garbage collector deletes the Secret")
        vaults.let_finalize("hanging")
        vaults.wait_for_ready("hanging", "not found")
        vaults.wait_for_ready("hanging", "foreground")
        assert not argocd.is_gone("hanging")


def test_a_finalize_that_needs_its_secret_finishes_in_the_background(vaults: Namespace, argocd: ArgoCD) -> None:
    with argocd.running({}):
        argocd.create("finishing", vaults.name, BACKGROUND)
        argocd.sync("finishing", vault("finishing", busy=True, locked=True))
        vaults.wait_for_ready("finishing", "ChildrenReady")

        argocd.delete("finishing")
        vaults.wait_for_ready("finishing", "the vault is busy")
        vaults.let_finalize("finishing")
        until(lambda: argocd.is_gone("finishing"), "the application is gone")
    assert vaults.find(VAULT, "finishing") is None
    until(lambda: not vaults.find(SECRET, "finishing"), "the Secret is deleted after its Vault")
