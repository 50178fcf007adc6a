"""The `pysedna` command line. Each subcommand has its own module, and `main` reports errors as one-line messages.

A command imports only its own module. `--help` imports them all, so they import only click at module level, and
everything else when the command runs.
"""

import io
import os
import sys
from collections import UserDict
from contextlib import suppress
from importlib import import_module
from typing import Any

import click

from pysedna.cli import origins
from pysedna.cli.common import Failure
from pysedna.sigterm import obey_sigterm

SIGNALLED = 130
# The headings of --help. Each section has the modules of its commands, in the order in which a user needs them.
SECTIONS = {
    "Write and run an operator": {
        "new": "operator.new",
        "models": "operator.models",
        "run": "operator.run",
        "manifests": "operator.manifests",
        "crds": "crds",
        "diff": "operator.diff",
    },
    "Test an operator": {
        "localcluster": "cluster.localcluster",
        "install-kube": "cluster.install_kube",
        "simulate": "cluster.simulate",
    },
    "Run Sedna jobs": {
        "demo": "sedna.demo",
        "validate": "sedna.validate",
        "manager": "sedna.manager",
        "status": "sedna.status",
        "tunnel": "sedna.tunnel",
    },
    "Set OOM priorities on nodes": {"qrm": "qrm.agent", "webhook": "qrm.webhook"},
}


class _ImportedOnUse(UserDict[str, Any]):
    """Maps the name of a command to the click command. A lookup imports the module that defines the command."""

    def __getitem__(self, name: str) -> Any:
        return import_module(f"pysedna.cli.{self.data[name]}").command


class _Commands(click.Group):
    """A click group that lists its commands under the headings of `SECTIONS`.

    An option can get its value from somewhere other than the command line, such as a configuration file. If an error
    message mentions such an option, this group adds where the value came from.
    """

    def invoke(self, ctx: click.Context) -> object:
        try:
            return super().invoke(ctx)
        except (click.UsageError, Failure) as error:
            error.message += origins.note(error.format_message(), error.ctx or ctx)  # type: ignore[misc]
            raise

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, self.commands))  # align the descriptions of all sections in the same column
        for heading, names in SECTIONS.items():
            with formatter.section(heading):
                formatter.write_dl([(f"{name:{width}}", self.commands[name].get_short_help_str()) for name in names])


@click.group(
    cls=_Commands,
    commands=_ImportedOnUse({name: module for section in SECTIONS.values() for name, module in section.items()}),
    context_settings={"help_option_names": ["-h", "--help"], "show_default": True},
)
@click.version_option(package_name="pysedna")
def cli() -> None:
    """Write, test and run Kubernetes operators. Start with `pysedna new NAME`."""
    if sys.platform == "win32":
        raise Failure(f"the command line needs Linux or macOS, but this system is {sys.platform}")


def main() -> None:
    """Run the command line and exit with its code: 2 for a usage error, 130 after Ctrl-C."""
    obey_sigterm()  # for a program that calls this function itself
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # as on stderr, escape what the locale cannot encode
    _raise_limit_of_open_files()
    try:
        code = cli.main(prog_name="pysedna", standalone_mode=False)
    except click.ClickException as error:
        error.show()
        code = error.exit_code
    except KeyboardInterrupt, click.Abort:
        code = SIGNALLED
    except ModuleNotFoundError as error:
        from informers.support import MissingExtraError

        if not isinstance(error, MissingExtraError):
            raise
        Failure(str(error)).show()
        code = 1
    except BrokenPipeError:
        _discard_stdout()  # the process that read our output has exited, as in `pysedna crds | head`
        code = 1
    except OSError as error:
        click.echo(f"error: {error}", err=True)
        _discard_stdout()  # the error may have come from writing to stdout, for example on a full disk
        code = 1
    sys.exit(code)


def _raise_limit_of_open_files() -> None:
    """Raise the soft limit to the hard limit, as Go programs do. containerd sets a soft limit of only 1,024."""
    if sys.platform != "win32":
        import resource

        # macOS has no hard limit, but may reject more than this. On Linux, the hard limit can be a billion, and some
        # programs that would inherit it close every possible file when they start.
        most = 10_240 if sys.platform == "darwin" else 1 << 20
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        if 0 <= soft < (wanted := min(hard, most)):
            with suppress(OSError, ValueError):  # a sandbox may forbid the call
                resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def _discard_stdout() -> None:
    # Python flushes stdout when it exits. If stdout is broken, that flush would print another error. Prevent that by
    # redirecting stdout to /dev/null.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
