"""Without extras, every command and package either works or says in one line what to install."""

import re
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import pytest

from informers.support.extras import needs_extra

ROOT = Path(__file__).parents[1]
VERSION = metadata.version("pysedna")
WITHOUT_EXTRAS = """
import sys
optional = "aiohttp cel_expr_python google grpc hypothesis jsonpatch jsonschema kubernetes numpy rattler rich"
optional += " datamodel_code_generator lightkube opentelemetry pytest re2 time_machine watchfiles"
sys.modules.update(dict.fromkeys(optional.split()))
"""
IMPORT_PACKAGES = """
from informers.support.extras import MissingExtraError
for package in sys.argv[1:]:
    try:
        __import__(package)
    except MissingExtraError:
        print(package)
"""
WITH_TESTING = """
for package in "hypothesis jsonpatch pytest re2 time_machine".split():
    del sys.modules[package]

from typing import Annotated
from unittest.mock import Mock
import msgspec
import pysedna.pytest_plugin
from pysedna import CustomResource, Manager, Status, crd
from pysedna.admission import Certificate, serve_webhooks
from pysedna.testing import FakeClient, assert_converges, reconcile_once

class Spec(msgspec.Struct):
    text: Annotated[str, msgspec.Meta(pattern="^[a-z]+$")]

class Note(CustomResource):
    api_version = "example.com/v1"
    spec: Spec
    status: Status

def reconcile(note, context):
    context.apply_children([{"apiVersion": "v1", "kind": "ConfigMap", "data": {"text": note.spec.text}}])

def setup(manager):
    manager.reconciler(Note, reconcile, owns=[("v1", "ConfigMap")])
"""
UNIT_TEST = """
note = {"apiVersion": "example.com/v1", "kind": "Note", "metadata": {"name": "a", "namespace": "default"}}
note["spec"] = {"text": "x"}
client = FakeClient(kinds=[crd(Note)])
reconcile_once(setup, client, client.resource(Note).create(note).key)
assert client.stored("v1", "ConfigMap")
assert_converges(setup, [lambda client: client.resource(Note).create(note)], kinds=[crd(Note)])
"""


def run_without_extras(code: str, arguments: list[str], home: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", WITHOUT_EXTRAS + code, *arguments]
    environment = {"HOME": str(home), "PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=home, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "extra"),
    [
        ("demo", "demo"),
        ("install-kube", "kube"),
        ("localcluster", "localcluster"),
        ("manager --edge 127.0.0.1:0 --edge-any-client", "edge"),
        ("models file", "codegen"),
        ("qrm --demo", "demo"),
        ("qrm --pods file --qrm-socket-dirs . --log-level error", "qrm"),
        ("run --local file.py", "localcluster"),
        ("run --reload file.py", "localcluster"),
        ("validate file", "localcluster"),
        ("webhook --certificate file --key file", "webhook"),
    ],
)
def test_a_command_names_its_extra(command: str, extra: str, tmp_path: Path) -> None:
    (tmp_path / "file").write_text('{"kind": "List", "items": []}')
    (tmp_path / "file.py").touch()
    result = run_without_extras("import pysedna.cli; pysedna.cli.main()", command.split(), tmp_path)
    [line] = result.stderr.splitlines()
    assert line.endswith(f"pip install 'pysedna[{extra}]=={VERSION}'")
    assert result.returncode == 1


def test_importing_a_missing_optional_package_in_a_controller_names_the_extra(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text("import lightkube")
    result = run_without_extras("import pysedna.cli; pysedna.cli.main()", ["crds", "app.py"], tmp_path)
    assert result.stderr.endswith(f"pip install 'pysedna[models]=={VERSION}'\n")


def test_a_package_can_be_imported_or_names_its_extra(tmp_path: Path) -> None:
    files = [file for marker in ROOT.glob("*/py.typed") for file in marker.parent.rglob("__init__.py")]
    packages = [".".join(file.parent.relative_to(ROOT).parts) for file in files]
    result = run_without_extras(IMPORT_PACKAGES, [*packages, "pysedna.sedna.testing.local_controller"], tmp_path)
    assert result.stderr == ""
    refused = set(result.stdout.split())
    assert refused >= {"pysedna.testing.cluster", "qrm.plugin"}
    assert not refused & {"workqueue", "informers", "leaderelection", "qrm", "pysedna.controller", "pysedna.sedna.jobs"}


def test_only_the_fake_client_of_the_test_tools_needs_an_extra(tmp_path: Path) -> None:
    result = run_without_extras("from pysedna.testing import ControlPlane, FakeRecorder, FakeClient", [], tmp_path)
    assert re.search(r"FakeClient needs \w+: run .*pip install 'pysedna\[testing]==", result.stderr.splitlines()[-1])


def test_without_an_installation_the_advice_names_the_checkout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", [])
    with pytest.raises(ModuleNotFoundError) as raised, needs_extra("demo", "the demo"):
        __import__("absent")
    assert str(raised.value) == f"the demo needs absent: run pip install '{ROOT}[demo]'"


@pytest.mark.parametrize(("installer", "command"), [("pip", "pip install"), ("uv", "uv pip install")])
def test_the_advice_fits_the_installer(installer, command, tmp_path, monkeypatch):
    (info := tmp_path / "pysedna-1.dist-info").mkdir()
    (info / "METADATA").write_text("Name: pysedna\nVersion: 1\n")
    (info / "INSTALLER").write_text(installer)
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(ModuleNotFoundError, match=rf"run {command} 'pysedna\[demo]==1'"), needs_extra("demo", "a demo"):
        __import__("absent")


def test_a_missing_module_of_our_own_is_not_blamed_on_an_extra() -> None:
    with pytest.raises(ModuleNotFoundError, match="No module named"), needs_extra("demo", "the demo"):
        __import__("qrm.absent")


def test_only_the_state_machine_of_the_queue_tools_needs_hypothesis(tmp_path: Path) -> None:
    result = run_without_extras("from workqueue.testing import FakeClock, QueueAdapter, queue_machine", [], tmp_path)
    assert result.stderr.endswith("queue_machine needs hypothesis: run pip install hypothesis\n")


def test_a_unit_test_needs_only_the_extra_testing(tmp_path: Path) -> None:
    result = run_without_extras(WITH_TESTING + UNIT_TEST, [], tmp_path)
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    ("code", "extra"),
    [
        ("from pysedna.testing import LocalCluster", "localcluster"),
        (
            "serve_webhooks(Manager(FakeClient(), name='a'), Mock(Certificate)).__enter__()",
            "webhook",
        ),
    ],
    ids=["a cluster", "a webhook"],
)
def test_what_the_extra_testing_lacks_names_its_extra(code: str, extra: str, tmp_path: Path) -> None:
    error = run_without_extras(WITH_TESTING + code, [], tmp_path).stderr.splitlines()[-1]
    assert re.search(rf"MissingExtraError: .* pip install 'pysedna\[{extra}]==", error)
