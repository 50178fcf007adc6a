"""The commands of docs/howto/back-up-and-restore.md, with the example that the page names."""

import re
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

from pysedna.testing import ControlPlane, reconcile_once
from tests.support.kubectl import Kubectl

pytestmark = [pytest.mark.kube, pytest.mark.skipif(shutil.which("jq") is None, reason="needs jq")]

ROOT = Path(__file__).parents[2]


def test_a_restored_shop_has_its_old_password(control_plane: ControlPlane, tmp_path: Path) -> None:
    def follow(recipe: str) -> None:
        command = ["bash", "-ec", re.sub(r"\bshop\b", namespace, recipe)]
        subprocess.run(command, cwd=tmp_path, env=Kubectl(control_plane.kubeconfig, tmp_path).environment, check=True)

    back_up, restore = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/howto/back-up-and-restore.md").read_text(), re.S)
    example, client = runpy.run_path(str(ROOT / "examples/shop.py")), control_plane.client
    control_plane.install_crds([example["CRD"]])
    namespace = client.resource("v1", "Namespace").create({"metadata": {"generateName": "shop-"}}).name
    key, shops, secrets = f"{namespace}/books", client.resource(example["Shop"]), client.resource("v1", "Secret")
    shops.create({"metadata": {"name": "books", "namespace": namespace}, "spec": {"image": "shop:1"}})
    reconcile_once(example["setup"], client, key)
    password = secrets.get(key)["data"]

    follow(back_up)
    follow("kubectl delete secrets,services,statefulsets,shops.example.com --all --namespace shop")
    follow(restore)
    reconcile_once(example["setup"], client, key)

    assert secrets.get(key)["data"] == password
    assert secrets.get(key).annotations["pysedna.io/owner-uid"] == shops.get(key).metadata.uid
