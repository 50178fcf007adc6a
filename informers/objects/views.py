"""`MappingView` and `ListView`: read-only views of decoded JSON, returned by `Object` instead of dicts and lists.

A cached object is shared by all its readers, so it must not change. A view wraps the decoded dict or list without
copying it, and wraps nested values when they are accessed. Views are equal to plain dicts and lists with the same
content; `thaw` returns a plain copy that can be changed.
"""

from __future__ import annotations

from collections.abc import ItemsView, Iterator, KeysView, Mapping, Sequence
from typing import Any, TypeVar, overload

Json = dict[str, Any]
"""A decoded JSON object."""
JsonView = Mapping[str, Any]
"""A JSON object that is used only for reading: a dict, an `Object` or a `MappingView`."""

V = TypeVar("V")


def view(value: Any) -> Any:
    """Wrap a decoded dict or list in a view, and return any other value unchanged.

    The view does not copy `value`, so afterwards the caller must access `value` only through the view.
    """
    kind = type(value)
    if kind is dict:
        return MappingView(value)
    if kind is list:
        return ListView(value)
    return value


def thaw(value: Any) -> Any:
    """Return a mutable deep copy of `value` that consists of dicts, lists and scalars.

    :param value: a view, or a mapping or sequence that contains views
    """
    if isinstance(value, Mapping):
        return {key: thaw(item) for key, item in value.items()}
    if isinstance(value, list | tuple | ListView):
        return [thaw(item) for item in value]
    return value


def plain(value: Any) -> Any:
    """Convert a view or another mapping to plain data. JSON encoders call this hook for types that they do not know."""
    if isinstance(value, MappingView | ListView):
        return value._data  # not copied, because the encoder only reads it
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"cannot encode {type(value).__name__} as JSON")


class MappingView(Mapping[str, V]):
    """A read-only view of a decoded JSON object. Equal to any mapping with the same content; not hashable.

    :param data: the dict to wrap. It is not copied, so it must not change afterwards
    """

    __slots__ = ("_data",)
    __hash__ = None  # type: ignore[assignment]

    def __init__(self, data: dict[str, Any]) -> None:
        self._data = data

    def __getitem__(self, key: str) -> V:
        value = self._data[key]
        kind = type(value)
        return value if kind is str else view(value)  # type: ignore[no-any-return]

    def get(self, key: str, default: Any = None) -> Any:
        """Return the value of a field. Objects and arrays are returned as views.

        :param key: the name of the field
        :param default: returned if the field is missing
        """
        if key not in self._data:
            return default
        value = self._data[key]
        return value if type(value) is str else view(value)

    def __iter__(self) -> Iterator[str]:
        return iter(self._data)

    def __reversed__(self) -> Iterator[str]:
        return reversed(self._data)

    def __len__(self) -> int:
        return len(self._data)

    def __contains__(self, key: object) -> bool:
        return key in self._data

    def keys(self) -> KeysView[str]:
        """Return the names of the fields, like `dict.keys`."""
        return self._data.keys()

    def items(self) -> ItemsView[str, V]:
        """Return the (name, value) pairs, like `dict.items`. Objects and arrays are returned as views."""
        return ItemsView(self)

    def __eq__(self, other: object) -> bool:
        if isinstance(other, MappingView):
            return self._data == other._data
        return self._data == dict(other) if isinstance(other, Mapping) else NotImplemented

    def __or__(self, other: Mapping[str, Any]) -> dict[str, Any]:
        """Return the union of both mappings as a new dict of plain data."""
        if not isinstance(other, Mapping):
            return NotImplemented
        return {**self.to_dict(), **thaw(other)}

    def __ror__(self, other: Mapping[str, Any]) -> dict[str, Any]:
        if not isinstance(other, Mapping):
            return NotImplemented
        return {**thaw(other), **self.to_dict()}

    def __repr__(self) -> str:
        return repr(self._data)

    def __copy__(self) -> MappingView[V]:
        return self

    def __deepcopy__(self, memo: dict[int, Any]) -> dict[str, Any]:
        copied: dict[str, Any] = thaw(self)
        return copied

    def __reduce__(self) -> tuple[Any, ...]:
        return (MappingView, (self._data,))

    def to_dict(self) -> dict[str, Any]:
        """Return a plain copy that can be changed."""
        copied: dict[str, Any] = thaw(self)
        return copied


class ListView(Sequence[Any]):
    """A read-only view of a decoded JSON array. Equal to a list with the same content; not hashable.

    :param data: the list to wrap. It is not copied, so it must not change afterwards
    """

    __slots__ = ("_data",)
    __hash__ = None  # type: ignore[assignment]

    def __init__(self, data: list[Any]) -> None:
        self._data = data

    @overload
    def __getitem__(self, index: int) -> Any: ...
    @overload
    def __getitem__(self, index: slice) -> ListView: ...
    def __getitem__(self, index: int | slice) -> Any:
        return view(self._data[index])

    def __iter__(self) -> Iterator[Any]:
        return map(view, self._data)

    def __len__(self) -> int:
        return len(self._data)

    def __contains__(self, item: object) -> bool:
        return any(view(own) == item for own in self._data)

    def __eq__(self, other: object) -> bool:
        if isinstance(other, ListView):
            return self._data == other._data
        if isinstance(other, list):
            return self._data == other
        return NotImplemented

    def __add__(self, other: Sequence[Any]) -> list[Any]:
        """Return the concatenation as a new list of plain data."""
        if not isinstance(other, list | tuple | ListView):
            return NotImplemented
        return [*self.to_list(), *map(thaw, other)]

    def __radd__(self, other: Sequence[Any]) -> list[Any]:
        if not isinstance(other, list | tuple | ListView):
            return NotImplemented
        return [*map(thaw, other), *self.to_list()]

    def __repr__(self) -> str:
        return repr(self._data)

    def __copy__(self) -> ListView:
        return self

    def __deepcopy__(self, memo: dict[int, Any]) -> list[Any]:
        copied: list[Any] = thaw(self)
        return copied

    def __reduce__(self) -> tuple[Any, ...]:
        return (ListView, (self._data,))

    def to_list(self) -> list[Any]:
        """Return a plain copy that can be changed."""
        copied: list[Any] = thaw(self)
        return copied
