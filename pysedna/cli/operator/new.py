"""`pysedna new`: writes a small project with a controller, from the files in the directory `project`."""

import importlib.util
import keyword
import sys
from pathlib import Path

import click

from pysedna.cli.common import Failure
from pysedna.cli.operator.controller_module import ModuleLocation
from pysedna.cli.operator.manifests import DEFAULT_FOLDER, folder, generate

TEMPLATE = Path(__file__).parent / "project"
_FILES = {  # the files of the template, by their directory in the project
    ".": (".dockerignore", "Dockerfile", "README.md", "pyproject.toml"),
    "src/PACKAGE": ("backup.sh", "controller.py"),
    "tests": ("test_controller.py",),
}


@click.command("new", short_help="Create a project with a controller, tests and manifests.")
@click.argument("name")
def command(name: str) -> None:
    """Write a project with a controller, its tests and its manifests into the new directory NAME."""
    from informers.support import needs_extra
    from pysedna.cli.operator.manifests.options import check_name

    try:
        check_name(name, "NAME")
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    directory = Path(name)
    if directory.exists():
        raise Failure(f"{name} already exists")
    with needs_extra("models", "a new project"):
        import lightkube  # noqa: F401 - `generate` below loads the new project's controller, which needs lightkube
    package = _package_name(name)
    for place, names in _FILES.items():
        target = directory / place.replace("PACKAGE", package)
        target.mkdir(parents=True)
        for file in names:
            # The template stores dotfiles without the dot, because copies and builds tend to lose hidden files.
            text = (TEMPLATE / file.lstrip(".")).read_text()
            (target / file).write_text(text.replace("PROJECT", name).replace("PACKAGE", package))
    (directory / "src" / package / "__init__.py").touch()
    source = ModuleLocation(f"{package}.controller", directory)
    sys.dont_write_bytecode = True  # leave no __pycache__ in the project
    manifests = directory / DEFAULT_FOLDER
    files, _, _ = generate(source, manifests, {"name": name})
    folder.update(manifests, files)
    click.echo(f"created {name}; next: cd {name}; pysedna run --local --reload {source}")


def _package_name(name: str) -> str:
    """Return an importable package name for a project, even if the project is called "operator" or "import"."""
    package = name.replace("-", "_")
    taken = keyword.iskeyword(package) or package in sys.stdlib_module_names or importlib.util.find_spec(package)
    return f"{package}_controller" if taken else package
