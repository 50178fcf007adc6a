"""Wherever pysedna reads a type, a current spelling means the same as the old one."""

import builtins
import dataclasses
import subprocess
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from types import ModuleType
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Final, Literal, NotRequired, ReadOnly, TypedDict

import msgspec
import pydantic
import pytest

from pysedna import CustomResource, Manager, Status, crd, rule
from pysedna.cli.operator.mismatches import mismatches
from pysedna.controller.reconciler.subject import has_status
from pysedna.testing import FakeClient
from workqueue.arguments import rule_for

if TYPE_CHECKING:
    from pysedna import Context

IMMUTABLE, SHORT = rule("self == oldSelf", "is immutable"), rule("size(self) < 9", "is too long")

type Text = str
type Name = Text
type Immutable[T] = Annotated[T, IMMUTABLE]
type Volume = Annotated[Name, IMMUTABLE]
type Many[T = int] = list[T]
type ByKey[V, K] = dict[K, V]
type Mode = Literal["fast", "slow"]
type Maybe[T] = T | None
type Handler[T] = Callable[[T], Awaitable[None]]
type Tree = dict[str, Branch]
type Branch = list[Tree]
type Pair = tuple[int, str]
type Unknown = Context

SPELLINGS = [
    (Name, str),
    (Volume, Annotated[str, IMMUTABLE]),
    (Immutable[int], Annotated[int, IMMUTABLE]),
    (Annotated[Volume, SHORT], Annotated[str, IMMUTABLE, SHORT]),
    (Many[Name], list[str]),
    (dict[Name, int], dict[str, int]),
    (Maybe[Mode], Literal["fast", "slow"] | None),
    (Many[Volume], list[Annotated[str, IMMUTABLE]]),
    (Maybe[Volume], Annotated[str, IMMUTABLE] | None),
    (Many[Pair], list[tuple[int, str]]),
]


def struct_with(hint):
    class Page(CustomResource):
        spec: hint

    return Page


def model_with(hint):
    return pydantic.create_model("Page", spec=(hint, ...))


def schema_of(kind):
    return crd(kind, "example.com/v1")["spec"]["versions"][0]["schema"]["openAPIV3Schema"]


def schema_or_error(kind):
    try:
        return schema_of(kind)
    except TypeError as error:
        return str(error)


@pytest.mark.parametrize("kind_with", [struct_with, model_with])
@pytest.mark.parametrize(("new", "old"), SPELLINGS)
def test_both_spellings_give_the_same_crd_or_the_same_error(kind_with, new, old):
    assert schema_or_error(kind_with(new)) == schema_or_error(kind_with(old))


@pytest.mark.skipif(sys.version_info < (3, 15), reason="frozendict is new in Python 3.15")
@pytest.mark.parametrize("kind_with", [struct_with, model_with])
def test_a_frozendict_has_the_schema_of_a_dict(kind_with):
    assert schema_of(kind_with(builtins.frozendict[str, int])) == schema_of(kind_with(dict[str, int]))


@pytest.mark.parametrize(
    ("new", "old"),
    [
        *SPELLINGS,
        (Many, list[int]),
        (ByKey[int, Name], dict[str, int]),
        (Final[Name], str),
        (Maybe[Handler[Name]], Callable[[str], Awaitable[None]] | None),
        (Maybe[Tree], Any),
        (Unknown, Any),
    ],
)
def test_both_spellings_give_the_same_argument_check(new, old):
    assert rule_for(new).expected == rule_for(old).expected


@dataclasses.dataclass
class DiskAsDataclass:
    volume: Volume


class DiskAsDict(TypedDict):
    volume: NotRequired[ReadOnly[Volume]]


class DiskAsModel(pydantic.BaseModel):
    name: Volume = pydantic.Field(validation_alias="volume")


@pytest.mark.filterwarnings("ignore:Item 'volume' on TypedDict")
@pytest.mark.parametrize("disk", [DiskAsDataclass, DiskAsDict, DiskAsModel])
def test_a_pydantic_model_keeps_the_rules_of_the_classes_that_it_contains(disk):
    volume = schema_of(model_with(disk))["properties"]["spec"]["properties"]["volume"]
    assert volume["x-kubernetes-validations"] == [{"rule": "self == oldSelf", "message": "is immutable"}]


@pytest.mark.parametrize("kind_with", [struct_with, model_with])
def test_a_recursive_alias_is_rejected_with_its_field(kind_with):
    with pytest.raises(TypeError, match=r"Page\.spec(\[\])+: Tree refers to itself"):
        schema_of(kind_with(Many[Tree]))


def test_a_pydantic_model_may_have_a_field_for_any_json():
    assert schema_of(model_with(pydantic.JsonValue))["properties"]["spec"]["x-kubernetes-preserve-unknown-fields"]


def test_the_error_names_the_field_that_msgspec_cannot_decode():
    class Limits(TypedDict):
        cpu: NotRequired[int]
        memory: ReadOnly[int]

    with pytest.raises(TypeError, match=r"^Page\.spec\[\]\.memory: .*ReadOnly"):
        schema_of(struct_with(Many[Limits]))


class Port(msgspec.Struct):
    container_port: int = 80


class Wrapper[T](msgspec.Struct):
    container_port: T


@pytest.mark.parametrize("ports", [Many[Port], Maybe[Immutable[Many[Port]]], Many[Wrapper[int]]])
def test_a_field_that_the_crd_spells_otherwise_is_reported_behind_an_alias(ports):
    schema = {"properties": {"spec": {"items": {"properties": {"containerPort": {"type": "integer"}}}}}}
    [message] = mismatches(struct_with(ports), schema)
    assert "spec[].container_port, but the CRD calls it containerPort" in message


@pytest.fixture
def manager():
    return Manager(FakeClient(), name="test", http=None)


type AppStatus = Status


@pytest.mark.parametrize("hint", [AppStatus, Maybe[AppStatus], Immutable[AppStatus]])
def test_a_status_behind_an_alias_marks_the_main_controller(manager, hint):
    class App(CustomResource):
        api_version = "example.com/v1"
        status: hint

    manager.reconciler(App, lambda app, context: None)  # for another status, this raises "add_on is required"


def test_a_kind_may_have_a_class_variable_whose_type_only_type_checkers_import(manager):
    class App(pydantic.BaseModel):
        api_version: ClassVar[str] = "example.com/v1"
        last: ClassVar[Context]
        status: dict[str, Any] = {}

    manager.reconciler(App, lambda app, context: None, add_on=False)


async def coroutine(obj: dict, context: Context) -> None: ...
def with_option(option: int, obj: dict, context: Context) -> None: ...
def too_few(context: Context) -> None: ...
def factory(obj: dict, context: Context) -> Handler[int]: ...


class Reconciler:
    def __call__(self, obj: dict, context: Context) -> None: ...


@pytest.mark.parametrize("reconcile", [coroutine, partial(with_option, 1), Reconciler()])
def test_a_callback_may_use_a_name_that_only_type_checkers_import(manager, reconcile):
    manager.reconciler(("v1", "ConfigMap"), reconcile, name="pages")


@pytest.mark.parametrize("wrong", [too_few, factory])
def test_a_wrong_callback_with_such_a_name_is_still_rejected(manager, wrong):
    with pytest.raises(TypeError, match=rf"reconcile: expected .*, got def {wrong.__name__}\("):
        manager.reconciler(("v1", "ConfigMap"), wrong, name="pages")


@pytest.mark.parametrize("kind_with", [struct_with, model_with])
def test_an_optional_field_has_the_rules_of_its_alias(kind_with):
    assert "self == oldSelf" in str(schema_of(kind_with(Volume | None))["properties"]["spec"])


TOP_DOWN = """
from typing import Annotated, ClassVar
from pydantic import BaseModel
from pysedna import rule

class Bucket(BaseModel):
    api_version: ClassVar[str] = "example.com/v1"
    metadata: dict = {}
    spec: Spec
    status: dict = {}

class Spec(BaseModel):
    zone: Zone

type Zone = Annotated[str, rule("self == oldSelf", "is immutable")]
"""


@pytest.fixture
def bucket(monkeypatch):
    """A pydantic model that uses names from further down, so that pydantic has not finished it yet."""
    monkeypatch.setitem(sys.modules, "top_down", module := ModuleType("top_down"))
    exec(TOP_DOWN, vars(module))
    return module.Bucket


def test_a_rule_in_an_alias_from_further_down_reaches_the_crd(bucket):
    assert "self == oldSelf" in str(schema_of(bucket))


def test_a_model_with_a_name_from_further_down_has_its_status(bucket):
    assert has_status(bucket)


def test_a_model_with_a_name_from_further_down_is_compared_with_its_crd(bucket):
    [message] = mismatches(bucket, {"properties": {"spec": {"properties": {"Zone": {}}}, "status": {}}})
    assert "but the CRD calls it Zone" in message


@pytest.mark.skipif(sys.version_info < (3, 15), reason="lazy imports are new in Python 3.15")
def test_a_crd_may_be_imported_lazily(tmp_path):
    (tmp_path / "kinds.py").write_text(f"{TOP_DOWN}\nfrom pysedna import crd\nCRD = crd(Bucket)")
    (tmp_path / "buckets.py").write_text("lazy import not_installed\nlazy from kinds import CRD")
    output = subprocess.check_output([sys.executable, "-m", "pysedna", "crds", tmp_path / "buckets.py"], text=True)
    assert "name: buckets.example.com" in output


@pytest.mark.filterwarnings("ignore:Item 'volume' on TypedDict")
@pytest.mark.parametrize("disk", [DiskAsDataclass, DiskAsDict])
def test_a_rule_follows_a_field_that_the_surrounding_model_renames(disk):
    page = pydantic.create_model("Page", spec=(disk, ...), __config__={"alias_generator": str.upper})
    assert "self == oldSelf" in str(schema_of(page)["properties"]["SPEC"]["properties"]["VOLUME"])


def test_a_root_model_keeps_its_rule():
    assert "self == oldSelf" in str(schema_of(model_with(pydantic.RootModel[Volume]))["properties"]["spec"])
