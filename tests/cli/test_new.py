"""`pysedna new` writes a project that works, and that is safe as it is."""

import json
import re
import subprocess
import sys
import tomllib
from importlib import metadata
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner
from packaging.version import Version

from pysedna.cli import cli
from pysedna.testing import FakeClient

PYSEDNA = [sys.executable, "-m", "pysedna"]
ROOT = Path(__file__).parents[2]


def new_project(folder, monkeypatch, origin):
    """Create a project with a pysedna whose installer has recorded `origin`."""
    info = folder / "site/pysedna-1+local.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Name: pysedna\nVersion: 1+local\n")
    if origin:
        (info / "direct_url.json").write_text(json.dumps(origin))
    monkeypatch.setattr(metadata.Distribution, "discover", lambda **_: iter([metadata.PathDistribution(info)]))
    monkeypatch.setattr(sys, "dont_write_bytecode", sys.dont_write_bytecode)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.chdir(folder)
    name = f"project-{abs(hash(folder))}"  # the command imports the project
    result = CliRunner().invoke(cli, ["new", name])
    assert result.exit_code == 0, result.output
    return folder / name


def test_until_the_release_our_version_is_one_that_pypi_rejects():
    is_released = not re.search(r"(?m)^## .*\(unreleased\)$", (ROOT / "CHANGELOG.md").read_text())
    assert is_released or Version(metadata.version("pysedna")).local


def test_a_new_project_requires_pysedna_only_in_the_version_that_has_generated_it(tmp_path, monkeypatch):
    project = new_project(tmp_path, monkeypatch, None)
    texts = [path.read_text() for path in project.rglob("*") if path.is_file()]
    assert {version for text in texts for version in re.findall(r"""['"]pysedna\[.*?](.*?)['"]""", text)} == {
        "==1+local"
    }
    assert "uv" not in tomllib.loads((project / "pyproject.toml").read_text())["tool"]
    assert "pip install pytest '/path/to/pysedna[localcluster]'" in (project / "README.md").read_text()


def test_a_new_project_tells_uv_and_its_reader_where_the_checkout_is(tmp_path, monkeypatch):
    checkout = Path('/home/zoë/my "PROJECT"/pysedna')
    project = new_project(tmp_path, monkeypatch, {"url": checkout.as_uri(), "dir_info": {}})
    sources = tomllib.loads((project / "pyproject.toml").read_text())["tool"]["uv"]["sources"]
    assert sources == {"pysedna": {"path": str(checkout)}}
    assert f"pip install pytest '{checkout}[localcluster]'" in (project / "README.md").read_text()


@pytest.mark.parametrize(
    ("origin", "source", "requirement"),
    [
        (
            {"url": "file:///w/pysedna.whl", "archive_info": {}},
            {"path": "/w/pysedna.whl"},
            "/w/pysedna.whl[localcluster]",
        ),
        (
            {"url": "https://example.com/pysedna.whl", "archive_info": {}},
            {"url": "https://example.com/pysedna.whl"},
            "pysedna[localcluster] @ https://example.com/pysedna.whl",
        ),
        (
            {"url": "file:///src/all", "vcs_info": {"vcs": "git", "commit_id": "0123"}, "subdirectory": "pysedna"},
            {"git": "file:///src/all", "rev": "0123", "subdirectory": "pysedna"},
            "pysedna[localcluster] @ git+file:///src/all@0123#subdirectory=pysedna",
        ),
    ],
)
def test_a_new_project_names_the_wheel_or_repository_of_pysedna(tmp_path, monkeypatch, origin, source, requirement):
    project = new_project(tmp_path, monkeypatch, origin)
    assert tomllib.loads((project / "pyproject.toml").read_text())["tool"]["uv"]["sources"] == {"pysedna": source}
    assert f"pip install pytest '{requirement}'" in (project / "README.md").read_text()


def test_the_image_of_a_new_project_gets_only_the_package_and_its_metadata(tmp_path, monkeypatch):
    lines = (new_project(tmp_path, monkeypatch, None) / ".dockerignore").read_text().splitlines()
    patterns = [line for line in lines if line and not line.startswith("#")]
    assert patterns[0] == "*"
    assert [each for each in patterns if each.startswith("!")] == ["!pyproject.toml", "!README*", "!LICENSE*", "!src"]


@pytest.mark.slow
@pytest.mark.parametrize("shape", ["children", "outside-system", "batch-job"])
def test_the_tests_and_the_linter_of_a_new_project_pass(tmp_path: Path, shape: str) -> None:
    subprocess.run([*PYSEDNA, "new", "first", "--shape", shape], cwd=tmp_path, check=True)
    project = tmp_path / "first"
    example = yaml.safe_load((project / "example.yaml").read_text())
    client = FakeClient(kinds=[*yaml.safe_load_all((project / "manifests/crds.yaml").read_text())])
    example["metadata"]["namespace"] = "default"
    client.resource(example["apiVersion"], example["kind"]).create(example, field_validation="Strict")
    for words in (["ruff", "check", "."], ["ruff", "format", "--check", "."], ["pytest", "-p", "no:cacheprovider"]):
        done = subprocess.run([sys.executable, "-m", *words], cwd=project, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr


def test_a_new_project_never_overwrites_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "backups").mkdir()
    result = CliRunner().invoke(cli, ["new", "backups"])
    assert (result.exit_code, result.output) == (1, "error: backups already exists\n")


def test_a_name_that_kubernetes_refuses_is_wrong_usage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    result = CliRunner().invoke(cli, ["new", "My_Backups"])
    assert result.exit_code == 2
    assert "'My_Backups'" in result.output
    assert not list(tmp_path.iterdir())


def test_a_failed_backup_does_not_take_the_place_of_a_good_archive(tmp_path: Path) -> None:
    script = (ROOT / "pysedna/cli/operator/project/children/backup.sh").read_text()
    script = script.replace("/backups", "backups").replace("/data", "data")
    (tmp_path / "backups").mkdir()
    (tmp_path / "backups/good.tar.gz").touch()

    def back_up_once(minute: str) -> list[str]:
        stubs = f"date() {{ echo {minute}; }}; sleep() {{ exit; }}; COPIES=2 HOSTNAME=pod-{minute}\n"
        subprocess.run(["sh", "-ec", stubs + script], cwd=tmp_path, capture_output=True)
        return sorted(path.name for path in (tmp_path / "backups").iterdir())

    back_up_once("failed")  # the directory `data` is missing
    (tmp_path / "data").mkdir()
    assert back_up_once("next") == ["good.tar.gz", "next.tar.gz"]
