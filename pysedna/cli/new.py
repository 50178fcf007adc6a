"""`pysedna new`: writes a small project with a controller, from the files in the directory `project`."""

import sys
from pathlib import Path

import click

from pysedna.cli.common import Failure
from pysedna.cli.manifests import DEFAULT_FOLDER, folder, generate

TEMPLATE = Path(__file__).parent / "project"


@click.command("new")
@click.argument("name")
def command(name: str) -> None:
    """Write a project with a controller, its tests and its manifests into the new directory NAME."""
    from informers.extras import needs_extra
    from pysedna.cli.manifests.options import check_name

    try:
        check_name(name, "NAME")
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    directory = Path(name)
    if directory.exists():
        raise Failure(f"{name} already exists")
    with needs_extra("models", "a new project"):
        import lightkube  # noqa: F401 - the controller imports it, and is loaded below
    directory.mkdir()
    for source in (*TEMPLATE.glob("[!_.]*.*"), TEMPLATE / "Dockerfile"):
        (directory / source.name).write_text(source.read_text().replace("PROJECT", name))
    sys.dont_write_bytecode = True  # leave no __pycache__ in the project
    manifests = directory / DEFAULT_FOLDER
    files, _, _ = generate(directory / "controller.py", manifests, {"name": name})
    folder.update(manifests, files)
    click.echo(f"created {name}; next: cd {name}; pysedna run --local --reload controller.py")
