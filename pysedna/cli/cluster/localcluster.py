"""`pysedna localcluster`: runs the embedded test cluster until it is interrupted, or until a given program exits."""

import os
import shlex
import signal
import sys
from pathlib import Path

import click

from pysedna.cli.common import (
    STOP_SIGNALS,
    ControlPlaneName,
    Failure,
    control_plane_errors,
    control_plane_option,
    log_level_option,
    one_line_errors,
    require_linux,
    set_up_logging,
    stop_signal,
)

_ALL = "*"  # the value of --processes when the option is given without node names


@click.command("localcluster", short_help="Run a small Kubernetes cluster in this process.")
@control_plane_option
@click.option("--host", default="127.0.0.1", metavar="ADDRESS", help="Address to listen on.")
@click.option("--port", type=click.IntRange(0, 65535), default=0, help="Port to listen on; 0 picks a free one.")
@click.option(
    "--state", type=click.Path(dir_okay=False), help="SQLite file to keep the objects in. Default: in memory."
)
@click.option("--nodes", default="node-1", metavar="NAME,...", help="Names of the nodes; '' for none.")
@click.option(
    "--processes",
    is_flag=False,
    flag_value=_ALL,
    metavar="[NAME,...]",
    help="Run pods as processes of this machine, on all nodes or on these. Otherwise pods are simulated.",
)
@click.option(
    "--image",
    "images",
    multiple=True,
    metavar="IMAGE=COMMAND",
    help="With --processes: what to run in containers of this image that have no command. Repeatable.",
)
@click.option(
    "--directory",
    type=click.Path(file_okay=False),
    help="With --processes: keep the files of the nodes in this directory. Default: a temporary one.",
)
@click.option("--allow-root", is_flag=True, help="With --processes: run pods even as root.")
@click.option(
    "--kubeconfig-out", type=click.Path(dir_okay=False), help="Write a kubeconfig for the cluster to this file."
)
@log_level_option
@click.argument("program", nargs=-1, type=click.UNPROCESSED)
def command(
    control_plane: ControlPlaneName,
    host: str,
    port: int,
    state: str | None,
    nodes: str,
    processes: str | None,
    images: tuple[str, ...],
    directory: str | None,
    allow_root: bool,
    kubeconfig_out: str | None,
    log_level: str,
    program: tuple[str, ...],
) -> None:
    """Run a small Kubernetes cluster in this process until Ctrl-C, or until PROGRAM exits.

    PROGRAM runs with the environment variable KUBECONFIG pointing to the cluster. For example:
    pysedna localcluster -- go test ./...

    The cluster has an API server, garbage collection, Deployments, Jobs and nodes. Use it only for tests and
    experiments, because the embedded control plane has no authentication. --host, --port and --state apply only to the
    embedded control plane.
    """
    if processes is not None:
        require_linux("--processes")
    set_up_logging(log_level)
    from pysedna.testing.cluster import LocalCluster, LocalClusterError, ProcessOptions, StartError

    options = ProcessOptions(images=_commands(images), directory=directory, allow_root=allow_root)
    if processes is None and options != ProcessOptions():
        raise click.UsageError("--image, --directory and --allow-root need --processes")
    status = 0
    if program:
        # `_run` waits for SIGCHLD to learn that the program has exited. macOS may discard a SIGCHLD that has no
        # handler, even while the signal is blocked, so install a handler that does nothing.
        signal.signal(signal.SIGCHLD, lambda *_: None)
        # Block SIGCHLD before other threads start. Otherwise the signal could be delivered to any of those threads.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
    try:
        try:
            made = LocalCluster(
                control_plane=control_plane,
                host=host,
                port=port,
                state=state,
                nodes=_names(nodes),
                processes=processes == _ALL or _names(processes or ""),
                process_options=options,
            )
        except ValueError as error:
            raise click.UsageError(str(error)) from error
        with stop_signal() as wait, one_line_errors(), control_plane_errors(), made as cluster:
            kubeconfig = Path(cluster.kubeconfig)
            if kubeconfig_out is not None:
                kubeconfig = Path(kubeconfig_out)
                _copy(cluster.kubeconfig, kubeconfig)
            if program:
                status = _run(program, kubeconfig)
            else:
                click.echo(f"listening on {cluster.address}; try: kubectl --kubeconfig {kubeconfig} get nodes")
                wait()
    except StartError as error:
        raise Failure(f"{error}; choose another address with --host and --port") from error
    except LocalClusterError as error:
        raise Failure(str(error)) from error
    sys.exit(status)


def _run(program: tuple[str, ...], kubeconfig: Path) -> int:
    """Run a program against the cluster and return its exit status.

    If this process receives SIGTERM or SIGHUP, it sends SIGTERM to the program.
    """
    # USE_EXISTING_CLUSTER tells controller-runtime's envtest not to start its own control plane.
    environment = {**os.environ, "KUBECONFIG": str(kubeconfig.absolute()), "USE_EXISTING_CLUSTER": "true"}
    try:
        process = os.posix_spawnp(program[0], program, environment, setsigmask=[])
    except OSError as error:
        raise Failure(f"cannot run {program[0]}: {error.strerror}") from error
    ended = 0
    while not ended:
        if signal.sigwait([*STOP_SIGNALS, signal.SIGCHLD]) in (signal.SIGTERM, signal.SIGHUP):
            os.kill(process, signal.SIGTERM)
        # The signal does not prove that the program has exited: the processes of pods are our children too, and cause
        # a SIGCHLD when they exit. So check on the program without blocking.
        ended, code = os.waitpid(process, os.WNOHANG)
    status = os.waitstatus_to_exitcode(code)
    return status if status >= 0 else 128 - status


def _names(text: str) -> list[str]:
    return [name.strip() for name in text.split(",") if name.strip()]


def _commands(images: tuple[str, ...]) -> dict[str, list[str]]:
    found = {}
    for text in images:
        image, _, command = text.partition("=")
        try:
            found[image] = shlex.split(command)
        except ValueError as error:
            raise click.UsageError(f"--image {text}: {error}") from error
        if not image or not found[image]:
            raise click.UsageError(f"--image {text}: expected IMAGE=COMMAND, such as 'trainer=python -m trainer'")
    return found


def _copy(kubeconfig: str, target: Path) -> None:
    from informers.support import write_private

    try:
        write_private(target, Path(kubeconfig).read_text())
    except OSError as error:
        raise Failure(f"cannot write --kubeconfig-out {target}: {error.strerror}") from error
