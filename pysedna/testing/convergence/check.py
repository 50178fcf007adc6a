"""`assert_converges`: checks its arguments, and chooses the scenarios."""

from __future__ import annotations

import inspect
import json
import math
import warnings
from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import timedelta
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from informers import Kind, KindNotFoundError, ObjectLike, kind_of, to_json
from informers.support import checked, needs_extra
from pysedna.controller import Manager
from pysedna.controller.loop.runtime import Values
from pysedna.testing.convergence import outside
from pysedna.testing.convergence.coverage import ConvergenceWarning, Coverage
from pysedna.testing.convergence.scenario import FAULTS, Fault, Scenario, Step
from workqueue.clock import validate_seconds

if TYPE_CHECKING:
    from informers import Json
    from pysedna.testing.convergence.search import Reference, Search

_CHECKS = ("edit", "exception", "rollback", "stale-config", "unreached")


@checked
def assert_converges(
    setup: Callable[[Manager], object],
    scenario: object,
    *,
    objects: Sequence[ObjectLike] = (),
    kinds: Sequence[Kind | ObjectLike] = (),
    others: Sequence[Step] = (),
    workloads: bool = True,
    invariant: Step | None = None,
    external: Callable[[], object] | None = None,
    reset: Callable[[], object] | None = None,
    services: Sequence[object] = (),
    lifespans: Values | None = None,
    ignore: Sequence[str] = (),
    skip: Collection[str] = (),
    quiet: float = 3600.0,
    budget: float = 16_000,
    combinations: int = 0,
    replay: str | None = None,
    rbac: bool = True,
) -> Coverage:
    """Check that controllers reach the same state despite edits, crashes, failed writes and stale caches.

    Creates, edits and deletes an example object without faults, and then once for each fault at each point. After each
    step the controllers must come to rest in the same state, and destroy nothing on the way. Prints and returns what
    was covered, and warns (`ConvergenceWarning`) of children that never appeared or never became ready, and of what may
    be legitimate history.
    Needs the extra ``localcluster``. While it runs, `time.time` and `datetime.now` are simulated in the whole process.

    >>> def setup(manager):
    ...     def reconcile(app, context):
    ...         context.apply_children([{"apiVersion": "v1", "kind": "ConfigMap", "data": app["spec"]}])
    ...     manager.reconciler(("example.com/v1", "App"), reconcile, owns=[("v1", "ConfigMap")])
    >>> app = {"apiVersion": "example.com/v1", "kind": "App", "metadata": {"name": "a"}, "spec": {"color": "red"}}
    >>> assert_converges(setup, app).fields  # doctest: +ELLIPSIS
    assert_converges passed ...
    ['spec.color']

    :param setup: adds the controllers to a manager; called again after each crash, as are its lifespans. Tasks and
        other runnables are not started
    :param scenario: a valid object, as a dict or a model. Or a list of steps: functions that change the cluster
        through the client they get, and `timedelta` values that move the clock ahead
    :param objects: what the cluster contains at the start, as for `FakeClient`. With an example, these are deleted
        and edited too
    :param kinds: custom kinds as for `FakeClient`, besides those that the controllers watch, and the `CRD` or `CRDS`
        of the module that defines `setup`
    :param others: functions that play other controllers. They get a client, and are called until they change nothing
    :param workloads: run Deployments, StatefulSets, DaemonSets, Jobs and Pods; False if the steps write their status
    :param invariant: called with a client after each write of a controller; fails by raising, or by returning a
        false value other than None
    :param external: returns the state of an outside system as plain data, which is checked like the cluster's
    :param reset: called before each run, to put the outside system back into its initial state
    :param services: objects, classes or modules through which the controllers reach outside systems. Calls of their
        public functions fail like writes, with ConnectionError before the call and TimeoutError after it
    :param lifespans: stand-ins: the value for each lifespan that is not to run
    :param ignore: kinds and fields that may differ or remain, such as "App.status.restarts"; ``*`` matches anything
    :param skip: faults and checks to leave out, as a report names them, such as ``"delete-child:*:Pod/*"`` or
        ``"edit:spec.version"``
    :param quiet: simulated seconds without a change that count as rest; later timers are not waited for
    :param budget: writes and reconciles after which no run is begun; a thousand take one or two seconds. It is not in
        seconds, so that every machine plays the same runs
    :param combinations: how many further runs Hypothesis plays with several faults each; it must be installed
    :param replay: the run from a report. Only that one is checked, and only that one logs
    :param rbac: check the requests of all runs against `pysedna.controller.Manager.permissions`
    :raises AssertionError: a check failed; the message tells how
    :raises ValueError: there is no step or controller, an argument is out of range or names nothing, or the outside
        system is not reset
    """
    __tracebackhide__ = True
    with needs_extra("localcluster", "assert_converges"):
        from pysedna.testing.convergence.search import Search
        from pysedna.testing.convergence.simulation import idle_manager, with_watched_kinds
    steps = scenario if isinstance(scenario, list | tuple) else None
    _validate(steps, services, skip, quiet, budget)
    shared = with_watched_kinds(
        Scenario(
            setup,
            steps or (),
            objects,
            kinds,
            others,
            workloads,
            invariant,
            external,
            reset,
            services,
            ignore,
            quiet,
            lifespans,
        )
    )
    manager, example = idle_manager(shared), None if steps else scenario
    if replay is not None:
        words = replay.split()
        name = words.pop(0) if words and example is not None else ""
        faults = [*map(Fault.parse, words)]
        search = Search(skip, math.inf, (name, faults))
        _replay(search, _references(search, shared, manager, example, only=name), faults, replay)
        return search.coverage
    search = Search(skip, budget, None)
    references = [*_references(search, shared, manager, example)]
    search.inject_faults(references, repeats=example is None)
    if combinations:
        search.combine_faults(references, combinations)
    if rbac:
        shared.accesses.assert_permitted(manager)
    for text in (
        *search.warnings.values(),
        *_of_history(search),
        *(() if search.skips("unreached") else _unreached(search, manager, shared)),
    ):
        warnings.warn(text, ConvergenceWarning, stacklevel=3)  # above this function and `checked`
    print(search.coverage)
    return search.coverage


def _references(
    search: Search, scenario: Scenario, manager: Manager, example: object, only: str | None = None
) -> Iterator[Reference]:
    """Play and judge the runs without faults, and yield those into which faults are to be injected."""
    from pysedna.testing.convergence.explorer import Explorer

    if example is None:
        written = search.accept(search.play(scenario))
        search.calibrate(written)
        yield written
        return
    obj, schema = _example_and_schema(example, manager)
    explorer = Explorer(search, scenario, obj, schema, [*_inputs(scenario.objects, obj, manager)])
    for case in explorer.cases():
        if only in (None, case.scenario.name) and (reference := explorer.check(case)) and case.is_ordinary:
            yield reference
        if search.has_replayed:
            return


def _example_and_schema(example: object, manager: Manager) -> tuple[dict[str, Any], dict[str, Any]]:
    from pysedna.testing.fake.client import FakeClient, backend_of

    obj = {} if callable(example) or isinstance(example, str) else to_json(example)
    if not (obj.get("apiVersion") and obj.get("kind") and (obj.get("metadata") or {}).get("name")):
        raise ValueError(
            f"scenario must be an object with apiVersion, kind and a name, or a list of steps, not {example!r}"
        )
    assert isinstance(manager.client, FakeClient)
    try:
        kind = backend_of(manager.client).kind(obj["apiVersion"], obj["kind"])
    except KindNotFoundError:
        name = f"{obj['kind']} in {obj['apiVersion']}"
        raise ValueError(f"scenario: no controller watches the kind {name}, and it is not among kinds") from None
    metadata = {name: obj["metadata"][name] for name in ("name", "labels", "annotations") if obj["metadata"].get(name)}
    if kind.resource.namespaced:
        metadata["namespace"] = obj["metadata"].get("namespace") or "default"
    content = {name: value for name, value in obj.items() if name != "status"}
    return content | {"metadata": metadata}, kind.custom.openapi if kind.custom else {}


def _inputs(objects: Sequence[object], example: Json, manager: Manager) -> Iterator[tuple[Json, Json]]:
    """Yield the objects that can change, with their schemas. A CRD or namespace would take others with it."""
    manifests = [*map(to_json, objects)]
    namespaces = {obj["metadata"].get("namespace") for obj in (example, *manifests)}
    for obj in manifests:
        is_in_use = obj["kind"] == "Namespace" and obj["metadata"]["name"] in namespaces
        if not is_in_use and obj["kind"] != "CustomResourceDefinition":
            manifest, schema = _example_and_schema(obj, manager)
            yield obj | manifest, schema


def _replay(search: Search, references: Iterator[Reference], faults: Sequence[Fault], text: str) -> None:
    for reference in references:
        if faults:
            run = search.play(reference.run.scenario, faults)
            if failure := search.judge(run, reference):
                raise failure
            if unused := [str(fault) for fault in faults if fault not in run.possible]:
                raise ValueError(f"replay: the run never gets to {', '.join(unused)}")
    if not search.has_replayed:
        raise ValueError(f"replay: expected a run from a report, such as 'life crash:1:2', not {text!r}")


def _of_history(search: Search) -> Iterator[str]:
    from pysedna.testing.convergence.history import pattern

    if fields := ", ".join(sorted(map(".".join, search.records))):
        advice = f"If they are records of the past, pass ignore={json.dumps(sorted({*map(pattern, search.records)}))}."
        yield f"these fields depend on earlier specs or deleted objects, so they were not compared: {fields}. {advice}"
    if shared := sorted({name for each in search.references for step in each.run.step_records for name in step.shared}):
        advice = f"If they are shared, pass ignore={json.dumps(sorted({name.partition('/')[0] for name in shared}))}."
        yield f"these objects have no owner, and are left after the last deletion: {', '.join(shared)}. {advice}"


def _unreached(search: Search, manager: Manager, scenario: Scenario) -> Iterator[str]:
    from pysedna.testing.convergence.states import is_ignored

    runs = [reference.run for reference in search.references]
    step_records = [step_record for run in runs for step_record in run.step_records]
    seen = {obj["kind"] for step_record in step_records for obj in step_record.versions}
    owned = [owns for controller in manager.controllers() for owns in getattr(controller.reconciler, "owns", ())]
    kinds = {kind_of(owns.kind)[1] for owns in owned if not owns.optional} - seen
    found = [f"no {kind} was ever created" for kind in sorted(kinds) if not is_ignored(kind, scenario.ignore)]
    ready = {name for step_record in step_records for name in step_record.ready}
    ordinary = [step_record for run in runs if not run.scenario.tolerated for step_record in run.step_records]
    unready = {
        name: reason for step_record in ordinary for name, reason in step_record.unready.items() if name not in ready
    }
    found += [f"{name} never became ready ({reason})" for name, reason in unready.items() if scenario.workloads]
    if found:
        advice = 'Add what is missing to the example, to objects or to others, or pass skip=["unreached"].'
        yield f"a part of the controller may not have run: {'; '.join(found)}. {advice}"


def _validate(
    steps: Sequence[object] | None,
    services: Sequence[object],
    skip: Collection[str],
    quiet: float,
    budget: float,
) -> None:
    if steps is not None and not steps:
        raise ValueError("scenario must be an object, or have at least one function")
    if any(map(inspect.iscoroutinefunction, steps or ())):
        raise ValueError("steps must be plain functions, not async ones")
    for step in steps or ():
        if not (step > timedelta(0) if isinstance(step, timedelta) else callable(step)):
            raise ValueError(f"a step must be a function or a positive timedelta, not {step!r}")
    if not all(map(outside.methods, services)):
        raise ValueError(
            f"services must be a list of objects, classes or modules with public functions, not {services!r}"
        )
    if not budget > 0:
        raise ValueError(f"budget must be a positive number of writes and reconciles, not {budget!r}")
    if not 1 <= validate_seconds(quiet, "quiet") < math.inf:
        raise ValueError(f"quiet must be at least 1 second and finite, not {quiet}")
    for text in skip:
        if not any(fnmatchcase(name, text.partition(":")[0]) for name in (*FAULTS, *_CHECKS)):
            raise ValueError(f"skip: unknown fault {text!r}: expected {', '.join((*FAULTS, *_CHECKS))}")
