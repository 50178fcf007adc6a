"""The recipes of docs/howto/uninstall.md, for an operator that has the generated roles."""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from informers import Object
from informers.support.private_files import write_private
from pysedna.testing import ControlPlane
from pysedna.testing.control_plane.credentials import for_user
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT, eventually

pytestmark = pytest.mark.kube

PYSEDNA = [sys.executable, "-m", "pysedna"]
PAGE = (Path(__file__).parents[2] / "docs/howto/uninstall.md").read_text()
KEEP, DELETE_ALL, DELETE_NAMESPACE, REINSTALL, REMOVE_FINALIZER = re.findall(r"```\n(.*?)```", PAGE, re.DOTALL)
CONTROLLER = """
from pathlib import Path
from pysedna.controller import CustomResource, Result, Status, crd

class Backup(CustomResource):
    api_version = "GROUP/v1"
    status: Status

CRD = crd(Backup)

def reconcile(backup, context):
    context.apply_children([{"apiVersion": "v1", "kind": "ConfigMap"}])
    backup.status.set("Ready", True, reason="Applied")

def finalize(backup, context):
    if not Path("started").exists():  # a cleanup that takes longer than the deletion of a Role
        Path("started").touch()
        return Result(requeue_after=1)
    Path("finalized").touch()

def setup(manager):
    manager.reconciler(Backup, reconcile, owns=[("v1", "ConfigMap")], finalize=finalize, name="archiver")
"""


class Operator(ExitStack):
    """An operator for one namespace. A process stands in for its pod; `close` ends it."""

    def __init__(self, plane: ControlPlane, namespace: str, folder: Path, program: str = CONTROLLER) -> None:
        super().__init__()
        self.plane, self.namespace, self.folder = plane, namespace, folder
        self.name, self.group = f"op-{namespace}", f"{namespace}.example.com"
        self.kubectl = Kubectl(plane.kubeconfig, folder, namespace)
        self.options = ["controller.py", f"--name={self.name}", f"--namespace={namespace}"]
        (folder / "controller.py").write_text(program.replace("GROUP", self.group))
        self.printed = subprocess.check_output([*PYSEDNA, "manifests", *self.options], cwd=folder, text=True)

    def start(self) -> None:
        token = self.kubectl("create", "token", self.name, f"--namespace={self.name}-system").strip()
        write_private(self.folder / "account", for_user(self.plane.kubeconfig, user=self.name, token=token))
        command = [*PYSEDNA, "run", *self.options, "--kubeconfig=account", "--no-leader-elect", "--http="]
        self.callback(self.enter_context(subprocess.Popen(command, cwd=self.folder)).kill)

    def adapt(self, recipe: str) -> str:
        """Return the recipe with our names in place of those of the page."""
        recipe = re.sub(r"\bshop\b", self.namespace, recipe)
        return recipe.replace("example.com", self.group).replace("RECONCILER", "archiver")

    def follow(self, recipe: str) -> None:
        command = ["bash", "-e", "-o", "pipefail", "-c", self.adapt(recipe)]
        subprocess.run(command, cwd=self.folder, env=self.kubectl.environment, timeout=TIMEOUT, check=True)

    def backup(self) -> Object:
        return self.plane.client.resource(f"{self.group}/v1", "Backup").get(f"{self.namespace}/a")

    def exists(self, kind: str, name: str) -> bool:
        return self.kubectl("get", kind, name, "--ignore-not-found") != ""

    def has_finalized(self) -> bool:
        return (self.folder / "finalized").exists()


@pytest.fixture
def operator(control_plane: ControlPlane, tmp_path: Path) -> Iterator[Operator]:
    """A running operator, with one Backup that has a finalizer and a child."""
    namespace = control_plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "shop-"}}).name
    with Operator(control_plane, namespace, tmp_path) as made:
        made.follow("kubectl apply -k manifests")
        made.kubectl.wait_for_crd(f"backups.{made.group}")
        made.kubectl(
            "create", "-f", "-", stdin={"apiVersion": f"{made.group}/v1", "kind": "Backup", "metadata": {"name": "a"}}
        )
        made.start()
        eventually(lambda: "Applied" in str(made.backup()["status"]))
        yield made


@pytest.fixture
def jq() -> None:
    if shutil.which("jq") is None:
        pytest.skip("needs jq")


def test_uninstalling_finalizes_the_objects_and_ends(operator: Operator) -> None:
    assert operator.adapt(DELETE_ALL) in operator.printed
    operator.follow(DELETE_ALL)
    assert operator.has_finalized()
    assert not operator.exists("crd", f"backups.{operator.group}")


def test_deleting_a_namespace_finalizes_its_objects_and_ends(operator: Operator) -> None:
    assert operator.adapt(DELETE_NAMESPACE) in operator.printed.replace("NAMESPACE", operator.namespace)
    operator.follow(DELETE_NAMESPACE)
    assert operator.has_finalized()
    assert not operator.exists("namespace", operator.namespace)


@pytest.mark.usefixtures("jq")
def test_removing_the_operator_keeps_objects_children_and_other_finalizers(operator: Operator) -> None:
    add = '[{"op": "add", "path": "/metadata/finalizers/0", "value": "pysedna.io/other"}]'
    operator.kubectl("patch", f"backups.{operator.group}", "a", "--type=json", "--patch", add)
    before = operator.backup()
    operator.follow(KEEP)
    operator.close()
    operator.follow(REMOVE_FINALIZER)
    after = operator.backup()
    assert (after.uid, after["status"], after.deletion_timestamp) == (before.uid, before["status"], None)
    assert list(after.finalizers) == ["pysedna.io/other"]
    assert operator.exists("configmap", "a")
    operator.follow(REMOVE_FINALIZER.replace("RECONCILER", "other"))


@pytest.mark.usefixtures("jq")
def test_an_object_can_still_be_applied_after_its_finalizer_is_removed(operator: Operator) -> None:
    manifest = {"apiVersion": f"{operator.group}/v1", "kind": "Backup", "metadata": {"name": "a"}}
    operator.close()
    operator.kubectl("apply", "-f", "-", stdin=manifest)
    operator.follow(REMOVE_FINALIZER)
    operator.kubectl("apply", "-f", "-", stdin=manifest)
    assert not operator.backup().finalizers


def test_installing_again_ends_a_stuck_uninstall(operator: Operator) -> None:
    operator.close()
    operator.follow("kubectl delete -k manifests --wait=false")
    eventually(lambda: not operator.exists("namespace", f"{operator.name}-system"), interval=0.5)
    eventually(lambda: operator.backup().deletion_timestamp)
    install, rest = REINSTALL.split("&&", 1)
    operator.follow(install)
    operator.start()
    operator.follow(rest)
    assert operator.has_finalized()
    assert not operator.exists("crd", f"backups.{operator.group}")


@pytest.mark.usefixtures("jq")
def test_removing_the_finalizer_ends_a_stuck_deletion_of_a_namespace(operator: Operator) -> None:
    operator.close()
    operator.follow("kubectl delete namespace shop --wait=false")
    eventually(lambda: operator.backup().deletion_timestamp)
    operator.follow(REMOVE_FINALIZER)
    eventually(lambda: not operator.exists("namespace", operator.namespace), interval=0.5)
