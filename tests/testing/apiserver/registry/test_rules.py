"""CEL rules in the schemas of custom resources: which values they refuse, and with which message."""

from typing import Annotated, Any

import msgspec
import pytest

from informers import InvalidError
from informers.objects.views import Json
from pysedna import crds
from pysedna.testing import FakeClient
from pysedna.testing.apiserver.registry.schema import StructuralSchema
from pysedna.testing.apiserver.registry.schema.rules import RULES, UNCHECKED, definition_problems

pytestmark = pytest.mark.needs_cel

LIMITS = {
    "type": "object",
    "properties": {
        "min": {"type": "integer"},
        "max": {"type": "integer"},
        "ratio": {"type": "number"},
        "namespace": {"type": "string"},
        "dry-run": {"type": "boolean"},
    },
}


def schema(rule: str, part: Json = LIMITS, **more: str) -> StructuralSchema:
    """Of an object whose `spec` has a rule."""
    return StructuralSchema({"type": "object", "properties": {"spec": {**part, RULES: [{"rule": rule, **more}]}}})


def said(schema: StructuralSchema, spec: Any, old: Any = None) -> list[str]:
    problems = schema.problems({"spec": spec}, None if old is None else {"spec": old})
    return [f"{problem.field}: {problem.message}" for problem in problems]


@pytest.mark.parametrize(
    ("rule", "good", "bad"),
    [
        ("self.min <= self.max", {"min": 1, "max": 2}, {"min": 3, "max": 2}),
        ("!has(self.min) || self.min > 0", {}, {"min": 0}),
        ("self.ratio + 0.5 < 2.0", {"ratio": 1}, {"ratio": 2}),  # a number without a fraction is a double too
        ("self.?max.orValue(3) > 2", {}, {"max": 1}),
        ("self.__namespace__.lowerAscii() == 'a'", {"namespace": "A"}, {"namespace": "b"}),
        ("has(self.namespace)", {"namespace": "a"}, {}),
        ("[self.min, self.max].distinct().size() == 2", {"min": 1, "max": 2}, {"min": 1, "max": 1}),
        ("self.dry__dash__run", {"dry-run": True}, {"dry-run": False}),
    ],
)
def test_a_rule_compares_the_fields_of_its_value(rule: str, good: Json, bad: Json) -> None:
    assert said(schema(rule, message="no"), good) == []
    assert said(schema(rule, message="no"), bad) == ["spec: Invalid value: no"]


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ({}, "failed rule: self.min < 5"),
        ({"message": "too much"}, "too much"),
        ({"message": "too much", "messageExpression": "string(self.min) + ' is too much'"}, "7 is too much"),
        ({"message": "too much", "messageExpression": "string(self.max)"}, "too much"),
    ],
)
def test_the_most_specific_message_is_used(texts: dict[str, str], expected: str) -> None:
    assert said(schema("self.min < 5", **texts), {"min": 7}) == [f"spec: Invalid value: {expected}"]


def test_a_rule_applies_to_each_item_and_each_member() -> None:
    even = {"type": "integer", RULES: [{"rule": "self % 2 == 0", "message": "odd"}]}
    properties = {"list": {"type": "array", "items": even}, "map": {"type": "object", "additionalProperties": even}}
    problems = StructuralSchema({"type": "object", "properties": properties}).problems(
        {"list": [2, 3], "map": {"a": 5, "b": 4}}
    )
    assert [(problem.field, problem.message) for problem in problems] == [
        ("list[1]", "Invalid value: 3: odd"),
        ("map[a]", "Invalid value: 5: odd"),
    ]


def test_a_rule_of_the_whole_object_sees_its_name() -> None:
    named = StructuralSchema({"type": "object", RULES: [{"rule": "self.metadata.name.size() < 3", "message": "long"}]})
    assert named.problems({"metadata": {"name": "ab", "labels": {"a": "b"}}}) == []
    assert [problem.message for problem in named.problems({"metadata": {"name": "abc"}})] == ["Invalid value: long"]


def test_a_transition_rule_applies_to_updates_only() -> None:
    growing = schema("self.min >= oldSelf.min", message="must not shrink")
    assert said(growing, {"min": 1}) == []
    assert said(growing, {"min": 2}, old={"min": 1}) == []
    assert said(growing, {"min": 1}, old={"min": 2}) == ["spec: Invalid value: must not shrink"]


def test_an_immutable_object_includes_its_unknown_fields() -> None:
    frozen = schema("self == oldSelf", LIMITS | {"x-kubernetes-preserve-unknown-fields": True}, message="immutable")
    assert said(frozen, {"min": 1, "other": 2}, old={"min": 1, "other": 1}) == ["spec: Invalid value: immutable"]


def test_an_update_may_keep_a_value_from_before_the_rule() -> None:
    limited = schema("self.min < 5", message="too much")
    assert said(limited, {"min": 7}, old={"min": 7}) == []
    assert said(limited, {"min": 8}, old={"min": 7}) == ["spec: Invalid value: too much"]


def test_rules_are_not_evaluated_for_values_of_a_wrong_type() -> None:
    problems = schema("self.min < 5").problems({"spec": {"min": "7"}})
    assert [problem.field for problem in problems] == [UNCHECKED.field, "spec.min"]


@pytest.mark.parametrize(
    ("rule", "why"),
    [
        ("self.min > 0", 'Key not found in map : "min"'),
        ("self.max / 0 > 0", "divide by zero"),
    ],
)
def test_a_rule_that_ends_in_an_error_refuses_the_value_and_says_why(rule: str, why: str) -> None:
    (text,) = said(schema(rule), {"max": 1})
    assert why in text
    assert text.endswith(f"evaluating rule: {rule}")


@pytest.mark.parametrize(
    ("rule", "field", "why"),
    [
        ({"rule": "self.a >"}, "rule", "compilation failed"),
        ({"rule": "other.a > 1"}, "rule", "undeclared reference to 'other"),
        ({"rule": "isUrl(self.a)"}, "rule", "undeclared reference to 'isUrl'"),
        ({"rule": "1 + 1"}, "rule", "must evaluate to bool, not int"),
        ({"rule": "true", "messageExpression": "1"}, "messageExpression", "must evaluate to string, not int"),
        ({"message": "x"}, "rule", "Required value"),
    ],
)
def test_a_rule_that_the_cluster_could_not_apply_is_refused(rule: dict[str, str], field: str, why: str) -> None:
    (problem,) = definition_problems({RULES: [rule]}, "schema")
    assert problem.field == f"schema.{RULES}[0].{field}"
    assert why in problem.message


@pytest.mark.parametrize(
    "rule",
    [
        {"rule": "isURL(self)"},
        {"rule": "self > duration('1s')"},
        {"rule": "oldSelf.hasValue()", "optionalOldSelf": True},
        {"rule": "'aaaaaaaaaa'.split('').all(a, " * 5 + "true" + ")" * 5},
    ],
)
def test_a_rule_that_needs_a_real_server_is_skipped_with_one_warning(
    rule: Json, caplog: pytest.LogCaptureFixture
) -> None:
    text = Annotated[str, msgspec.Meta(extra_json_schema={RULES: [rule]}), crds.rule("size(self) < 10", "too long")]
    definition = crds.crd(msgspec.defstruct("Link", [("spec", text, "default")]), "example.com/v1", namespaced=False)
    client = FakeClient()
    client.resource(definition["apiVersion"], definition["kind"]).create(definition)
    links = client.resource("example.com/v1", "Link")
    links.create({"metadata": {"name": "a"}, "spec": "http://a"})
    with pytest.raises(InvalidError, match="too long"):
        links.create({"metadata": {"name": "b"}, "spec": "http://example.com"})
    [warning] = caplog.messages
    assert warning.startswith(f"Link: only a real API server checks the rule {rule['rule']!r}")
