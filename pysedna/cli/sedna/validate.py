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

    FILE is a file with any name, `-` for standard input, or a folder. In a folder, the command reads the .yaml, .yml
    and .json files, including hidden files, but no subfolders. In a kustomization from `pysedna manifests`, it skips
    the files that hold no manifests. A folder without such files is an error, and so are files without any object.

    The command reads files as `kubectl apply -f` does. A file is UTF-8, or UTF-16 with a byte order mark, whatever the
    locale, and an invalid byte becomes U+FFFD. Lines end in LF or CRLF. A line with `---`, optionally followed by a
    comment, separates YAML documents, and JSON objects need no separator. An object with the field `items`, such as the
    output of `kubectl get`, stands for its items. Such lists cannot be nested.

    The command checks the kinds of Sedna and of the installed plug-ins against their CRDs and their controllers' rules.
    For pod templates and built-in kinds, it applies only some of the API server's rules. Objects that a manifest refers
    to are not looked up. Give this command the same values of --allowed-host-path as you give to `pysedna manager`.

    The command skips autoscalers in autoscaling/v1, and all other custom resources, even if their CRDs are among the
    files. A misspelt kind or version looks like a custom resource if its group has a dot and is not sedna.io, so check
    the kinds that the summary names.

    Each mistake is one line on standard output, with the file, the line and the field, and gives the exit code 1. The
    summary follows on standard error:

    \b
    skipped 1 object of the unknown kind Certificate in cert-manager.io/v1
    checked 5 objects in 3 files: no mistakes found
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
