"""Loads the controllers of `pysedna manager` from the entry point group `pysedna.controllers`.

Sedna's own controllers and the controllers of plug-ins are found in the same way. Each entry point is a function
`setup(manager, *, options, sink)` that adds a controller to a manager. The commands `crds`, `validate` and `status`
also call these `setup` functions, but with a manager that never runs. These commands therefore know the same kinds as
`pysedna manager`.
"""

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from pysedna.cli.common import Failure

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

    from informers import Json
    from pysedna.controller import Manager
    from pysedna.sedna.jobs import JobKind

GROUP = "pysedna.controllers"
type Setup = Callable[..., object]


def load_controllers(names: str) -> list[Setup]:
    """Load the setup functions of the controllers in `names`, which is a comma-separated list or "all".

    Raises UsageError for an unknown name, and Failure if a controller cannot be loaded.
    """
    installed = _entry_points()
    selected = list(installed) if names == "all" else [name.strip() for name in names.split(",") if name.strip()]
    unknown = [name for name in selected if name not in installed]
    if unknown or not selected:
        choice = ", ".join(installed) or "none"
        raise click.UsageError(f"--controllers: {', '.join(unknown) or repr(names)} is unknown; installed: {choice}")
    return [_load(installed[name]) for name in dict.fromkeys(selected)]


@dataclass(frozen=True, slots=True)
class Installed:
    """What the installed controllers declare.

    :param job_kinds: the job kinds that the setup functions pass to `add_job_controller`
    :param plugin_crds: the CRDs that the plug-ins define in module-level variables of their entry point modules
    :param failures: the error messages of controllers that cannot be loaded, keyed by distribution name
    """

    job_kinds: Sequence[JobKind[Any]]
    plugin_crds: Sequence[Json]
    failures: Mapping[str, str]

    def crds(self) -> list[Json]:
        """Return the CRDs of Sedna and of the plug-ins, and print a warning for each job kind that has no CRD.

        Raises Failure if a controller cannot be loaded, because the result would be incomplete.
        """
        from pysedna.controller.manager.own_crds import defines
        from pysedna.sedna.api import crds

        if self.failures:
            raise Failure("; ".join(self.failures.values()))
        by_name = {crd["metadata"]["name"]: crd for crd in (*crds(), *self.plugin_crds)}
        for kind in self.job_kinds:
            name = next((name for name, crd in by_name.items() if defines(crd, kind.resource)), None)
            if name is None:
                line = f'CRD = crd({kind.name}, "{kind.api_version}")'
                click.echo(f"the plug-in for {kind.name} defines no CRD; add a line like {line} beside setup", err=True)
            else:
                by_name[name] = _in_category(by_name[name])
        return list(by_name.values())


def inspect_controllers() -> Installed:
    """Call the setup functions of all installed controllers without a cluster, and return what they declare."""
    from pysedna.cli.operator.manifests.declarations import offline_manager
    from pysedna.controller.manager.own_crds import own_crds
    from pysedna.sedna.jobs.reconcile.controller import job_kinds

    manager = offline_manager("pysedna-manager")
    crds, failures = [], {}
    for entry in _entry_points().values():
        try:
            _set_up(entry, manager)
        except Failure as failure:
            failures[entry.dist.name if entry.dist else entry.name] = failure.message
        else:
            crds += own_crds(vars(sys.modules[entry.module]), manager)
    return Installed(job_kinds(manager), crds, failures)


def _in_category(crd: Json) -> Json:
    """Return the CRD with the category `sedna` added.

    With this category, `pysedna status` can find a job kind even if the kind's plug-in is not installed locally.
    """
    from pysedna.sedna.api.common import CATEGORY

    names = crd["spec"]["names"]
    categories = list(dict.fromkeys([*names.get("categories", ()), CATEGORY]))
    return {**crd, "spec": {**crd["spec"], "names": {**names, "categories": categories}}}


def _entry_points() -> dict[str, EntryPoint]:
    from importlib.metadata import entry_points

    return {entry.name: entry for entry in sorted(entry_points(group=GROUP), key=lambda entry: entry.name)}


def _set_up(entry: EntryPoint, manager: Manager) -> None:
    from pysedna.sedna.edge.claims import NullSink
    from pysedna.sedna.jobs import JobOptions

    setup = _load(entry)
    with _code_of_plugin(entry, "set up"):
        setup(manager, options=JobOptions(), sink=NullSink())


def _load(entry: EntryPoint) -> Setup:
    with _code_of_plugin(entry, "loaded"):
        setup: Any = entry.load()
    if not callable(setup):
        raise Failure(f"controller {entry.name}: {entry.value} is not a function")
    return setup  # type: ignore[no-any-return]


@contextmanager
def _code_of_plugin(entry: EntryPoint, action: str) -> Iterator[None]:
    """Keep a plug-in's prints out of the command's output. Raise Failure if the plug-in raises an error or exits."""
    try:
        with redirect_stdout(sys.stderr):
            yield
    except (Exception, SystemExit) as error:
        reason = f"it exits with {error.code!r}" if isinstance(error, SystemExit) else error
        raise Failure(f"controller {entry.name} ({entry.value}) cannot be {action}: {reason}") from error
