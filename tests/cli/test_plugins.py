"""The commands know the kinds of jobs that plug-ins add. The plug-in is the one in examples/batch_inference."""

import sys
import tomllib
from collections.abc import Callable, Iterator
from itertools import product
from pathlib import Path
from typing import Any

import msgspec
import pytest
from click.testing import Result

from informers import Client, yaml
from informers.errors import ForbiddenError
from informers.kinds import CRD
from informers.objects.timestamps import unix_time
from pysedna import Manager, crd
from pysedna.cli import cli
from pysedna.cli.manager_options import ManagerOptions
from pysedna.cli.sedna import status
from pysedna.cli.sedna.plugins import GROUP, load_controllers
from pysedna.sedna.api import KINDS, crds
from pysedna.sedna.api.common import MODEL
from pysedna.testing import FakeClient
from pysedna.testing.cluster import LocalCluster
from tests.support.command_line import CliRunner

EXAMPLE = Path(__file__).parents[2] / "examples" / "batch_inference"
SOURCE = (EXAMPLE / "batch_inference.py").read_text()
JOB = """\
apiVersion: example.com/v1
kind: BatchInferenceJob
metadata: {name: nightly, namespace: default}
spec:
  model: {name: absent}
  dataset: {name: photos}
  template: {spec: {containers: [{name: main, image: "infer:1"}]}}
"""
BROKEN = {
    "cannot be loaded: it exits with 0": "import sys; sys.exit(0)",
    "cannot be set up: it exits with 0": "import sys\ndef setup(manager, **_): sys.exit(0)",
    "cannot be loaded: No module named 'absent'": "import absent",
    "cannot be set up: setup cannot send requests": "def setup(manager, **_): manager.client.resources()",
}


class BatchInferenceJob(msgspec.Struct):
    spec: dict[str, Any]


type Install = Callable[[str], None]


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    """Install the example's distribution, with the given source code as its module."""

    def install(source: str) -> None:
        entries = tomllib.loads((EXAMPLE / "pyproject.toml").read_text())["project"]["entry-points"][GROUP]
        info = tmp_path / "batch_inference-1.0.dist-info"
        info.mkdir()
        (info / "METADATA").write_text("Metadata-Version: 2.1\nName: batch-inference\nVersion: 1.0\n")
        (info / "entry_points.txt").write_text("\n".join([f"[{GROUP}]", *map(" = ".join, entries.items())]))
        (tmp_path / "batch_inference.py").write_text(source)
        monkeypatch.syspath_prepend(tmp_path)

    monkeypatch.delitem(sys.modules, "batch_inference", raising=False)
    yield install
    sys.modules.pop("batch_inference", None)


def run(*words: str, input: str | None = None) -> Result:
    return CliRunner().invoke(cli, words, input=input, catch_exceptions=False)


def printed_crds() -> dict[str, Any]:
    return {each["spec"]["names"]["kind"]: each for each in yaml.load_all(run("crds").stdout)}


def test_crds_prints_the_definition_of_a_plug_in_in_the_category_of_sedna(install: Install) -> None:
    install(SOURCE)
    printed = printed_crds()
    assert list(printed) == [*KINDS, "BatchInferenceJob"]
    assert all(each["spec"]["names"]["categories"] == ["sedna"] for each in printed.values())


def test_what_a_plug_in_prints_does_not_end_up_among_the_definitions(install: Install) -> None:
    install(SOURCE + "print('loaded', flush=True)")
    result = run("crds")
    assert result.stdout.startswith(("---", "apiVersion"))
    assert "loaded" in result.stderr


def test_crds_warns_of_a_kind_of_job_without_a_definition(install: Install) -> None:
    install(SOURCE + "del CRD")
    result = run("crds")
    assert result.exit_code == 0
    assert 'defines no CRD; add a line like CRD = crd(BatchInferenceJob, "example.com/v1")' in result.stderr


@pytest.mark.parametrize("says", BROKEN)
@pytest.mark.parametrize("command", ["crds", "validate -"])
def test_a_broken_plug_in_is_an_error_that_names_it(install: Install, command: str, says: str) -> None:
    install(BROKEN[says])
    result = run(*command.split(), input=JOB)
    assert (result.exit_code, result.stdout) == (1, "")
    assert f"error: controller batchinferencejob (batch_inference:setup) {says}" in result.stderr


@pytest.mark.parametrize("api_version", ["example.com/v1", "sedna.io/v1alpha1"])
@pytest.mark.parametrize(
    ("old", "new", "says"),
    [
        ("dataset:", "datset:", ":6: BatchInferenceJob nightly: spec.datset: unknown field"),
        ("image:", "imago:", "spec.template.spec.containers[0].imago: unknown field"),
        ("{containers", "{restartPolicy: Always, containers", "must be OnFailure or Never"),
        ("/v1", "/v2", "apiVersion: Unsupported value"),
    ],
    ids=["schema", "pod", "controller", "version"],
)
def test_validate_checks_the_job_of_a_plug_in(
    install: Install, api_version: str, old: str, new: str, says: str
) -> None:
    install(SOURCE.replace("example.com/v1", api_version))
    job = JOB.replace("example.com/v1", api_version)
    assert run("validate", "-", input=job).exit_code == 0
    assert says in run("validate", "-", input=job.replace(old, new)).stdout


def test_validate_does_not_take_every_field_named_template_for_a_pod(install: Install) -> None:
    install(SOURCE.replace("    model: Reference\n", "    model: Reference\n    prompt: dict[str, dict[str, str]]\n"))
    assert run("validate", "-", input=JOB + "  prompt: {template: {text: hello}}").exit_code == 0


def test_validate_accepts_other_kinds_in_the_group_of_a_plug_in(install: Install) -> None:
    install(SOURCE)
    assert run("validate", "-", input=JOB.replace("BatchInferenceJob", "Backup")).exit_code == 0


def definition(*categories: str) -> dict[str, Any]:
    return crd(BatchInferenceJob, "example.com/v1", categories=categories)


def add_waiting_job(client: Client) -> None:
    jobs = client.resource("example.com/v1", "BatchInferenceJob")
    pending = {"type": "Pending", "status": "True", "reason": "ModelNotFound", "message": "no such Model"}
    jobs.patch(jobs.create(yaml.load(JOB)).key, {"status": {"conditions": [pending]}}, subresource="status")


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> FakeClient:
    """The cluster that `pysedna status` reads. It has the kinds of Sedna."""
    client = FakeClient(kinds=crds())
    monkeypatch.setattr(status, "connect", lambda *_: client)
    return client


@pytest.mark.parametrize(
    ("is_installed", "categories"),
    [(True, []), (False, ["sedna"]), (True, ["sedna"])],
    ids=["installed", "in the category", "both"],
)
def test_status_reports_the_job_of_a_plug_in_once(install: Install, is_installed: bool, categories: list[str]) -> None:
    if is_installed:
        install(SOURCE)
    with LocalCluster() as cluster:
        cluster.install_crds([*crds(), definition(*categories)])
        add_waiting_job(cluster.client)
        result = run("status", "--kubeconfig", str(cluster.kubeconfig))
    assert result.exit_code == 1
    assert result.output.startswith("1 of 1 job needs attention.")
    assert "Affects BatchInferenceJob default/nightly" in result.output


def test_status_takes_neither_models_nor_kinds_of_other_projects_for_jobs(client: FakeClient) -> None:
    client.resource(CRD).create(definition("all"))
    add_waiting_job(client)
    client.resource(MODEL).create(
        {"metadata": {"name": "m", "namespace": "default"}, "spec": {"url": "/m", "format": "pb"}}
    )
    assert run("status").output == "Nothing is wrong. There are no jobs.\n"


def test_status_says_how_to_install_the_missing_kind_of_a_plug_in(install: Install, client: FakeClient) -> None:
    install(SOURCE)
    result = run("status")
    assert result.exit_code == 1
    assert "are not installed\n  example.com/v1 BatchInferenceJob\n  Install them: pysedna crds |" in result.output


@pytest.mark.parametrize("says", BROKEN)
def test_status_names_a_broken_plug_in_and_still_checks_jobs(install: Install, client: FakeClient, says: str) -> None:
    install(BROKEN[says])
    client.resource(CRD).create(definition("sedna"))
    add_waiting_job(client)
    output = " ".join(run("status").output.split())
    assert "Affects BatchInferenceJob default/nightly" in output
    assert "The plug-in batch-inference does not work" in output
    assert says in output


def test_status_names_a_kind_that_the_user_may_not_list(client: FakeClient) -> None:
    client.resource(CRD).create(definition("sedna"))
    client.fail_next("list", "BatchInferenceJob", ForbiddenError("batchinferencejobs is forbidden"))
    result = run("status")
    assert result.exit_code == 1
    assert "Jobs of the kind example.com/v1 BatchInferenceJob were not checked" in result.output


def test_the_manager_says_how_to_install_the_missing_kind_of_a_plug_in(
    install: Install, client: FakeClient, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    install(SOURCE)
    monkeypatch.setattr("pysedna.cli.sedna.manager.set_up_logging", lambda *_, **__: None)
    monkeypatch.setattr(ManagerOptions, "run", lambda _, add_to: add_to(Manager(client, name="test", http=None)))
    run("manager")
    assert "the kind BatchInferenceJob is not installed; run: pysedna crds | kubectl apply -f -" in caplog.messages


def test_the_role_of_the_example_grants_exactly_what_its_kind_needs(install: Install) -> None:
    install(SOURCE)
    manager = Manager(FakeClient(), name="test", http=None)
    load_controllers("batchinferencejob")[0](manager)
    needed = {(each.api_group, each.resource, each.verb) for each in manager.permissions(printed_crds().values())}
    role, _ = yaml.load_all((EXAMPLE / "rbac.yaml").read_text())
    granted = {each for rule in role["rules"] for each in product(rule["apiGroups"], rule["resources"], rule["verbs"])}
    assert granted == {each for each in needed if each[0] == "example.com"}


def test_status_suggests_that_the_manager_lacks_the_plug_in_of_an_unhandled_job(
    client: FakeClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.resource(CRD).create(definition("sedna"))
    job = client.resource("example.com/v1", "BatchInferenceJob").create(yaml.load(JOB))
    later = unix_time(job.creation_timestamp, 0.0) + 3600
    monkeypatch.setattr("pysedna.sedna.status.cluster_view.server_time", lambda _: later)
    assert "The manager also needs the plug-in for this kind." in " ".join(run("status").output.split())
