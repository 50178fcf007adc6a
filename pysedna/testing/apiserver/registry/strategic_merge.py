"""Strategic merge patches of built-in kinds.

Maps are merged as in a JSON merge patch. Lists that have a merge key, and lists that are sets, are merged item by item
instead of being replaced. The `Schema` of a kind identifies these lists. The directives `$patch` (merge, replace,
delete), `$retainKeys`, `$deleteFromPrimitiveList/...` and `$setElementOrder/...` work as in the API server.
"""

from typing import Any

from informers import BadRequestError, Json
from pysedna.testing.apiserver.apply.schema import FREE, Schema

_ORDER = "$setElementOrder/"
_DELETE = "$deleteFromPrimitiveList/"


def strategic_merge(target: Json, patch: Json, schema: Schema) -> Json:
    """Return the patched copy of `target`. Raises `BadRequestError` for an invalid directive."""
    directive = patch.get("$patch")
    if directive == "replace":
        return {name: _plain(value, _field_schema(schema, name)) for name, value in patch.items() if name != "$patch"}
    if directive == "delete":
        return {}
    if directive not in (None, "merge"):
        raise BadRequestError(f"Unknown patch type {directive!r}: use merge, replace or delete")
    result = dict(target)
    if "$retainKeys" in patch:
        result = {name: value for name, value in result.items() if name in patch["$retainKeys"]}
    for name, value in patch.items():
        if name.startswith(_DELETE):
            field = name.removeprefix(_DELETE)
            result[field] = [item for item in result.get(field) or [] if item not in value]
        elif name.startswith("$"):
            continue
        elif value is None:
            result.pop(name, None)
        elif isinstance(value, dict):
            current = result.get(name)
            result[name] = strategic_merge(
                current if isinstance(current, dict) else {}, value, _field_schema(schema, name)
            )
            if value.get("$patch") == "delete":
                del result[name]
        elif isinstance(value, list):
            result[name] = _merge_list(_field_schema(schema, name), result.get(name) or [], value)
        else:
            result[name] = value
    for name, order in patch.items():
        field = name.removeprefix(_ORDER)
        if field != name and field in result:
            result[field] = _reorder(_field_schema(schema, field), result[field], order, target.get(field) or [])
    return result


def _field_schema(schema: Schema, name: str) -> Schema:
    return schema.child(name) or FREE


def _merge_list(schema: Schema, current: list[Any], patch: list[Any]) -> list[Any]:
    if schema.keys == ():
        return _reorder(schema, [*current, *(item for item in patch if item not in current)], patch, current)
    item_schema = schema.items or FREE
    if not schema.keys or any(not isinstance(item, dict) for item in patch):
        return [_plain(item, item_schema) for item in patch]
    if {"$patch": "replace"} in patch:
        return [_plain(item, item_schema) for item in patch if item != {"$patch": "replace"}]
    key, result = schema.keys[0], list(current)
    for item in patch:
        if key not in item:
            raise BadRequestError(f"map: {item} does not contain declared merge key: {key}")
        matching = [index for index, element in enumerate(result) if element.get(key) == item[key]]
        if item.get("$patch") == "delete":
            result = [element for index, element in enumerate(result) if index not in matching]
        elif matching:
            result[matching[0]] = strategic_merge(result[matching[0]], item, item_schema)
        else:
            result.append(_plain(item, item_schema))
    return _reorder(schema, result, patch, current)


def _reorder(schema: Schema, items: list[Any], patch: list[Any], server: list[Any]) -> list[Any]:
    """Sort the items of a merged list in the same way as the API server.

    The items that the patch mentions keep their order from the patch. The other items go to the end, except for those
    that preceded a mentioned item in the stored list, `server`. For example, if the stored list is [a, b, c] and the
    patch is [b, d], the result is [a, b, d, c].
    """

    def identity(item: Any) -> Any:
        return item.get(schema.keys[0]) if schema.keys and isinstance(item, dict) else item

    order_in_patch, had = [identity(item) for item in patch], [identity(item) for item in server]
    named = sorted(
        (item for item in items if identity(item) in order_in_patch),
        key=lambda item: order_in_patch.index(identity(item)),
    )
    others = [item for item in items if identity(item) not in order_in_patch]
    result: list[Any] = []
    for item in named:
        name = identity(item)
        while others and name in had and had.index(identity(others[0])) < had.index(name):
            result.append(others.pop(0))
        result.append(item)
    return result + others


def _plain(value: Any, schema: Schema) -> Any:
    """Return a value from a patch without its directives and nulls."""
    if isinstance(value, dict):
        return strategic_merge({}, value, schema)
    return [_plain(item, schema.items or FREE) for item in value] if isinstance(value, list) else value
