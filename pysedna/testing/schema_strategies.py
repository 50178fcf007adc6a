"""Hypothesis strategies for the values that a structural schema allows.

A structural schema has no references and no unions, so each of its types maps to one Hypothesis strategy. Hypothesis's
``from_type`` is not used, because it would ignore the constraints declared with msgspec. CEL rules are not considered
here.
"""

import math
import re
from collections.abc import Mapping
from datetime import UTC
from typing import Any

from hypothesis import strategies as st

from informers import Json
from pysedna.crds.patterns import SEPARATORS
from pysedna.testing.apiserver.registry.schema import INT_OR_STRING

type Overrides = Mapping[str, st.SearchStrategy[Any]]

# Hypothesis limits the size of each value that it generates. The limits below keep a generated pod template that small.
_DEEP = 3  # the nesting depth at which the stricter _DEEP_* limits begin to apply
_EXTRA_ITEMS, _DEEP_EXTRA_ITEMS = 6, 2  # how many items a list or dict may have beyond its minimum size
_DEEP_FIELDS = 3  # how many optional fields a deeply nested object may have
_INT64 = 2**63
_SEPARATORS = r" \xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000"
_SCALAR = st.booleans() | st.integers(-_INT64, _INT64 - 1) | st.text()
_ANY = _SCALAR | st.lists(_SCALAR, max_size=2) | st.dictionaries(st.text(), _SCALAR, max_size=2)


def values(schema: Json, overrides: Overrides, path: str = "") -> st.SearchStrategy[Any]:
    """Return a strategy for the values that `schema` allows.

    :param overrides: strategies to use instead of the ones derived from the schema. Each key is the path of a field,
        such as ".spec.ports[].name"
    :param path: the position of `schema` within the schema of the whole object
    """
    if path in overrides:
        return overrides[path]
    strategy = st.deferred(lambda: _not_null(schema, overrides, path))
    return st.none() | strategy if schema.get("nullable") else strategy


def paths(schema: Json, path: str = "") -> list[str]:
    """Return the paths of all values below a schema, such as ".spec.ports[].name"."""
    children = {f"{path}.{name}": child for name, child in schema.get("properties", {}).items()}
    children |= {f"{path}[]": schema[word] for word in ("items", "additionalProperties") if word in schema}
    return [found for where, child in children.items() for found in (where, *paths(child, where))]


def _not_null(schema: Json, overrides: Overrides, path: str) -> st.SearchStrategy[Any]:
    if "enum" in schema:
        return st.sampled_from(schema["enum"])
    if schema.get(INT_OR_STRING):
        digits = st.nothing() if schema.keys() & {"pattern", "minLength", "maxLength"} else st.integers(0).map(str)
        # Include strings of digits, because a conversion can easily confuse "80" with 80.
        return _integers(schema) | _strings(schema) | digits
    match schema.get("type"):
        case "object" if "properties" in schema:
            return _objects(schema, overrides, path)
        case "object":
            item = values(schema.get("additionalProperties", {}), overrides, f"{path}[]")
            return st.dictionaries(st.text(), item, **_size(schema, "Properties", path))
        case "array":
            return _lists(schema, overrides, path)
        case "string":
            return _strings(schema)
        case "integer":
            return _integers(schema)
        case "number":
            return _numbers(schema)
        case "boolean":
            return st.booleans()
    return _ANY


def _objects(schema: Json, overrides: Overrides, path: str) -> st.SearchStrategy[Json]:
    fields = {name: values(child, overrides, f"{path}.{name}") for name, child in schema["properties"].items()}
    required = {name: fields.pop(name) for name in schema.get("required", ())}
    if path.count(".") < _DEEP or len(fields) <= _DEEP_FIELDS:
        return st.fixed_dictionaries(required, optional=fields)
    chosen = st.lists(st.sampled_from(list(fields)), max_size=_DEEP_FIELDS, unique=True)
    return chosen.flatmap(lambda names: st.fixed_dictionaries(required | {name: fields[name] for name in names}))


def _lists(schema: Json, overrides: Overrides, path: str) -> st.SearchStrategy[list[Any]]:
    item, size = values(schema["items"], overrides, f"{path}[]"), _size(schema, "Items", path)
    if keys := schema.get("x-kubernetes-list-map-keys"):
        return st.lists(item, unique_by=lambda entry: tuple(map(entry.get, keys)), **size)
    return st.lists(item, unique=schema.get("x-kubernetes-list-type") == "set", **size)


def _size(schema: Json, unit: str, path: str) -> dict[str, Any]:
    least, extra = schema.get(f"min{unit}", 0), _EXTRA_ITEMS if path.count(".") < _DEEP else _DEEP_EXTRA_ITEMS
    return {"min_size": least, "max_size": min(least + extra, schema.get(f"max{unit}", math.inf))}


def _strings(schema: Json) -> st.SearchStrategy[str]:
    least, most = schema.get("minLength", 0), schema.get("maxLength")
    if schema.get("format") == "date-time":
        return st.datetimes(timezones=st.just(UTC)).map(lambda time: time.isoformat().replace("+00:00", "Z"))
    if schema.get("format") == "date":
        return st.dates().map(str)
    if "pattern" not in schema:
        return st.text(min_size=least, max_size=most)
    # The API server's regular expressions differ from Python's in two ways: \d and \w match only ASCII characters, and
    # $ does not match before a final newline.
    pattern = schema["pattern"].replace(SEPARATORS, _SEPARATORS)
    matches = st.from_regex(re.compile(pattern, re.ASCII)).map(lambda text: text.removesuffix("\n"))
    return matches.filter(lambda text: least <= len(text) <= (math.inf if most is None else most))


def _integers(schema: Json) -> st.SearchStrategy[int]:
    step = schema.get("multipleOf", 1)
    least = schema.get("minimum", -_INT64) + schema.get("exclusiveMinimum", False)
    most = schema.get("maximum", _INT64 - 1) - schema.get("exclusiveMaximum", False)
    return st.integers(-(-least // step), most // step).map(lambda factor: factor * step)


def _numbers(schema: Json) -> st.SearchStrategy[float]:
    return st.floats(
        schema.get("minimum"),
        schema.get("maximum"),
        exclude_min=schema.get("exclusiveMinimum", False),
        exclude_max=schema.get("exclusiveMaximum", False),
        allow_nan=False,
        allow_infinity=False,
    )
