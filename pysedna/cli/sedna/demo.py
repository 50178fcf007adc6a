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
    "--step-timeout",
    type=float,
    default=120.0,
    metavar="SECONDS",
    callback=seconds,
    help="Maximum time to wait for each expected change.",
)
def command(control_plane: ControlPlaneName, step_timeout: float) -> None:
    """Run a demo of the Sedna controllers.

    The demo checks the result of each step. You do not need a Kubernetes cluster. The exit code is 0 if all steps
    passed, 1 otherwise.
    """
    require_linux("the demo")
    from informers.support import needs_extra

    with needs_extra("demo", "the demo"):
        from rich.console import Console

        from pysedna.sedna.demo import DemoOptions, run_demo
    interrupt_on_sigterm()
    with one_line_errors(), control_plane_errors():
        options = DemoOptions(step_timeout, control_plane)
        code = run_demo(options, Console())
    raise click.exceptions.Exit(code)
