"""`Indexer`: the thread-safe store of an informer, with indexes.

The store is like client-go's thread-safe store, with two differences. First, an index function that raises never leaves
the store partially changed. Either the exception is propagated before anything changes, or it is reported to a callback
and the object is left out of that index. Second, each index remembers the values under which it has indexed an object,
and uses these values to remove the object. Removal therefore works even if the index function has since started to
return different values for the object.
"""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Protocol, cast

import msgspec

from informers.errors import InformerInherited, MalformedObjectError, UnknownIndex
from informers.key import KeyLike, ObjectKey, as_key
from informers.objects.field import FieldReader
from informers.objects.models import ObjectLike, as_object
from informers.objects.object import Object, share_key
from informers.objects.selectors import split_path
from informers.redaction import brief_repr
from informers.support.arguments import checked

NAMESPACE_INDEX = "namespace"

IndexFunction = Callable[[Object], Iterable[str]]
IndexErrorHook = Callable[[str, ObjectKey, BaseException], None]
Change = tuple[ObjectKey, Object | None]
# The type aliases below are needed because the classes `Indexer` and `Lister` have a method named `list`, which hides
# the built-in `list` in their annotations.
Objects = list[Object]
Keys = list[ObjectKey]
Strings = list[str]
Columns = list[tuple[str, ...]]


class Keyed(Protocol):
    """Anything with a key: an object or a tombstone."""

    @property
    def key(self) -> ObjectKey: ...


def namespace_index(obj: Object) -> Sequence[str]:
    """Return the namespace of `obj`, or "" if it is cluster-scoped. This is the function of `NAMESPACE_INDEX`."""
    return (obj.key.namespace,)


class _Index:
    """One index. It maps each index value to the keys of its objects, and each object key to its index values."""

    __slots__ = ("entries", "fn", "name", "values")

    def __init__(self, name: str, fn: IndexFunction) -> None:
        self.name = name
        self.fn = fn
        # `entries` maps an index value to a dict of object keys, which serves as an ordered set. A dict is smaller than
        # a set, and makes lookups return the objects in a stable order.
        self.entries: defaultdict[str, dict[ObjectKey, None]] = defaultdict(dict)
        self.values: dict[ObjectKey, tuple[str, ...]] = {}

    def apply(self, changes: Sequence[Change], column: Columns, olds: Sequence[Object | None]) -> None:
        """Update the index for `changes`.

        `column` and `olds` each have one item per change. `column` holds the new index values of the changed object,
        and `olds` holds the object that was stored before the change.
        """
        for (key, _), values in zip(changes, column, strict=True):
            before = self.values.get(key, ())
            if values != before:
                self._move(key, before, values)
                if values:
                    self.values[key] = values
                else:
                    del self.values[key]

    def known_values(self, changes: Sequence[Change]) -> list[tuple[str, ...] | None]:
        """Return, for each change, the index values that are known without calling the index function.

        A change that removes an object has no index values, so its entry in the result is an empty tuple. The entry is
        None if the index function must be called.
        """
        return [() if obj is None else None for _, obj in changes]

    def compute(self, obj: Object) -> tuple[str, ...]:
        """Return the index values of an object.

        Exceptions of the index function are propagated. Raises TypeError if the values are not strings.
        """
        values = self.fn(obj)
        if isinstance(values, str):
            raise TypeError(f"index function {self.name!r} returned a string, expected an iterable of strings")
        found = tuple(values)
        for value in found:
            if not isinstance(value, str):
                raise TypeError(f"index function {self.name!r} returned {brief_repr(value)}, expected a string")
        return found if len(found) < 2 else tuple(dict.fromkeys(found))

    def _move(self, key: ObjectKey, before: tuple[str, ...], values: tuple[str, ...]) -> None:
        entries = self.entries
        for value in set(before).difference(values) if before else ():
            del entries[value][key]
            if not entries[value]:
                del entries[value]  # otherwise every index value that ever occurred would leave an empty entry behind
        for value in values:
            entries[value][key] = None


class _NamespaceIndex(_Index):
    """An optimized index for `namespace_index`.

    An object's namespace is part of its key and never changes. So unlike `_Index`, this class does not need to
    remember the index values of each object.
    """

    __slots__ = ()

    def known_values(self, changes: Sequence[Change]) -> list[tuple[str, ...] | None]:
        return []  # this class's `apply` reads the namespace from each key, and needs no index values

    def apply(self, changes: Sequence[Change], column: Columns, olds: Sequence[Object | None]) -> None:
        for (key, obj), old in zip(changes, olds, strict=True):
            if old is None:
                if obj is not None:
                    self.entries[key.namespace][key] = None
            elif obj is None:
                self._move(key, (key.namespace,), ())


def _index(name: str, fn: IndexFunction) -> _Index:
    return _NamespaceIndex(name, fn) if fn is namespace_index else _Index(name, fn)


class Indexer:
    """A thread-safe store of objects by key, with any number of indexes, like client-go's ``cache.Indexer``.

    Objects are shared, not copied. Storing a value that is not an `Object` raises TypeError, and exceptions of index
    functions are propagated. In both cases the store is left unchanged. To read the store of an informer, use the
    informer's `Lister`.

    :param indexers: index functions by name; each returns the strings under which an object is indexed
    :param on_index_error: called with the index name, the key and the exception when an index function raises. If this
        callback is given, the exception is not propagated, and the object is stored but left out of that index.
    """

    @checked
    def __init__(
        self,
        indexers: Mapping[str, IndexFunction] | None = None,
        *,
        on_index_error: IndexErrorHook | None = None,
    ) -> None:
        self._lock = threading.RLock()
        # Also held while `_items` is changed in place. `get` takes only this lock, so it waits for no index function.
        self._items_lock = threading.RLock()
        self._items: dict[ObjectKey, Object] = {}
        self._indices = {name: _index(name, fn) for name, fn in (indexers or {}).items()}
        self._on_index_error = on_index_error
        self._version = ""
        self._disowned = ""

    @property
    def resource_version(self) -> str:
        """The resourceVersion of the object that was written last, or of the list that was passed to `replace`."""
        return self._version

    # ---- writing

    def add(self, obj: ObjectLike) -> None:
        """Store an object, replacing any object with the same key.

        :param obj: the object. Its resourceVersion becomes the `resource_version` of the store.
        """
        obj = as_object(obj)
        self.apply([(obj.key, obj)])
        self._version = obj.resource_version

    update = add

    def delete(self, obj: Keyed | KeyLike) -> None:
        """Remove an object, if it is stored.

        :param obj: the object, a tombstone or the key
        """
        self.apply([(as_key(getattr(obj, "key", obj)), None)])
        if isinstance(obj, Object):
            self._version = obj.resource_version

    def apply(self, changes: Sequence[Change]) -> None:
        """Apply several changes in one atomic step.

        :param changes: ``(key, object)`` stores an object, ``(key, None)`` removes it
        """
        with self._lock:
            indices = [*self._indices.values()]
            columns = [self._column(index, changes) for index in indices]
            items = self._items
            olds: list[Object | None] = []
            with self._items_lock:
                for key, obj in changes:
                    if obj is None:
                        old = items.pop(key, None)
                    else:
                        if (old := items.get(key)) is not None:
                            share_key(obj, old)
                        items[key] = obj
                    olds.append(old)
            for index, column in zip(indices, columns, strict=True):
                index.apply(changes, column, olds)

    def replace(
        self, objs: Iterable[ObjectLike], resource_version: str = "", *, keep: Iterable[ObjectKey] = ()
    ) -> None:
        """Replace all objects in the store in one atomic step.

        :param objs: the complete list; if a key occurs twice, the last object wins
        :param resource_version: the version of the list
        :param keep: keys of objects that exist but could not be decoded; they are neither deleted nor changed
        """
        items = {obj.key: obj for obj in map(as_object, objs)}
        with self._lock:
            for key in keep:
                if key not in items and key in self._items:
                    items[key] = self._items[key]
            indices = {name: self._build_index(name, index.fn, items) for name, index in self._indices.items()}
            self._items, self._indices, self._version = items, indices, resource_version

    def disown(self, message: str) -> None:
        """Make all further reads raise `InformerInherited`. Called in a forked child process.

        In the child process, nothing updates the store any more. The store might also be inconsistent, because the fork
        may have happened in the middle of an update.

        :param message: the message of the `InformerInherited` error
        """
        self._lock, self._items_lock = threading.RLock(), threading.RLock()
        self._disowned = message

    # ---- reading

    def get(self, key: KeyLike) -> Object | None:
        """Return the object with this key, or None.

        :param key: an `ObjectKey`, ``"namespace/name"`` or ``"name"``
        :raises InformerInherited: the store belongs to an informer of the parent process
        """
        self._check_owned()
        key = as_key(key)
        with self._items_lock:
            return self._items.get(key)

    def list(self) -> Objects:
        """Return all objects, in the order in which their keys were added."""
        self._check_owned()
        with self._lock:
            return [*self._items.values()]

    def keys(self) -> Keys:
        """Return all keys, in the order in which they were added."""
        self._check_owned()
        with self._lock:
            return [*self._items]

    def __len__(self) -> int:
        with self._items_lock:
            return len(self._items)

    def __contains__(self, key: KeyLike) -> bool:
        return self.get(key) is not None

    # ---- indexes

    @checked
    def add_index(self, name: str, fn: IndexFunction) -> None:
        """Add an index, and index the objects that are already stored.

        :param name: the name of the index, to pass to `by_index`
        :param fn: returns the strings under which an object is indexed; runs while the store is locked
        :raises ValueError: an index with this name already exists
        """
        with self._lock:
            if name in self._indices:
                raise ValueError(f"index {name!r} already exists")
            # Replace `_indices` instead of changing it, because other threads may be iterating over the current dict.
            self._indices = {**self._indices, name: self._build_index(name, fn, self._items)}

    def index_names(self) -> Strings:
        """Return the names of all indexes."""
        return [*self._indices]

    def by_index(self, name: str, value: str) -> Objects:
        """Return the objects for which the index function returns `value`.

        :param name: the name of the index
        :param value: the index value to look up, which must match exactly
        :raises UnknownIndex: there is no such index
        """
        with self._lock:
            items = self._items
            return [items[key] for key in self._index(name).entries.get(value, ())]

    def index_keys(self, name: str, value: str) -> Keys:
        """Return the sorted keys of the objects for which the index function returns `value`.

        :param name: the name of the index
        :param value: the index value to look up, which must match exactly
        :raises UnknownIndex: there is no such index
        """
        with self._lock:
            return sorted(self._index(name).entries.get(value, ()))

    def index_values(self, name: str) -> Strings:
        """Return all values that are currently in the index.

        :param name: the name of the index
        :raises UnknownIndex: there is no such index
        """
        with self._lock:
            return [*self._index(name).entries]

    # ---- internal

    def _check_owned(self) -> None:
        if self._disowned:
            raise InformerInherited(self._disowned)

    def _index(self, name: str) -> _Index:
        self._check_owned()
        index = self._indices.get(name)
        if index is None:
            known = ", ".join(sorted(self._indices)) or "none"
            raise UnknownIndex(f"no index named {name!r}; existing indexes: {known}")
        return index

    def _build_index(self, name: str, fn: IndexFunction, items: Mapping[ObjectKey, Object]) -> _Index:
        index = _index(name, fn)
        changes = [*items.items()]
        index.apply(changes, self._column(index, changes), [None] * len(changes))
        return index

    def _column(self, index: _Index, changes: Sequence[Change]) -> Columns:
        """Return the index values for each change, calling the index function where necessary."""
        column = index.known_values(changes)
        for at, values in enumerate(column):
            if values is None:
                key, obj = changes[at]
                try:
                    column[at] = index.compute(obj)  # type: ignore[arg-type]  # `obj` is not None: removals are skipped
                except BaseException as error:
                    if self._on_index_error is None:
                        raise
                    self._on_index_error(index.name, key, error)
                    column[at] = ()
        return cast(Columns, column)


class FieldIndex:
    """An index function for one field. Created by `field_index`."""

    __slots__ = ("_field", "path")

    def __init__(self, path: tuple[str, ...]) -> None:
        self.path = path
        self._field = FieldReader(path)

    def __call__(self, obj: ObjectLike) -> tuple[str, ...]:
        try:
            return self._field.values(as_object(obj).raw)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise MalformedObjectError(f"{obj!r}: {'.'.join(self.path)}: {error}") from error

    def __repr__(self) -> str:
        return f"field_index({'.'.join(self.path)!r})"


@checked
def field_index(path: str | Sequence[str]) -> IndexFunction:
    """Return an index function that indexes objects by a string field, such as ``field_index("spec.nodeName")``.

    The returned function is several times faster than a function that reads ``obj["spec"]``, which decodes the whole
    spec. If the field holds a list of strings, the object is indexed under each string. If the field is missing or
    null, the object is left out of the index. If the field has any other value, the function raises
    MalformedObjectError. An informer counts and reports that error.

    >>> pod = Object.from_dict({"metadata": {"name": "a"}, "spec": {"nodeName": "edge-1"}})
    >>> field_index("spec.nodeName")(pod)
    ('edge-1',)

    :param path: the field names joined by dots, starting at the top level. If a name contains dots, pass a sequence
        instead, such as ``("metadata", "labels", "app.kubernetes.io/name")``.
    :raises ValueError: the path or one of its names is empty, or the path is written with brackets or slashes
    """
    names = split_path(path) if isinstance(path, str) else tuple(path)
    if not names or not all(names):
        raise ValueError(f"invalid field path: {path!r}")
    return FieldIndex(names)
