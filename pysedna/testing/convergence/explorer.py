"""`Explorer`: writes the scenarios for an example object, and checks that an edit leads where a creation does.

The idea is that of Acto (Gu et al., SOSP 2023).
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from informers import BadRequestError, InvalidError, KindNotFoundError, NotFoundError, ObjectKey
from informers.errors import describe_exception
from informers.objects.views import Json
from pysedna.apiserver.workloads import BROKEN
from pysedna.controller import TemporaryError, TerminalError
from pysedna.testing.convergence import edits, history, states
from pysedna.testing.convergence.judge import Problem, difference, report, stale_pod
from pysedna.testing.convergence.scenario import Run, Scenario, Step
from pysedna.testing.convergence.search import Reference, Search
from pysedna.testing.fake_client import FakeClient

_REFUSALS = (InvalidError, BadRequestError, NotFoundError, KindNotFoundError, ValueError)  # of a value that we made up
_LONG_NAME = 64  # too long for the value of a label
_SHOWN = 160  # characters of a value or an error
_BLOCKED_ROLLBACK = (
    "{} blocks its StatefulSet although the spec that kept it from starting has been taken back. This is a trap of "
    "Kubernetes (https://github.com/kubernetes/kubernetes/issues/67250): by default, an outdated pod is replaced only "
    "when it is ready. Set podManagementPolicy to Parallel, or let the controller delete the pod."
)
_BLOCKED_ROLLBACK_ADVICE = 'If users are expected to delete the pod by hand, pass skip=["rollback"].'


class Case(NamedTuple):
    """A scenario, with the object whose creation should lead to the same state as each step; None for no such check."""

    scenario: Scenario
    equivalents: tuple[Json | None, ...]

    @property
    def is_ordinary(self) -> bool:
        """Whether all its specs are good ones. Only then are faults injected."""
        return not self.scenario.tolerated


class Explorer:
    """`schema` is that of the example's kind, or empty. The methods raise AssertionError."""

    def __init__(self, search: Search, scenario: Scenario, example: Json, schema: Json) -> None:
        self._search, self._scenario, self._example, self._schema = search, scenario, example, schema
        self._kind = example["apiVersion"], example["kind"]
        self._key = ObjectKey(example["metadata"].get("namespace", ""), example["metadata"]["name"])
        self._created: dict[str, Reference | None] = {}
        self._counts: Counter[str] = Counter()

    def cases(self) -> Iterator[Case]:
        """Yield the life of the example, and then edits while half of the budget is left.

        Each field is edited in the example, and again when all options are set, since some matter only together.
        """
        example = self._example
        steps = [self._create(example), _named("delete", self._delete), self._create(example)]
        yield Case(self._with("life", steps), (example, None, example))
        full = example
        for field in edits.fields(example, self._schema):
            for case in self._edit(example, field):
                yield case
                if case.is_ordinary and not field.current:
                    full = self._with_option(full, field, case.equivalents[1])
        for field in edits.fields(full, self._schema) if full != example else ():
            yield from self._edit(full, field) if not field.missing else ()
        if self._search.spent < self._search.budget / 2 and not self._search.skips("edit:metadata.name"):
            self._try_long_name()

    def check(self, case: Case) -> Reference | None:
        """Play and judge a case without faults. Return None if the server refuses one of its edits."""
        search, run = self._search, self._search.play(case.scenario)
        if run.has_failed_step and case.scenario.name.startswith("edit:"):  # such as that of an immutable field
            error = run.violation and run.violation.__cause__
            search.coverage.refused.setdefault(case.scenario.name.split(":")[1], str(error)[:_SHOWN])
            return None
        reference = search.accept(run)
        if case.scenario.name == "life":
            search.calibrate(reference)  # at once, to see whether runs are repeatable at all
            start, _, deleted = run.step_records[:3]  # the example may leave records in other objects
            history.without_records(start, deleted, search.records, earlier=start)
        for step, obj in enumerate(case.equivalents, start=1):
            step_record = run.step_records[step]
            if obj is None or step_record.errors or (created := self._create_directly(obj)) is None:
                continue
            for pod, unschedulable in step_record.blocking.items():
                if unschedulable:
                    raise report(run, Problem(step, _BLOCKED_ROLLBACK.format(pod)), _BLOCKED_ROLLBACK_ADVICE)
                # A wrong image would fail nearly every controller that has a StatefulSet.
                search.warnings.setdefault("rollback", f"{_BLOCKED_ROLLBACK.format(pod)} {_BLOCKED_ROLLBACK_ADVICE}")
                return reference
            optional = set(step_record.kept)
            if case.scenario.name != "life" and obj == case.equivalents[-1]:  # what has run need not run again
                optional |= {name for name in run.step_records[1].kept if name.startswith(("Job/", "Pod/"))}
            if difference(created.run.step_records[1], step_record, optional):
                search.calibrate(created)
                expected, earlier = (
                    created.run.step_records[1],
                    run.step_records[1 if case.scenario.name == "life" else step - 1],
                )
                state = history.without_records(expected, step_record, search.records, earlier)
                if lines := difference(expected, replace(step_record, state=state), optional):
                    text = "the state depends on the history (- if this spec is created at once, + in this run):"
                    raise report(run, Problem(step, "\n".join([text, *lines])))
            if stale := stale_pod(step_record, run.step_records[1]):
                raise report(run, Problem(step, stale), 'If it reloads the files, pass skip=["stale-config"].')
        return reference

    def _edit(self, base: Json, field: edits.Field) -> Iterator[Case]:
        search, coverage, name = self._search, self._search.coverage, field.name
        if search.skips(f"edit:{name}"):
            return
        ways = edits.changes(field) if search.spent < search.budget / 2 else None
        reaches_pods = False
        for way in ways or ():
            candidates = [(value, edits.put(base, self._schema, field.path, value)) for value in way]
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
                if self._create_directly(broken) is not None:
                    yield self._edit_and_revert(base, field, value, broken, is_good=False)
        is_group = isinstance(field.value, dict) and ("properties" in field.schema or not field.schema)
        if not is_group and name not in coverage.fields and name not in coverage.fields_left_out:
            coverage.fields_left_out.append(name)

    def _choose(
        self, base: Json, field: edits.Field, candidates: list[tuple[Any, Json]]
    ) -> tuple[Any, Json, Run] | None:
        """Return the first candidate that the controller accepts, or else the first that the server does."""
        refused = None
        for value, edited in candidates:
            if (created := self._create_directly(edited, field.name)) is None:
                continue
            if not created.run.step_records[1].errors:
                return value, edited, created.run
            refused = refused or (value, edited, created.run)
        if refused is not None:
            _, edited, run = refused
            error = run.step_records[1].errors[0]
            has_invented_text = (
                edits.texts_in(edited) - edits.texts_in(base) - edits.texts_in(field.schema.get("enum", []))
            )
            is_reported = (
                isinstance(error, TemporaryError | TerminalError) or states.title(edited) in run.step_records[1].unready
            )
            if not has_invented_text and not is_reported and not isinstance(error, NotFoundError):
                self._search.accept(self._search.play(replace(run.scenario, tolerated=())))
            self._note_refusal(field.name, describe_exception(error))
        return refused

    def _edit_and_revert(self, base: Json, field: edits.Field, value: Any, edited: Json, *, is_good: bool) -> Case:
        self._counts[field.name] += 1
        title = f"remove {field.name}" if value is edits.ABSENT else f"set {field.name} to {_show(value)}"
        steps = [self._create(base), self._update(title, edited), self._update("take that back", base)]
        scenario = self._with(f"edit:{field.name}:{self._counts[field.name]}", steps)
        if is_good:
            return Case(scenario, (None, edited, base))
        return Case(replace(scenario, tolerated=_REFUSALS), (None, None, base))

    def _with_option(self, full: Json, field: edits.Field, edited: Json | None) -> Json:
        """Return `full` with the value that `edited` has in `field`, if that sets an option and is accepted."""
        if (value := states.value_at(edited, field.path)) is None or states.value_at(full, field.path):
            return full
        candidate = edits.put(full, self._schema, field.path, value)
        created = self._create_directly(candidate, field.name)
        return candidate if created is not None and not created.run.step_records[1].errors else full

    def _try_long_name(self) -> None:
        limit = states.value_at(self._schema, ("properties", "metadata", "properties", "name", "maxLength"))
        name = self._key.name.ljust(min(limit or _LONG_NAME, _LONG_NAME), "x")
        created = self._create_directly(edits.put(self._example, {}, ("metadata", "name"), name), "metadata.name")
        for error in created.run.step_records[1].errors[:1] if created else ():
            advice = f"with {len(name)} characters, {type(error).__name__}; crd() has max_name_length"
            self._note_refusal("metadata.name", advice)

    def _note_refusal(self, field: str, reason: str) -> None:
        """A field is not to blame if the controller does not accept the example either."""
        for error in self._run_of(self._example).step_records[1].errors[:1]:
            field, reason = "the example", describe_exception(error)
        self._search.coverage.refused.setdefault(field, reason[:_SHOWN])

    def _create_directly(self, obj: Json, field: str = "") -> Reference | None:
        """Return the run that creates `obj`; None if the server refuses it."""
        if (text := json.dumps(obj, sort_keys=True)) not in self._created:
            self._counts[field] += 1
            name = f"edit:{field}:{self._counts[field]}" if field else "create"
            run = self._search.play(replace(self._with(name, [self._create(obj)]), tolerated=_REFUSALS))
            self._created[text] = None if run.has_failed_step else self._search.accept(run)
        return self._created[text]

    def _run_of(self, obj: Json) -> Run:
        created = self._create_directly(obj)
        assert created is not None
        return created.run

    # Steps

    def _with(self, name: str, steps: list[Step]) -> Scenario:
        return replace(self._scenario, name=name, steps=steps)

    def _create(self, obj: Json) -> Step:
        fields = obj.get("spec") or {name: obj[name] for name in obj.keys() - {"apiVersion", "kind", "metadata"}}
        title = "create the example" if obj is self._example else f"create it with {_show(fields, 4 * _SHOWN)}"
        return _named(title, lambda client: client.resource(self._kind).create(obj))

    def _update(self, title: str, obj: Json) -> Step:
        def update(client: FakeClient) -> None:
            resource = client.resource(self._kind)
            stored = resource.get(self._key).to_dict()
            resource.replace(obj | {name: stored[name] for name in ("metadata", "status") if name in stored})

        return _named(title, update)

    def _delete(self, client: FakeClient) -> None:
        client.resource(self._kind).delete(self._key)


def _named(title: str, function: Callable[[FakeClient], object]) -> Step:
    def step(client: FakeClient) -> None:
        function(client)

    step.__name__ = title
    return step


def _show(value: object, limit: int = _SHOWN) -> str:
    text = json.dumps(value)
    return text if len(text) <= limit else f"{text[:limit]}..."


def _pods(run: Run) -> list[Any]:
    return [obj["spec"] for obj in run.step_records[1].versions if obj["kind"] == "Pod"]
