"""`pysedna new`: writes a small project with a controller, from the files in the directory `project`."""

from pathlib import Path

import click

from pysedna.cli.common import NAMESPACE, Failure

TEMPLATE = Path(__file__).parent / "project"


def _name(context: click.Context, option: click.Parameter, value: str) -> str:
    if not NAMESPACE.fullmatch(value):
        message = (
            "use at most 63 of the characters a-z, 0-9 and '-', because the image and its Deployment get this name."
        )
        raise click.BadParameter(f"{value!r}: {message}")
    return value


@click.command("new")
@click.argument("name", callback=_name)
def command(name: str) -> None:
    """Write a project with a controller, its tests and its manifests into the new directory NAME."""
    directory = Path(name)
    if directory.exists():
        raise Failure(f"{name} already exists")
    for source in (*TEMPLATE.glob("[!_.]*.*"), TEMPLATE / "Dockerfile", *TEMPLATE.glob("manifests/*.yaml")):
        target = directory / source.relative_to(TEMPLATE)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(source.read_text().replace("PROJECT", name))
    click.echo(f"created {name}; next: cd {name}; pysedna run --local --reload controller.py")
