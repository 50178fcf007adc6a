"""The commands of docs/howto/back-up-and-restore.md, with the example that the page names."""

import re
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

from informers import Object, ObjectKey
from pysedna.testing import LocalCluster
from tests.controller.children.apps import reconcile_beside_controllers
from tests.support.kubectl import Kubectl
from tests.support.waiting import TIMEOUT

pytestmark = [pytest.mark.kube, pytest.mark.skipif(shutil.which("jq") is None, reason="needs jq")]

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/howto/back-up-and-restore.md").read_text()
BACK_UP, RETAIN, FREE_VOLUMES, RESTORE, RECOVER_PASSWORD = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
SHOP, CLAIM = ObjectKey("shop", "books"), ObjectKey("shop", "data-books-db-0")


def phase(obj: Object | None) -> str | None:
    return obj.get("status", {}).get("phase") if obj is not None else None


def test_a_restored_shop_has_its_old_password_and_its_old_volume(tmp_path: Path) -> None:
    def follow(commands: str) -> str:
        environment = Kubectl(cluster.kubeconfig, tmp_path).environment
        script = ["bash", "-eo", "pipefail", "-c", commands]
        return subprocess.check_output(script, cwd=tmp_path, env=environment, text=True)

    example = runpy.run_path(str(ROOT / "examples/shop.py"))
    with LocalCluster(control_plane="real") as cluster:
        client = cluster.client
        shops, secrets = client.resource(example["Shop"]), client.resource("v1", "Secret")
        claims, volumes = client.resource("v1", "PersistentVolumeClaim"), client.resource("v1", "PersistentVolume")
        cluster.install_crds([example["CRD"]])
        follow("kubectl create namespace shop")
        shops.create({"metadata": {"name": "books", "namespace": "shop"}, "spec": {"image": "shop:1"}})
        reconcile_beside_controllers(example["setup"], client, SHOP)
        claims.wait_until(CLAIM, lambda claim: phase(claim) == "Bound", timeout=TIMEOUT)
        password, volume = secrets.get(SHOP)["data"], claims.get(CLAIM)["spec"]["volumeName"]

        follow(BACK_UP + RETAIN)
        assert "patched" not in follow(FREE_VOLUMES), "a volume that is still bound must be left alone"
        follow("kubectl delete shops.example.com,secrets,services,statefulsets,pods,pvc --all --namespace shop")
        volumes.wait_until(volume, lambda volume: phase(volume) == "Released", timeout=TIMEOUT)
        follow(FREE_VOLUMES + RESTORE)
        reconcile_beside_controllers(example["setup"], client, SHOP)

        claims.wait_until(CLAIM, lambda claim: phase(claim) in ("Bound", "Lost"), timeout=TIMEOUT)
        assert (phase(claims.get(CLAIM)), claims.get(CLAIM)["spec"]["volumeName"]) == ("Bound", volume)
        assert secrets.get(SHOP)["data"] == password
        assert secrets.get(SHOP).annotations["pysedna.io/owner-uid"] == shops.get(SHOP).metadata.uid

        follow("kubectl delete shops.example.com,secrets,services,statefulsets,pods --all --namespace shop")
        shops.create({"metadata": {"name": "books", "namespace": "shop"}, "spec": {"image": "shop:1"}})
        reconcile_beside_controllers(example["setup"], client, SHOP)
        assert secrets.get(SHOP)["data"] != password, "the owner came back before its Secret"
        follow(RECOVER_PASSWORD)
        reconcile_beside_controllers(example["setup"], client, SHOP)
        assert secrets.get(SHOP)["data"] == password
        assert secrets.get(SHOP).annotations["pysedna.io/owner-uid"] == shops.get(SHOP).metadata.uid
