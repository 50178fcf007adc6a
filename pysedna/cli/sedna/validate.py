"""`pysedna validate`: checks manifests without a cluster."""

from collections import Counter
from typing import TYPE_CHECKING

import click

from pysedna.cli.common import Failure
from pysedna.cli.manifest_files import read_files
from pysedna.cli.operator.manifests import folder
from pysedna.cli.sedna.host_paths import host_paths_option
from pysedna.cli.sedna.plugins import inspect_controllers
from pysedna.printable import counted, printable

if TYPE_CHECKING:
    from pysedna.sedna.edge import HostPaths


@click.command("validate", short_help="Check manifests, such as jobs, without a cluster.")
@click.argument("files", metavar="FILE...", type=click.Path(exists=True, allow_dash=True), nargs=-1, required=True)
@host_paths_option
def command(files: tuple[str, ...], host_paths: HostPaths) -> None:
    """Check manifests without a cluster.

    FILE can also be `-` for standard input, or a folder, whose .yaml, .yml and .json files are then checked. The
    command reads files as `kubectl apply -f` does, and fails if they contain no object.

    The command checks the kinds of Sedna and of the installed plug-ins against their CRDs and their controllers' rules,
    and does not check other custom resources. For pod templates and built-in kinds, it applies only some of the API
    server's rules. Each mistake is reported with its file, line and field. Objects that a manifest refers to are not
    looked up. Give this command the same values of --allowed-host-path as you give to `pysedna manager`.
    """
    from informers.support import needs_extra

    with needs_extra("localcluster", "validate"):
        from pysedna.sedna.validate import Validator

    installed = inspect_controllers()
    validator = Validator(installed.crds(), installed.job_kinds, host_paths)
    read = checked = mistakes = 0
    skipped = Counter[str]()
    for name, text in read_files(files):
        if folder.is_record(text):
            continue
        report = validator.check(text)
        for mistake in report.mistakes:
            click.echo(printable(f"{name}:{mistake.line}: {mistake.text}"))
        read += 1
        checked += report.checked
        skipped.update(f"{kind} in {api_version}" for api_version, kind in report.skipped)
        mistakes += len(report.mistakes)
    summary = f"checked {counted(checked, 'object')} in {counted(read, 'file')}"
    if validator.unchecked_rules:
        summary += f", except for {counted(validator.unchecked_rules, 'rule')} that only a real API server checks"
    for kind, number in skipped.items():
        click.echo(printable(f"skipped {counted(number, 'object')} of the unknown kind {kind}"), err=True)
    if mistakes:
        raise Failure(f"{summary}: {counted(mistakes, 'mistake')} found")
    if not checked and not skipped:
        raise Failure(f"found no objects in {counted(read, 'file')}")
    click.echo(f"{summary}: no mistakes found", err=True)
