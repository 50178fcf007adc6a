"""The option `--ceiling`. The agent, `explain` and the webhook share it, so they compute the same pod priorities."""

from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from qrm.ceilings import Ceilings


def _parse(context: click.Context, option: click.Parameter, entries: tuple[str, ...]) -> Ceilings:
    from qrm.ceilings import Ceilings

    try:
        return Ceilings.parse(entries)
    except ValueError as error:
        raise click.BadParameter(str(error)) from error


ceiling_option = click.option(
    "--ceiling",
    "ceilings",
    envvar="QRM_CEILINGS",
    metavar="NAMESPACE=PRIORITY",
    multiple=True,
    callback=_parse,
    show_default="$QRM_CEILINGS, in addition to kube-system=300 *=0",
    help="The highest priority that pods in this namespace may have; * stands for all others. Can be repeated.",
)
