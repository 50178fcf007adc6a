"""Plays and checks the runs of one `assert_converges` call, and records what the runs covered.

The *budget* is the limit on the total number of writes and reconciles in all runs.
"""

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase
from random import Random
from typing import Any

from informers.support import describe_exception
from pysedna.testing.convergence import history, states
from pysedna.testing.convergence.coverage import Coverage
from pysedna.testing.convergence.judge import Problem, problem_of, report
from pysedna.testing.convergence.progress import Progress
from pysedna.testing.convergence.scenario import FAULTS, Fault, Scenario, ScenarioRun
from pysedna.testing.convergence.simulation import play

_COMBINED_FAULTS = 4
_DELETIONS = ("orphan", "foreground")
# A controller may send the same write in several steps. Most faults are injected into that write once for each step
# that has a different set of writes (see the function `_context`). To save runs, the two faults below are injected into
# fewer steps. Little is lost by that, because "late-write" begins like the fault "rejected", and "old-leader" begins
# like the fault "crash". Both "rejected" and "crash" are injected into all of those steps.
_LATE_WRITES = ("late-write", "old-leader")
# If the controller uses `random`, the run without faults is repeated this many times to find the values that vary. The
# number is high enough to detect even a random choice between two values.
_RANDOM_RUNS = 12


class Reference:
    """A run without faults, with which the runs with faults are compared.

    In the run's recorded states, `Search.calibrate` replaces the values that vary by chance with wildcards.
    """

    def __init__(self, run: ScenarioRun) -> None:
        self.run = run
        self.is_calibrated = False
        self.random: set[states.Place] = set()
        """The locations of random values, other than values that are derived from a timestamp or a UID."""


class Search:
    """Plays runs and checks their results. The methods that check a run raise AssertionError if the check fails.

    :param budget: the limit for the sum of `ScenarioRun.cost` over all runs.
    :param replayed: the scenario name and the faults of the run to replay. Only this run may write log messages.
    """

    def __init__(self, skip: Collection[str], budget: float, replayed: tuple[str, Sequence[Fault]] | None) -> None:
        self.has_replayed = False
        self._replayed = replayed
        self.coverage = Coverage()
        self.budget, self.spent = budget, 0
        self.warnings: dict[str, str] = {}
        """The warnings to issue. To avoid repeats, each is keyed by its subject: a field, check or line of code."""
        self.records: set[history.Path] = set()
        """The fields that seem to describe past events, such as `status.lastUpgrade`. They are not compared."""
        self.references: list[Reference] = []
        self._skip = skip
        self._progress = Progress(budget)

    def skips(self, name: str) -> bool:
        """Return whether the user has asked to skip the check, fault or edit with this name.

        A pattern in `skip` must match either the whole name, or the part of the name before a colon or a dot.
        """
        return any(fnmatchcase(name, text + rest) for text in self._skip for rest in ("", ":*", ".*"))

    def play(self, scenario: Scenario, faults: Sequence[Fault] = (), **options: Any) -> ScenarioRun:
        """Play a run, and count the run's writes and reconciles toward the `budget` of `assert_converges`."""
        is_replay = not options and self._replayed == (scenario.name, [*faults])
        self.has_replayed |= is_replay
        run = play(scenario, faults, silent=not is_replay, **options)
        self.coverage.runs += 1
        self.coverage.unchecked_rules.update(run.unchecked_rules)
        self.spent += run.cost
        if self._replayed is None:
            self._progress.update(self.coverage.runs, self.spent)
        for step_record in run.step_records if self.skips("stale-config") else ():
            step_record.stale.clear()
        for line, (step, error, loses_events) in () if self.skips("exception") else run.exceptions.items():
            text = f"{describe_exception(error)} ({line})"
            if loses_events and not faults:
                loser = "a watch" if scenario.has_manager else "a handler"
                problem = Problem(step, f"{loser} has lost an event, because a function raised {text}")
                raise report(run, problem, 'If no such object can exist, pass skip=["exception"].') from error
            advice = 'If that is harmless, pass skip=["exception"].'
            if scenario.has_manager:
                advice = 'A reconcile can raise TerminalError or TemporaryError instead. Or pass skip=["exception"].'
            self.warnings.setdefault(line, f"{run.step_records[step].title}: the controller raised {text}. {advice}")
        return run

    def accept(self, run: ScenarioRun) -> Reference:
        """Raise AssertionError if a run without faults has failed. Otherwise, keep the run for later comparisons."""
        if problem := problem_of(run, run):
            raise report(run, problem)
        self.references.append(reference := Reference(run))
        return reference

    def calibrate(self, reference: Reference) -> None:
        """Repeat a fault-free run with other times, UIDs and seeds, to learn which values vary by chance."""
        if reference.is_calibrated:
            return
        reference.is_calibrated = True
        run, scenario = reference.run, reference.run.scenario
        original = [step_record.state or [] for step_record in run.step_records]
        for seed in range(_RANDOM_RUNS if run.used_random else 1):
            second = self.play(scenario, shifted=True, seed=seed + 1)
            if second.external != run.external:
                raise ValueError(
                    "the outside system keeps its state from one run to the next: pass a function as reset"
                )
            _generalize(run, second)
        if any(
            states.places_that_differ(state, step_record.state or [])
            for state, step_record in zip(original, second.step_records, strict=True)
        ):
            for state, step_record in zip(original, self.play(scenario, seed=1).step_records, strict=False):
                reference.random |= states.places_that_differ(state, step_record.state or [])
        has_outside = scenario.external is not None or (scenario.services and scenario.reset is not None)
        if has_outside and (used := self.play(scenario, used=True)).external == run.external:
            _generalize(run, used)

    def judge(self, run: ScenarioRun, reference: Reference) -> AssertionError | None:
        """Compare a run that had faults with the fault-free `reference`. Return the failure, or None if it passes."""
        self.calibrate(reference)
        self.coverage.faults.update(fault.name for fault in run.faults[:1])
        problem = problem_of(run, reference.run, reference.random, self.records)
        return problem and report(run, problem)

    def inject_faults(self, references: Sequence[Reference], *, repeats: bool) -> None:
        """Play one run for each possible fault, until the work limit (the `budget` of `assert_converges`) is reached.

        :param repeats: whether to also play faults that are probably redundant. A fault is redundant if it was already
            injected at the same place (such as the same write) in an equivalent step. Two steps are equivalent if the
            controller makes the same writes in both.
        """
        plan = [entry for entry in self._ranked(references) if repeats or entry[0] < math.inf]
        for number, (rank, reference, fault) in enumerate(plan):
            if self.spent >= self.budget:
                self.coverage.faults_left_out = len(plan) - number
                return
            run = self._check(reference, [fault])
            for faults in self._follow_ups(run) if rank == 0 else ():
                if not any(self.skips(str(each)) for each in faults):
                    self._check(reference, [fault, *faults])

    def _check(self, reference: Reference, faults: Sequence[Fault]) -> ScenarioRun:
        if failure := self.judge(run := self.play(reference.run.scenario, faults), reference):
            raise failure
        return run

    def _follow_ups(self, run: ScenarioRun) -> Iterator[list[Fault]]:
        """Yield lists of further faults to combine with the single fault of `run`.

        The fault of `run` creates a situation that a run without faults never reaches, such as a missing child. To test
        how the controller copes with faults in that situation, a second fault must be injected into the same run.
        """
        (first,) = run.faults
        possible = [each for each in run.possible if each.step == first.step and not each.extended]
        if first.name in _DELETIONS:
            yield from ([each] for each in possible if each.name in ("down", "crash"))
            owner = run.possible[first]
            lags = [each for each in possible if each.name == "lag" and each.target != owner and _has_effect(each, run)]
            relist = [Fault("relist", first.step, owner)]
            yield from [relist, [*relist, *lags]] if lags else [relist]
        elif first.name == "edit-child" and not run.scenario.has_manager:
            # A hand-written controller may remember its repair, and trust that memory more than its cache.
            yield [first._replace(name="delete-child")]
        elif first.name == "delete-child":
            # A user has deleted a child. Delay two consecutive writes, so that they time out and reach the server
            # later. The first write recreates the child. The second write reports the first write's timeout in the
            # status. This exposes a bug in a controller whose next reconcile succeeds without writing the status: the
            # delayed status write arrives afterwards, and leaves an outdated error in the status.
            later = [each for each in possible[possible.index(first) :] if each.name == "late-write"]
            for write in later[:1]:
                yield [write, write._replace(target=str(int(write.target) + 1))]

    def _ranked(self, references: Sequence[Reference]) -> list[tuple[float, Reference, Fault]]:
        """Return all possible faults with their ranks. Faults with lower ranks come first, and are played first.

        The same fault, such as a crash after a particular write in the controller's code, is often possible in several
        steps. The first occurrence gets rank 0, the second gets rank 1, and so on. As a result, every fault is played
        once before any fault is repeated. An occurrence gets an infinite rank if its step is equivalent to the step of
        an earlier occurrence. The function `_context` decides which steps are equivalent.
        """
        contexts: defaultdict[object, set[object]] = defaultdict(set)
        ranked = []
        for reference in references:
            for fault in self._faults(reference):
                place = reference.run.possible[fault]
                is_dangerous = fault.name == "old-leader" and place.startswith("delete ")
                context = _context(fault, reference.run, exact=is_dangerous or fault.name not in _LATE_WRITES)
                known = contexts[fault.name, fault.extended, place]
                ranked.append((math.inf if context in known else 0 if is_dangerous else len(known), reference, fault))
                known.add(context)
        return sorted(ranked, key=lambda entry: entry[0])

    def _faults(self, reference: Reference) -> list[Fault]:
        run = reference.run
        faults = [fault for fault in run.possible if not self.skips(str(fault)) and _has_effect(fault, run)]
        return sorted(faults, key=lambda fault: ([*FAULTS].index(fault.name), fault.extended))

    def combine_faults(self, references: Sequence[Reference], examples: int) -> None:
        """Let Hypothesis look for a minimal combination of faults that fails."""
        from hypothesis import find, settings, strategies
        from hypothesis.errors import NoSuchExample

        def attempt(choice: tuple[Reference, list[Fault]]) -> AssertionError | None:
            reference, faults = choice
            return self.judge(self.play(reference.run.scenario, faults), reference)

        choices = [
            strategies.tuples(
                strategies.just(reference),
                strategies.lists(strategies.sampled_from(faults), min_size=2, max_size=_COMBINED_FAULTS),
            )
            for reference in references
            if (faults := self._faults(reference))
        ]
        options = settings(max_examples=examples, deadline=None, database=None)
        try:
            failure = choices and attempt(
                find(strategies.one_of(choices), lambda each: bool(attempt(each)), settings=options, random=Random(0))
            )
        except NoSuchExample:
            return
        if failure:
            raise failure


def _context(fault: Fault, run: ScenarioRun, *, exact: bool) -> object:
    """Return a value that identifies the situation in which a fault occurs.

    With `exact`, the returned value consists of the writes in the steps that the fault affects. Otherwise, the value
    only says whether the last affected step deletes an object.
    """
    # Return a constant for "lag" faults, so that the same "lag" fault is not repeated in other steps. Playing it once
    # is enough, because the "relist" fault also makes the cache stale, and is repeated in every distinct situation.
    if fault.name == "lag":
        return None
    step_records = run.step_records[fault.step : fault.step + 1 + (fault.extended or fault.name == "old-leader")]
    if exact:
        return tuple(frozenset(step_record.trace) for step_record in step_records)
    return any(line.startswith("delete ") for line in step_records[-1].inputs)


def _has_effect(fault: Fault, run: ScenarioRun) -> bool:
    step_record = run.step_records[fault.step]
    # With the Orphan or Foreground policy, a deleted object continues to exist for a moment. If a step deleted an
    # object and then created it again, the creation would fail because the name is taken. These policies are therefore
    # only tried in steps that do nothing but delete.
    if fault.name in _DELETIONS:
        return all(line.startswith("delete ") for line in step_record.inputs)
    # A cache cannot lag if nothing of its kind changes.
    changed = (states.located(obj["kind"], obj.get(states.MEMBER, "")) for obj in step_record.versions)
    return fault.name not in ("lag", "relist") or fault.target.partition("#")[0] in changed


def _generalize(reference: ScenarioRun, second: ScenarioRun) -> None:
    """Replace each value in the states of `reference` with a wildcard if the run `second` has a different value.

    :raises AssertionError: if the runs differ in more than field values.
    """
    for step_record, other in zip(reference.step_records, second.step_records, strict=False):
        if step_record.state is not None and other.state is not None:
            step_record.state = states.generalize(step_record.state, other.state)
    if problem := problem_of(second, reference):
        start = "setup" if reference.scenario.has_manager else "build"
        advice = f"Two runs without faults differ. Is there state outside of {start}, such as a global variable?"
        raise report(second, problem, advice)
