"""The commands that docs/howto/add-an-api-version.md gives for the removal of a version."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from pysedna.testing import ControlPlane
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT, eventually

pytestmark = [pytest.mark.kube, pytest.mark.skipif(shutil.which("jq") is None, reason="needs jq")]

PAGE = (Path(__file__).parents[2] / "docs/howto/add-an-api-version.md").read_text()
REMOVAL = PAGE.partition("## Remove an API version")[2]
MIGRATE, FORGET_VERSION, CONVERT_MANAGED_FIELDS = re.findall(r"```console\n +\$ (.*?)```", REMOVAL, re.DOTALL)
GROUP = "versions.example.com"
SITES = f"sites.{GROUP}"


def definition(*versions: str) -> object:
    """Return a CRD whose last version is the storage version."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": SITES},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {"kind": "Site", "plural": "sites"},
            "versions": [
                {"name": name, "served": True, "storage": name == versions[-1], "schema": schema} for name in versions
            ],
        },
    }


def site(version: str, **spec: int) -> object:
    return {"apiVersion": f"{GROUP}/{version}", "kind": "Site", "metadata": {"name": "a"}, "spec": spec}


def test_objects_can_still_be_applied_after_their_version_is_removed(
    control_plane: ControlPlane, tmp_path: Path
) -> None:
    namespace = control_plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "sites-"}}).name
    kubectl = Kubectl(control_plane.kubeconfig, tmp_path, namespace)

    def follow(recipe: str) -> None:
        recipe = recipe.replace("example.com", GROUP).replace("get sites", f"get {SITES}")
        subprocess.run(["bash", "-eo", "pipefail", "-c", recipe], env=kubectl.environment, timeout=TIMEOUT, check=True)

    def read(field: str) -> str:
        return kubectl("get", SITES, "a", "--show-managed-fields", f"--output=jsonpath={{{field}}}")

    def migration_writes() -> bool:  # the server needs a moment to adopt a new storage version
        follow(MIGRATE)
        return read(".metadata.resourceVersion") != created

    kubectl("apply", "-f", "-", stdin=definition("v1"))
    kubectl.wait_for_crd(SITES)
    kubectl("apply", "-f", "-", stdin=site("v1", size=1, dropped=1))
    created = read(".metadata.resourceVersion")
    kubectl("apply", "-f", "-", stdin=definition("v1", "v2"))
    eventually(lambda: f"{GROUP}/v2" in kubectl("api-versions"))
    kubectl("api-resources")  # renews kubectl's cache of the versions
    eventually(migration_writes, interval=0.5)
    follow(FORGET_VERSION)
    follow(CONVERT_MANAGED_FIELDS)
    assert set(read(".metadata.managedFields[*].apiVersion").split()) == {f"{GROUP}/v2"}

    kubectl("apply", "-f", "-", stdin=definition("v2"))
    kubectl("apply", "-f", "-", stdin=site("v2", size=2))
    assert read(".spec") == '{"size":2}'
    kubectl("apply", "--server-side", "-f", "-", stdin=site("v2", size=3))
