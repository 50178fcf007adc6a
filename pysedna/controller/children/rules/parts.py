"""`Parts`: finds the field or list item that a key of FieldsV1 refers to. No I/O."""

from collections.abc import Hashable
from typing import Any

import msgspec


class Parts:
    """Looks up the fields of a map, or the items of a list, by FieldsV1 keys such as "f:spec" or 'k:{"name":"web"}'.

    The first lookup in a list builds an index, so that looking up all items takes linear time. Do not change the list
    afterwards.
    """

    def __init__(self, value: Any) -> None:
        self._value = value
        self._indexes: dict[str, dict[object, list[int]]] = {}  # the items' positions, by a field's name and value

    def get(self, member: str) -> Any:
        """Return the field or list item, or None."""
        prefix, _, name = member.partition(":")
        if isinstance(self._value, dict):
            return self._value.get(name) if prefix == "f" else None
        position = self.position(member)
        return None if position is None else self._value[position]

    def position(self, member: str) -> int | None:
        """Return the position of a list item, or None."""
        prefix, _, text = member.partition(":")
        if prefix not in ("k", "v") or not isinstance(items := self._value, list):
            return None
        key = msgspec.json.decode(text)
        if prefix == "v":
            return items.index(key) if key in items else None
        # An item is identified by its merge key, such as the number and the protocol of a port. A manifest may omit a
        # key field that has a default, such as the protocol. So let an omitted field match any value.
        candidates = self._candidates(*next(iter(key.items()), ("", None)))
        matches = [at for at in candidates if all(items[at].get(name, part) == part for name, part in key.items())]
        return max(matches, key=lambda at: len(items[at].keys() & key.keys()), default=None)

    def _candidates(self, name: str, value: object) -> list[int]:
        """Return the positions of the list items in which the field `name` equals `value`, or is missing."""
        if (index := self._indexes.get(name)) is None:
            index = self._indexes[name] = {}
            for position, item in enumerate(self._value):
                if isinstance(found := item.get(name), Hashable):
                    index.setdefault(found, []).append(position)
        return sorted({*index.get(value, ()), *index.get(None, ())})
