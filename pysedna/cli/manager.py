"""`pysedna manager`: runs the Sedna Global Manager.

Controllers are found as entry points of the group `pysedna.controllers`, so other distributions can add their own. Each
is a function `setup(manager, *, options, sink)` that adds the controller to the manager.
"""

import logging
import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli.common import (
    LOG_FORMATS,
    Failure,
    address,
    connect,
    connection_options,
    exit_at_once,
    log_level_option,
    namespace,
    namespace_option,
    one_line_errors,
    seconds,
    set_up_logging,
)
from pysedna.cli.config_file import config_option
from pysedna.cli.edge_options import EdgeOptions, edge_options

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

    from informers import Client
    from pysedna.sedna.edge import HostPaths

_log = logging.getLogger(__name__)
GROUP = "pysedna.controllers"
_SUBDOMAIN = re.compile(r"(?=.{1,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
Setup = Callable[..., object]


def _lease(context: click.Context, option: click.Parameter, value: str) -> str:
    if not _SUBDOMAIN.fullmatch(value):
        raise click.BadParameter(f"{value!r} is not a valid Lease name.")
    return value


def _url(context: click.Context, option: click.Parameter, value: str | None) -> str | None:
    if value and not re.match(r"https?://[^/]", value):
        from informers.redaction import redact_url

        raise click.BadParameter(f"{redact_url(value)!r} is not an http:// or https:// URL.")
    return value


def _host_paths(context: click.Context, option: click.Parameter, values: tuple[str, ...]) -> "HostPaths":
    from pysedna.sedna.edge import HostPaths

    try:
        return HostPaths(tuple(filter(None, values)))
    except ValueError as error:
        raise click.BadParameter(str(error)) from error


def _accounts(context: click.Context, option: click.Parameter, values: tuple[str, ...]) -> tuple[str, ...]:
    for value in values:
        if not all(_SUBDOMAIN.fullmatch(part) for part in value.split(":", 1)):
            raise click.BadParameter(f"expected NAME or NAMESPACE:NAME of a service account, got {value!r}")
    return values


@click.command("manager")
@config_option
@connection_options
@namespace_option("jobs")
@click.option("--controllers", default="all", metavar="all|NAME,...", help="Controllers to run.")
@click.option(
    "--workers",
    type=click.IntRange(1, 100),
    default=2,
    metavar="NUMBER",
    help="Jobs of the same kind that are reconciled at the same time.",
)
@click.option(
    "--qps",
    type=click.FloatRange(0, min_open=True),
    metavar="NUMBER",
    show_default="no limit",
    help="Requests per second to the API server. API Priority and Fairness usually makes this limit unnecessary.",
)
@click.option(
    "--burst",
    type=click.IntRange(1),
    metavar="NUMBER",
    show_default="twice --qps",
    help="With --qps: requests that may be sent at once.",
)
@click.option(
    "--leader-elect/--no-leader-elect",
    default=True,
    help="Run the controllers only while this replica is the leader.",
)
@click.option(
    "--lease-name",
    default="pysedna-manager",
    metavar="NAME",
    callback=_lease,
    help="Name of the Lease used for leader election.",
)
@click.option(
    "--lease-namespace",
    show_default="that of the pod or context",
    metavar="NAME",
    callback=namespace,
    help="Namespace of the Lease.",
)
@click.option(
    "--lease-duration",
    type=float,
    default=15.0,
    metavar="SECONDS",
    callback=seconds,
    help="Time that other replicas wait after the last renewal before they take over.",
)
@click.option(
    "--renew-deadline",
    type=float,
    default=10.0,
    metavar="SECONDS",
    callback=seconds,
    help="Time after which the leader stops if it cannot renew the Lease.",
)
@click.option(
    "--retry-period",
    type=float,
    default=2.0,
    metavar="SECONDS",
    callback=seconds,
    help="Time between attempts to acquire or renew the Lease.",
)
@click.option(
    "--identity",
    metavar="NAME",
    help="Unique name of this replica in the Lease. Default: host name, process ID and random digits.",
)
@click.option(
    "--http",
    default="127.0.0.1:8080",
    metavar="HOST:PORT",
    callback=address,
    help="Address to serve the status page, /healthz, /readyz and /metrics on; '' disables them.",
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
    help="URL at which workers of lifelong learning reach the knowledge base.",
)
@click.option(
    "--allowed-host-path",
    "host_paths",
    metavar="PATH",
    multiple=True,
    default=["/"],
    callback=_host_paths,
    help="Path of the nodes that jobs may use, without the system directories below it; can be repeated. '' for none.",
)
@click.option(
    "--reserved-account",
    "reserved_accounts",
    metavar="[NAMESPACE:]NAME",
    multiple=True,
    callback=_accounts,
    help="Service account that workers may not use, besides pysedna-manager and --edge-account; can be repeated.",
)
@edge_options
@log_level_option
@click.option(
    "--log-format", type=click.Choice(LOG_FORMATS), default="text", help="Log text, or one JSON object per line."
)
def command(
    kubeconfig: str | None,
    context: str | None,
    namespaces: tuple[str, ...],
    controllers: str,
    workers: int,
    qps: float | None,
    burst: int | None,
    leader_elect: bool,
    lease_name: str,
    lease_namespace: str | None,
    lease_duration: float,
    renew_deadline: float,
    retry_period: float,
    identity: str | None,
    http: str,
    local_controller_server: str | None,
    local_controller_root: str | None,
    knowledge_base_server: str | None,
    host_paths: "HostPaths",
    reserved_accounts: tuple[str, ...],
    log_level: str,
    log_format: str,
    **edge: Any,
) -> None:
    """Run the Sedna controllers until SIGTERM or Ctrl-C.

    Install the CRDs first: pysedna crds | kubectl apply -f -
    """
    setups = load_controllers(controllers)
    edge_layer = EdgeOptions(**edge)
    if burst is not None and qps is None:
        raise click.UsageError("--burst needs --qps")
    set_up_logging(log_level, as_json=log_format == "json")

    import leaderelection
    from informers import ObjectKey
    from informers.metrics import RequestMetrics
    from pysedna.controller import LeaderElection, LeadershipLost, Manager, ShutdownTimeout
    from pysedna.controller.reconcile.metrics import new_registry
    from pysedna.sedna.edge import Claims
    from pysedna.sedna.jobs import JobOptions
    from pysedna.sedna.status.manager_view import add_status_page

    config = leaderelection.Config(lease_duration, renew_deadline, retry_period)
    if leader_elect:
        try:
            config.validate()
        except leaderelection.ElectionConfigError as error:
            raise click.UsageError(_with_options(str(error))) from error
    given = {
        "local_controller_server": local_controller_server or None,
        "local_controller_root": local_controller_root,
        "knowledge_base_server": knowledge_base_server or None,
    }
    if edge_layer.edge_account:  # a worker with this account could pose as its node
        reserved_accounts += (edge_layer.edge_account,)
    options = JobOptions(
        workers=workers,
        host_paths=host_paths,
        reserved_accounts=JobOptions().reserved_accounts + reserved_accounts,
        **{name: value for name, value in given.items() if value is not None},
    )
    registry = new_registry()
    count = RequestMetrics(registry)
    with one_line_errors(), connect(kubeconfig, context, qps=qps, burst=burst, on_request=count) as client:
        lease = ObjectKey(lease_namespace or client.namespace, lease_name)
        manager = Manager(
            client,
            name="pysedna-manager",
            registry=registry,
            namespaces=namespaces or None,
            leader_election=LeaderElection(lease, config, identity) if leader_elect else None,
            http=http or None,
        )
        sink = edge_layer.add_to(manager, lease.namespace, host_paths)
        for setup in setups:
            setup(manager, options=options, sink=sink)
        if http:
            links = sink.status if isinstance(sink, Claims) else None
            add_status_page(manager, namespaces=namespaces, links=links)
        _warn_without_crds(client)
        try:
            manager.run()
        except (LeadershipLost, ShutdownTimeout) as error:
            exit_at_once(error)


def _warn_without_crds(client: "Client") -> None:
    """Log how to install the Sedna kinds if they are missing. The manager itself waits until they exist."""
    from informers import InformersError
    from informers.errors import KindNotFoundError
    from pysedna.sedna.api import API_VERSION

    try:
        client.resource(API_VERSION, "Model").info(timeout=2.0)
    except KindNotFoundError:
        _log.warning("waiting for the Sedna kinds, which are not installed; run: pysedna crds | kubectl apply -f -")
    except InformersError:
        pass  # the manager tries again, and reports this failure


def _with_options(message: str) -> str:
    """Replace the names of configuration fields in `message` with those of the options that set them."""
    fields = "lease_duration|renew_deadline|retry_period"
    return re.sub(fields, lambda field: f"--{field[0].replace('_', '-')}", message)


def load_controllers(names: str) -> list[Setup]:
    """Load the setup functions of the named controllers, or of all installed ones for `all`.

    Raises UsageError for an unknown name, and Failure if a controller cannot be loaded.
    """
    from importlib.metadata import entry_points

    installed = {entry.name: entry for entry in entry_points(group=GROUP)}
    wanted = sorted(installed) if names == "all" else [name.strip() for name in names.split(",") if name.strip()]
    unknown = [name for name in wanted if name not in installed]
    if unknown or not wanted:
        choice = ", ".join(sorted(installed)) or "none"
        raise click.UsageError(f"unknown controller: {', '.join(unknown) or repr(names)}; installed: {choice}")
    return [_load(installed[name]) for name in dict.fromkeys(wanted)]


def _load(entry: "EntryPoint") -> Setup:
    try:
        setup: Any = entry.load()
    except Exception as error:  # a foreign module may raise anything on import, and its name is what helps
        raise Failure(f"controller {entry.name} ({entry.value}) cannot be loaded: {error}") from error
    if not callable(setup):
        raise Failure(f"controller {entry.name}: {entry.value} is not a function")
    return setup  # type: ignore[no-any-return]
