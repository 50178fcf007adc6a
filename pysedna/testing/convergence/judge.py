"""Compares a run with the run without faults, and formats the failure report. All functions are pure."""

import json
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import groupby, pairwise
from typing import NamedTuple

from pysedna.testing.apiserver.workloads import has_finished
from pysedna.testing.convergence import history, states
from pysedna.testing.convergence.scenario import ScenarioRun, StepRecord
from pysedna.testing.node_options import PREFIX

# The number of log lines that a failure report shows around each fault, and at the start and the end of each step.
_CONTEXT = 8
# After these faults, a controller may legitimately have to replace objects.
_DISTURBANCES = ("recreate", "delete-child", "edit-child")
# Each of these faults affects a single write. None of them changes a pod or hides a step's changes from the controller.
# So if a pod runs with an outdated ConfigMap or Secret after one of these faults, the controller is to blame.
_SHORT_FAULTS = {"crash", "overtake", "rejected", "lost-response", "conflict"}
_HAS_FINISHED = (
    "A pod had finished before the edit. If a finished object ignores edits, keep its pods running with the pod "
    f'annotation {PREFIX}run-seconds: forever, or pass skip=["edit"].\n'
)


class Problem(NamedTuple):
    """A description of what is wrong after a step. The report prints `text` after the word "Now".

    `creation` is the step of another run that has created the same spec at once. That run may be the wrong one.
    """

    step: int
    text: str
    creation: StepRecord | None = None


def problem_of(
    run: ScenarioRun,
    reference: ScenarioRun,
    random: Collection[states.Place] = (),
    records: Collection[history.Path] = (),
) -> Problem | None:
    """Return the first problem that `run` has in comparison with the fault-free run `reference`, or None.

    :param random: the fields whose values the controller generates at random, such as a password.
    :param records: the fields that describe past events, such as `status.lastUpgrade`. They are not compared.
    """
    names = {fault.name for fault in run.faults}
    has_other_history = any(fault.extended or fault.name == "recreate" for fault in run.faults)
    for step, (step_record, expected) in enumerate(zip(run.step_records, reference.step_records, strict=False)):
        if step and run.step_records[step - 1].state is None and step_record.inputs != expected.inputs:
            # An injected fault kept the controller from finishing the previous step, so this step found a different
            # cluster and made different changes. From here on, `run` cannot be compared with the fault-free run.
            return None
        if step_record.state is None or expected.state is None:
            continue
        # In this step, an owner was deleted with the Orphan policy. The module `violations` has already checked that
        # its children still exist, so only check that the owner is gone.
        if step_record.is_orphaned:
            stuck = _terminating(step_record) - _terminating(expected)
            return Problem(step, f"the deletion of {min(stuck)} does not end") if stuck else None
        state = history.without_records(expected, step_record, {*records})
        if step_record.is_restored:
            lines = _lost_in_restore(expected, step_record)
        elif has_other_history:
            lines = difference(expected, replace(step_record, state=state), expected.kept | step_record.kept)
        else:
            lines = states.difference(expected.state, state)
        if lines:
            return Problem(step, "\n".join(["the state differs (- without faults, + in this run):", *lines]))
        if run.faults and names.isdisjoint(_DISTURBANCES) and (damage := _damage(run, reference, step, random)):
            return Problem(step, damage)
        if run.faults and names <= _SHORT_FAULTS and (stale := stale_pod(step_record, expected)):
            return Problem(step, stale)
    return None if run.violation is None else Problem(len(run.step_records) - 1, str(run.violation))


def difference(expected: StepRecord, actual: StepRecord, optional: Collection[str]) -> list[str]:
    """Return the diff between two states that were reached through different sequences of changes.

    An object that is listed in `optional` is only compared if it exists in both states.
    """
    first, second = expected.state or [], actual.state or []
    both = dict(first).keys() & dict(second).keys()
    once = expected.written_once | actual.written_once

    def comparable(state: states.State) -> states.State:
        entries = [(name, content) for name, content in state if name in both or name not in optional]
        return [(name, None if name in once else content) for name, content in entries]

    return states.difference(comparable(first), comparable(second))


def stale_pod(step_record: StepRecord, other: StepRecord) -> str | None:
    """Return a message about a pod whose ConfigMap or Secret has changed since the pod started, or None.

    `step_record` and `other` are the results of two steps. A pod is not reported if the same ConfigMap or Secret is
    outdated for that pod in `other` as well.
    """
    for pod, source in sorted(step_record.stale - other.stale):
        return f"{pod} has started with an earlier content of {source}. A checksum in its template would restart it"
    return None


def _terminating(step_record: StepRecord) -> set[str]:
    path = ("metadata", "deletionTimestamp")
    return {name for name, content in step_record.state or () if states.value_at(content, path)}


def _lost_in_restore(expected: StepRecord, actual: StepRecord) -> list[str]:
    """Return diff lines for the objects that are missing or no longer ready after a restore from a backup.

    Contents are not compared, because a restore changes UIDs, owner references and all values derived from them.
    """
    gone = sorted(dict(expected.state or ()).keys() - dict(actual.state or ()).keys() - expected.kept)
    unready = [name for name in actual.unready if name in expected.ready]
    return [f"- {name}" for name in gone] + [f"+ {name} is not ready: {actual.unready[name]}" for name in unready]


def _damage(run: ScenarioRun, reference: ScenarioRun, step: int, random: Collection[states.Place]) -> str | None:
    mine, theirs = run.step_records[: step + 1], reference.step_records[: step + 1]
    present, usual = dict(theirs[-1].state or ()), _deletions(theirs)
    for name in _deletions(mine) - usual:
        may_repeat = name in usual and name.startswith(("Pod/", "Job/"))  # a rollout may replace a pod or Job twice
        if name in present and not may_repeat:
            return f"{name} was deleted, unlike in the run without faults, and was created again without its data"
    if mine[-1].is_restored and run.scenario.external is not None:
        # The check below fails if a generated value has changed. Skip that check after a restore from a backup. The
        # restore changes all UIDs, and a system outside the cluster may derive the IDs that it generates from them.
        return None
    random = [(name, path) for name, path in random if name in present]
    for name, path in _overwritten(mine, random) - _overwritten(theirs, random):
        return f"the generated value {'.'.join(map(str, path))} of {name} has changed, which it does not without faults"
    return None


def _deletions(step_records: Sequence[StepRecord]) -> Counter[str]:
    return Counter(name for step_record in step_records for name in _deleted_in(step_record))


def _deleted_in(step_record: StepRecord) -> list[str]:
    """Return the objects that a controller deleted in a step, as "Kind/namespace/name", with one entry per deletion.

    A correct controller may have to delete an object twice, because a delayed write can recreate the object after the
    first deletion. An object that no longer exists after the step is therefore listed only once.
    """
    gone = {*step_record.deleted} - dict(step_record.state or ()).keys()
    return [*gone, *(name for name in step_record.deleted if name not in gone)]


def _overwritten(step_records: Sequence[StepRecord], places: Collection[states.Place]) -> Counter[states.Place]:
    counts: Counter[states.Place] = Counter()
    for name, path in places:
        versions = [obj for step_record in step_records for obj in step_record.versions if states.title(obj) == name]
        latest = [obj for obj in versions if obj["metadata"]["uid"] == versions[-1]["metadata"]["uid"]]
        values = [value for obj in latest if (value := states.value_at(obj, path)) is not None]
        counts[name, path] = sum(before != after for before, after in pairwise(values))
    return counts


def report(run: ScenarioRun, problem: Problem, advice: str = "") -> AssertionError:
    """Return an AssertionError that describes the problem and lists the steps of `run`.

    :param advice: the last line of the message. By default, the line suggests values for `ignore` or `skip`.
    """
    causes = " and ".join(f"{fault.describe()} (step {fault.step})" for fault in run.faults)
    lines = [f"no convergence if {causes}" if causes else "no convergence, even without faults", ""]
    first = min((fault.step for fault in run.faults), default=problem.step)
    for number, step_record in enumerate(run.step_records[: problem.step + 1]):
        log = step_record.inputs if number < first else step_record.lines
        if number or log:
            lines += [step_record.title, *(f"  {line}" for line in _abridge(log))]
    if problem.creation is not None:
        lines += ["", "If this spec is created at once", *(f"  {line}" for line in _abridge(problem.creation.lines))]
    replay = " ".join(filter(None, [run.scenario.name, *map(str, run.faults)]))
    lines += ["", f"Now {problem.text}", "", f'To debug this run, pass replay="{replay}" and set a breakpoint.']
    if advice := advice or _advice(run, problem):
        lines.append(advice)
    if run.unchecked_rules:
        rules = ", ".join(map(repr, run.unchecked_rules))
        lines.append(f"Only a real API server checks the rules {rules}. If they forbid a step above, skip that step.")
    failure = AssertionError("\n".join(lines))
    failure.__cause__ = run.violation and run.violation.__cause__
    return failure


def _advice(run: ScenarioRun, problem: Problem) -> str:
    # Ignoring a kind would also hide its objects that do not differ. Without the pods, little would be left to check.
    unaffected = {
        name for name, _ in run.step_records[problem.step].state or () if f" {name}\n" not in f"{problem.text}\n"
    }
    kept = {"Pod", *(name.partition("/")[0] for name in unaffected)}
    ignore = [pattern for pattern in states.patterns(problem.text.splitlines()) if pattern not in kept]
    options, remark = [f"ignore={json.dumps(ignore)}"] if ignore else [], ""
    if run.faults:
        name, _, target, extended = run.faults[0]
        pattern = (
            f"{name}:*:{target}" if name in _DISTURBANCES else f"{name}:*+" if extended and name != "overlap" else name
        )
        options.append(f'skip=["{pattern}"]')
    elif run.scenario.name.startswith("edit:"):
        options.append(f'skip=["{run.scenario.name.rpartition(":")[0]}"]')
        if any(obj["kind"] == "Pod" and has_finished(obj) for obj in run.step_records[1].versions):
            remark = _HAS_FINISHED
    return f"{remark}If the result is harmless, pass {', or else '.join(options)}." if options else ""


def _abridge(lines: Sequence[str]) -> Iterator[str]:
    marks = [0, len(lines) - 1, *(number for number, line in enumerate(lines) if "FAULT: " in line)]
    for near, group in groupby(range(len(lines)), lambda number: any(abs(number - mark) <= _CONTEXT for mark in marks)):
        part = [lines[number] for number in group]
        yield from part if near or len(part) == 1 else [f"... {len(part)} more lines"]
