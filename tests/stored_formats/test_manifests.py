"""`pysedna manifests` knows the options and the reconcilers that an earlier version has saved among its files."""

import shutil
import sys
from pathlib import Path

import pytest

from informers import yaml
from tests.cli.test_manifests import FILE, FOLDER, containers, manifests, objects

SAMPLES = Path(__file__).parent / "samples/8393b4c1/manifests"
CONTROLLER = """
def setup(manager):
    owns = [("v1", "ConfigMap")]
    manager.reconciler(("v1", "Service"), lambda obj, context: None, name="pond", add_on=True, owns=owns)
"""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    shutil.copytree(SAMPLES, FOLDER)
    FILE.write_text(CONTROLLER)


def test_the_saved_options_apply() -> None:
    manifests()
    (deployment,) = (each["metadata"] for each in objects("Deployment"))
    assert (deployment["name"], deployment["namespace"]) == ("farm", "operators")
    assert [each["image"] for each in containers()] == ["example.com/farm:7"]
    assert {each["metadata"]["namespace"] for each in objects("Role")} >= {"north", "south"}
    assert "monitoring.yaml" in yaml.load((FOLDER / "kustomization.yaml").read_text())["resources"]


def test_only_the_kind_that_the_reconciler_no_longer_owns_causes_a_warning() -> None:
    (warning,) = (line for line in manifests().splitlines() if line.startswith("warning:"))
    assert "pond no longer owns Deployment.apps" in warning
