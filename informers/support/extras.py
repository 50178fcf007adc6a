"""Turns the failed import of an optional dependency into one line that says what to install."""

from collections.abc import Iterator
from contextlib import contextmanager

_OWN_PACKAGES = ("workqueue", "informers", "leaderelection", "qrm", "pysedna")
_FOR_USERS = {"lightkube": "models", "kubernetes": "kubernetes"}  # packages that the code of users imports


class MissingExtraError(ModuleNotFoundError):
    """A feature needs an extra that is not installed. The message has the command that installs it."""


@contextmanager
def needs_extra(extra: str, feature: str) -> Iterator[None]:
    """Guard the imports of a feature. Of nested guards the outermost is reported: its extra includes the others.

    :param extra: the name of the extra in `setup.cfg`, such as "webhook"
    :param feature: the subject of the message, such as "a webhook"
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
    """Add a note to `error` if it is the failed import of a package that one of our extras installs for users."""
    if type(error) is ModuleNotFoundError and (extra := _FOR_USERS.get((error.name or "").partition(".")[0])):
        error.add_note(f"It comes with the extra {extra}: {_advice(extra)}")


def _advice(extra: str) -> str:
    return f"run pip install '.[{extra}]' in your checkout of pysedna"
