"""Merges an applied configuration into an object, and removes fields from an object."""

from typing import Any

from informers import Json
from pysedna.testing.apiserver.apply.fields import ABSENT, element_of
from pysedna.testing.apiserver.apply.schema import FREE, Schema


def merge(schema: Schema, live: Any, config: Any) -> Any:
    """Return `live` with `config` merged into it."""
    if config is ABSENT:
        return live
    live = None if live is ABSENT else live
    form = schema.form(live if config is None else config)
    if schema.is_whole(form) or not (live or config):
        return config
    if schema.form(live) != form:
        live = None
    if form == "map":
        return _merge_map(schema, live or {}, config or {})
    return _merge_list(schema, live or [], config or [])


def _merge_map(schema: Schema, live: Json, config: Json) -> Json:
    return {
        name: merge(schema.child(name) or FREE, live.get(name, ABSENT), config.get(name, ABSENT))
        for name in {**live, **config}
    }


def _merge_list(schema: Schema, live: list[Any], config: list[Any]) -> list[Any]:
    """Merge two lists, combining the items that have the same key.

    The items of `config` keep their order. An item that is only in `live` stays before the next item of `live` that
    both lists contain. For example, merging `live` [a, x, b] with `config` [a, b, c] gives [a, x, b, c].
    """
    assert schema.items is not None
    applied = {element_of(schema, item): item for item in config}
    rest = [(element_of(schema, item), item) for item in reversed(live)]
    present: Json = {}
    for element, item in rest:
        present[element] = ABSENT if element in present else item
    shared = iter([element for element in applied if element in present])
    following = next(shared, None)
    result = []
    for element, item in applied.items():
        while rest and rest[-1][0] != following:
            other, kept = rest.pop()
            if other not in applied:
                result.append(kept)
        result.append(merge(schema.items, present.get(element, ABSENT), item))
        if element == following:
            del rest[-1:]
            following = next(shared, None)
    return result + [kept for other, kept in reversed(rest) if other not in applied]


def remove_fields(schema: Schema, value: Any, fields: Json) -> Any:
    """Return `value` without `fields`, which is a tree like `fieldsV1`. A map or list left empty becomes None."""
    form = schema.form(value)
    if not value or schema.is_whole(form):
        return value
    if form == "map":
        children = {}
        for name, child in value.items():
            below = fields.get(f"f:{name}")
            if below is None:
                children[name] = child
            elif _has_fields_below(below):
                children[name] = remove_fields(schema.child(name) or FREE, child, below)
        return children or None
    assert schema.items is not None
    items = []
    for item in value:
        below = fields.get(element_of(schema, item))
        if below is None:
            items.append(item)
        elif _has_fields_below(below):
            items.append(remove_fields(schema.items, item, below))
    return items or None


def _has_fields_below(node: Json) -> bool:
    """Return whether a node of a `fieldsV1` tree has children, but does not include itself (with the key ".")."""
    return bool(node) and "." not in node
