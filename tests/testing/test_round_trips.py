"""`assert_round_trips` finds what conversions lose, among the objects that a schema allows."""

import datetime
import re
import uuid
from collections.abc import Callable
from typing import Annotated, Any, Literal

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from lightkube.models.batch_v1 import JobTemplateSpec
from msgspec import Meta, Struct

from pysedna.controller import CustomResource, Manager, Status, rule
from pysedna.crds import structural_schema
from pysedna.testing import assert_round_trips
from pysedna.testing.apiserver.registry.schema import StructuralSchema
from pysedna.testing.schema_strategies import values
from tests.support.versions import Timer, TimerSpec, TimerV2, setup, to_v2

type Setup = Callable[[Manager], None]


def converting(hub: type[Any], spoke: type[Any], to_hub: Callable[[Any], Any], from_hub: Callable[[Any], Any]) -> Setup:
    return lambda manager: manager.conversion(hub, spoke, to_hub=to_hub, from_hub=from_hub)


def versions(spec: Any, statuses: tuple[type, type] = (Status, Status)) -> list[type[Any]]:
    """Return two versions of a kind with the same spec."""
    return [
        type("Box", (CustomResource,), {"api_version": f"example.com/v{n}", "__annotations__": fields})
        for n, fields in enumerate(({"spec": spec, "status": status} for status in statuses), 1)
    ]


def copying(v1: type[Any], v2: type[Any], change: Callable[[Any], Any] = lambda spec: spec) -> Setup:
    return converting(v1, v2, lambda new: v1(spec=new.spec), lambda old: v2(spec=change(old.spec)))


def test_conversions_that_lose_nothing_pass() -> None:
    assert_round_trips(setup, max_examples=20)


def test_a_field_that_only_the_spoke_has_is_shown_with_the_smallest_object() -> None:
    def forget_zone(new: TimerV2) -> Timer:
        return Timer(spec=TimerSpec(new.spec.minutes * 60 + new.spec.seconds), status=new.status)

    with pytest.raises(AssertionError) as failure:
        assert_round_trips(converting(Timer, TimerV2, forget_zone, to_v2))
    assert str(failure.value).splitlines() == [
        "converting Timer from v2 to v1 and back changes it. The smallest example:",
        '    v2: {"spec": {"minutes": 0, "seconds": 0, "zone": ""}, "status": {"observedGeneration": -1}}',
        '    v1: {"spec": {"seconds": 0}, "status": {"observedGeneration": -1}}',
        "Before (-) and after (+):",
        '-   spec.zone: ""',
        '+   spec.zone: "UTC"',
    ]


@pytest.mark.parametrize(
    ("spec", "change"),
    [
        (list[bool], lambda items: items[:3]),
        (int | str, lambda port: int(port) if re.fullmatch(r"[0-9]{3,9}", str(port)) else port),
        (Any, lambda value: "" if isinstance(value, dict) else value),
    ],
    ids=["a long list", "a number in a string", "a nested value"],
)
def test_the_loss_of_a_less_common_value_is_found(spec: Any, change: Callable[[Any], Any]) -> None:
    with pytest.raises(AssertionError, match="changes it"):
        assert_round_trips(copying(*versions(spec), change))


@pytest.mark.parametrize("field", ["labels", "annotations"])
def test_the_loss_of_metadata_is_found(field: str) -> None:
    v1, v2 = versions(bool)

    def overwrite(old: Any) -> Any:
        setattr(old.metadata, field, {})
        return v2(spec=old.spec)

    with pytest.raises(AssertionError, match=rf"-   metadata\.{field}"):
        assert_round_trips(converting(v1, v2, lambda new: v1(spec=new.spec), overwrite))


@pytest.mark.parametrize(("field", "key"), [("labels", "kept"), ("annotations", "not a key")])
def test_metadata_that_an_api_server_would_reject_is_found(field: str, key: str) -> None:
    v1, v2 = versions(bool)

    def keep(old: Any) -> Any:
        getattr(old.metadata, field)[key] = "not a label value"
        return v2(spec=old.spec)

    with pytest.raises(AssertionError, match=rf"metadata\.{field}: Invalid value"):
        assert_round_trips(converting(v1, v2, lambda new: v1(spec=new.spec), keep))


def test_a_status_with_another_schema_must_be_converted() -> None:
    class Renamed(Status):
        done: bool = False

    with pytest.raises(AssertionError, match=r"(?s)from v1 to v2 and back changes it.*\n-   status\."):
        assert_round_trips(copying(*versions(int, (Status, Renamed))))


def test_an_exception_is_shown_and_a_strategy_avoids_it() -> None:
    v1, v2 = versions(list[str])
    numbers = copying(v1, v2, lambda spec: [str(int(item)) for item in spec])
    with pytest.raises(AssertionError, match=r'(?s)fails\..*v1: {"spec": \[""\], .*}\nValueError: invalid literal'):
        assert_round_trips(numbers)
    digits = {".spec[]": st.integers().map(str)}
    assert_round_trips(numbers, strategies={v1: digits, v2: digits}, max_examples=10)


@pytest.mark.slow
@pytest.mark.needs_cel
def test_objects_that_break_a_rule_are_not_tried() -> None:
    v1, v2 = versions(Annotated[int, rule("self >= 0", "negative")])
    assert_round_trips(copying(v1, v2, abs), max_examples=20)
    with pytest.raises(ValueError, match="no generated Box is valid"):
        assert_round_trips(copying(*versions(Annotated[bool, rule("self != self", "never")])), max_examples=1)


def test_null_is_kept_where_it_differs_from_a_missing_field() -> None:
    class Limits(Struct):
        required: int | None
        limit: int | None = 5

    assert_round_trips(copying(*versions(list[Limits])), max_examples=20)


@pytest.mark.parametrize(
    ("declare", "strategies", "message"),
    [
        (lambda manager: None, {}, "setup must declare a conversion"),
        (setup, {TimerSpec: {}}, "expected the hub or a spoke"),
        (setup, {Timer: {"spec.seconds": st.just(1)}}, r"Timer has no field 'spec.seconds'; did you mean '\.spec\.sec"),
    ],
)
def test_a_check_that_would_do_nothing_is_refused(declare: Setup, strategies: Any, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        assert_round_trips(declare, strategies=strategies)


class Everything(Struct):
    choice: Literal["a", "b"]
    even: Annotated[int, Meta(gt=1, lt=8, multiple_of=2)]
    share: Annotated[float, Meta(gt=0, le=1)]
    name: Annotated[str, Meta(pattern=r"^\w+$", max_length=9)]
    word: Annotated[str, Meta(pattern=r"^\S+$")]
    port: int | str
    time: datetime.datetime
    day: datetime.date
    period: datetime.timedelta
    uid: uuid.UUID
    data: bytes
    tags: Annotated[set[bool], Meta(min_length=1)]
    sizes: Annotated[dict[str, int], Meta(max_length=1)]
    anything: Any
    status: Status
    template: JobTemplateSpec


SCHEMA = structural_schema(Everything)
SERVER = StructuralSchema(SCHEMA)


@settings(max_examples=25)
@given(values(SCHEMA, {}))
def test_generated_values_are_valid_and_can_be_decoded(value: dict[str, Any]) -> None:
    assert SERVER.problems(value) == []
    msgspec.json.decode(msgspec.json.encode(value), type=Everything)
