"""Merges an applied configuration into an object, and removes fields from an object."""

from __future__ import annotations

from typing import Any

from informers.objects.views import Json
from pysedna.apiserver.apply.fields import ABSENT, ShapeError, element_of
from pysedna.apiserver.apply.schema import FREE, Shape


def merge(shape: Shape, live: Any, config: Any) -> Any:
    """Return `live` with all values of `config`. Raises `ShapeError` if a list has two items with the same key."""
    if config is ABSENT:
        return live
    live = None if live is ABSENT else live
    form = shape.form(live if config is None else config)
    if shape.is_whole(form) or not (live or config):
        return config
    if shape.form(live) != form:
        live = None
    if form == "map":
        return _merge_map(shape, live or {}, config or {})
    return _merge_list(shape, live or [], config or [])


def _merge_map(shape: Shape, live: Json, config: Json) -> Json:
    return {
        name: merge(shape.member(name) or FREE, live.get(name, ABSENT), config.get(name, ABSENT))
        for name in {**live, **config}
    }


def _merge_list(shape: Shape, live: list[Any], config: list[Any]) -> list[Any]:
    """Merge the items with the same key.

    Applied items are in the order of `config`. Another item stays before the next item that both lists have.
    """
    assert shape.items is not None
    applied: Json = {}
    for item in config:
        element = element_of(shape, item)
        if element in applied:
            raise ShapeError((), f"duplicate entries for key {element}")
        applied[element] = item
    rest = [(element_of(shape, item), item) for item in reversed(live)]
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
        result.append(merge(shape.items, present.get(element, ABSENT), item))
        if element == following:
            del rest[-1:]
            following = next(shared, None)
    return result + [kept for other, kept in reversed(rest) if other not in applied]


def remove_fields(shape: Shape, value: Any, fields: Json) -> Any:
    """Return `value` without `fields`, a tree like `fieldsV1`. A map or list that loses all its parts becomes None."""
    form = shape.form(value)
    if not value or shape.is_whole(form):
        return value
    if form == "map":
        members = {}
        for name, member in value.items():
            below = fields.get(f"f:{name}")
            if below is None:
                members[name] = member
            elif _has_fields_below(below):
                members[name] = remove_fields(shape.member(name) or FREE, member, below)
        return members or None
    assert shape.items is not None
    items = []
    for item in value:
        below = fields.get(element_of(shape, item))
        if below is None:
            items.append(item)
        elif _has_fields_below(below):
            items.append(remove_fields(shape.items, item, below))
    return items or None


def _has_fields_below(node: Json) -> bool:
    """Whether only fields below this one are in the set."""
    return bool(node) and "." not in node
