"""`Column`: something that an `Indexer` derives from each of its objects, which is an index or a projection.

A change reaches a column in two steps. `compute` calls the user's function and changes nothing, so it may raise.
`apply` stores the results, and cannot fail. The classes are not thread-safe.
"""

from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final

from informers.key import ObjectKey
from informers.objects.object import Object
from informers.redaction import brief_repr

type IndexFunction = Callable[[Object], Iterable[str]]
type Change = tuple[ObjectKey, Object | None]

ABSENT: Final = object()
"""The result for an object that is left out of a column, because it was removed or because the function has raised."""


class Column(ABC):
    """The results of one function for all objects of a store."""

    name: str
    compute: Callable[[Object], Any] | None
    """Returns the result for an object. None if the column needs only the keys of the objects."""

    @abstractmethod
    def apply(self, changes: Sequence[Change], results: Sequence[Any]) -> None:
        """Store the result for each change."""

    @abstractmethod
    def clear(self) -> None:
        """Forget all objects."""


class ProjectedValues(Column):
    """Maps the key of each object to the result of a function."""

    def __init__(self, name: str, fn: Callable[[Object], Any]) -> None:
        self.name, self.compute = name, fn
        self.values: dict[ObjectKey, Any] = {}

    def apply(self, changes: Sequence[Change], results: Sequence[Any]) -> None:
        values = self.values
        for (key, _), result in zip(changes, results, strict=True):
            if result is ABSENT:
                values.pop(key, None)
            else:
                values[key] = result

    def clear(self) -> None:
        self.values.clear()


class Index(Column):
    """Maps each index value to the keys of its objects, and each object key to its index values."""

    def __init__(self, name: str, fn: IndexFunction) -> None:
        self.name, self.compute = name, partial(_index_values, name, fn)
        # `entries` maps an index value to a dict of object keys, which serves as an ordered set. A dict is smaller than
        # a set, and makes lookups return the objects in a stable order.
        self.entries: defaultdict[str, dict[ObjectKey, None]] = defaultdict(dict)
        self._values: dict[ObjectKey, tuple[str, ...]] = {}

    def apply(self, changes: Sequence[Change], results: Sequence[Any]) -> None:
        for (key, _), result in zip(changes, results, strict=True):
            before, values = self._values.get(key, ()), () if result is ABSENT else result
            if values != before:
                for value in set(before).difference(values) if before else ():
                    self._remove(value, key)
                for value in values:
                    self.entries[value][key] = None
                if values:
                    self._values[key] = values
                else:
                    del self._values[key]

    def clear(self) -> None:
        self.entries.clear()
        self._values.clear()

    def _remove(self, value: str, key: ObjectKey) -> None:
        self.entries[value].pop(key, None)
        if not self.entries[value]:
            del self.entries[value]  # otherwise every index value that ever occurred would leave an empty entry behind


class NamespaceIndex(Index):
    """An optimized index for `namespace_index`.

    An object's namespace is part of its key and never changes. So this class calls no function, and does not need to
    remember the index values of each object.
    """

    def __init__(self, name: str) -> None:
        super().__init__(name, namespace_index)
        self.compute = None

    def apply(self, changes: Sequence[Change], results: Sequence[Any]) -> None:
        for key, obj in changes:
            if obj is None:
                self._remove(key.namespace, key)
            else:
                self.entries[key.namespace][key] = None


def namespace_index(obj: Object) -> Sequence[str]:
    """Return the namespace of `obj`, or "" if it is cluster-scoped. This is the function of `NAMESPACE_INDEX`."""
    return (obj.key.namespace,)


def new_index(name: str, fn: IndexFunction) -> Index:
    """Return an empty index."""
    return NamespaceIndex(name) if fn is namespace_index else Index(name, fn)


def _index_values(name: str, fn: IndexFunction, obj: Object) -> tuple[str, ...]:
    """Return the distinct index values of an object. Raise TypeError if they are not strings."""
    values = fn(obj)
    if isinstance(values, str):
        raise TypeError(f"index function {name!r} returned a string, expected an iterable of strings")
    found = tuple(values)
    for value in found:
        if not isinstance(value, str):
            raise TypeError(f"index function {name!r} returned {brief_repr(value)}, expected a string")
    return found if len(found) < 2 else tuple(dict.fromkeys(found))
