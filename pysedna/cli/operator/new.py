"""`pysedna new`: writes a small project with a controller, from the files in the directory `project`."""

import importlib.metadata
import importlib.util
import json
import keyword
import re
import shlex
import sys
from pathlib import Path
from typing import Any

import click

from pysedna.cli.common import Failure
from pysedna.cli.operator.controller_module import ModuleLocation
from pysedna.cli.operator.manifests import DEFAULT_FOLDER, folder, generate

TEMPLATE = Path(__file__).parent / "project"
_NO_CHECKOUT = "/path/to/pysedna"
_COMMON = {  # the files that every project has, by their directory in the project
    ".": (".dockerignore", "Dockerfile", "README.md", "pyproject.toml"),
    "tests": ("test_manifests.py",),
}
_SHAPES = {  # the files that the package of a shape has besides controller.py
    "children": ("backup.sh",),
    "outside-system": ("consul.py",),
    "batch-job": (),
}


@click.command("new", short_help="Create a project with a controller, tests and manifests.")
@click.argument("name")
@click.option(
    "--shape",
    type=click.Choice([*_SHAPES]),
    default="children",
    show_default=True,
    help="What the operator does: keep children such as Deployments running, manage a system outside the cluster, or "
    "run pods to completion.",
)
def command(name: str, shape: str) -> None:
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
    _copy_template(directory, package, shape)
    (directory / "src" / package / "__init__.py").touch()
    source = ModuleLocation(f"{package}.controller", directory)
    sys.dont_write_bytecode = True  # leave no __pycache__ in the project
    manifests = directory / DEFAULT_FOLDER
    files, _, _ = generate(source, manifests, {"name": name})
    folder.update(manifests, files)
    others = " and ".join(other for other in _SHAPES if other != shape)
    click.echo(f"created {name} with --shape {shape}; the other shapes are {others}")
    click.echo(f"next: cd {name}; pysedna run --local --reload {source}")


def _copy_template(directory: Path, package: str, shape: str) -> None:
    """Write the files that all projects have, and the files of `shape`."""
    of_shape = TEMPLATE / shape.replace("-", "_")
    own = {
        ".": ("example.yaml",),
        f"src/{package}": ("controller.py", *_SHAPES[shape]),
        "tests": ("test_controller.py",),
    }
    origin = _origin()
    uv_source = _uv_source(origin)
    values = {
        "PROJECT": directory.name,
        "PACKAGE": package,
        "0+VERSION": importlib.metadata.version("pysedna"),  # linters want a valid version in the template
        "CHECKOUT": shlex.quote(uv_source["path"] if "dir_info" in origin else _NO_CHECKOUT),
        "REQUIREMENT": shlex.quote(_requirement(uv_source)),
    }
    placeholder = re.compile("|".join(map(re.escape, values)))
    about = (of_shape / "about.md").read_text()
    for source, files in ((TEMPLATE, _COMMON), (of_shape, own)):
        for place, names in files.items():
            (directory / place).mkdir(parents=True, exist_ok=True)
            for file in names:
                # The template stores dotfiles without the dot, because copies and builds tend to lose hidden files.
                text = (source / file.lstrip(".")).read_text().replace("ABOUT", about)
                (directory / place / file).write_text(placeholder.sub(lambda found: values[found[0]], text))
    if uv_source:
        # TOML has the same escapes as JSON.
        table = ", ".join(f"{name} = {json.dumps(value, ensure_ascii=False)}" for name, value in uv_source.items())
        with (directory / "pyproject.toml").open("a") as settings:
            settings.write(f"\n[tool.uv.sources]\npysedna = {{ {table} }}\n")


def _origin() -> dict[str, Any]:
    """Return from where pysedna was installed, as PEP 610 records it. An index leaves no record."""
    # A checkout's egg-info can come first, and has no record.
    records = (each.read_text("direct_url.json") for each in importlib.metadata.distributions(name="pysedna"))
    return dict(json.loads(next(filter(None, records), "{}")))


def _uv_source(origin: dict[str, Any]) -> dict[str, str]:
    subdirectory = {name: origin[name] for name in origin.keys() & {"subdirectory"}}
    match origin:
        case {"url": url, "vcs_info": {"commit_id": commit}}:
            return {"git": url, "rev": commit, **subdirectory}
        case {"url": url} if url.startswith("file:"):
            return {"path": str(Path.from_uri(url))}
        case {"url": url}:
            return {"url": url, **subdirectory}
    return {}


def _requirement(source: dict[str, str]) -> str:
    """Return the argument with which pip installs pysedna from a source of uv."""
    if "git" not in source and "url" not in source:
        return f"{source.get('path', _NO_CHECKOUT)}[localcluster]"
    url = source.get("url") or f"git+{source['git']}@{source['rev']}"
    fragment = f"#subdirectory={source['subdirectory']}" if "subdirectory" in source else ""
    return f"pysedna[localcluster] @ {url}{fragment}"


def _package_name(name: str) -> str:
    """Return an importable package name for a project, even if the project is called "operator" or "import"."""
    package = name.replace("-", "_")
    taken = keyword.iskeyword(package) or package in sys.stdlib_module_names or importlib.util.find_spec(package)
    return f"{package}_controller" if taken else package
