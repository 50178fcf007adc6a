"""The option `--allowed-host-path` of `manager` and `validate`. It limits which paths on a node a job may use."""

from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from pysedna.sedna.edge import HostPaths


def _host_paths(context: click.Context, option: click.Parameter, values: tuple[str, ...]) -> HostPaths:
    from pysedna.sedna.edge import HostPaths

    try:
        return HostPaths(tuple(filter(None, values)))
    except ValueError as error:
        raise click.BadParameter(str(error)) from error


host_paths_option = click.option(
    "--allowed-host-path",
    "host_paths",
    metavar="PATH",
    multiple=True,
    default=["/"],
    callback=_host_paths,
    help="Directory on the nodes that jobs may use; system directories in it stay forbidden. Repeatable. '' for none.",
)
