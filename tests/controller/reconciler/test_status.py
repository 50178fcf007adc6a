"""The status that is written after a reconcile."""

import pytest

from informers.objects.views import Json
from pysedna.controller.helpers.changes import with_changes
from pysedna.controller.reconciler.status import REPORTED_FIELDS, Report, Verdict, with_report

READY = {"type": "Ready", "status": "True", "reason": "Running", "message": ""}
FAILED = {"type": "Ready", "status": "False", "reason": "ReconcileFailed", "message": "no"}
FOREIGN = {"type": "Audited", "status": "True"}
FAILURE = Verdict("ReconcileFailed", "no")


def dated(condition: Json, generation: int = 1, time: str = "then") -> Json:
    return {**condition, "observedGeneration": generation, "lastTransitionTime": time}


@pytest.mark.parametrize(
    ("stored", "before", "after", "expected"),
    [
        pytest.param({"a": {"b": 1, "x": 1}}, {"a": {"b": 1}}, {"a": {"b": 2}}, {"a": {"b": 2, "x": 1}}, id="unknown"),
        pytest.param(
            {"a": [{"x": 1}]}, {"a": [{}]}, {"a": [{"b": 1}, {}]}, {"a": [{"b": 1}, {"x": 1}]}, id="in a list"
        ),
        pytest.param({"a": 1, "b": 1}, {"a": 1, "b": 1}, {"b": None}, {}, id="removed"),
        pytest.param({"a": [1]}, {"a": [1]}, {"a": []}, {"a": []}, id="emptied"),
        pytest.param({}, {"a": 0, "b": []}, {"a": 0, "b": []}, {"a": 0}, id="defaults"),
        pytest.param({"a": "+00:00"}, {"a": "Z"}, {"a": "Z"}, {"a": "+00:00"}, id="another spelling"),
    ],
)
def test_only_status_fields_that_the_function_changed_are_written(
    stored: Json, before: Json, after: Json, expected: Json
) -> None:
    assert with_changes(stored, before, after) == expected


@pytest.mark.parametrize(
    ("stored", "returned", "failure", "expected"),
    [
        pytest.param([FOREIGN], [FOREIGN, READY], None, [FOREIGN, dated(READY, 2, "now")], id="new"),
        pytest.param([dated(READY)], [READY], None, [dated(READY, 2)], id="set again"),
        pytest.param([dated(READY)], [dated(READY)], None, [dated(READY)], id="not set again"),
        pytest.param([dated(READY)], [READY], FAILURE, [dated(FAILED, 2, "now")], id="failed"),
        pytest.param([dated(FAILED, 2)], [READY], FAILURE, [dated(FAILED, 2)], id="failed again"),
        pytest.param([dated(FAILED)], [dated(FAILED)], None, [], id="recovered"),
    ],
)
def test_conditions_are_dated(
    stored: list[Json], returned: list[Json], failure: Verdict | None, expected: list[Json]
) -> None:
    status = with_report(
        {"conditions": returned},
        {"conditions": stored},
        Report("test", failure),
        fields=REPORTED_FIELDS,
        generation=2,
        now="now",
    )
    assert status == {"conditions": expected, "observedGeneration": 2}


def test_a_changed_list_item_keeps_its_unknown_fields_and_a_new_one_gets_none() -> None:
    stored = [{"type": "A", "status": "False", "severity": "Info"}, {"type": "B", "severity": "Error"}]
    before = [{"type": "A", "status": "False"}, {"type": "B"}]
    after = [{"type": "A", "status": "True"}, {"type": "C"}]
    assert with_changes(stored, before, after) == [{"type": "A", "status": "True", "severity": "Info"}, {"type": "C"}]
