"""`assert_converges`: chooses the runs, judges them, and tells the story of the first that fails."""

from __future__ import annotations

import inspect
import logging
import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import timedelta
from fnmatch import fnmatchcase
from itertools import groupby
from typing import TYPE_CHECKING, Any

from informers.extras import needs_extra
from pysedna.testing.convergence import states
from pysedna.testing.convergence.scenario import FAULTS, Fault, Run, Scenario

if TYPE_CHECKING:
    from informers.objects.models import Kind
    from pysedna.controller import Manager
    from pysedna.testing.fake_client import FakeClient

_CONTEXT = 8  # lines of a story around a fault, and at both ends of a step
_COMBINED_FAULTS = 4
_RANDOM_RUNS = 12  # without faults, so that even a choice between two values is seen to vary


def assert_converges(
    setup: Callable[[Manager], object],
    steps: Sequence[Callable[[FakeClient], object] | timedelta],
    *,
    objects: Sequence[object] = (),
    kinds: Sequence[Kind | Mapping[str, Any]] = (),
    invariant: Callable[[FakeClient], object] | None = None,
    external: Callable[[], object] | None = None,
    reset: Callable[[], object] | None = None,
    ignore: Sequence[str] = (),
    skip: Collection[str] = (),
    quiet: float = 3600.0,
    combinations: int = 0,
    replay: str | None = None,
    rbac: bool = True,
) -> int:
    """Check that controllers reach the same state despite crashes, failed writes and stale caches.

    Plays the steps without faults, and then once for each fault at each point. After each step the controllers must
    come to rest in the same state, and leave nothing behind after a deletion. Returns the number of runs with faults.
    Needs the extra ``localcluster``. While it runs, `time.time` and `datetime.now` are simulated in the whole process.

    >>> def setup(manager):
    ...     def reconcile(app, context):
    ...         context.apply_children([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}])
    ...     manager.reconciler(("example.com/v1", "App"), reconcile, owns=[("v1", "ConfigMap")])
    >>> def create(client):
    ...     client.resource("example.com/v1", "App").create({"metadata": {"name": "a", "namespace": "default"}})
    >>> runs = assert_converges(setup, steps=[create])

    :param setup: adds the controllers to a manager; called again after each crash. Other runnables are not started
    :param steps: functions that change the cluster through the client they get; a `timedelta` moves the clock ahead
    :param objects: what the cluster contains at the start, as for `FakeClient`
    :param kinds: custom kinds as for `FakeClient`, besides those that the controllers watch
    :param invariant: called with a client after each write of a controller; fails by raising, or by returning a
        false value other than None
    :param external: returns the state of an outside system as plain data, which is checked like the cluster's
    :param reset: called before each run, to put the outside system back into its initial state
    :param ignore: kinds and fields that may differ or remain, such as "App.status.restarts"; ``*`` matches anything
    :param skip: faults to leave out: crash, overtake, lost-response, refused, conflict, down, lag, recreate,
        delete-child, edit-child, old-leader; or patterns for the faults in reports, such as ``"delete-child:*:Pod/*"``
    :param quiet: simulated seconds without a change that count as rest; later timers are not waited for
    :param combinations: how many further runs Hypothesis plays with several faults each; it must be installed
    :param replay: the faults from a report. Only that run is checked; it is played first, and with logging
    :param rbac: check the requests of all runs against `pysedna.controller.Manager.permissions`
    :raises AssertionError: a check failed; the message tells how
    :raises ValueError: there is no step or controller, a fault is unknown, `quiet` is below 1 or infinite, or the
        outside system is not reset
    """
    __tracebackhide__ = True
    with needs_extra("localcluster", "assert_converges"):
        from pysedna.testing.convergence.simulation import idle_manager, play, with_watched_kinds
    _validate(steps, ignore, skip, quiet)
    scenario = with_watched_kinds(Scenario(setup, steps, objects, kinds, invariant, external, reset, ignore, quiet))
    replayed = None if replay is None else play(scenario, [Fault.parse(text) for text in replay.split()])
    with _without_logging():
        reference = play(scenario)
        if failure := _judge(reference, reference):
            raise failure
        for seed in range(_RANDOM_RUNS if reference.used_random else 1):
            if failure := _generalize(reference, play(scenario, shifted=True, seed=seed + 1)):
                raise failure
        if replayed is not None:
            if failure := _judge(replayed, reference):
                raise failure
            if unused := [str(fault) for fault in replayed.faults if fault not in replayed.possible]:
                raise ValueError(f"replay: the run never gets to {', '.join(unused)}")
            return 1
        faults = [
            fault
            for name in FAULTS
            for fault in sorted(dict.fromkeys(reference.possible), key=lambda fault: fault.extended)
            if fault.name == name and not any(text == name or fnmatchcase(str(fault), text) for text in skip)
        ]
        runs = 0

        def attempt(chosen: Sequence[Fault]) -> AssertionError | None:
            nonlocal runs
            runs += 1
            return _judge(play(scenario, chosen), reference)

        for fault in faults:
            if failure := attempt([fault]):
                raise failure
        if combinations and faults and (failure := _combine(attempt, faults, combinations)):
            raise failure
    if rbac:
        scenario.accesses.assert_permitted(idle_manager(scenario))
    return runs


def _validate(steps: Sequence[object], ignore: Sequence[str], skip: Collection[str], quiet: float) -> None:
    if not steps:
        raise ValueError("steps must have at least one function")
    if any(map(inspect.iscoroutinefunction, steps)):
        raise ValueError("steps must be plain functions, not async ones")
    for step in steps:
        if not (step > timedelta(0) if isinstance(step, timedelta) else callable(step)):
            raise ValueError(f"a step must be a function or a positive timedelta, not {step!r}")
    if not 1 <= quiet < math.inf:
        raise ValueError(f"quiet must be at least 1 second and finite, not {quiet}")
    for argument, patterns in (("ignore", ignore), ("skip", skip)):
        if isinstance(patterns, str):  # a star among its characters would match everything
            raise ValueError(f"{argument} must be a list of strings, not {patterns!r}")
    for text in skip:
        if not any(fnmatchcase(name, text.partition(":")[0]) for name in FAULTS):
            raise ValueError(f"skip: unknown fault {text!r}: expected {', '.join(FAULTS)}")


@contextmanager
def _without_logging() -> Iterator[None]:
    """Keep the errors of hundreds of runs from burying the report."""
    level = logging.root.manager.disable
    logging.disable()
    try:
        yield
    finally:
        logging.disable(level)


def _generalize(reference: Run, second: Run) -> AssertionError | None:
    """Put wildcards into the states of `reference`. Return a failure if the runs differ in more than values."""
    if reference.external != second.external:
        raise ValueError("the outside system keeps its state from one run to the next: pass a function as reset")
    for chapter, other in zip(reference.chapters, second.chapters, strict=False):
        if chapter.state is not None and other.state is not None:
            chapter.state = states.generalize(chapter.state, other.state)
    if failure := _judge(second, reference):
        failure.add_note("Two runs without faults differ. Is there state outside of setup, such as a global variable?")
    return failure


def _combine(
    attempt: Callable[[Sequence[Fault]], AssertionError | None], faults: Sequence[Fault], examples: int
) -> AssertionError | None:
    """Return the failure of a minimal combination of faults, if Hypothesis finds one."""
    from hypothesis import find, settings, strategies
    from hypothesis.errors import NoSuchExample

    lists = strategies.lists(strategies.sampled_from(faults), min_size=2, max_size=_COMBINED_FAULTS)
    options = settings(max_examples=examples, deadline=None, database=None, derandomize=True)
    try:
        return attempt(find(lists, lambda chosen: attempt(chosen) is not None, settings=options))
    except NoSuchExample:
        return None


def _judge(run: Run, reference: Run) -> AssertionError | None:
    for step, (chapter, expected) in enumerate(zip(run.chapters, reference.chapters, strict=False)):
        if step and run.chapters[step - 1].state is None and chapter.inputs != expected.inputs:
            return None  # the step depends on work that the fault has put off, so this is another scenario
        if chapter.state and expected.state and (lines := states.difference(expected.state, chapter.state)):
            return _report(run, step, "\n".join(["the state differs (- without faults, + in this run):", *lines]))
    if run.violation is None:
        return None
    failure = _report(run, len(run.chapters) - 1, str(run.violation))
    failure.__cause__ = run.violation.__cause__
    return failure


def _report(run: Run, step: int, problem: str) -> AssertionError:
    causes = " and ".join(f"{fault.describe()} (step {fault.step})" for fault in run.faults)
    lines = [f"no convergence if {causes}" if causes else "no convergence, even without faults", ""]
    first = min((fault.step for fault in run.faults), default=step)
    for number, chapter in enumerate(run.chapters[: step + 1]):
        story = chapter.inputs if number < first else chapter.lines
        if number or story:
            lines += [chapter.title, *(f"  {line}" for line in _abridge(story))]
    replay = " ".join(map(str, run.faults))
    lines += ["", f"Now {problem}", "", f'To debug this run, pass replay="{replay}" and set a breakpoint.']
    return AssertionError("\n".join(lines))


def _abridge(lines: Sequence[str]) -> Iterator[str]:
    marks = [0, len(lines) - 1, *(number for number, line in enumerate(lines) if "FAULT: " in line)]
    for near, group in groupby(range(len(lines)), lambda number: any(abs(number - mark) <= _CONTEXT for mark in marks)):
        part = [lines[number] for number in group]
        yield from part if near or len(part) == 1 else [f"... {len(part)} more lines"]
