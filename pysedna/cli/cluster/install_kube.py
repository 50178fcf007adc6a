"""`pysedna install-kube`: installs a real control plane and kubectl into the user's cache directory."""

import contextlib
import sys

import click

from pysedna.cli.common import Failure, require_linux


@click.command("install-kube", short_help="Download a real control plane and kubectl.")
@click.option("--channel", default="conda-forge", metavar="NAME|URL", help="The conda channel, or a mirror of it.")
def command(channel: str) -> None:
    """Install a real control plane and kubectl into the cache, and print their directory.

    Downloads etcd, kube-apiserver, kube-controller-manager and kubectl (110 MB), unless they are already there.

    To use the installed kubectl, run: export PATH="$(pysedna install-kube):$PATH"
    """
    require_linux("the real control plane")

    from pysedna.testing import ControlPlaneError, install_binaries
    from pysedna.testing.control_plane.binaries import ETCD_VERSION, KUBERNETES_VERSION

    label = f"installing Kubernetes {KUBERNETES_VERSION} and etcd {ETCD_VERSION}"
    bar = None

    def show_progress(done: int, total: int) -> None:
        nonlocal bar
        if bar is None:
            bar = stack.enter_context(click.progressbar(length=total, label=label, file=sys.stderr, width=0))
        bar.update(done - bar.pos)

    try:
        with contextlib.ExitStack() as stack:
            directory = install_binaries(channel=channel, progress=show_progress)
    except ControlPlaneError as error:
        raise Failure(str(error)) from error
    click.echo(directory)
