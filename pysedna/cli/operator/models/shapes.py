"""Reduces the schemas of kinds to their structure, with one named definition per class. Does no I/O.

Default values and validation limits are removed, because the API server handles them. If a generated class had a
default for a field, the operator would send that value in its writes. The API server would then record the operator as
the field's owner.
"""

import builtins
import keyword
import re
import textwrap
from bisect import insort
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import chain, count

import msgspec

from informers import Json
from pysedna.cli.operator.models.embedded import built_in_class

_OPEN = "x-kubernetes-preserve-unknown-fields"
_IMPORTED = {"Annotated", "Any", "CustomResource", "Literal", "Meta", "Struct", "UnsetType"}
_WORD = re.compile(r"[A-Z]{2,}s(?![a-z])|IPv\d|[A-Z]+\d*(?![a-z])|[A-Z]?[a-z]+\d*|\d+")
# A generated field must not have one of the names below. For example, a field named `list` would shadow the built-in
# type in the class body, and break the annotation `list[str]` of a later field.
_HIDDEN = {"bool", "dict", "field", "float", "int", "list", "str"}
_SINGULARS = (("ies$", "y"), ("(ss|ch|sh|x|tus|lias)es$", r"\1"), ("(?<!s|u|i)(?<!lia)(?<!Tl|Dn)s$", ""))


def field_names(keys: Iterable[str], inherited: Iterable[str] = ()) -> dict[str, str]:
    """Return the Python name for each key of an object: "pod_ips" for podIPs, "from_" for from."""
    names, taken = {}, {*keyword.kwlist, *_HIDDEN, *inherited}
    # Two keys can have the same snake_case form, as Istio's mirror_percent and mirrorPercent do. Handle the keys that
    # are already in snake_case first, so that they keep their name.
    for key in sorted(keys, key=lambda key: key != _snake(key)):
        name = _snake(key)
        while name in taken:
            name += "_"
        taken.add(name)
        names[key] = name
    return names


def definitions(kinds: Mapping[str, Json]) -> dict[str, Json]:
    """Return the JSON Schema of each class, keyed by class name. `kinds` maps each kind to its openAPIV3Schema.

    Raises ValueError if the name of a kind cannot be the name of its class.
    """
    for kind in kinds:
        if not kind.isidentifier() or kind in {*keyword.kwlist, *_IMPORTED, *_HIDDEN}:
            raise ValueError(f"the kind {kind} cannot be the name of a generated class")
    found = _Classes()
    roots = {kind: found.body(_root(schema), (kind,)) for kind, schema in kinds.items()}
    taken = {*kinds, *_IMPORTED, *found.imported, *keyword.kwlist, *vars(builtins)}
    name_counts = Counter(name for each in found.classes.values() for name in each.names())
    named = {}
    for each in sorted(found.classes.values(), key=lambda each: (len(each.paths[0]), -len(each.paths))):
        unique = [name for name in each.names() if name_counts[name] == 1]
        shared = each.names() if len(each.paths) > 1 else []
        first = _names(each.paths[0])
        numbered = (f"{first[-1]}{number}" for number in count(2))
        name = next(name for name in chain(unique, shared, first[1:] or first, numbered) if name not in taken)
        taken.add(name)
        named[name] = each.schema
        for use in each.uses:
            use["$ref"] = f"#/definitions/{name}"
    return named | roots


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
    paths: list[tuple[str, ...]] = field(default_factory=list)  # shortest first
    uses: list[Json] = field(default_factory=list)

    def names(self) -> list[str]:
        """Return the possible names for this class.

        Several fields of a schema can share one class. The function `_names` suggests class names for each of these
        fields. A name is returned only if it was suggested for every field.
        """
        first, *others = map(_names, self.paths)
        return [name for name in first if all(name in other for other in others)]


class _Classes:
    """Collects the classes to generate, one for each nested object in the schemas.

    Objects share a class if they have the same structure and are stored in fields of the same name.
    """

    def __init__(self) -> None:
        self.classes: dict[bytes, _Class] = {}
        self.imported: set[str] = set()

    def body(self, schema: Json, path: tuple[str, ...]) -> Json:
        parts = schema["properties"]
        properties = {name: self._shape(part, (*path, _pascal(name))) for name, part in parts.items()}
        for name, shape in properties.items():
            shape.update(_description(parts[name]))
        required = [
            name
            for name in schema.get("required") or ()
            if name in parts and "default" not in parts[name] and not parts[name].get("nullable")
        ]
        return {"type": "object", "properties": properties, "required": required, **_description(schema)}

    def _shape(self, schema: Json, path: tuple[str, ...]) -> Json:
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

    def _element(self, schema: Json, path: tuple[str, ...]) -> Json:
        shape = self._shape(schema, (*path[:-1], _singular(path[-1])))
        return {"anyOf": [shape, {"type": "null"}]} if schema.get("nullable") else shape

    def _reference(self, body: Json, path: tuple[str, ...]) -> Json:
        fields = {name: {**shape, "description": None} for name, shape in body["properties"].items()}
        identity = [path if len(path) == 2 else path[-1], fields, sorted(body["required"])]
        known = self.classes.setdefault(msgspec.json.encode(identity, order="sorted"), _Class(body))
        insort(known.paths, path, key=len)
        known.uses.append({"$ref": id(known)})  # a placeholder, which `definitions` replaces once the class has a name
        return known.uses[-1]


def _names(path: tuple[str, ...]) -> list[str]:
    """Return the possible names for the class of a field, shortest first.

    `path` lists the kind, the field's parents and the field itself. For ("Backup", "Spec", "Storage", "Bucket"), the
    names include "Bucket", "StorageBucket" and "BackupStorageBucket".
    """
    kind, *steps = path
    inner = [step for step in steps[:-1] if step != "Spec"] + steps[-1:]
    suffixes = ["".join(inner[start:]) for start in reversed(range(len(inner)))]
    if steps[-1] in ("Spec", "Status", "Metadata") or len(steps) == 1:  # these names are too generic without a prefix
        del suffixes[0]
    names = {*suffixes, *(kind + suffix for suffix in suffixes), kind + "".join(steps)}
    return sorted(filter(str.isidentifier, names), key=lambda name: (len(name), name))


def _snake(key: str) -> str:
    name = "_".join(_WORD.findall(key)).lower()
    return name if name[:1].isalpha() else f"field_{name}"


def _pascal(key: str) -> str:
    return "".join(word[0].upper() + word[1:] for word in _WORD.findall(key)) or "Field"


def _singular(name: str) -> str:
    return next((re.sub(ending, new, name) for ending, new in _SINGULARS if re.search(ending, name)), name) or name


def _description(schema: Json) -> Json:
    """Return the first paragraph of the description in `schema`."""
    text = " ".join((schema.get("description") or "").strip().partition("\n\n")[0].split())
    return {"description": textwrap.fill(text, 100, break_long_words=False, break_on_hyphens=False)} if text else {}
