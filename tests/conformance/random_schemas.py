"""Generates CustomResourceDefinitions with random structural schemas, and objects that are nearly valid for them."""

from random import Random
from typing import Any

from informers import Json
from pysedna.testing.apiserver.registry.schema.decoding import with_integers

EMBEDDED = "x-kubernetes-embedded-resource"
INT_OR_STRING = "x-kubernetes-int-or-string"
LIST_TYPE = "x-kubernetes-list-type"
MAP_KEYS = "x-kubernetes-list-map-keys"
OPEN = "x-kubernetes-preserve-unknown-fields"
RULES = "x-kubernetes-validations"

# Each field name, and how a CEL rule may spell it.
NAMES = {
    "name": ["name"],
    "size": ["size"],
    "kind": ["kind"],
    "metadata": ["metadata"],
    "namespace": ["namespace", "__namespace__"],
    "package": ["package", "__package__"],
    "var": ["__var__"],
    "dry-run": ["dry__dash__run"],
    "a.b/c": ["a__dot__b__slash__c"],
}
# The first text of each format is valid.
FORMATS = {
    "": ["ab", "", "a", "abc", "é", "A1", "a<b"],
    "byte": ["YWI=", "YWJj", "YQ==", "", "YQ", "a b", "YQ==\n", "-_-_"],
    "cidr": ["10.0.0.0/8", "10.1.2.3/8", "::/0", "fd00::/129", "10.0.0.0", "10.0.0.0/33", "010.0.0.0/8", "10.0.0/8"],
    "date": ["2024-02-29", "2023-02-29", "2024-2-1", "20240229", "2024-02-29T00:00:00Z"],
    "date-time": [
        *("2024-01-01T10:00:00Z", "2024-01-01t10:00:00.5+01:00", "2024-01-01 10:00:00Z", "2024-01-01T10:00:00"),
        *("2024-01-01T24:00:00Z", "2024-13-01T10:00:00Z", "2024-01-01", ""),
    ],
    "duration": ["1h30m", "1.5s", "0", "-5m", "3d", "2 weeks", "5", "1y", "PT5M", "h", ""],
    "email": ["a@example.com", "A <a@example.com>", "a@b", "a", "a b@example.com", "@example.com", ""],
    "hostname": ["example.com", "db", "a-b", "my-db", "my-db.svc", "a_b.com", "10.0.0.1", "example.com.", ""],
    "ipv4": ["10.0.0.1", "010.0.0.1", "10.0.0", "10.0.0.256", "::1", "::ffff:10.0.0.1", "10.0.0.1/8"],
    "ipv6": ["fd00::1", "::", "::ffff:10.0.0.1", "10.0.0.1", "fe80::1%eth0", "fd00:::1"],
    "mac": ["00:1a:2B:3c:4d:5e", "00-1a-2b-3c-4d-5e", "001a.2b3c.4d5e", "00:1a:2b", "00:1a-2b:3c:4d:5e"],
    "uri": ["https://example.com/a?b", "/path", "s3://bucket", "example.com", "http://a b", "mailto:a@b", ""],
    "uuid": ["123e4567-e89b-12d3-a456-426614174000", "123E4567E89B12D3A456426614174000", "123e4567", ""],
    "password": ["secret", ""],
    "no-such-format": ["anything"],
}
ANYTHING = [
    1,
    1.0,
    2.5,
    "a",
    "",
    True,
    None,
    [],
    {},
    [1, None],
    [{"a": 1}],
    [[{"a": None}]],
    {"a": {"b": None, "c": 2.0}},
]
METADATA = [
    *({}, {"name": "a"}, {"labels": {"a": "b"}, "annotations": {}}, {"name": "A b", "unknown": 1}, None),
    *({"creationTimestamp": None}, {"labels": {"a": 1}}, {"labels": {"a b": "c"}}, {"name": "a/b"}, {"namespace": "A"}),
]


class Generator:
    """The same seed gives the same schemas and values.

    :param rules: whether the schemas have CEL rules
    """

    def __init__(self, seed: int, *, rules: bool) -> None:
        self.random = Random(seed)
        self._rules = rules

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def _some(self, **keywords: list[Any]) -> Json:
        return {name: self.random.choice(choices) for name, choices in keywords.items() if self.chance(0.15)}

    def schema(self, depth: int = 3, *, has_old: bool = True) -> Json:
        """Return a schema without defaults and limits. `has_old` says whether its rules may use `oldSelf`."""
        scalars = ["string", "string", "integer", "number", "boolean", "int-or-string", "any"]
        nested = ["object"] * 4 + ["array"] * 2 + ["map", "map", "set", "keyed", "open", "embedded"]
        shape = self.random.choice(scalars + nested * depth)
        schema = self._of_shape(shape, depth - 1, has_old=has_old)
        if self.chance(0.15):
            schema["nullable"] = True
        if self._rules and has_old and _is_typed(schema) and self.chance(0.1):
            schema[RULES] = [{"rule": "self == oldSelf"}]
        return schema

    def _of_shape(self, shape: str, depth: int, *, has_old: bool) -> Json:
        match shape:
            case "string":
                return {"type": "string", "format": self.random.choice([""] * 15 + [*FORMATS])}
            case "int-or-string":
                types = {"anyOf": [{"type": "integer"}, {"type": "string"}]}
                return {INT_OR_STRING: True, **(types if self.chance(0.5) else {})}
            case "any":
                return {OPEN: True}
            case "object":
                atomic = self._some(**{"x-kubernetes-map-type": ["atomic"], OPEN: [True]})
                return self._object(depth, has_old=has_old) | atomic
            case "open":
                return {"type": "object", **self.random.choice([{}, {OPEN: True}, {"additionalProperties": True}])}
            case "embedded":
                inner = {"properties": {"spec": self.schema(depth, has_old=has_old)}}
                return {"type": "object", EMBEDDED: True, **self.random.choice([inner, {OPEN: True}])}
            case "map":
                return {"type": "object", "additionalProperties": self.schema(depth, has_old=has_old)}
            case "array":
                return {"type": "array", "items": self.schema(depth, has_old=False), **self._some(**{OPEN: [True]})}
            case "set":
                return {"type": "array", LIST_TYPE: "set", "items": {"type": self.random.choice(["string", "integer"])}}
            case "keyed":
                items = self._object(depth, has_old=has_old)
                items["properties"] |= {"id": {"type": "integer"}, "zone": {"type": "string", "default": "a"}}
                keys = self.random.choice([["id"], ["id", "zone"]])
                return {"type": "array", LIST_TYPE: "map", MAP_KEYS: keys, "items": items | {"required": ["id"]}}
        return {"type": shape}

    def _object(self, depth: int, *, has_old: bool) -> Json:
        names = self.random.sample([*NAMES], self.random.randint(1, 3))
        return {"type": "object", "properties": {name: self.schema(depth, has_old=has_old) for name in names}}

    def version_of(self, schema: Json) -> Json:
        """Return a schema with random limits, rules and defaults. Two versions of a kind differ in these."""
        result = {name: value for name, value in schema.items() if value != ""}
        if "properties" in schema:
            result["properties"] = {
                name: child if name in ("id", "zone") else self.version_of(child)
                for name, child in schema["properties"].items()
            }
        for word in ("items", "additionalProperties"):
            if isinstance(schema.get(word), dict) and schema.get(LIST_TYPE) != "set":
                result[word] = self.version_of(schema[word])
        if self.chance(0.25) and (default := _plain_value(result)) is not None:
            return result | {"default": default}
        result |= self._limits(result)
        if self._rules and _is_typed(result) and self.chance(0.3) and (rules := self._possible_rules(result)):
            result[RULES] = [*result.get(RULES, ()), {"rule": self.random.choice(rules)}]
        return result

    def _limits(self, schema: Json) -> Json:
        match schema.get("type"):
            case "string" if "format" not in schema:
                return self._some(minLength=[1, 2], maxLength=[0, 2], pattern=["^a", r"\d$"], enum=[["a", "ab"]])
            case "integer" | "number":
                # By mistake, Kubernetes finds 1.5 in the enum [1].
                steps, choices = ([2], [1, 2]) if schema["type"] == "integer" else ([2, 0.1, 0.5], [0.3, 1.5])
                limits = self._some(minimum=[0, 1], maximum=[0, steps[-1]], multipleOf=steps, enum=[choices])
                return limits | (self._some(exclusiveMinimum=[True]) if "minimum" in limits else {})
            case "array":
                return self._some(minItems=[1], maxItems=[1, 2])
            case "object" if "properties" in schema:
                each = [{"required": [name]} for name in schema["properties"]]
                required = [sorted({*schema.get("required", ()), name}) for name in schema["properties"]]
                return self._some(required=required, oneOf=[each], anyOf=[each]) | self._rare_limits(each)
            case "object":
                return self._some(minProperties=[1], maxProperties=[1])
        return self._some(pattern=["^a"]) if INT_OR_STRING in schema else {}

    def _rare_limits(self, branches: list[Json]) -> Json:
        return self._some(allOf=[branches[:1]], **{"not": branches}) if self.chance(0.3) else {}

    def _possible_rules(self, schema: Json) -> list[str]:
        match schema.get("type"):
            case "string":
                return {"": ["self != 'a'", "size(self) < 2"], "byte": ["size(self) < 3"]}.get(schema.get("format", ""))
            case "integer":
                return ["self > 0", "self % 2 == 1"]
            case "number":
                return ["self < 1.5", "self * 2.0 != 2.0"]
            case "array":
                return ["size(self) != 1"]
            case "object" if "properties" in schema:
                names = [each for name in schema["properties"] for each in NAMES.get(name, ())]
                return [f"{sign}has(self.{name})" for name in names for sign in ("", "!")]
            case "object" if _entries(schema):
                return ["'a' in self", "size(self) < 2"]
        return ["type(self) == int || self != 'a'"] if INT_OR_STRING in schema else []

    def value(self, schema: Json) -> Any:
        """Return a value that usually has the types of a schema, but pays no attention to its limits."""
        if self.chance(0.06):
            return None
        if self.chance(0.02) or not schema.keys() & {"type", INT_OR_STRING}:
            # By mistake, Kubernetes accepts a list in the place of a string that has a format.
            return self.random.choice(
                [each for each in ANYTHING if not (schema.get("format") and isinstance(each, list))]
            )
        match schema.get("type"):
            case "string":
                return self.random.choice(FORMATS[schema.get("format", "")])
            case "integer":
                return self.random.choice([0, 1, 1, 2, 2, 3, -1, 2.0, 1 << 40])
            case "number":
                return self.random.choice([0, 1, 2, 1.0, 2.0, 0.3, 0.7, 1.5, -0.25])
            case "boolean":
                return self.chance(0.5)
            case "array":
                items = [self.value(schema["items"]) for _ in range(self.random.randint(0, 3))]
                # Kubernetes takes 1 and 1.0 for the same key in some steps of a write, but not in others.
                return with_integers(items) if LIST_TYPE in schema else items
            case "object":
                return self._fields(schema)
        return self.random.choice([1, 80, "a", "ab", "50%"])

    def _fields(self, schema: Json) -> Json:
        declared = schema.get("properties") or dict.fromkeys(["a", "b.c", "namespace"], _entries(schema))
        required = schema.get("required", ())
        value = {name: self.value(child) for name, child in declared.items() if name in required or self.chance(0.6)}
        if self.chance(0.08):
            value["unknown"] = self.value(_entries(schema))
        if schema.get(EMBEDDED):
            header = {"apiVersion": ["v1"] * 9 + ["a/b/c", ""], "kind": ["Pod"] * 9 + ["a b"], "metadata": METADATA}
            value |= {name: self.random.choice(choices) for name, choices in header.items() if self.chance(0.95)}
        return value

    def edited(self, value: Any, schema: Json) -> Any:
        """Return a value that keeps parts of `value`, as a user's second write does."""
        if self.chance(0.3) or not isinstance(value, dict | list) or not value:
            return value if self.chance(0.5) else self.value(schema)
        if isinstance(value, list):
            items = [self.edited(item, schema.get("items", {})) if self.chance(0.3) else item for item in value]
            items = with_integers(items) if LIST_TYPE in schema else items
            return items[:: self.random.choice([1, -1])]
        name = self.random.choice([*value])
        child = schema.get("properties", {}).get(name, _entries(schema))
        return value | {name: self.edited(value[name], child)}


def _is_typed(schema: Json) -> bool:
    """Return whether all values have declared types. The rules of Kubernetes can see the others only in part."""
    return OPEN not in str(schema) and "'additionalProperties': True" not in str(schema)


def _entries(schema: Json) -> Json:
    entries = schema.get("additionalProperties")
    return entries if isinstance(entries, dict) else {}


def _plain_value(schema: Json) -> Any:
    """Return a valid default for a schema that has no limits of its own, or None."""
    if schema.get(EMBEDDED) or "required" in schema:
        return None
    text = FORMATS[schema.get("format", "")][0]
    values = {"string": text, "integer": 1, "number": 0.5, "boolean": False, "array": [], "object": {}}
    return values.get(schema.get("type", ""), "a")
