"""Reads quantities that are written as numbers, such as `divisor: 1`, into the classes of lightkube.

lightkube declares a quantity as a string, which is how the API server returns it in a built-in kind. But a custom
object is stored as its author wrote it, even if it embeds a built-in type such as a pod template.
"""

from functools import lru_cache
from typing import Any, cast

import msgspec
from msgspec import inspect


def decode_with_quantities[T](data: bytes, type: type[T]) -> T:
    """Decode JSON like `msgspec.json.decode`, but accept a number for a quantity."""
    try:
        return msgspec.json.decode(data, type=type)
    except msgspec.ValidationError:
        repaired = _with_texts(msgspec.json.decode(data), _type_info(cast(Any, type)))
    return msgspec.json.decode(msgspec.json.encode(repaired), type=type)


@lru_cache(maxsize=128)
def _type_info(type: Any) -> inspect.Type:
    return inspect.type_info(type)


def _with_texts(value: Any, info: inspect.Type) -> Any:
    match info, value:
        case inspect.Metadata(), _:
            return _with_texts(value, info.type)
        case inspect.UnionType(), _:
            for member in info.types:
                value = _with_texts(value, member)
        case inspect.CollectionType(), list():
            return [_with_texts(item, info.item_type) for item in value]
        case inspect.DictType(), dict():
            return {name: _with_texts(item, info.value_type) for name, item in value.items()}
        case inspect.StructType() | inspect.DataclassType() | inspect.TypedDictType(), dict():
            return value | {
                field.encode_name: _of_field(value[field.encode_name], field, info.cls)
                for field in info.fields
                if field.encode_name in value
            }
    return value


def _of_field(value: Any, field: inspect.Field, cls: type) -> Any:
    # To msgspec, a quantity is a `str`. Only the text of lightkube's annotation tells them apart.
    if type(value) in (int, float) and cls.__module__.startswith("lightkube."):
        return str(value) if "Quantity" in str(cls.__annotations__.get(field.name)) else value
    return _with_texts(value, field.type)
