"""Generates scenarios from an example object, and checks that the result does not depend on earlier specs.

Editing an object must lead to the same state as creating the object directly with the edited spec. The approach follows
Acto (Gu et al., SOSP 2023).

An *input* is one of the initial `objects` that were passed to `assert_converges`, such as a Secret.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from informers import BadRequestError, InvalidError, Json, KindNotFoundError, NotFoundError, ObjectKey, Resource
from informers.kinds import JOB
from informers.support import describe_exception
from pysedna.controller import TemporaryError, TerminalError
from pysedna.testing.apiserver.workloads import BROKEN
from pysedna.testing.convergence import edits, history, states
from pysedna.testing.convergence.judge import Problem, difference, report, stale_pod
from pysedna.testing.convergence.scenario import Fault, Scenario, ScenarioRun, Step
from pysedna.testing.convergence.search import Reference, Search
from pysedna.testing.fake.client import FakeClient
from pysedna.testing.node_options import PREFIX

# The exceptions with which a controller may reject a value that we generated.
_REJECTIONS = (InvalidError, BadRequestError, NotFoundError, KindNotFoundError, ValueError)
_LONG_NAME = 64  # a name of this length is too long to be used as a label value
_SHOWN = 160  # the maximum number of characters of a value or an error in a report
_BLOCKED_ROLLBACK = (
    "{} blocks its StatefulSet although the spec that kept it from starting has been taken back. This is a trap of "
    "Kubernetes (https://github.com/kubernetes/kubernetes/issues/67250): by default, an outdated pod is replaced only "
    "when it is ready. Set podManagementPolicy to Parallel, or let the controller delete the pod."
)
_BLOCKED_ROLLBACK_ADVICE = 'If users are expected to delete the pod by hand, pass skip=["rollback"].'


class Case(NamedTuple):
    """A generated scenario, and the states that its steps should lead to.

    `equivalents` has one object per step. Creating that object in a fresh cluster must lead to the same state as the
    step does. If a step is not checked in this way, its entry is None.
    """

    scenario: Scenario
    equivalents: tuple[Json | None, ...]

    @property
    def is_ordinary(self) -> bool:
        """Whether all specs in the scenario are expected to work. Faults are only injected into such scenarios."""
        return not self.scenario.tolerated


class Explorer:
    """Generates and checks the scenarios for one example object.

    `example` is the object that the user passed to `assert_converges`, and `schema` is the schema of its kind. `inputs`
    are the other objects that the cluster contains at the start, each paired with the schema of its kind. Any schema
    may be empty. The methods raise AssertionError if a check fails.
    """

    def __init__(
        self, search: Search, scenario: Scenario, example: Json, schema: Json, inputs: Sequence[tuple[Json, Json]]
    ) -> None:
        self._search, self._scenario, self._example, self._schema = search, scenario, example, schema
        self._inputs = inputs
        self._created: dict[str, Reference | None] = {}
        self._counts: Counter[str] = Counter()

    def cases(self) -> Iterator[Case]:
        """Yield a scenario that creates, deletes and recreates the user's object, then scenarios that edit its fields.

        The first scenario has the name "life". Each of the other scenarios edits one field and reverts the edit. Some
        fields only have an effect together with other fields. Each field is therefore edited twice: once in the object
        as the user passed it, and once in a copy that has all optional fields set.

        No further fields are edited once half of the work limit (the `budget` of `assert_converges`) is used up.
        """
        example = self._example
        steps = [self._create(example), _delete("delete", example), self._create(example)]
        yield Case(self._with("life", steps), (example, None, example))
        if not self._search.skips("edit:metadata.name"):
            self._try_long_name()
        self._change_inputs(example, self._inputs, share=1 / 4)
        full = example
        for field in edits.fields(example, self._schema):
            for case in self._edit(example, field):
                yield case
                if case.is_ordinary and not field.current:
                    full = self._with_option(full, field, case.equivalents[1])
        names = edits.texts_in(full) - edits.texts_in(example)
        self._change_inputs(full, [each for each in self._inputs if _key(each[0]).name in names], share=5 / 8)
        for field in edits.fields(full, self._schema) if full != example else ():
            yield from self._edit(full, field) if not (field.missing or field.is_built_in) else ()

    def check(self, case: Case) -> Reference | None:
        """Play the scenario of `case` without faults, and check the result.

        Return the run, so that runs with faults can be compared with it. Return None if the API server rejects one of
        the scenario's edits.
        """
        search, run = self._search, self._search.play(case.scenario)
        # The server rejects an edit if, for example, the field is immutable.
        if run.has_failed_step and case.scenario.name.startswith("edit:"):
            error = run.violation and run.violation.__cause__
            search.coverage.rejected.setdefault(case.scenario.name.split(":")[1], str(error)[:_SHOWN])
            return None
        reference = search.accept(run)
        if case.scenario.name == "life":
            # This is the first scenario. Repeat it right away, to find out early whether two runs without faults lead
            # to the same states.
            search.calibrate(reference)
            # The scenario has created an object and deleted it. Compare the cluster before the creation with the
            # cluster after the deletion. A field that differs may describe a past event, as a counter of deletions
            # does. Add such fields to `search.records`, which is the set of fields that later comparisons ignore.
            start, _, deleted = run.step_records[:3]
            history.without_records(start, deleted, search.records, earlier=start)
        self._check_still_accepted(case, run)
        for step, obj in enumerate(case.equivalents, start=1):
            step_record = run.step_records[step]
            if obj is None or step_record.errors or (created := self._create_directly(obj)) is None:
                continue
            if step_record.blocking:
                self._report_blocked_rollback(run, step)
                break
            self._compare(case, run, step, created)
            if stale := stale_pod(step_record, run.step_records[1]):
                raise report(run, Problem(step, stale), 'If it reloads the files, pass skip=["stale-config"].')
        return reference

    def _check_still_accepted(self, case: Case, run: ScenarioRun) -> None:
        """Report a spec that the controller accepts in the first step, but rejects in the last step."""
        for error in () if run.step_records[1].errors else run.step_records[-1].errors:
            text = f"a spec that was accepted at first fails with {describe_exception(error)}"
            if not case.is_ordinary:
                self._warn(run, text)
            # That can be legitimate: an edit in between may have enlarged a volume, which cannot shrink. It is a bug if
            # the only cause is that time has passed. To find out, replay the scenario without the idle time.
            elif not self._search.play(replace(case.scenario, idles=False)).step_records[-1].errors:
                raise report(run, Problem(len(case.equivalents), f"{text}, but only if time passes between the steps"))

    def _report_blocked_rollback(self, run: ScenarioRun, step: int) -> None:
        pod, unschedulable = next(iter(run.step_records[step].blocking.items()))
        if unschedulable:
            raise report(run, Problem(step, _BLOCKED_ROLLBACK.format(pod)), _BLOCKED_ROLLBACK_ADVICE)
        # The pod blocks the StatefulSet's rollout for a reason other than scheduling, such as a wrong image. Only issue
        # a warning, because nearly every controller that creates a StatefulSet has this problem.
        self._search.warnings.setdefault("rollback", f"{_BLOCKED_ROLLBACK.format(pod)} {_BLOCKED_ROLLBACK_ADVICE}")

    def _compare(self, case: Case, run: ScenarioRun, step: int, created: Reference) -> None:
        """Fail if the state after a step differs from that in `created`, which has created the same spec at once."""
        step_record, is_life = run.step_records[step], case.scenario.name == "life"
        optional = set(step_record.kept)
        # The last step returns to the original spec. A Job or pod that ran to completion for that spec in the first
        # step need not run a second time, so it may be missing from the state.
        if not is_life and case.equivalents[step - 1] == case.equivalents[-1]:
            optional |= {name for name in run.step_records[1].kept if name.startswith(("Job/", "Pod/"))}
        if difference(created.run.step_records[1], step_record, optional):
            self._search.calibrate(created)
            expected, earlier = created.run.step_records[1], run.step_records[1 if is_life else step - 1]
            state = history.without_records(expected, step_record, self._search.records, earlier)
            if lines := difference(expected, replace(step_record, state=state), optional):
                text = "the state depends on the history (- if this spec is created at once, + in this run):"
                raise report(run, Problem(step, "\n".join([text, *lines]), expected))

    def _edit(self, base: Json, field: edits.EditedField) -> Iterator[Case]:
        search, coverage, name = self._search, self._search.coverage, field.name
        if search.skips(f"edit:{name}") or PREFIX in name:
            return
        ways = edits.changes(field) if search.spent < search.budget / 2 else None
        reaches_pods = False
        for way in ways or ():
            values = [*way, *self._references(field)] if edits.texts_in(way) - edits.texts_in(base) else way
            candidates = [(value, edits.put(base, self._schema, field.path, value)) for value in values]
            candidates = [each for each in candidates if _simulated(each[1]) == _simulated(base)]
            if (choice := self._choose(base, field, candidates)) is None:
                continue
            value, edited, created = choice
            if name not in coverage.fields:
                coverage.fields.append(name)
            yield self._edit_and_revert(base, field, value, edited, is_good=not created.step_records[1].errors)
            reaches_pods |= _pods(created) != _pods(self._run_of(base))
        if reaches_pods and not search.skips("rollback"):
            values = [value for way in edits.changes(field, [BROKEN]) for value in way]
            for value in [value for value in values if BROKEN in edits.texts_in(value)][:1]:
                broken = edits.put(base, self._schema, field.path, value)
                if _simulated(broken) == _simulated(base) and self._create_directly(broken) is not None:
                    yield self._edit_and_revert(base, field, value, broken, is_good=False)
        is_group = isinstance(field.value, dict) and ("properties" in field.schema or not field.schema)
        if not is_group and name not in coverage.fields and name not in coverage.fields_left_out:
            coverage.fields_left_out.append(name)

    def _references(self, field: edits.EditedField) -> list[Any]:
        """Return values for `field` that refer by name to one of the initial objects, such as a Secret.

        These values are needed for controllers that reject a reference to an object that does not exist.
        """
        names = sorted({_key(obj).name for obj, _ in self._inputs} - edits.texts_in(field.current))
        ways = edits.changes(field, names) if names else []
        return [value for way in ways for value in way if edits.texts_in(value) & {*names}]

    def _choose(
        self, base: Json, field: edits.EditedField, candidates: list[tuple[Any, Json]]
    ) -> tuple[Any, Json, ScenarioRun] | None:
        """Choose the first candidate that the controller accepts. Each candidate is an edited object.

        If the controller accepts none, choose the first object that the API server accepts. Return the field's value,
        the chosen object, and the run that created the object. Return None if the API server rejects all candidates.
        """
        rejected = None
        for value, edited in candidates:
            if (created := self._create_directly(edited, field.name)) is None:
                continue
            if not created.run.step_records[1].errors:
                return value, edited, created.run
            rejected = rejected or (value, edited, created.run)
        if rejected is not None:
            _, edited, run = rejected
            error = run.step_records[1].errors[0]
            has_invented_text = (
                edits.texts_in(edited) - edits.texts_in(base) - edits.texts_in(field.schema.get("enum", []))
            )
            is_reported = (
                isinstance(error, TemporaryError | TerminalError) or states.title(edited) in run.step_records[1].unready
            )
            if not has_invented_text and not is_reported and not isinstance(error, NotFoundError):
                self._search.accept(self._search.play(replace(run.scenario, tolerated=())))
            if not has_invented_text and isinstance(error, InvalidError | BadRequestError):
                self._warn(run, f"the server keeps rejecting a write with {describe_exception(error)}")
            self._note_rejection(field.name, describe_exception(error))
        return rejected

    def _edit_and_revert(
        self, base: Json, field: edits.EditedField, value: Any, edited: Json, *, is_good: bool
    ) -> Case:
        self._counts[field.name] += 1
        steps = [self._create(base), _update(_title(field.name, value), edited), _update("take that back", base)]
        scenario = self._with(f"edit:{field.name}:{self._counts[field.name]}", steps)
        if is_good:
            return Case(scenario, (None, edited, base))
        return Case(replace(scenario, tolerated=_REJECTIONS), (None, None, base))

    def _with_option(self, full: Json, field: edits.EditedField, edited: Json | None) -> Json:
        """Return a copy of the object `full` in which `field` has the same value as in the object `edited`.

        Return `full` unchanged if it already has a value for the field, if `edited` has none, or if the API server or
        the controller rejects the resulting object.
        """
        if (value := states.value_at(edited, field.path)) is None or states.value_at(full, field.path):
            return full
        candidate = edits.put(full, self._schema, field.path, value)
        created = self._create_directly(candidate, field.name)
        return candidate if created is not None and not created.run.step_records[1].errors else full

    def _try_long_name(self) -> None:
        limit = states.value_at(self._schema, ("properties", "metadata", "properties", "name", "maxLength"))
        name = _key(self._example).name.ljust(min(limit or _LONG_NAME, _LONG_NAME), "x")
        created = self._create_directly(edits.put(self._example, {}, ("metadata", "name"), name), "metadata.name")
        usual = self._run_of(self._example).step_records[1]
        if created is None or usual.errors:
            return
        step_record, text = created.run.step_records[1], f"with a name of {len(name)} characters"
        if not step_record.errors and len(step_record.unready) <= len(usual.unready):
            return
        reason = [*map(describe_exception, step_record.errors), *step_record.unready.values()][0]
        # The controller has failed on the object with the long name. Most operators reject such a name and report that
        # in the object's status, which is no reason to warn. Warn only if the CRD has a maxLength that explicitly
        # allows a name of this length, or if the controller's error is not a rejection of the name.
        allowed = TerminalError if limit else (TerminalError, InvalidError)
        is_rejected = all(isinstance(error, allowed) for error in step_record.errors)
        if is_rejected and (step_record.errors or not limit):
            self._note_rejection("metadata.name", f"{text} (crd() has max_name_length): {reason}")
        else:
            self._warn(created.run, f"{text}, the example fails ({reason[:_SHOWN]})")

    def _warn(self, run: ScenarioRun, text: str) -> None:
        name = run.scenario.name.rpartition(":")[0] or run.scenario.name
        steps = ", ".join(step_record.title for step_record in run.step_records[1:])
        advice = f' If that is intended, pass skip=["{name}"].' if name.startswith("edit:") else ""
        self._search.warnings.setdefault(name, f"{steps}: {text}.{advice}")

    def _note_rejection(self, field: str, reason: str) -> None:
        """Add the reason why an edited value of `field` was rejected to the coverage summary.

        If the controller rejects the user's object even without any edit, the field is not to blame. In that case, the
        summary gets the error for the unedited object, under the key "the example".
        """
        for error in self._run_of(self._example).step_records[1].errors[:1]:
            field, reason = "the example", describe_exception(error)
        self._search.coverage.rejected.setdefault(field, reason[:_SHOWN])

    def _create_directly(self, obj: Json, field: str = "") -> Reference | None:
        """Return a run whose only step creates `obj`, or None if the API server rejects the object."""
        if (text := json.dumps(obj, sort_keys=True)) not in self._created:
            self._counts[field] += 1
            name = f"edit:{field}:{self._counts[field]}" if field else "create"
            run = self._search.play(replace(self._with(name, [self._create(obj)]), tolerated=_REJECTIONS))
            self._created[text] = None if run.has_failed_step else self._search.accept(run)
        return self._created[text]

    def _run_of(self, obj: Json) -> ScenarioRun:
        created = self._create_directly(obj)
        assert created is not None
        return created.run

    # Changes to the objects that the cluster contains at the start (the `objects` argument of `assert_converges`)

    def _change_inputs(self, base: Json, inputs: Sequence[tuple[Json, Json]], share: float) -> None:
        """Play scenarios that create `base` and then delete or edit one of the initial objects in `inputs`.

        :param share: a fraction of the work limit (the `budget` of `assert_converges`). Once all runs together have
            used this fraction, no new scenario starts.
        """
        search, coverage = self._search, self._search.coverage
        for name, change, undo, tolerated in _input_changes(inputs):
            if search.skips(f"edit:{name}"):
                continue
            if search.spent >= search.budget * share:
                coverage.fields_left_out += {name} - {*coverage.fields, *coverage.fields_left_out}
                continue
            self._counts[name] += 1
            scenario = self._with(f"edit:{name}:{self._counts[name]}", [self._create(base), change, undo])
            run = search.play(replace(scenario, tolerated=tolerated))
            if not run.has_failed_step:
                self._check_input(search.accept(run), base, change)
                coverage.fields += {name} - {*coverage.fields}

    def _check_input(self, reference: Reference, base: Json, change: Step) -> None:
        """Fail if the controller needs a restart to notice a change to an object that it reads, such as a Secret.

        The step `change` edits or deletes that object. Any other problem with the new state only causes a warning,
        because the controller may be correct. For example, it may read the Secret only once on purpose, or keep its
        existing children while the Secret is missing.
        """
        search, run = self._search, reference.run
        for step in (2, 3):
            step_record = run.step_records[step]
            if step_record.trace <= {*step_record.inputs} and not search.skips("down"):
                restarted = search.play(run.scenario, [Fault("down", step)])
                has_written = restarted.step_records[-1].trace != step_record.trace
                if has_written and not restarted.violation and search.judge(restarted, reference):
                    lines = difference(restarted.step_records[step], step_record, ())
                    listener = "a watch" if run.scenario.has_manager else "a handler"
                    text = f"the change is missed: is there {listener} for it? (- after a restart, + in this run)"
                    raise report(run, Problem(step, "\n".join([text, *lines])))
        changed, created = run.step_records[2], self._create_directly(base)
        comparisons = [(created, run.step_records[3])]
        if not changed.errors and not any(line.startswith("delete ") for line in changed.inputs):
            at_once = _named("", lambda client: (change(client), self._create(base)(client)))
            comparisons.append((search.accept(search.play(replace(run.scenario, steps=[at_once]))), changed))
            if stale := stale_pod(changed, run.step_records[1]):
                self._warn(run, stale)
        for expected, actual in comparisons:
            assert expected is not None
            optional = actual.kept | expected.run.step_records[1].kept
            if difference(expected.run.step_records[1], actual, optional):
                search.calibrate(expected)
                if lines := difference(expected.run.step_records[1], actual, optional):
                    self._warn(run, "\n".join([f"the state after {actual.title} depends on the history:", *lines]))

    # Steps

    def _with(self, name: str, steps: list[Step]) -> Scenario:
        return replace(self._scenario, name=name, steps=steps, idles=True)

    def _create(self, obj: Json) -> Step:
        fields = obj.get("spec") or {name: obj[name] for name in obj.keys() - {"apiVersion", "kind", "metadata"}}
        title = "create the example" if obj is self._example else f"create it with {_show(fields, 4 * _SHOWN)}"
        return _named(title, lambda client: _resource(client, obj).create(obj))


def _input_changes(
    inputs: Sequence[tuple[Json, Json]],
) -> Iterator[tuple[str, Step, Step, tuple[type[Exception], ...]]]:
    """Yield the possible deletions and edits of the initial objects in `inputs`.

    Each item consists of a name, the step that makes the change, the step that reverts it, and the exception types that
    the controller may raise. After a deletion, the controller may raise any exception, because we cannot know whether
    the deleted object is optional. Any exception is also allowed after an edit of an object that has no schema, because
    we cannot know which values are valid.
    """
    for obj, _ in inputs:
        name = states.title(obj)
        yield name, _delete(f"delete {name}", obj), _create_again(obj), (Exception,)
    for stored, schema in inputs:
        obj = edits.with_string_data(stored)
        for field in edits.fields(obj, schema):
            name = f"{states.title(obj)}.{field.name}"
            for value, *_ in edits.changes(field):
                change = _update(_title(name, value), edits.put(obj, schema, field.path, value))
                yield name, change, _update("take that back", obj), _REJECTIONS if schema else (Exception,)


def _simulated(obj: Json) -> set[str]:
    """Return the annotations in `obj` that tell the simulation how pods behave.

    These annotations belong to the test and mean nothing to the controller, so no edit may change them.
    """
    return {*re.findall(rf'"{re.escape(PREFIX)}[^"]*": "[^"]*"', json.dumps(obj))}


def _title(name: str, value: Any) -> str:
    return f"remove {name}" if value is edits.ABSENT else f"set {name} to {_show(value)}"


def _update(title: str, obj: Json) -> Step:
    def update(client: FakeClient) -> None:
        resource = _resource(client, obj)
        stored = resource.get(_key(obj)).to_dict()
        edited = obj | {name: stored[name] for name in ("metadata", "status") if name in stored}
        resource.replace(_with_selector(edited, stored) if (obj["apiVersion"], obj["kind"]) == JOB else edited)

    return _named(title, update)


def _with_selector(job: Json, stored: Json) -> Json:
    """Return an edited Job with the stored selector and pod labels. The server generates both, and forbids changes."""
    labels = ("spec", "template", "metadata", "labels")
    edited = edits.put(job, {}, labels, states.value_at(stored, labels) | (states.value_at(job, labels) or {}))
    return job | {"spec": {"selector": stored["spec"]["selector"]} | edited["spec"]}


def _delete(title: str, obj: Json) -> Step:
    def delete(client: FakeClient) -> None:
        with suppress(NotFoundError):  # a controller may delete the object itself, for example after its TTL
            _resource(client, obj).delete(_key(obj))

    return _named(title, delete)


def _create_again(obj: Json) -> Step:
    def create(client: FakeClient) -> None:
        _resource(client, obj).create(obj)
        if obj.get("status"):
            _resource(client, obj).patch(_key(obj), {"status": obj["status"]}, subresource="status")

    return _named("create it again", create)


def _resource(client: FakeClient, obj: Json) -> Resource[Any]:
    return client.resource(obj["apiVersion"], obj["kind"])


def _key(obj: Json) -> ObjectKey:
    return ObjectKey(obj["metadata"].get("namespace", ""), obj["metadata"]["name"])


def _named(title: str, function: Callable[[FakeClient], object]) -> Step:
    def step(client: FakeClient) -> None:
        function(client)

    step.__name__ = title
    return step


def _show(value: object, limit: int = _SHOWN) -> str:
    text = json.dumps(value)
    return text if len(text) <= limit else f"{text[:limit]}..."


def _pods(run: ScenarioRun) -> list[Any]:
    return [obj["spec"] for obj in run.step_records[1].versions if obj["kind"] == "Pod"]
