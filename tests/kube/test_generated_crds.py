"""For any type, `crd` names a field that it refuses, or the real server accepts only objects that can be decoded."""

import dataclasses
import enum
import itertools
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, Union
from uuid import UUID

import msgspec
import pydantic
import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from informers import InvalidError
from pysedna.controller import crd
from pysedna.testing import ControlPlane

pytestmark = [pytest.mark.kube, pytest.mark.filterwarnings("ignore::UserWarning")]

GROUPS = (f"types-{number}.example.com" for number in itertools.count())
STRANGERS = [None, "", "x", -1, 1.5, True, [], {}]


class Sample(NamedTuple):
    """A type, and JSON values on both sides of its limits. The first is valid."""

    type: Any
    values: list[Any]


def scalars(library: Any) -> list[Sample]:
    limit = pydantic.Field if library is pydantic else msgspec.Meta
    clock_times = ["10:00:00Z", "10:00:00", "10:00:00+99:00", "10:00:00,5Z", "23:59:60Z", "10:00:00.123456789+01:00"]
    return [
        Sample(int, [1, 2.0, 2**63 - 1, 2**64, 1e30]),
        Sample(float, [0.5, 1e300]),
        Sample(str, ["é"]),
        Sample(bool, [False, "true"]),
        Sample(Any, [{"a": [None]}]),
        Sample(bytes, ["YQ==", "YQ", "YQ==\n"]),
        Sample(datetime, [*(f"2026-01-01T{text}" for text in clock_times), "0000-01-01T00:00:00Z"]),
        Sample(date, ["2024-02-29", "2026-02-29", "0000-01-01"]),
        Sample(time, clock_times),
        Sample(timedelta, ["PT5S", "5s", "P", "P1DT", "P1Y", "-P999999DT99999H999999M99999999.5S"]),
        Sample(UUID, [str(UUID(int=1)), str(UUID(int=1)).replace("-", "", 1)]),
        Sample(Decimal, ["1.50", "1e9999", "1,5"]),
        Sample(Literal["auto", 1], ["auto", 1, "1"]),
        Sample(Literal["a", None], ["a"]),
        Sample(enum.IntEnum("Level", "LOW HIGH"), [1, 3]),
        Sample(Annotated[int, limit(gt=0, le=8, multiple_of=2)], [2, 0, 3, 8, 10]),
        Sample(Annotated[float, limit(ge=0, lt=1)], [0, 1]),
        Sample(Annotated[float, limit(multiple_of=0.1)], [0.2, 0.3]),
        Sample(Annotated[str, limit(min_length=2, max_length=3)], ["ab", "é", "abcd"]),
        Sample(Annotated[str, limit(pattern=r"^[a-z(?=]+\d?$")], ["a1", "A", "a\n"]),
        Sample(Annotated[str, limit(pattern=r"^\S[^\s,]$")], ["aé", "\xa0a", "a\v", "a\u3000"]),
        Sample(Annotated[int, limit(ge=0)] | Annotated[str, limit(pattern="%$")], [1, "5%"]),
    ]


def class_of(library: Any, name: str, fields: list[tuple[Any, ...]]) -> Any:
    if library is pydantic:
        return pydantic.create_model(name, **{field: (*rest, ...)[:2] for field, *rest in fields})
    if library is dataclasses:
        return dataclasses.make_dataclass(name, fields, frozen=True, kw_only=True)
    return msgspec.defstruct(name, fields, frozen=True, kw_only=True)


def decode(library: Any, value: Any, type_: Any) -> Any:
    if library is pydantic:
        return pydantic.TypeAdapter(type_).validate_json(msgspec.json.encode(value))
    return msgspec.json.decode(msgspec.json.encode(value), type=type_)


@st.composite
def samples(draw: st.DrawFn, library: Any, depth: int) -> Sample:
    if depth == 0:
        type_, values = draw(st.sampled_from(scalars(library)))
        return Sample(type_, values + STRANGERS)
    type_, values = draw(samples(library, depth - 1))
    match draw(st.sampled_from(["class", "default", "list", "dict", "union"])):
        case "list":
            # No tuple[A, B], which is always refused: in a union with a constrained number it crashes msgspec 0.23.
            container = draw(st.sampled_from([list[type_], tuple[type_, ...], frozenset[type_]]))
            return Sample(container, [*([value] for value in values), values[:1] * 2, None])
        case "dict":
            key = draw(st.sampled_from([str, int, Literal["1"]]))
            return Sample(dict[key, type_], [*({"1": value} for value in values), {"x": values[0]}])
        case "union":
            other = draw(st.just(Sample(None, [None])) | samples(library, 0))
            return Sample(Union[type_, other.type], values + other.values)  # noqa: UP007
        case shape:
            cls = class_of(library, "Part", [("x", type_)])
    if shape == "default":
        default = draw(st.just(values[0]) | st.sampled_from(values))
        with suppress(TypeError, ValueError):  # an invalid default is a case too
            default = decode(library, default, type_)
        with suppress(TypeError, ValueError):  # mutable defaults are not allowed
            cls = class_of(library, "Part", [("x", type_, default)])
    return Sample(cls, [*({"x": value} for value in values), {}, None])


def check(plane: ControlPlane, library: Any, candidates: list[Sample]) -> int:
    """Check many types in one definition, which is slow to install. Return how many of them have valid objects."""
    version, usable = f"{next(GROUPS)}/v1", {}
    for index, sample in enumerate(candidates):
        holder = class_of(library, f"Holder{index}", [("value", sample.type)])
        try:
            crd(holder, version)
        except TypeError as error:
            assert str(error).startswith(f"Holder{index}.value")  # noqa: PT017
        else:
            usable[f"f{index}"] = Sample(holder, sample.values)
    kind = class_of(library, "Page", [(name, sample.type | None, None) for name, sample in usable.items()])
    definition = crd(kind, version)
    plane.install_crds([definition])
    pages, accepted = plane.client.resource(version, "Page"), set()
    try:
        for name, sample in usable.items():
            for value in sample.values:
                page = {"metadata": {"name": "a", "namespace": "default"}, name: {"value": value}}
                with suppress(InvalidError):
                    pages.create(page, dry_run=True, field_validation="Ignore").decode(kind)
                    accepted.add(name)
    finally:
        plane.client.resource(definition["apiVersion"], definition["kind"]).delete(definition["metadata"]["name"])
    return len(accepted)


@pytest.mark.parametrize(("library", "refused"), [(msgspec, 1), (pydantic, 3)])
def test_scalars_have_valid_objects_which_can_be_decoded(
    control_plane: ControlPlane, library: Any, refused: int
) -> None:
    candidates = [Sample(type_, values + STRANGERS) for type_, values in scalars(library)]
    assert check(control_plane, library, candidates) == len(candidates) - refused


@settings(max_examples=5, phases=[Phase.generate], suppress_health_check=list(HealthCheck))
@given(data=st.data())
def test_valid_objects_of_generated_types_can_be_decoded(control_plane: ControlPlane, data: st.DataObject) -> None:
    library = data.draw(st.sampled_from([msgspec, pydantic, dataclasses]))
    nested = st.integers(1, 4).flatmap(lambda depth: samples(library, depth))
    check(control_plane, library, data.draw(st.lists(nested, min_size=30, max_size=30)))
