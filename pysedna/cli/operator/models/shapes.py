"""Reduces the schemas of kinds to their structure, with one named definition per class. Does no I/O.

Default values and validation limits are removed, because the API server handles them. If a generated class had a
default for a field, the operator would send that value in its writes. The API server would then record the operator as
the field's owner.
"""

import builtins
import hashlib
import keyword
import textwrap
from bisect import insort
from collections.abc import Mapping
from dataclasses import dataclass, field

import msgspec

from informers import Json
from pysedna.cli.operator.models.embedded import built_in_class
from pysedna.cli.operator.models.names import HIDDEN, Path, class_names, pascal, singular

_OPEN = "x-kubernetes-preserve-unknown-fields"
_IMPORTED = {"Annotated", "Any", "CustomResource", "HasConditions", "Literal", "Meta", "Struct", "UnsetType"}
_GIVEN_TO_SET = ("type", "status", "reason", "message")  # the fields of a condition that `HasConditions.set` is given


@dataclass(frozen=True, slots=True)
class Definitions:
    """What a generated module defines."""

    classes: dict[str, Json]
    """The JSON Schema of each class, by its name."""
    aliases: dict[str, str]
    """The further names of classes that several kinds share."""
    conditions: dict[str, str]
    """For each status that has conditions, the class of these conditions."""


def definitions(kinds: Mapping[str, Json]) -> Definitions:
    """Return the classes for some kinds. `kinds` maps each kind to its openAPIV3Schema.

    Objects share a class if they have the same structure, and either are stored in fields of the same name, or one of
    them is the spec or the status of a kind. Raises ValueError if the name of a kind cannot be the name of its class.
    """
    for kind in kinds:
        if not kind.isidentifier() or kind in {*keyword.kwlist, *_IMPORTED, *HIDDEN}:
            raise ValueError(f"the kind {kind} cannot be the name of a generated class")
    found = {kind: _Classes() for kind in kinds}
    roots = {kind: found[kind].body(_root(schema), (kind,)) for kind, schema in kinds.items()}
    taken = {*kinds, *_IMPORTED, *keyword.kwlist, *vars(builtins)}.union(*(each.imported for each in found.values()))
    named: dict[str, _Class] = {}
    # The name CertificateRequestSpec belongs to the kind CertificateRequest, and not to Certificate.
    for kind in sorted(kinds, key=len, reverse=True):
        classes = list(found[kind].classes.values())
        named |= zip(class_names([each.paths for each in classes], taken), classes, strict=True)
    return _shared(named, roots)


def _shared(named: Mapping[str, _Class], roots: dict[str, Json]) -> Definitions:
    """Define each shared class under the name that its first kind gives it, and make the other names aliases."""

    def rank(name: str) -> tuple[bool, int, int]:
        path = named[name].paths[0]
        return not _is_spec_or_status(path), [*roots].index(path[0]), len(path)

    of_kinds = {each.structure for each in named.values() if _is_spec_or_status(each.paths[0])}
    first_names: dict[tuple[str, str], str] = {}
    classes, aliases, statuses = {}, {}, set()
    for name in sorted(named, key=rank):
        each, path = named[name], named[name].paths[0]
        first = first_names.setdefault((each.structure, "" if each.structure in of_kinds else path[-1]), name)
        if first == name:
            classes[name] = each.schema
        else:
            aliases[name] = first
        for use in each.uses:
            use["$ref"] = f"#/definitions/{first}"
        if path[1:] == ("Status",):
            statuses.add(first)
    conditions = {name: found for name in sorted(statuses) if (found := _condition_class(classes[name], classes))}
    return Definitions(classes | roots, aliases, conditions)


def _is_spec_or_status(path: Path) -> bool:
    return path[1:] in (("Spec",), ("Status",))


def _is_condition(schema: Json) -> bool:
    return {"type", "status"}.issubset(schema["properties"])


def _condition_class(status: Json, classes: Mapping[str, Json]) -> str:
    name: str = status["properties"].get("conditions", {}).get("items", {}).get("$ref", "").rpartition("/")[2]
    return name if name and _is_condition(classes[name]) else ""


def _root(schema: Json) -> Json:
    """Return the schema of a kind with only the fields that its `CustomResource` subclass has to declare."""
    properties = dict(schema.get("properties") or {})
    if schema.get(_OPEN):
        properties = {"spec": {"type": "object"}, "status": {"type": "object"}} | properties
    for name in ("apiVersion", "kind", "metadata"):
        properties.pop(name, None)
    # A new object has no status, so its first reconcile starts with an empty one. Make all status fields optional.
    if "status" in properties:
        properties["status"] = {**properties["status"], "required": []}
    return {**schema, "properties": properties}


@dataclass
class _Class:
    schema: Json
    structure: str
    """A hash of the fields, without their descriptions and the names of their classes."""
    paths: list[Path] = field(default_factory=list)  # shortest first
    uses: list[Json] = field(default_factory=list)


class _Classes:
    """Collects the classes of one kind: one for all objects with the same structure in fields of the same name."""

    def __init__(self) -> None:
        self.classes: dict[tuple[str, str, bool], _Class] = {}
        self.imported: set[str] = set()

    def body(self, schema: Json, path: Path) -> Json:
        parts = schema["properties"]
        properties = {name: self._shape(part, (*path, pascal(name))) for name, part in parts.items()}
        for name, shape in properties.items():
            shape.update(_description(parts[name]))
        required = [
            name
            for name in schema.get("required") or ()
            if name in parts and "default" not in parts[name] and not parts[name].get("nullable")
        ]
        if path[-1] == "Condition" and _is_condition(schema):  # the reconciler adds the lastTransitionTime
            required = [name for name in required if name in _GIVEN_TO_SET]
        return {"type": "object", "properties": properties, "required": required, **_description(schema)}

    def _shape(self, schema: Json, path: Path) -> Json:
        type_ = schema.get("type")
        if schema.get("x-kubernetes-int-or-string"):
            return {"type": ["integer", "string"]}
        if type_ == "array":
            return {"type": type_, "items": self._element(schema.get("items") or {}, path)}
        if type_ == "string" and (values := [value for value in schema.get("enum") or () if value is not None]):
            return {"type": type_, "enum": values}
        if isinstance(schema.get("additionalProperties"), dict):
            return {"type": "object", "additionalProperties": self._element(schema["additionalProperties"], path)}
        # If an object allows fields that its schema does not list, keep it as a dict. A class would drop those fields.
        if not schema.get("properties") or schema.get(_OPEN) or schema.get("x-kubernetes-embedded-resource"):
            return {"type": type_} if type_ else {}
        if path[1:] != ("Status",) and (cls := built_in_class(schema)):
            self.imported.add(cls.__name__)
            return {"type": "object", "customTypePath": f"{cls.__module__}.{cls.__name__}"}
        return self._reference(self.body(schema, path), path)

    def _element(self, schema: Json, path: Path) -> Json:
        shape = self._shape(schema, (*path[:-1], singular(path[-1])))
        return {"anyOf": [shape, {"type": "null"}]} if schema.get("nullable") else shape

    def _reference(self, body: Json, path: Path) -> Json:
        fields = {name: {**shape, "description": None} for name, shape in body["properties"].items()}
        structure = hashlib.sha256(msgspec.json.encode([fields, sorted(body["required"])], order="sorted")).hexdigest()
        known = self.classes.setdefault((structure, path[-1], len(path) == 2), _Class(body, structure))
        insort(known.paths, path, key=len)
        known.uses.append({"$ref": structure})  # a placeholder, which `_shared` replaces with the name of the class
        return known.uses[-1]


def _description(schema: Json) -> Json:
    """Return the first paragraph of the description in `schema`."""
    text = " ".join((schema.get("description") or "").strip().partition("\n\n")[0].split())
    return {"description": textwrap.fill(text, 100, break_long_words=False, break_on_hyphens=False)} if text else {}
