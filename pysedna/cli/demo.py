"""`pysedna demo`: runs the Sedna controllers through a scenario and checks each step."""

import click

from pysedna.cli.common import (
    ControlPlaneName,
    control_plane_errors,
    control_plane_option,
    interrupt_on_sigterm,
    one_line_errors,
    require_linux,
    seconds,
)


@click.command("demo", short_help="Train a model on an embedded cluster.")
@control_plane_option
@click.option(
    "--kubeconfig",
    type=click.Path(exists=True, dir_okay=False),
    help="Run in a new namespace of this cluster instead of a local one.",
)
@click.option("--context", metavar="NAME", help="Context in the kubeconfig. Default: the current context.")
@click.option("--simulate-nodes", is_flag=True, help="With --kubeconfig: simulate the nodes that run the pods.")
@click.option(
    "--step-timeout",
    type=float,
    default=120.0,
    metavar="SECONDS",
    callback=seconds,
    help="Maximum time to wait for each expected change.",
)
def command(
    control_plane: ControlPlaneName,
    kubeconfig: str | None,
    context: str | None,
    simulate_nodes: bool,
    step_timeout: float,
) -> None:
    """Run a demo of the Sedna controllers.

    It checks the result of each step. You do not need a Kubernetes cluster. The exit code is 0 if all steps passed, 1
    otherwise.
    """
    require_linux("the demo")
    if kubeconfig is None and (simulate_nodes or context):
        raise click.UsageError("--context and --simulate-nodes can only be used with --kubeconfig")
    if kubeconfig is not None and control_plane == "real":
        raise click.UsageError("--control-plane starts a local cluster and cannot be used with --kubeconfig")
    from informers.extras import needs_extra

    with needs_extra("demo", "the demo"):
        from rich.console import Console

        from pysedna.sedna.demo import DemoOptions, run_demo
    interrupt_on_sigterm()
    with one_line_errors(), control_plane_errors():
        options = DemoOptions(kubeconfig, context, simulate_nodes, step_timeout, control_plane)
        code = run_demo(options, Console())
    raise click.exceptions.Exit(code)
