"""`Value`: a part of a custom object, together with its schema and with its state before an update."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from informers import Json
from pysedna.testing.apiserver.store.failures import quote

EMBEDDED = "x-kubernetes-embedded-resource"
INT_OR_STRING = "x-kubernetes-int-or-string"
LIST_TYPE = "x-kubernetes-list-type"
MAP_KEYS = "x-kubernetes-list-map-keys"
PRESERVE = "x-kubernetes-preserve-unknown-fields"
ABSENT: Any = object()


def field_schema(schema: Json, name: str) -> Json | None:
    """Return the schema of a field of an object, or of an entry of a map. Return None if it has no schema."""
    found = (schema.get("properties") or {}).get(name, schema.get("additionalProperties"))
    return found if isinstance(found, dict) else None


def identity(item: Any, schema: Json) -> str:
    """Return the JSON text that identifies an item of a list with this schema.

    In a list of type "map", the key fields identify an item. In other lists, the whole item does.
    """
    if schema.get(LIST_TYPE) == "map" and isinstance(item, dict):
        return quote({key: item[key] for key in schema.get(MAP_KEYS) or () if key in item})
    return quote(item)


@dataclass
class Value:
    """A value in an object that is being written.

    `old` is the value at the same place before an update, or `ABSENT`. An item of a list has an old value only if the
    list is of type "map", because only keys can pair the items.
    """

    new: Any
    old: Any
    schema: Json
    path: str = ""
    """The path with the keys of maps in brackets, such as `spec.limits[cpu]`."""
    dotted_path: str = ""
    """The path as the errors about OpenAPI keywords have it, such as `spec.limits.cpu`."""

    @cached_property
    def children(self) -> list[Value]:
        """The fields or items of the value that have a schema."""
        if isinstance(self.new, dict):
            return list(self._fields())
        return list(self._items()) if isinstance(self.new, list) and self.schema.get("items") else []

    def _fields(self) -> Iterator[Value]:
        old, declared = self.old if isinstance(self.old, dict) else {}, self.schema.get("properties") or {}
        for name, child in self.new.items():
            if (schema := field_schema(self.schema, name)) is not None:
                path = join(self.path, name) if name in declared else f"{self.path}[{name}]"
                yield Value(child, old.get(name, ABSENT), schema, path, join(self.dotted_path, name))

    def _items(self) -> Iterator[Value]:
        is_paired = self.schema.get(LIST_TYPE) == "map" and isinstance(self.old, list)
        old = {identity(item, self.schema): item for item in self.old} if is_paired else {}
        for index, item in enumerate(self.new):
            before = old.get(identity(item, self.schema), ABSENT) if old else ABSENT
            yield Value(item, before, self.schema["items"], f"{self.path}[{index}]", f"{self.dotted_path}[{index}]")

    def walk(self) -> Iterator[Value]:
        """Yield this value, and all values within it that have a schema."""
        yield self
        for child in self.children:
            yield from child.walk()

    @cached_property
    def is_unchanged(self) -> bool:
        """Whether the update leaves the value as it was.

        Such a value may stay invalid, which Kubernetes calls validation ratcheting (KEP-4008). As there, an object
        always counts as changed if it has a field without a schema.
        """
        if type(self.new) is not type(self.old):
            return False
        if isinstance(self.new, dict) or (isinstance(self.new, list) and self.schema.get(LIST_TYPE) == "map"):
            is_complete = len(self.new) == len(self.old) == len(self.children)
            return is_complete and all(child.is_unchanged for child in self.children)
        return quote(self.new) == quote(self.old)


def join(path: str, name: str) -> str:
    """Return the path of a field of the object at `path`."""
    return f"{path}.{name}" if path else name
