"""`pysedna status`: says what is wrong with the jobs of a cluster."""

import shutil
import time
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NoReturn

import click

from pysedna.cli.common import Failure, connect, connection_options, namespace, namespace_option, one_line_errors
from pysedna.cli.sedna.plugins import Installed, inspect_controllers

if TYPE_CHECKING:
    from informers import Client
    from pysedna.sedna.status.snapshot import Finding, Rollout

INTERVAL = 5.0


@click.command("status", short_help="Say why jobs do not run, and what to do.")
@connection_options
@namespace_option("Check only jobs")
@click.option(
    "--lease-namespace",
    show_default="pysedna-system, or else that of the context",
    metavar="NAME",
    callback=namespace,
    help="Namespace of the manager's Lease, which tells whether a manager runs.",
)
@click.option("-w", "--watch", is_flag=True, help="Check every 5 seconds and print what has changed, until Ctrl-C.")
@click.option("--json", "as_json", is_flag=True, help="Print everything that is known as JSON, in one line.")
def command(
    kubeconfig: str | None,
    context: str | None,
    namespaces: tuple[str, ...],
    lease_namespace: str | None,
    watch: bool,
    as_json: bool,
) -> None:
    """Say why jobs do not run, and what to do.

    The command reads the cluster directly, so you need only a kubeconfig and the permission to read jobs, pods and
    ControllerRevisions. The exit code is 0 if nothing is wrong, 1 otherwise.

    The command checks Sedna's job kinds, the job kinds of installed plug-ins, and other kinds in the category `sedna`.
    """
    installed = inspect_controllers()
    with one_line_errors(), connect(kubeconfig, context) as client:
        if watch:
            _watch(client, installed, namespaces, lease_namespace, as_json)
        findings, _, text = _check(client, installed, namespaces, lease_namespace, as_json)
    click.echo(text)
    raise click.exceptions.Exit(1 if findings else 0)


def _check(
    client: Client, installed: Installed, namespaces: Sequence[str], lease_namespace: str | None, as_json: bool
) -> tuple[list[Finding], Sequence[Rollout], str]:
    """Read the cluster, and return the findings, the rollouts and the text to print."""
    from informers import ForbiddenError
    from pysedna.sedna.status.cluster_view import read_cluster, server_time
    from pysedna.sedna.status.diagnose import diagnose, notes
    from pysedna.sedna.status.snapshot import to_json
    from pysedna.sedna.status.text import describe

    kinds = [kind.resource for kind in installed.job_kinds]
    try:
        snapshot, now = read_cluster(client, kinds, namespaces, lease_namespace=lease_namespace), server_time(client)
    except ForbiddenError as error:
        hint = "" if namespaces else "; use --namespace to check only one that you may read"
        raise Failure(f"{error}{hint}") from error
    findings = [*diagnose(snapshot, now), *_broken_plugins(installed)]
    if as_json:
        return findings, snapshot.rollouts, to_json(snapshot, findings, notes(snapshot)).decode()
    width = min(shutil.get_terminal_size().columns, 100)
    return findings, snapshot.rollouts, describe(snapshot, findings, now, width)


def _broken_plugins(installed: Installed) -> Iterator[Finding]:
    """Yield a finding for each plug-in that cannot be loaded.

    A broken plug-in does not abort the command, because the other jobs can still be checked.
    """
    from pysedna.sedna.status.observe import clean
    from pysedna.sedna.status.snapshot import Finding

    for distribution, message in installed.failures.items():
        title = f"The plug-in {distribution} does not work on this machine"
        advice = "Repair or uninstall it. Until then, its jobs are checked only if their CRD is in the category sedna."
        yield Finding(title, title, clean(message), advice, ("pip", "show", distribution), since="")


def _watch(
    client: Client, installed: Installed, namespaces: Sequence[str], lease_namespace: str | None, as_json: bool
) -> NoReturn:
    """Print the findings and rollouts whenever they change. If the cluster cannot be read, say so and try again."""
    from informers import InformersError

    last: object = None
    while True:
        found: object
        try:
            *found, text = _check(client, installed, namespaces, lease_namespace, as_json)
        except (InformersError, Failure) as error:
            found = str(error)
            if found != last:
                Failure(found).show()
        else:
            if found != last:
                click.echo(text if as_json else f"{time.strftime('%H:%M:%S')}  {text}\n")
        last = found
        time.sleep(INTERVAL)
