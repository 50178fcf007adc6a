"""`pysedna run`: runs the controllers that a Python file defines."""

import logging
import os
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import click

from pysedna.cli.common import (
    ControlPlaneName,
    address,
    connect,
    connection_options,
    control_plane_errors,
    control_plane_option,
    exit_at_once,
    log_level_option,
    namespace_option,
    one_line_errors,
    set_up_logging,
)

_ESTABLISH_SECONDS = 60.0


@click.command("run")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@connection_options
@namespace_option("objects")
@click.option("--local", is_flag=True, help="Start a local cluster for the controllers. Implies --install-crds.")
@control_plane_option
@click.option("--install-crds", is_flag=True, help="Install the CRDs that the file defines.")
@click.option("--reload", is_flag=True, help="Restart when a Python file in the directory of FILE changes.")
@click.option(
    "--http",
    default="127.0.0.1:0",
    metavar="HOST:PORT",
    callback=address,
    help="Address to serve /healthz, /readyz and /metrics on; port 0 picks a free one, '' disables them.",
)
@log_level_option
def command(
    file: Path,
    kubeconfig: str | None,
    context: str | None,
    namespaces: tuple[str, ...],
    local: bool,
    control_plane: ControlPlaneName,
    install_crds: bool,
    reload: bool,
    http: str,
    log_level: str,
) -> None:
    """Run the controllers that FILE defines until SIGTERM or Ctrl-C.

    FILE must have a function `setup(manager)`, which adds its controllers to the manager. The CRDs that it defines are
    those in its variables, such as `CRD = crd(BackupPlan)`.
    """
    if local and (kubeconfig or context):
        raise click.UsageError("--local starts its own cluster and cannot be used with --kubeconfig or --context")
    if control_plane == "real" and not local:
        raise click.UsageError("--control-plane needs --local")
    set_up_logging(log_level, format="%(asctime)s %(levelname)-7s %(message)s", datefmt="%H:%M:%S")
    if reload:
        _start_fork_server()  # it works while the embedded cluster starts
    with ExitStack() as stack:
        if local:
            kubeconfig, install_crds = stack.enter_context(_local_cluster(control_plane)), True
        if not reload:
            _run(file, kubeconfig, context, namespaces, install_crds, http)
            return
        options = [f"--http={http}", f"--log-level={log_level}", *(f"--namespace={name}" for name in namespaces)]
        options += [f"--kubeconfig={kubeconfig}"] if kubeconfig else []
        options += [f"--context={context}"] if context else []
        options += ["--install-crds"] if install_crds else []
        _restart_on_change([*options, str(file)], file.absolute().parent)


@contextmanager
def _local_cluster(control_plane: ControlPlaneName) -> Iterator[str]:
    """Run a local cluster and yield the path of its kubeconfig."""
    from pysedna.localcluster import LocalCluster

    with control_plane_errors(), LocalCluster(control_plane=control_plane) as cluster:
        click.echo(f"to use the {control_plane} cluster in another terminal: export KUBECONFIG={cluster.kubeconfig}")
        yield cluster.kubeconfig


def _run(
    file: Path,
    kubeconfig: str | None,
    context: str | None,
    namespaces: Sequence[str],
    install_crds: bool,
    http: str,
) -> None:
    from pysedna.cli.controller_file import ControllerFile
    from pysedna.controller import LeadershipLost, Manager, ShutdownTimeout, create_or_update

    controllers = ControllerFile(file)
    with one_line_errors(), connect(kubeconfig, context) as client:
        if install_crds:
            definitions = client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
            for definition in controllers.crds():
                installed, _ = create_or_update(definitions, definition, partial(dict.update, spec=definition["spec"]))
                definitions.wait_until(installed.key, _is_established, _ESTABLISH_SECONDS)
        manager = Manager(client, name=file.stem, namespaces=namespaces or None, http=http or None)
        controllers.add_to(manager)
        try:
            manager.run()
        except (LeadershipLost, ShutdownTimeout) as error:
            exit_at_once(error)


def _is_established(definition: Mapping[str, Any] | None) -> bool:
    conditions = (definition or {}).get("status", {}).get("conditions") or ()
    return any(condition["type"] == "Established" and condition["status"] == "True" for condition in conditions)


def _start_fork_server() -> None:
    """Start the process that `_restart_on_change` forks. It imports pysedna once, so that restarts are fast."""
    from multiprocessing import forkserver

    forkserver.set_forkserver_preload(["pysedna.cli.run", "pysedna.controller"])
    forkserver.ensure_running()


def _restart_on_change(arguments: Sequence[str], directory: Path) -> None:
    """Run this command until SIGTERM or Ctrl-C, and restart it when a Python file in the directory changes."""
    from multiprocessing import get_context

    from informers.extras import needs_extra

    with needs_extra("localcluster", "--reload"):
        from watchfiles import PythonFilter, watch
    from pysedna.controller.manager.signals import on_signals

    logging.getLogger("watchfiles").setLevel(logging.WARNING)  # it counts the changes that are reported below
    stop = threading.Event()
    with on_signals(lambda name: stop.set()):
        changes = watch(directory, watch_filter=PythonFilter(), stop_event=stop, raise_interrupt=False)
        while not stop.is_set():
            process = get_context("forkserver").Process(target=_run_forked, args=(arguments,))
            process.start()
            changed = next(changes, ())
            process.terminate()
            process.join()
            for path in sorted({path for _, path in changed}):
                click.echo(f"{Path(path).relative_to(directory)} has changed, restarting", err=True)


def _run_forked(arguments: Sequence[str]) -> None:
    if sys.stdin is not None:
        sys.stdin = os.fdopen(0, closefd=False)  # multiprocessing has replaced it, but breakpoint() needs it
    command.main(arguments)
