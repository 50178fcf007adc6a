"""The argument CONTROLLER of `pysedna run`, `manifests` and `crds`: a Python file or the name of a module.

`ModuleLocation` describes where the code is without running it, so `--reload` can use it even while the code is
broken. `ControllerModule` imports the code.
"""

import importlib.util
import inspect
import os
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

import click

from pysedna.cli.common import Failure
from pysedna.hiding import check_not_hidden

if TYPE_CHECKING:
    from pysedna.controller import Manager


@dataclass(frozen=True, slots=True)
class ModuleLocation:
    """The file or module in which the controllers are defined."""

    argument: str
    """The path of a file, or the name of a module."""
    directory: Path = Path()
    """The directory in which to look for a module first. Its subdirectory `src` is searched too."""

    def __str__(self) -> str:
        return self.argument

    @property
    def file(self) -> Path | None:
        """The path of the file, or None if the argument is a module name."""
        return Path(self.argument) if self.argument.endswith(".py") else None

    @property
    def default_name(self) -> str:
        """The default name of the manager, such as "shared-secrets" for shared_secrets.py or shared_secrets.main.

        The manager's name is also the name of its Lease, and different projects must not share a Lease. Many projects
        have a controller.py or main.py, so for these files the name of the directory is used instead.
        """
        if self.file is None:
            name = re.sub(r"^src\.|\.(controller|main|__main__)$", "", self.argument)
            name = self.directory.resolve().name if name in ("controller", "main") else name
        else:
            name = self.file.resolve().parent.name if self.file.stem in ("controller", "main") else self.file.stem
        return "-".join(re.findall(r"[a-z0-9]+", name.lower())) or "controller"

    def locate(self) -> list[Path]:
        """Make the controller module importable, and return where its code is on disk.

        The result contains the directories of the top-level package, or a single file if the code is not in a package.

        :raises Failure: the top-level package is missing, or it has the same name as an installed module
        """
        if self.file is not None:
            _add_to_path(self.file.absolute().parent)  # as for `python FILE`
            return [self.file.absolute()]
        top, here = self.argument.partition(".")[0], self.directory.absolute()
        # Add a directory to sys.path only if it contains the module. Otherwise unrelated files in the directory could
        # shadow installed modules.
        local = [path for root in (here, here / "src") for path in (root / f"{top}.py", root / top) if path.exists()]
        for path in reversed(local):
            _add_to_path(path.parent)
        spec = importlib.util.find_spec(top)
        if spec is None:
            raise Failure(f"no module named {top!r} in the current directory, in src, or among the installed packages")
        found = [Path(path) for path in spec.submodule_search_locations or [spec.origin or top]]
        if local and (top in sys.stdlib_module_names or top in sys.modules):
            code = [path for path in local if path.suffix == ".py" or any(path.glob("*.py"))]
            if code and not {path.resolve() for path in code} & {path.resolve() for path in found}:
                raise Failure(f"rename {code[0]}, because {top!r} is also the name of an installed module")
        return found


def file_or_module(context: click.Context, argument: click.Parameter, value: str | None) -> ModuleLocation | None:
    """Validate an argument that is an existing Python file or the name of a module."""
    if value is None:
        return None
    source = ModuleLocation(value)
    if source.file is not None:
        click.Path(exists=True, dir_okay=False).convert(value, argument, context)
    elif not all(part.isidentifier() for part in value.split(".")):
        expected = "a file such as controller.py or a module such as my_operator.main"
        raise click.BadParameter(f"expected {expected}, got {value!r}")
    return source


class ControllerModule:
    """The Python module that a `ModuleLocation` refers to. The constructor imports the module.

    If the module's code raises an exception, the process prints a traceback and exits. The traceback leaves out the
    calls inside pysedna.
    """

    def __init__(self, source: ModuleLocation) -> None:
        self._source = source
        source.locate()
        module = _import_module(source.argument) if source.file is None else _import_file(source.file)
        with _own_traceback():
            for name in ("setup", "CRD", "CRDS"):  # resolves a ``lazy import`` of these names, and of no others
                getattr(module, name, None)
        self.variables = vars(module)

    def add_to(self, manager: Manager) -> None:
        """Call the function `setup(manager)` of the module."""
        setup = self.variables.get("setup")
        if not callable(setup):
            problem = f"{self._source}: expected a function setup(manager) that adds the controllers to the manager"
            if "__path__" in self.variables:
                problem += f"; if a module of this package has it, name that module: {self._source}.MODULE"
            raise Failure(problem)
        if inspect.iscoroutinefunction(setup):
            raise Failure(f"{self._source}: setup must be a plain function, even if reconcile is async")
        with _own_traceback():
            setup(manager)


def _add_to_path(directory: Path) -> None:
    if sys.path[:1] != [str(directory)]:
        sys.path.insert(0, str(directory))
    try:
        check_not_hidden("workqueue", "informers", "leaderelection")
    except ImportError as error:
        raise Failure(str(error)) from None


def _import_module(name: str) -> ModuleType:
    with _own_traceback():
        try:
            return importlib.import_module(name)
        except ModuleNotFoundError as error:
            if not f"{name}.".startswith(f"{error.name}."):  # the module exists, but one of its imports fails
                raise
            missing = str(error.name)
    parent = sys.modules[missing.rpartition(".")[0]]
    if not hasattr(parent, "__path__"):
        raise Failure(f"no module named {missing!r}, because {parent.__name__} is not a package")
    raise Failure(f"no module named {missing!r} in {', '.join(dict.fromkeys(parent.__path__))}")


def _import_file(file: Path) -> ModuleType:
    name, path = file.stem, Path(os.path.abspath(file))
    if packages := [*takewhile(lambda parent: (parent / "__init__.py").exists(), path.parents)]:
        dotted = ".".join(path.relative_to(packages[-1].parent).with_suffix("").parts)
        click.echo(f"{file} is in a package; to import it as part of the package, pass {dotted} instead", err=True)
    if name in sys.modules or name in sys.stdlib_module_names:
        raise Failure(f"{file}: rename the file, because {name!r} is also the name of an installed module")
    spec = importlib.util.spec_from_file_location(name, file.absolute())
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    with _own_traceback():
        spec.loader.exec_module(module)
    return module


@contextmanager
def _own_traceback() -> Iterator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001 - any error in the user's code is printed with its traceback
        from informers.support import add_install_hint

        add_install_hint(error)
        traceback = error.__traceback__
        while traceback is not None:
            module = traceback.tb_frame.f_globals.get("__name__", "")
            if module != __name__ and module.partition(".")[0] != "importlib":
                break
            traceback = traceback.tb_next
        sys.excepthook(type(error), error.with_traceback(traceback), traceback)
        sys.stderr.flush()
        sys.exit(1)
