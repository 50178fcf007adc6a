"""`pysedna install-kube`: installs a real control plane and kubectl into the user's cache directory."""

import contextlib
import itertools
import sys

import click

from pysedna.cli.common import Failure, require_linux


def _megabytes(done: int | None) -> str:
    return f"{(done or 0) // 10**6} MB"


@click.command("install-kube", short_help="Download a real control plane and kubectl.")
@click.option("--version", metavar="X.Y[.Z]", help="A version of Kubernetes to download from dl.k8s.io.")
@click.option("--mirror", metavar="URL", help="A mirror of https://dl.k8s.io, used with --version. Leave out /release.")
@click.option("--channel", default="conda-forge", metavar="NAME|URL", help="The conda channel, or a mirror of it.")
def command(version: str | None, mirror: str | None, channel: str) -> None:
    """Install a real control plane and kubectl into the cache, and print their directory.

    Downloads etcd, kube-apiserver, kube-controller-manager and kubectl, unless they are already there. Without
    --version, they come from conda-forge (110 MB).

    To test on another version, set KUBEBUILDER_ASSETS to the directory that this command prints.

    To use the installed kubectl, run: export PATH="$(pysedna install-kube):$PATH"
    """
    require_linux("the real control plane")
    if mirror is not None and version is None:
        raise click.UsageError("--mirror needs --version; for a mirror of conda-forge, use --channel")

    from pysedna.testing import ControlPlaneError, install_binaries
    from pysedna.testing.control_plane.binaries import ETCD_VERSION, KUBERNETES_VERSION
    from pysedna.testing.control_plane.download import DOWNLOAD_SITE

    label = f"installing Kubernetes {version or KUBERNETES_VERSION} and etcd {ETCD_VERSION}"
    bar = None

    def show_progress(done: int, total: int) -> None:
        nonlocal bar
        if bar is None:
            steps = range(total) if total else itertools.count()
            bar = stack.enter_context(
                click.progressbar(steps, label=label, file=sys.stderr, width=0, item_show_func=_megabytes)
            )
        bar.update(done - bar.pos, done)

    try:
        with contextlib.ExitStack() as stack:
            directory = install_binaries(
                version=version, mirror=mirror or DOWNLOAD_SITE, channel=channel, progress=show_progress
            )
    except ControlPlaneError as error:
        raise Failure(str(error)) from error
    click.echo(directory)
