"""Pure functions that prevent an update from deleting the fields that a model class does not declare.

A model class may be older than the server, or may declare only a few fields. Decoding an object into such a class drops
all other fields, which this module calls unknown fields. Writing the model back without a merge would delete them on
the server, as happens with the typed clients of client-go.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Hashable
from functools import lru_cache
from typing import Any

# The fields that usually identify a list item (`x-kubernetes-list-map-keys`).
_NAMES = frozenset({"name", "type", "uid"})
_LIST_KEYS = _NAMES | {"containerPort", "devicePath", "mountPath", "port"}
_CACHED_FIELDS = 1024  # each cached field takes one bit for every item of the list


def keep_unknown_fields(stored: Any, before: Any, after: Any, path: str = "") -> Any:
    """Return `after` plus the unknown fields. A field is unknown if it is in `stored` but missing from `before`.

    A value that is the same in `before` and `after` is taken from `stored`, so it keeps the server's formatting.

    >>> stored = [{"name": "a", "new": 1}, {"name": "b", "new": 2}]
    >>> keep_unknown_fields(stored, [{"name": "a"}, {"name": "b"}], [{"name": "b", "image": "x"}])
    [{'name': 'b', 'new': 2, 'image': 'x'}]

    :param stored: JSON as the server has it
    :param before: `stored` after it was decoded into a model and encoded again
    :param after: the JSON of the changed model
    :param path: the path of these values within the object, for the error message
    :raises ValueError: a list item in `stored` has unknown fields, and cannot be matched to any item in `after`. The
        caller may have edited the item or removed it, so it is unclear whether the unknown fields must be kept
    """
    match stored, before, after:
        case dict(), dict(), dict():
            merged = {key: value for key, value in stored.items() if key in after or key not in before} | after
            for key in stored.keys() & before.keys() & after.keys():
                merged[key] = keep_unknown_fields(stored[key], before[key], after[key], f"{path}.{key}")
            return merged
        case list(), list(), list() if before != after and _has_unknown_fields(stored, before):
            return _merge_items(stored, before, after, path, keep_unknown_fields)
    return stored if before == after and type(before) is type(after) else after


def apply_changes(stored: Any, before: Any, after: Any, path: str = "") -> Any:
    """Return `stored` with the changes between `before` and `after` applied to it.

    The arguments are the same as for `keep_unknown_fields`. Decoding `stored` into a model may fill in default values.
    The result of `keep_unknown_fields` includes those defaults, but the result of this function does not.

    >>> apply_changes({"new": 1}, {"replicas": 1}, {"replicas": 1, "paused": True})
    {'new': 1, 'paused': True}
    """
    if before == after and type(before) is type(after):
        return stored
    if isinstance(after, dict) and isinstance(before, dict | None) and isinstance(stored, dict | None):
        # Treat a missing map as empty. A model may omit an empty map, or add a map that the stored object lacks.
        stored, before = stored or {}, before or {}
        merged = {key: value for key, value in stored.items() if key in after or key not in before}
        for key, value in after.items():
            if key not in before or before[key] != value or type(before[key]) is not type(value):
                merged[key] = apply_changes(stored.get(key), before.get(key), value, f"{path}.{key}")
        return merged
    if isinstance(after, list) and isinstance(before, list) and isinstance(stored, list):
        return _merge_items(stored, before, after, path, apply_changes)
    return after


def _has_unknown_fields(stored: Any, known: Any) -> bool:
    if isinstance(stored, dict) and isinstance(known, dict):
        return any(
            _has_unknown_fields(value, known[key]) if key in known else value is not None
            for key, value in stored.items()
        )
    return (
        isinstance(stored, list)
        and isinstance(known, list)
        and any(map(_has_unknown_fields, stored, known, strict=False))
    )


def _merge_items(
    stored: list[Any], before: list[Any], after: list[Any], path: str, merge: Callable[[Any, Any, Any, str], Any]
) -> list[Any]:
    if len(stored) != len(before):
        raise ValueError(f"cannot keep the unknown fields in {path}: the model adds or drops items; use a patch")
    origins = match_items(before, after)
    unmatched = sorted(set(range(len(before))) - set(origins.values()))
    kept: defaultdict[Hashable, set[Hashable]] = defaultdict(set)  # the stored items that look alike in the model
    for old in origins.values() if unmatched else ():
        kept[hashable(before[old])].add(hashable(stored[old]))
    for old in unmatched:
        maybe_renamed = len(origins) < len(after) and _has_unknown_fields(stored[old], before[old])
        has_twin = not kept[hashable(before[old])] <= {hashable(stored[old])}
        if maybe_renamed or has_twin:
            raise ValueError(
                f"cannot tell whether {path}[{old}] was changed or removed, and the list has fields that the model "
                "does not know: use a patch, or add the fields to the model"
            )
    merged = list(after)
    for new, old in origins.items():
        merged[new] = merge(stored[old], before[old], after[new], f"{path}[{old}]")
    return merged


def match_items(before: list[Any], after: list[Any]) -> dict[int, int]:
    """Match the items of two versions of a list, and return a mapping from index in `after` to index in `before`.

    An item of `after` is left out if it is new, or if its counterpart in `before` cannot be identified.
    """
    same_length = len(before) == len(after)
    origins = {index: index for index, item in enumerate(after) if same_length and before[index] == item}
    equal: defaultdict[Hashable, deque[int]] = defaultdict(deque)
    for old, item in enumerate(before):
        if old not in origins:
            equal[hashable(item)].append(old)
    for new, item in enumerate(after):
        if new not in origins and (found := equal.get(hashable(item))):
            origins[new] = found.popleft()
    if len(origins) in (len(before), len(after)):
        return origins
    candidates = before[0] if isinstance(before[0], dict) else {}
    keys = [key for key in _LIST_KEYS if key in candidates and _identifies(key, before)]
    olds = _Unmatched({old: before[old] for found in equal.values() for old in found}, keys)
    news = _Unmatched({new: item for new, item in enumerate(after) if new not in origins}, keys)
    for new, fields in [*news.fields.items()]:
        best = olds.most_similar(fields)
        if best is not None and news.most_similar(olds.fields[best]) == new:
            origins[new] = best
            olds.remove(best)
            news.remove(new)
    if same_length and _NAMES.isdisjoint(keys) and all(new == old for new, old in origins.items()):
        # No item has moved, so the unmatched items were edited in place.
        origins |= {index: index for index in news.fields}
    return origins


def hashable(value: Any) -> Hashable:
    """Return a form of a JSON value that can be a dict key. Two forms are equal if and only if the values are equal.

    >>> hashable({"a": [1], "b": 2}) == hashable({"b": 2, "a": [1]})
    True
    """
    if isinstance(value, dict):
        return frozenset(zip(value, map(hashable, value.values()), strict=True))
    if isinstance(value, list | tuple):
        return (isinstance(value, list), *map(hashable, value))
    scalar: Hashable = value
    return scalar


def _identifies(key: str, items: list[Any]) -> bool:
    return len({repr(item[key]) for item in items if isinstance(item, dict) and key in item}) == len(items)


class _Unmatched:
    """The items of a list that have no counterpart yet, indexed by their fields. A field is a name with its value.

    :param items: the items by their index in the list
    :param keys: the names of the fields to compare; if empty, all fields are compared
    """

    def __init__(self, items: dict[int, Any], keys: list[str]) -> None:
        self.fields: dict[int, list[Hashable]] = {}
        holders: defaultdict[Hashable, list[int]] = defaultdict(list)
        for index, item in items.items():
            names = (item.keys() & keys if keys else item) if isinstance(item, dict) else ()
            self.fields[index] = [(name, hashable(item[name])) for name in names]
            for field in self.fields[index]:
                holders[field].append(index)
        self._holders = holders
        self._holder_bits = lru_cache(_CACHED_FIELDS)(lambda field: sum(1 << index for index in holders[field]))
        self._removed_bits = 0

    def remove(self, index: int) -> None:
        del self.fields[index]
        self._removed_bits |= 1 << index

    def most_similar(self, fields: list[Hashable]) -> int | None:
        """Return the index of the item that has the most of `fields`, or None if there is a tie or no item has any."""
        shared = [field for field in fields if field in self._holders]
        # Usually one field is unique, and its item has all the other fields too. No other item can score as high.
        rarest: list[int] = min((self._holders[field] for field in shared), key=len, default=[])
        if len(rarest) == 1 and set(shared).issubset(self.fields.get(rarest[0], ())):
            return rarest[0]
        # Thousands of items may share a field, so count for all items at once. Each item is one bit of an integer,
        # and `digits[n]` holds the nth binary digit of every item's score.
        digits: list[int] = []
        for field in shared:
            carry = self._holder_bits(field) & ~self._removed_bits
            for place, digit in enumerate(digits):
                digits[place], carry = digit ^ carry, digit & carry
            if carry:
                digits.append(carry)
        best = digits.pop() if digits else 0
        for digit in reversed(digits):
            best = best & digit or best
        return best.bit_length() - 1 if best.bit_count() == 1 else None
