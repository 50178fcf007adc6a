"""`crd`: from a Python type to a CustomResourceDefinition."""

import enum
import json
import re
from datetime import date
from typing import Annotated, Any, Literal, NewType

import msgspec
import pydantic
import pytest
from lightkube.models.core_v1 import PodTemplateSpec
from msgspec import Meta

import informers
from informers import InvalidError
from pysedna.controller import CustomResource, Status, crd, rule
from pysedna.crds import structural_schema
from pysedna.crds.patterns import matches
from tests.support.cluster import Cluster


class Color(enum.Enum):
    RED = "red"


class Part(msgspec.Struct, forbid_unknown_fields=True):
    """A part."""

    size: int = 3


class Example(msgspec.Struct, rename="camel"):
    """Shows every type."""

    some_name: str
    count: Annotated[int, Meta(gt=0, le=9, description="How many.", examples=[3])] = 7
    mode: Literal["fast", "slow"] = "fast"
    level: Literal[1, 2] | None = None
    color: Color = Color.RED
    port: int | str = 80
    ratio: int | float = 0
    settings: dict[str, Any] = {}
    limits: dict[str, int] | None = None
    anything: Any = None
    names: set[str] = set()
    parts: list[Part] = []
    ruled: Annotated[Part | None, rule("self.size < 9", "too big"), rule("self.size > 0", "empty")] = None


class Object(msgspec.Struct):
    """An object."""

    spec: Example


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("someName", {"type": "string"}),
        (
            "count",
            {
                "type": "integer",
                "minimum": 0,
                "exclusiveMinimum": True,
                "maximum": 9,
                "default": 7,
                "description": "How many.",
            },
        ),
        ("mode", {"type": "string", "enum": ["fast", "slow"], "default": "fast"}),
        ("level", {"type": "integer", "enum": [1, 2]}),
        ("color", {"type": "string", "enum": ["red"], "default": "red"}),
        ("port", {"x-kubernetes-int-or-string": True, "default": 80}),
        ("ratio", {"type": "number", "default": 0}),
        ("settings", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}),
        ("limits", {"type": "object", "additionalProperties": {"type": "integer"}}),
        ("anything", {"x-kubernetes-preserve-unknown-fields": True}),
        ("names", {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"}),
        (
            "parts",
            {
                "type": "array",
                "items": {
                    "type": "object",
                    "description": "A part.",
                    "properties": {"size": {"type": "integer", "default": 3}},
                },
            },
        ),
        (
            "ruled",
            {
                "type": "object",
                "description": "A part.",
                "properties": {"size": {"type": "integer", "default": 3}},
                "x-kubernetes-validations": [
                    {"rule": "self.size < 9", "message": "too big"},
                    {"rule": "self.size > 0", "message": "empty"},
                ],
            },
        ),
    ],
)
def test_each_type_has_its_structural_schema(name: str, expected: dict[str, Any]) -> None:
    assert structural_schema(Example)["properties"][name] == expected


def test_fields_without_a_default_are_required() -> None:
    assert structural_schema(Example)["required"] == ["someName"]


def pattern_of(library: str, pattern: str) -> str:
    """Return the pattern that the schema has for a field with this one."""
    if library == "msgspec":
        type_ = kind_with(Annotated[str, Meta(pattern=pattern)])
    else:
        config = pydantic.ConfigDict(regex_engine=library)  # type: ignore[typeddict-item]
        type_ = pydantic.create_model("Page", __config__=config, spec=(str, pydantic.Field(pattern=pattern)))
    return str(structural_schema(type_)["properties"]["spec"]["pattern"])


@pytest.mark.parametrize("library", ["msgspec", "rust-regex", "python-re"])
@pytest.mark.parametrize("pattern", [r"^\D", r"\W", r"[^\d]", r"[^\w-]", r"[a\S]", r"a\b", r"a\B", "a{01}"])
@pytest.mark.needs_re2
def test_a_pattern_that_allows_more_on_the_server_than_in_the_decoder_is_refused(library: str, pattern: str) -> None:
    with pytest.raises(TypeError, match=r"Page\.spec: the pattern has .*RE2"):
        pattern_of(library, pattern)


@pytest.mark.filterwarnings("ignore::FutureWarning")
@pytest.mark.parametrize(
    ("pattern", "agrees", "differs"),
    [
        ("[[:alpha:]]", "rust-regex", "msgspec"),
        ("(?i)[^i]", "rust-regex", "python-re"),
        ("[a&&b]", "msgspec", "rust-regex"),
    ],
)
@pytest.mark.needs_re2
def test_a_pattern_is_compared_with_the_engine_that_decodes_the_field(pattern: str, agrees: str, differs: str) -> None:
    assert pattern_of(agrees, pattern) == pattern
    with pytest.raises(TypeError, match="only for the API server"):
        pattern_of(differs, pattern)


@pytest.mark.parametrize("pattern", [r"^\w+\s\d$", r"[\s\S]", r"[^\W\d]", r"\\S[\\b]", "[^,]{1,10}", "(?i)[a-z]"])
def test_a_pattern_that_allows_no_more_on_the_server_is_kept(pattern: str) -> None:
    assert pattern_of("msgspec", pattern) == pattern


@pytest.mark.parametrize("pattern", [r"^\S$", r"^[^\s,]$"])
@pytest.mark.needs_re2
def test_the_schema_spells_out_pythons_white_space_characters(pattern: str) -> None:
    converted = pattern_of("msgspec", pattern)
    characters = map(chr, range(0x3001))  # up to the last space
    assert [each for each in characters if matches(converted, each) != bool(re.search(pattern, each))] == []


class Pair(msgspec.Struct):
    pair: tuple[int, str]


PairOrCount = tuple[int, str] | Annotated[int, Meta(ge=1)]


class Either(msgspec.Struct):
    value: Part | bool


class Demanding(CustomResource):
    status: Example


def kind_with(*spec: Any) -> Any:
    return msgspec.defstruct("Page", [("spec", *spec)])


class Node(msgspec.Struct):
    next: Node | None = None


@pytest.mark.parametrize(
    ("type_", "message"),
    [
        (Pair, r"Pair\.pair: .* no tuples of several types"),
        (kind_with(PairOrCount), r"Page\.spec: .* no tuples"),
        (kind_with(list[kind_with(NewType("Size", PairOrCount))]), r"Page\.spec\[\]\.spec: .* no tuples"),
        (Either, r"Either\.value: .* does not allow a union"),
        (kind_with(dict[int, str]), r"Page\.spec: .* keys of a dict"),
        (kind_with(complex), r"Page\.spec: .* cannot validate .*complex"),
        (kind_with(list[kind_with(Part | Node)]), r"Page\.spec\[\]\.spec: .*union"),
        (kind_with(Annotated[int, Meta(ge=1)], 0), r"Page\.spec: the default 0 "),
        (kind_with(Annotated[str, Meta(pattern="^(?!kube-)")]), r"Page\.spec: the pattern is not valid .*\(\?!"),
        (msgspec.defstruct("Page", [("status", Part)]), r"Page\.status: needs a default"),
        (msgspec.defstruct("Page", [], forbid_unknown_fields=True), r"Page: must not forbid"),
        (pydantic.create_model("Page", spec=(list[Annotated[int, rule("false", "no")]], ...)), r"Page\.spec: .* rule"),
        (kind_with(date, "2026-02-29"), r"Page\.spec: the default "),
        (kind_with(frozenset[int], (1, 1)), r"Page\.spec: the default "),
        (Demanding, r"Demanding\.status: each field needs a default.*someName"),
        (pydantic.create_model("Page", spec=(pydantic.HttpUrl, ...)), r"Page\.spec: .* uri"),
        (Node, r"Node\.next: Node refers to itself"),
    ],
)
@pytest.mark.needs_re2
def test_a_type_without_a_structural_schema_is_refused_with_the_field(type_: type, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        crd(type_, "example.com/v1")


@pytest.mark.parametrize("api_version", ["v1", "example.com", "example.com/1", "apps/v1", "Example.com/v1", ""])
def test_an_api_version_that_no_definition_can_have_is_refused(api_version: str) -> None:
    with pytest.raises(ValueError, match=r"expected 'group/version' such as 'example.com/v1', got"):
        crd(Object, api_version)


def test_a_column_with_a_misspelled_field_is_refused() -> None:
    with pytest.raises(ValueError, match=r"column 'Mode': there is no field \.spec\.mod; 'mod' is not one of someName"):
        crd(Object, "example.com/v1", columns={"Mode": ".spec.mod"})


@pytest.mark.parametrize(
    ("kind", "plural"),
    [("BackupPlan", "backupplans"), ("Policy", "policies"), ("Gateway", "gateways"), ("Box", "boxes")],
)
def test_the_plural_follows_english_rules(kind: str, plural: str) -> None:
    definition = crd(msgspec.defstruct(kind, ["spec"]), "example.com/v1")
    assert definition["metadata"]["name"] == f"{plural}.example.com"


@pytest.mark.needs_cel
def test_an_api_server_accepts_it_and_applies_defaults_and_limits(cluster: Cluster, namespace: str) -> None:
    group = f"{namespace}.example.com"
    columns = {"Count": ".spec.count", "Ready": '.status.conditions[?(@.type=="Ready")].status'}
    cluster.install_crds([crd(Object, f"{group}/v1", columns=columns, wide_columns={"Mode": ".spec.mode"})])
    examples = cluster.client.resource(f"{group}/v1", "Object")

    def create(name: str, **spec: object) -> informers.Object:
        return examples.create({"metadata": {"name": name, "namespace": namespace}, "spec": spec})

    created = create("a", someName="x", settings={"a": {"b": 1}})
    assert (created["spec"]["count"], created["spec"]["mode"]) == (7, "fast")
    assert created.decode(Object).spec == Example(some_name="x", settings={"a": {"b": 1}})
    with pytest.raises(InvalidError, match="count"):
        create("b", someName="x", count=0)
    with pytest.raises(InvalidError, match=r"spec\.ruled: Invalid value: (\"object\": )?too big"):
        create("b", someName="x", ruled={"size": 10})
    create("b", someName="x", ruled={"size": 8})


class AppSpec(msgspec.Struct):
    replicas: int = 1
    """How many pods run."""
    part: Annotated[Part, rule("self.size > 0", "empty")] | None = None
    template: PodTemplateSpec | None = None
    canary: PodTemplateSpec | None = None


class AppStatus(Status):
    ready_replicas: int = 0


class App(CustomResource):
    api_version = "example.com/v1"
    spec: AppSpec
    status: AppStatus


class Model(pydantic.BaseModel):
    replicas: int = 1
    """How many pods run."""
    part: Annotated[dict[str, int] | None, rule("self.size > 0", "empty")] = None


@pytest.mark.parametrize("type_", [AppSpec, Model])
def test_fields_keep_their_docstrings_and_rules(type_: type) -> None:
    fields = structural_schema(type_)["properties"]
    assert fields["replicas"] == {"type": "integer", "default": 1, "description": "How many pods run."}
    assert fields["part"]["x-kubernetes-validations"] == [{"rule": "self.size > 0", "message": "empty"}]


def test_a_status_with_conditions_is_shown_by_default() -> None:
    columns = crd(App)["spec"]["versions"][0]["additionalPrinterColumns"]
    assert [column["name"] for column in columns] == ["Ready", "Reason", "Age"]


@pytest.mark.parametrize("path", [".spec.cont", ".spec.mode", ".status.count", "spec.count"])
def test_scale_needs_an_integer_in_the_spec(path: str) -> None:
    with pytest.raises(ValueError, match=f"scale: .*{path}"):
        crd(Object, "example.com/v1", scale=(path, ".status.count"))


def test_a_kind_with_pod_templates_fits_kubectl_apply_and_scales(cluster: Cluster, namespace: str) -> None:
    version = f"{namespace}.example.com/v1"
    definition = crd(App, version, scale=(".spec.replicas", ".status.readyReplicas"))
    applied = json.dumps(definition, separators=(",", ":"))
    assert "How many pods run." in applied
    assert "List of containers" in applied
    definition["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": applied}
    cluster.install_crds([definition])
    apps = cluster.client.resource(version, "App")
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    created = apps.create({"metadata": {"name": "a", "namespace": namespace}, "spec": {"template": template}})
    assert created.to_dict()["spec"]["template"] == template
    apps.patch(created.key, {"spec": {"replicas": 3}}, subresource="scale")
    app = apps.get(created.key).decode(App)
    assert (app.key, app.spec.replicas, app.status) == (created.key, 3, AppStatus(observed_generation=-1))


def status_default(status: Any, default: Any = None) -> Any:
    [version] = crd(msgspec.defstruct("Page", [("status", status, default)]), "example.com/v1")["spec"]["versions"]
    return version["schema"]["openAPIV3Schema"]["properties"]["status"].get("default")


def status_with(*fields: Any, generation: Any = int) -> Any:
    return msgspec.defstruct("PageStatus", [*fields, ("observedGeneration", generation, 0)], frozen=True)


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (Status, {"observedGeneration": -1}),
        (status_with(generation=Annotated[int, Meta(ge=0)]), {"observedGeneration": 0}),
        (msgspec.defstruct("PageStatus", [("observedGeneration", int)]), {"observedGeneration": -1}),
        (msgspec.defstruct("PageStatus", [("observedGeneration", str, "")]), None),
        (status_with(("phase", str)), None),
        (Annotated[status_with(("phase", str, "")), rule("self.phase != ''", "no phase")], None),
        (status_with(generation=Annotated[int, rule("self >= 0", "negative")]), None),
        (Part, None),
        (dict[str, Any], None),
    ],
)
def test_the_status_defaults_to_an_unobserved_generation_where_that_is_valid(status: Any, expected: Any) -> None:
    assert status_default(status | None) == expected


def test_a_default_of_the_whole_status_keeps_its_other_fields() -> None:
    status = status_with(("phase", str))
    assert status_default(status, status("New")) == {"phase": "New", "observedGeneration": -1}


def test_a_new_object_has_an_unobserved_generation_in_each_version(cluster: Cluster, namespace: str) -> None:
    class PageStatus(Status):
        phase: str = "New"

    def page(version: str) -> Any:
        attributes = {"api_version": f"{namespace}.example.com/{version}", "__annotations__": {"status": PageStatus}}
        return type(CustomResource)("Page", (CustomResource,), attributes)

    stored, other = page("v1"), page("v2")
    cluster.install_crds([crd(stored, versions=[other])])
    created = cluster.client.resource(other).create({"metadata": {"name": "a", "namespace": namespace}})
    assert (
        created.status == cluster.client.resource(stored).get(created.key).status == PageStatus(observed_generation=-1)
    )


def test_a_condition_keeps_its_time_until_its_status_changes() -> None:
    ready = {"type": "Ready", "status": "True", "reason": "Up", "message": "", "lastTransitionTime": "then"}
    status = msgspec.convert({"conditions": [ready]}, Status)
    status.set("Ready", True, reason="StillUp")
    assert (status.condition("Ready").reason, status.condition("Ready").last_transition_time) == ("StillUp", "then")
    status.set("Ready", False, reason="Down")
    assert [(found.status, found.last_transition_time) for found in status.conditions] == [("False", None)]
