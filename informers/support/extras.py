"""Turns the failed import of an optional dependency into a one-line error that says what to install."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_OWN_PACKAGES = ("workqueue", "informers", "leaderelection", "qrm", "pysedna")
# Maps optional packages that users import in their own code to the pip extras that install these packages.
_FOR_USERS = {"lightkube": "models", "kubernetes": "kubernetes"}


class MissingExtraError(ModuleNotFoundError):
    """A feature needs a pip extra that is not installed. The message includes the command that installs the extra."""


@contextmanager
def needs_extra(extra: str, feature: str) -> Iterator[None]:
    """Turn a failed import inside the `with` block into a `MissingExtraError` that names the extra to install.

    If `needs_extra` blocks are nested, the error names the extra of the outermost block, because installing that extra
    also installs the extras of the inner blocks.

    :param extra: the name of the extra in `setup.cfg`, such as "webhook"
    :param feature: how the error message names the feature, such as "a webhook"
    :raises MissingExtraError: the block imports a package that is not installed
    """
    try:
        yield
    except ModuleNotFoundError as error:
        package = (error.name or "").partition(".")[0]
        if not package or package in _OWN_PACKAGES:
            raise
        raise MissingExtraError(f"{feature} needs {package}: {_advice(extra)}", name=error.name) from None


def add_install_hint(error: Exception) -> None:
    """Add an installation hint to `error` if it reports a missing package that one of our pip extras provides."""
    if type(error) is ModuleNotFoundError and (extra := _FOR_USERS.get((error.name or "").partition(".")[0])):
        error.add_note(f"It comes with the extra {extra}: {_advice(extra)}")


def _advice(extra: str) -> str:
    """Return a command that adds an extra to this pysedna, and that cannot install another package of that name."""
    from importlib import metadata  # slow to import

    try:
        installed = metadata.distribution("pysedna")
    except metadata.PackageNotFoundError:  # the packages are imported from a checkout
        return f"run pip install '{Path(__file__).parents[2]}[{extra}]'"
    # The installer keeps the installed version, wherever that came from. In another environment, the command fails.
    pip = "uv pip" if (installed.read_text("INSTALLER") or "").strip() == "uv" else "pip"
    return f"run {pip} install 'pysedna[{extra}]=={installed.version}'"
