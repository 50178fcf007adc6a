"""`ControllerFile`: a Python file with controllers, loaded for `pysedna run`, `manifests` and `crds`."""

import importlib.util
import inspect
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli.common import Failure

if TYPE_CHECKING:
    from pysedna.controller import Manager


class ControllerFile:
    """A Python file, imported by the constructor.

    If the file raises an exception, its traceback is printed as Python does, without the frames of pysedna, and the
    process exits.
    """

    def __init__(self, path: Path) -> None:
        self._path = path.absolute()
        name = path.stem
        if name in sys.modules or name in sys.stdlib_module_names:
            raise Failure(f"{path}: rename the file, because {name!r} is also the name of an installed module")
        spec = importlib.util.spec_from_file_location(name, self._path)
        if spec is None or spec.loader is None:
            raise Failure(f"{path}: expected a Python file, whose name ends with .py")
        self._module = importlib.util.module_from_spec(spec)
        sys.modules[name] = self._module
        sys.path.insert(0, str(self._path.parent))  # as for `python FILE`
        with self._own_traceback():
            spec.loader.exec_module(self._module)

    def add_to(self, manager: "Manager") -> None:
        """Call the function `setup(manager)` of the file."""
        setup = getattr(self._module, "setup", None)
        if not callable(setup):
            raise Failure(f"{self._path}: expected a function setup(manager) that adds the controllers to the manager")
        if inspect.iscoroutinefunction(setup):
            raise Failure(f"{self._path}: setup must be a plain function, even if reconcile is async")
        with self._own_traceback():
            setup(manager)

    def crds(self, *, warn_if_none: bool = True) -> list[dict[str, Any]]:
        """Return the CustomResourceDefinitions in the variables of the file, including those in lists."""
        found: dict[str, dict[str, Any]] = {}
        for value in vars(self._module).values():
            for candidate in value if isinstance(value, list | tuple) else (value,):
                if isinstance(candidate, dict) and candidate.get("kind") == "CustomResourceDefinition":
                    found[candidate["metadata"]["name"]] = candidate
        if warn_if_none and not found:
            click.echo(f"{self._path.name} defines no CRD; a custom kind needs a line like CRD = crd(MyKind)", err=True)
        return list(found.values())

    @contextmanager
    def _own_traceback(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001 - shown as Python shows it
            traceback = error.__traceback__
            while traceback is not None and traceback.tb_frame.f_code.co_filename != str(self._path):
                traceback = traceback.tb_next
            sys.excepthook(type(error), error.with_traceback(traceback), traceback)
            sys.exit(1)
