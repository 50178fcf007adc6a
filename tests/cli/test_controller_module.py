"""The commands that take a controller file also take the name of a module."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from informers import yaml
from pysedna.cli import cli
from pysedna.cli.operator.controller_module import ModuleLocation
from tests.support.command_line import CliRunner

MAIN = """
from .kinds import CRD

def setup(manager):
    manager.reconciler(("v1", "Secret"), print)
"""
KINDS = """
from importlib.resources import files
from informers import yaml

CRD = yaml.load((files(__package__) / "crd.yaml").read_text())
"""
CRD = """
kind: CustomResourceDefinition
metadata: {name: fish.example.com}
spec: {group: example.com, scope: Namespaced, names: {kind: Fish, plural: fish}, versions: [{name: v1}]}
"""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [str(tmp_path / "site-packages"), *sys.path])
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield
    for name in list(sys.modules):
        if name.partition(".")[0] in ("fish_farm", "main", "operator_controller"):
            del sys.modules[name]


def write_package(path: str, main: str = MAIN) -> None:
    Path(path).mkdir(parents=True)
    for name, text in {"__init__.py": "", "main.py": main, "kinds.py": KINDS, "crd.yaml": CRD}.items():
        Path(path, name).write_text(text)


def pysedna(arguments: str, *, code: int = 0) -> str:
    result = CliRunner().invoke(cli, arguments.split(), catch_exceptions=False)
    assert result.exit_code == code, result.output
    return result.output


def command_of_the_pod(folder: str = "manifests") -> list[str]:
    [container] = yaml.load(Path(folder, "deployment.yaml").read_text())["spec"]["template"]["spec"]["containers"]
    return [*container["command"], container["args"][0]]


@pytest.mark.parametrize("place", [".", "src", "site-packages"])
def test_a_module_is_imported_with_its_package_and_data(place: str) -> None:
    write_package(f"{place}/fish_farm")
    assert yaml.load(pysedna("crds fish_farm.main")) == yaml.load(CRD)


def test_the_source_comes_before_an_installed_copy() -> None:
    write_package("site-packages/fish_farm", main="")
    write_package("src/fish_farm")
    assert "fish.example.com" in pysedna("crds fish_farm.main")


def test_the_manifests_run_the_module() -> None:
    write_package("src/fish_farm")
    pysedna("manifests fish_farm.main")
    assert command_of_the_pod() == ["pysedna", "run", "fish_farm.main", "--name=fish-farm"]
    assert "is for fish_farm.main" in pysedna("manifests fish_farm.kinds", code=1)


@pytest.mark.parametrize(
    ("module", "name"),
    [
        *[("a_b.controller", "a-b"), ("a.b.main", "a-b"), ("a.b", "a-b"), ("main", "shop"), ("src.main", "shop")],
        *[("/shop/controller.py", "shop"), ("/shop/main.py", "shop"), ("/shop/carts.py", "carts")],
    ],
)
def test_different_projects_get_different_names(module: str, name: str) -> None:
    assert ModuleLocation(module, Path("shop")).default_name == name


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ("run --local --reload trout.main", 1, "no module named 'trout' in the current directory, in src, or among"),
        ("crds fish_farm.mian", 1, "no module named 'fish_farm.mian' in /"),
        ("crds fish_farm.main.setup", 1, "because fish_farm.main is not a package"),
        ("manifests fish_farm", 1, "name that module: fish_farm.MODULE"),
        ("crds operator.main", 1, "operator, because 'operator' is also the name of an installed module"),
        ("crds fish_farm/main.py", 1, "pass fish_farm.main instead"),
        ("crds fish_farm.main:setup", 2, "or a module such as my_operator.main, got 'fish_farm.main:setup'"),
        ("crds missing.py", 2, "'missing.py' does not exist"),
    ],
)
def test_a_wrong_argument_is_explained(arguments: str, code: int, message: str) -> None:
    write_package("fish_farm")
    write_package("operator")
    assert message in pysedna(arguments, code=code)


def test_a_missing_dependency_shows_the_traceback_of_the_module() -> None:
    write_package("fish_farm", main="import fish")
    _, first_frame, *_, error = pysedna("crds fish_farm.main", code=1).splitlines()
    assert first_frame.endswith('fish_farm/main.py", line 1, in <module>')
    assert error == "ModuleNotFoundError: No module named 'fish'"


def test_a_new_project_does_not_hide_another_module() -> None:
    pysedna("new operator")
    assert command_of_the_pod("operator/manifests")[2:] == ["operator_controller.controller", "--name=operator"]
