"""The fixture that users take for their own tests, and what it says where there are no programs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

TEST = """
from pysedna.testing import ControlPlane


def test_it(control_plane: ControlPlane) -> None:
    assert control_plane.client.raw("GET", "/readyz") == b"ok"
"""


def run(folder: Path, test: str = TEST, **env: str) -> str:
    (folder / "conftest.py").write_text('pytest_plugins = ["pysedna.pytest_plugin"]\n')
    (folder / "test_users.py").write_text(test)
    command = [sys.executable, "-m", "pytest", "-rs", "-q", "-p", "no:cacheprovider", "--rootdir=.", "."]
    return subprocess.run(command, cwd=folder, env={**os.environ, **env}, stdout=subprocess.PIPE, text=True).stdout


@pytest.mark.slow
def test_without_the_programs_the_test_skips_and_says_how_to_get_them(tmp_path: Path) -> None:
    absent = str(tmp_path / "absent")
    output = run(tmp_path, XDG_CACHE_HOME=absent, KUBEBUILDER_ASSETS=absent, USE_EXISTING_CLUSTER="false")
    assert "1 skipped" in output
    assert "pysedna install-kube" in output


@pytest.mark.kube
def test_with_the_programs_it_runs(tmp_path: Path) -> None:
    assert "1 passed" in run(tmp_path)


@pytest.mark.parametrize(
    ("option", "scheme"),
    [
        pytest.param("", "http:", marks=pytest.mark.slow),
        pytest.param("--control-plane=real", "https:", marks=pytest.mark.kube),
    ],
)
def test_the_option_selects_the_control_plane_of_local_cluster(tmp_path: Path, option: str, scheme: str) -> None:
    test = f"""
import pytest

@pytest.mark.parametrize("local_cluster", [dict(nodes=["edge"])], indirect=True)
def test_it(local_cluster):
    assert local_cluster.address.startswith({scheme!r})
    local_cluster.client.resource("v1", "Node").wait_until("edge", bool, 60)
"""
    assert "1 passed" in run(tmp_path, test, PYTEST_ADDOPTS=option)


@pytest.mark.slow
def test_a_rule_that_passing_tests_have_not_checked_is_named_once(tmp_path: Path) -> None:
    test = """
from typing import Annotated
import pytest
from pysedna import CustomResource, crd, rule
from pysedna.testing import FakeClient

class Link(CustomResource):
    api_version = "example.com/v1"
    spec: Annotated[str, rule("isURL(self)", "must be a URL")]

@pytest.mark.parametrize("name", "ab")
def test_it(name):
    link = {"metadata": {"name": name, "namespace": "default"}, "spec": "x"}
    FakeClient(kinds=[crd(Link)]).resource(Link).create(link)
"""
    output = run(tmp_path, test)
    assert "2 passed" in output
    assert output.count("Link: only a real API server checks the rule 'isURL(self)'") == 1
