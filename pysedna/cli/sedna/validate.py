"""`pysedna validate`: checks manifests without a cluster."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from pysedna.cli.common import Failure
from pysedna.cli.operator.manifests import folder
from pysedna.cli.sedna.host_paths import host_paths_option
from pysedna.cli.sedna.plugins import inspect_controllers

if TYPE_CHECKING:
    from pysedna.sedna.edge import HostPaths


@click.command("validate", short_help="Check manifests, such as jobs, without a cluster.")
@click.argument("files", metavar="FILE...", type=click.Path(exists=True, allow_dash=True), nargs=-1, required=True)
@host_paths_option
def command(files: tuple[str, ...], host_paths: "HostPaths") -> None:
    """Check manifests without a cluster.

    FILE can also be `-` for standard input, or a folder, whose .yaml files are then checked.

    The command checks the validation rules of the API server and of the controllers. It knows the kinds of Sedna and of
    the installed plug-ins, and does not check other custom resources. Each mistake is reported with its file, line and
    field. Objects that a manifest refers to are not looked up. Give this command the same values of --allowed-host-path
    as you give to `pysedna manager`.
    """
    from informers.support import needs_extra

    with needs_extra("localcluster", "validate"):
        from pysedna.sedna.validate import Validator

    installed = inspect_controllers()
    validator = Validator(installed.crds(), installed.job_kinds, host_paths)
    count = 0
    for name in (name for given in files for name in _expand(given)):
        with click.open_file(name) as file:
            text = file.read()
        for problem in () if folder.is_record(text) else validator.problems(text):
            count += 1
            click.echo(f"{file.name}:{problem.line}: {problem.text}")
    if count:
        raise Failure(f"{count} {'mistake' if count == 1 else 'mistakes'} found")
    click.echo("no mistakes found", err=True)


def _expand(name: str) -> list[str]:
    if not Path(name).is_dir():
        return [name]
    found = sorted(map(str, Path(name).glob("*.yaml")))
    if not found:
        raise Failure(f"{name} has no *.yaml files")
    return found
