"""Sets of fields, and the fields in which two objects differ.

A set of fields is a tree of dicts, as in `managedFields`. The keys are path elements: `f:spec` names a field of a map,
`k:{"name":"x"}` an item of a keyed list, and `v:"x"` an item of a list that is a set. An element without children is a
member of the set of fields. An element with children is itself a member only if "." is among its children. Several
sets of fields can share the same subtree objects, so a set must not be modified.
"""

import json
from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

from informers import Json
from pysedna.testing.apiserver.apply.schema import FREE, Schema

type Path = tuple[str, ...]
type Fields = dict[str, Any]
FIELD: Fields = {}
"""The subtree of a field that is in the set and has no children."""
_ITSELF = {".": FIELD}
"""Another way to write `FIELD`, in which the key "." states that the field itself is in the set.

For example, take the union of a set with `spec` and a set with `spec.replicas`. If the subtree of `spec` is written as
`{".": {}}`, the merged subtree is `{".": {}, "f:replicas": {}}`, which has both fields. If it is written as `{}`, the
merged subtree is `{"f:replicas": {}}`, and `spec` itself is no longer in the set.
"""
ABSENT: Any = object()
"""A placeholder for the value of a field that is missing from a map."""


class SchemaError(ValueError):
    """A value does not conform to the schema of its type."""

    def __init__(self, path: Path, problem: str) -> None:
        super().__init__(f"{format_path(path)}: {problem}" if path else problem)


# Sets


def check_value(tree: Any) -> Fields:
    """Return the set of fields in a `fieldsV1` sent by a client. Raises ValueError if the value is malformed."""
    if not isinstance(tree, dict):
        raise ValueError(f"fieldsV1: expected an object, got {msgspec.json.encode(tree).decode()}")
    found = {element: FIELD if element == "." else check_value(below) for element, below in tree.items()}
    return FIELD if found == _ITSELF else found


def paths(fields: Fields, above: Path = ()) -> Iterator[Path]:
    """Yield the path of each field."""
    for element, below in fields.items():
        if element == ".":
            yield above
        elif below:
            yield from paths(below, (*above, element))
        else:
            yield (*above, element)


def union(fields: Fields, others: Fields) -> Fields:
    """Return the fields that are in either set."""
    result = {**others, **fields}
    for element in fields.keys() & others.keys():
        mine, theirs = fields[element], others[element]
        if mine != theirs:
            result[element] = union(mine or _ITSELF, theirs or _ITSELF)
    return result


def difference(fields: Fields, others: Fields) -> Fields:
    """Return the members of `fields` that are not in `others`.

    If nothing is removed, the result is the same object as `fields`.
    """
    result = fields
    for element, theirs in others.items():
        mine = fields.get(element)
        if mine is None:
            continue
        kept = {} if mine == theirs else difference(mine or _ITSELF, theirs or _ITSELF)
        if kept is (mine or _ITSELF):
            continue
        if result is fields:
            result = dict(fields)
        if kept:
            result[element] = FIELD if kept == _ITSELF else kept
        else:
            del result[element]
    return result


def intersection(fields: Fields, others: Fields) -> Fields:
    """Return the fields that are in both sets."""
    return difference(fields, difference(fields, others))


def format_path(path: Path) -> str:
    """Format a path for messages: `.spec.containers[name="a"].image`."""
    return "".join(map(_element_text, path))


def _element_text(element: str) -> str:
    kind, rest = element[0], element[2:]
    if kind == "f":
        return f".{rest}"
    if kind == "k":
        return "[" + ",".join(f"{name}={json.dumps(value)}" for name, value in json.loads(rest).items()) + "]"
    return f"[={rest}]" if kind == "v" else f"[{rest}]"


# Items of lists


def _by_element(schema: Schema, items: Iterable[Any]) -> dict[str, list[Any]]:
    """Group the items of a set or a keyed list by their path element, such as `k:{"name":"x"}`.

    Duplicate items end up in the same group.
    """
    found: dict[str, list[Any]] = {}
    for item in items:
        element = element_of(schema, item)
        if element in found:
            found[element].append(item)
        else:
            found[element] = [item]
    return found


def element_of(schema: Schema, item: Any, path: Path = ()) -> str:
    """Return the key that represents an item of a set or a keyed list in `managedFields`, such as `k:{"name":"x"}`.

    Raises `SchemaError` for an invalid item.
    """
    if not schema.keys:
        if item is None or isinstance(item, (dict, list)):
            raise SchemaError(path, "a set may hold scalars only")
        return f"v:{_go_json(item)}"
    if not isinstance(item, dict):
        raise SchemaError(path, "associative list with keys may not have non-map elements")
    defaults = schema.items.defaults if schema.items is not None else {}
    keys = {name: item.get(name, defaults.get(name)) for name in schema.keys if name in item or name in defaults}
    if not keys:
        names = " ".join(f'"{name}"' for name in schema.keys)
        problem = f"associative list with keys has an element that omits all key fields [{names}]"
        raise SchemaError(path, f"{problem} (and doesn't have default values for any key fields)")
    return f"k:{_go_json(keys)}"


def _go_json(value: Any) -> str:
    encoded = msgspec.json.encode(value, order="sorted").decode()
    for character in "<>&":
        if character in encoded:
            encoded = encoded.replace(character, f"\\u{ord(character):04x}")
    return encoded


# One object


def applied_fields(schema: Schema, config: Json) -> Fields:
    """Return the fields that an applied configuration sets. Raises `SchemaError` if it violates the schema."""
    _check(schema, config, ())
    return fields_of(schema, config)


def fields_of(schema: Schema, obj: Json) -> Fields:
    """Return the fields that a field manager would own after it has applied `obj`. An empty list is not among them."""
    return _collect_applied(schema, obj, itself=False) or {}


def _check(schema: Schema, value: Any, path: Path) -> None:
    """Raise `SchemaError` for a wrong type, an undeclared field or a duplicate item, also within atomic values."""
    if not schema.allows(value):
        expected = schema.scalar if schema.form(None) == "scalar" else schema.form(None)
        raise SchemaError(path, f"expected {expected}, got {msgspec.json.encode(value).decode()}")
    if isinstance(value, dict):
        for name, child in value.items():
            if (child_schema := schema.child(name)) is None:
                raise SchemaError((*path, f"f:{name}"), "field not declared in schema")
            _check(child_schema, child, (*path, f"f:{name}"))
    elif isinstance(value, list) and schema.items is not None:
        seen = set()
        for index, item in enumerate(value):
            element = f"i:{index}" if schema.keys is None else element_of(schema, item, path)
            if element in seen:
                raise SchemaError(path, f"duplicate entries for key {_element_text(element)}")
            seen.add(element)
            _check(schema.items, item, (*path, element))


def _collect_applied(schema: Schema, value: Any, *, itself: bool) -> Fields | None:
    """Return the tree of the fields in `value`, a part of an applied configuration, or None if it sets no fields.

    :param itself: whether a non-empty map or list counts as a field of its own (the key "."), in addition to its
        children. This is true for values that the parent's schema does not declare by name, such as list items.
    """
    form = schema.form(value)
    if schema.is_whole(form):
        return FIELD
    if not value:
        return FIELD if itself or value != [] else None
    tree = {".": FIELD} if itself else {}
    if form == "map":
        for name, child in value.items():
            below = _collect_applied(schema.child(name) or FREE, child, itself=name not in schema.fields)
            if below is not None:
                tree[f"f:{name}"] = below
    else:
        assert schema.items is not None
        for item in value:
            tree[element_of(schema, item)] = _collect_applied(schema.items, item, itself=True) or FIELD
    return tree or None


def with_declared_parents(schema: Schema, fields: Fields) -> Fields:
    """Return `fields`, with each enclosing field added if the schema declares that enclosing field by name.

    For example, `spec.replicas` adds `spec`. List items and the entries of maps with arbitrary keys are not added.
    """
    result = {}
    for element, below in fields.items():
        if below:
            name = element[2:] if element[0] == "f" else None
            inner = schema.items if name is None else schema.child(name)
            if inner is not None:
                below = with_declared_parents(inner, below)
            if name in schema.fields:
                below = {**below, **_ITSELF}
        result[element] = below
    return result


# Two objects


def compare(schema: Schema, old: Json, new: Json) -> tuple[Fields, Fields]:
    """Return two sets: the fields that `new` changes or adds, and the fields that `new` removes.

    Raises `SchemaError` if an object violates the schema.
    """
    changed: Fields = {}
    removed: Fields = {}
    if old != new:
        _compare_maps(schema, old, new, changed, removed)
    return changed, removed


def _compare_maps(schema: Schema, old: Json, new: Json, changed: Fields, removed: Fields) -> None:
    for name, after in new.items():
        before = old.get(name, ABSENT)
        if before is ABSENT:
            changed[f"f:{name}"] = _all_fields(schema.child(name) or FREE, after)
        elif before != after:
            _compare(schema.child(name) or FREE, before, after, f"f:{name}", changed, removed)
    for name in old.keys() - new.keys():
        removed[f"f:{name}"] = _all_fields(schema.child(name) or FREE, old[name])


def _compare_lists(schema: Schema, old: list[Any], new: list[Any], changed: Fields, removed: Fields) -> None:
    assert schema.items is not None
    before, after = _by_element(schema, old), _by_element(schema, new)
    for element in before.keys() | after.keys():
        olds, news = before.get(element, []), after.get(element, [])
        if olds == news:
            continue
        if len(olds) == len(news) == 1:
            _compare(schema.items, olds[0], news[0], element, changed, removed)
            continue
        if olds:
            removed[element] = _all_fields_of_item(schema.items, olds)
        if news:
            changed[element] = _all_fields_of_item(schema.items, news)


def _compare(schema: Schema, old: Any, new: Any, element: str, changed: Fields, removed: Fields) -> None:
    """Compare two unequal values, and add the differing fields to `changed` and `removed` under the key `element`."""
    form = schema.form(old)
    if form != schema.form(new):
        removed[element] = _all_fields(schema, old)
        changed[element] = _all_fields(schema, new)
    elif schema.is_whole(form) or not (old or new):
        changed[element] = FIELD
    else:
        changed_below: Fields = {}
        removed_below: Fields = {}
        if form == "map":
            _compare_maps(schema, old or {}, new or {}, changed_below, removed_below)
        else:
            _compare_lists(schema, old or [], new or [], changed_below, removed_below)
        if changed_below:
            changed[element] = changed_below
        if removed_below:
            removed[element] = removed_below


def _all_fields(schema: Schema, value: Any) -> Fields:
    """Return a tree of fields with `value` itself and all its fields, including fields that the schema lacks."""
    tree = {".": FIELD}
    if value and isinstance(value, dict) and not schema.is_whole("map"):
        declared, rest = schema.fields, schema.rest or FREE
        for name, child in value.items():
            whole = not isinstance(child, (dict, list))
            tree[f"f:{name}"] = FIELD if whole else _all_fields(declared.get(name, rest), child)
    elif value and isinstance(value, list) and not schema.is_whole("list"):
        assert schema.items is not None
        for element, items in _by_element(schema, value).items():
            tree[element] = _all_fields_of_item(schema.items, items)
    else:
        return FIELD
    return tree


def _all_fields_of_item(schema: Schema, items: list[Any]) -> Fields:
    """Return the tree of fields for one list item.

    `items` holds all items of the list that have the same key. If there are several, they count as one atomic field.
    """
    return _all_fields(schema, items[0]) if len(items) == 1 else FIELD
