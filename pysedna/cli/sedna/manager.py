"""`pysedna manager`: runs the Sedna Global Manager.

The command runs all controllers that the module `pysedna.cli.sedna.plugins` finds. Other packages can therefore add
controllers as plug-ins.
"""

import logging
import re
from dataclasses import fields
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli.common import set_up_logging
from pysedna.cli.manager_options import SUBDOMAIN, ManagerOptions, import_runtime, manager_options
from pysedna.cli.sedna.edge_options import EdgeOptions, edge_options
from pysedna.cli.sedna.host_paths import host_paths_option
from pysedna.cli.sedna.plugins import load_controllers

if TYPE_CHECKING:
    from pysedna.controller import Manager
    from pysedna.sedna.edge import HostPaths

_log = logging.getLogger(__name__)
_HINT_SECONDS = 2.0  # how long startup may wait to find out whether a CRD is installed


def _url(context: click.Context, option: click.Parameter, value: str | None) -> str | None:
    if value and not re.match(r"https?://[^/]", value):
        from informers.support import redact_url

        raise click.BadParameter(f"{redact_url(value)!r} is not an http:// or https:// URL.")
    return value


def _accounts(context: click.Context, option: click.Parameter, values: tuple[str, ...]) -> tuple[str, ...]:
    for value in values:
        if not all(SUBDOMAIN.fullmatch(part) for part in value.split(":", 1)):
            raise click.BadParameter(f"expected NAME or NAMESPACE:NAME of a service account, got {value!r}")
    return values


@click.command("manager", short_help="Run the Sedna controllers and their status page.")
@manager_options(http="127.0.0.1:8080")
@click.option("--controllers", default="all", metavar="all|NAME,...", help="Controllers to run.")
@click.option(
    "--workers",
    type=click.IntRange(1, 100),
    default=2,
    metavar="NUMBER",
    help="Jobs of the same kind that are reconciled at the same time.",
)
@click.option(
    "--local-controller-server",
    metavar="URL",
    callback=_url,
    show_default="http://localhost:9100",
    help="URL at which workers reach the local controller on their node.",
)
@click.option(
    "--local-controller-root",
    metavar="PATH",
    show_default="/rootfs",
    help="Where local controllers see the file system of their node; '' if they run outside of a container.",
)
@click.option(
    "--knowledge-base-server",
    metavar="URL",
    callback=_url,
    show_default="http://localhost:9020",
    help="URL at which workers of lifelong learning reach the knowledge base; '' if there is none.",
)
@click.option(
    "--downloader-image",
    metavar="IMAGE",
    show_default="pysedna-downloader",
    help="Image of the init containers that download models and data, and repair deployed models.",
)
@host_paths_option
@click.option(
    "--reserved-account",
    "reserved_accounts",
    metavar="[NAMESPACE:]NAME",
    multiple=True,
    callback=_accounts,
    help="Service account that workers may not use, besides pysedna-manager and --edge-account; can be repeated.",
)
@edge_options
def command(
    controllers: str,
    workers: int,
    local_controller_server: str | None,
    local_controller_root: str | None,
    knowledge_base_server: str | None,
    downloader_image: str | None,
    host_paths: HostPaths,
    reserved_accounts: tuple[str, ...],
    **values: Any,
) -> None:
    """Run the Sedna controllers until SIGTERM or Ctrl-C, and serve their status page on the address of --http.

    The name of the manager is pysedna-manager. Install the CRDs first: pysedna crds | kubectl apply -f -
    """
    import_runtime()
    setups = load_controllers(controllers)
    edge_layer = EdgeOptions(**{field.name: values.pop(field.name) for field in fields(EdgeOptions)})
    options = ManagerOptions(name="pysedna-manager", **values)
    set_up_logging(options.log_level, as_json=options.log_format == "json")

    from pysedna.sedna.edge.claims import Claims
    from pysedna.sedna.jobs import JobOptions
    from pysedna.sedna.status.manager_view import add_status_page

    given = {
        "local_controller_server": local_controller_server or None,
        "local_controller_root": local_controller_root,
        "knowledge_base_server": knowledge_base_server,
        "downloader_image": downloader_image or None,
    }
    # Edge nodes authenticate with tokens of the service account that --edge-account names. A worker pod that ran with
    # this account would get such a token, and could impersonate its node. So forbid the account for worker pods.
    if edge_layer.edge_account:
        reserved_accounts += (edge_layer.edge_account,)
    job_options = JobOptions(
        workers=workers,
        host_paths=host_paths,
        reserved_accounts=JobOptions().reserved_accounts + reserved_accounts,
        **{name: value for name, value in given.items() if value is not None},
    )

    def add_to(manager: Manager) -> None:
        sink = edge_layer.add_to(manager, options.lease(manager.client).namespace, host_paths)
        for setup in setups:
            setup(manager, options=job_options, sink=sink)
        if options.http:
            links = sink.status if isinstance(sink, Claims) else None
            add_status_page(manager, namespaces=options.namespaces, links=links)
        _warn_without_crds(manager)

    options.run(add_to)


def _warn_without_crds(manager: Manager) -> None:
    """Log how to install the CRDs if a controller's CRD is missing. The manager waits until the CRDs exist."""
    from informers import InformersError, KindNotFoundError

    for controller in manager.controllers():
        try:
            manager.client.resource(controller.kind).info(timeout=_HINT_SECONDS)
        except KindNotFoundError:
            _log.warning("the kind %s is not installed; run: pysedna crds | kubectl apply -f -", controller.kind[1])
            return
        except InformersError:
            return  # only the hint is lost: the manager retries the lookup when it starts, and reports any failure
