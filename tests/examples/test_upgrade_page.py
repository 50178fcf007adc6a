"""docs/howto/upgrade.md shows what `pysedna diff` really prints for a new version of an example."""

import re
import runpy
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pysedna import Manager
from pysedna.testing import LocalCluster
from pysedna.testing.control_plane.install import install_crds
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
STAGES = "database, migration, web_servers"


def outputs_on(page: str) -> list[str]:
    return re.findall(r"\$ pysedna diff \S+\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)


@contextmanager
def running(file: Path, kind: str, names: list[str], spec: dict[str, str]) -> Iterator[Callable[[str], str]]:
    """Run the operator in `file` with these objects. Yield a function that previews another source code."""

    def diff(source: str) -> str:
        file.write_text(source)
        command = [sys.executable, "-B", "-m", "pysedna", "diff", str(file), "--kubeconfig", cluster.kubeconfig]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    module = runpy.run_path(str(file))
    with LocalCluster(nodes=()) as cluster:
        install_crds(cluster.client, [module["CRD"]], timeout=60)
        objects = cluster.client.resource("example.com/v1", kind)
        for name in names:
            objects.create({"metadata": {"name": name, "namespace": "default"}, "spec": spec})
        manager = Manager(cluster.client, name=file.stem, http=None)
        module["setup"](manager)
        with RunningManager(manager):
            eventually(lambda: all("status" in each for each in objects.iterate()))
            yield diff


def test_the_output_before_and_after_the_upgrade_is_real(tmp_path: Path) -> None:
    before, after = outputs_on("docs/howto/upgrade.md")
    old, file = (ROOT / "examples/shop.py").read_text(), tmp_path / "shop.py"
    file.write_text(old.replace(STAGES, STAGES.replace(",", " +")))  # no pod runs here, so no stage would end
    with running(file, "Shop", ["books", "games", "toys"], {"image": "shop:1"}) as diff:
        assert diff(old.replace("postgres:18", "postgres:18.1").replace("replicas=2", "replicas=3")) == before
        assert diff(old) == after
