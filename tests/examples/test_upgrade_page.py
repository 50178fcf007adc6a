"""docs/howto/upgrade.md shows what `pysedna diff` prints for a new version of examples/shop.py."""

import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from pysedna import Manager
from pysedna.testing import LocalCluster
from pysedna.testing.control_plane.install import install_crds
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

ROOT = Path(__file__).parents[2]
STAGES = "database, migration, web_servers"


@pytest.mark.slow
def test_the_output_before_and_after_the_upgrade_is_real(tmp_path: Path) -> None:
    before, after = re.findall(
        r"\$ pysedna diff shop.py\n(.*?)```", (ROOT / "docs/howto/upgrade.md").read_text(), re.DOTALL
    )
    old, file = (ROOT / "examples/shop.py").read_text(), tmp_path / "shop.py"

    def diff(source: str) -> str:
        file.write_text(source)
        command = [sys.executable, "-B", "-m", "pysedna", "diff", str(file), "--kubeconfig", cluster.kubeconfig]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    file.write_text(old.replace(STAGES, STAGES.replace(",", " +")))  # no pod runs here, so no stage would end
    shop = runpy.run_path(str(file))
    with LocalCluster(nodes=()) as cluster:
        install_crds(cluster.client, [shop["CRD"]], timeout=60)
        for name in ("books", "games", "toys"):
            metadata = {"name": name, "namespace": "default"}
            cluster.client.resource(shop["Shop"]).create({"metadata": metadata, "spec": {"image": "shop:1"}})
        manager = Manager(cluster.client, name="shop", http=None)
        shop["setup"](manager)
        with RunningManager(manager):
            shops = cluster.client.resource("example.com/v1", "Shop")
            eventually(lambda: all("status" in each for each in shops.iterate()))
            assert diff(old.replace("postgres:18", "postgres:18.1").replace("replicas=2", "replicas=3")) == before
            assert diff(old) == after
