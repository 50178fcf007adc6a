"""Pure functions that prevent an update from deleting the fields that a model class does not declare.

A model class may be older than the server, or may declare only a few fields. Decoding an object into such a class drops
all other fields, which this module calls unknown fields. Writing the model back without a merge would delete them on
the server, as happens with the typed clients of client-go.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

# The fields that usually identify a list item (`x-kubernetes-list-map-keys`).
_NAMES = frozenset({"name", "type", "uid"})
_LIST_KEYS = _NAMES | {"containerPort", "devicePath", "mountPath", "port"}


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
    return isinstance(stored, list) and isinstance(known, list) and any(map(_has_unknown_fields, stored, known))


def _merge_items(
    stored: list[Any], before: list[Any], after: list[Any], path: str, merge: Callable[[Any, Any, Any, str], Any]
) -> list[Any]:
    if len(stored) != len(before):
        raise ValueError(f"cannot keep the unknown fields in {path}: the model adds or drops items; use a patch")
    origins = match_items(before, after)
    for old in sorted(set(range(len(before))) - set(origins.values())):
        maybe_renamed = len(origins) < len(after) and _has_unknown_fields(stored[old], before[old])
        has_twin = any(before[kept] == before[old] and stored[kept] != stored[old] for kept in origins.values())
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
    origins: dict[int, int] = {}
    olds, news = dict(enumerate(before)), dict(enumerate(after))

    def pair(new: int, old: int | None) -> None:
        if old is not None:
            origins[new] = old
            del olds[old], news[new]

    same_length = len(before) == len(after)
    for new, item in [*news.items()]:
        pair(new, new if same_length and before[new] == item else None)
    for new, item in [*news.items()]:
        pair(new, next((old for old in olds if olds[old] == item), None))
    if not olds or not news:
        return origins
    candidates = before[0] if isinstance(before[0], dict) else {}
    keys = [key for key in _LIST_KEYS if key in candidates and _identifies(key, before)]
    for new, item in [*news.items()]:
        old = _most_similar(item, olds, keys)
        is_mutual = old is not None and (len(news) == 1 or _most_similar(olds[old], news, keys) == new)
        pair(new, old if is_mutual else None)
    if same_length and _NAMES.isdisjoint(keys) and all(new == old for new, old in origins.items()):
        origins |= {index: index for index in news}  # no item has moved, so the unmatched items were edited in place
    return origins


def _identifies(key: str, items: list[Any]) -> bool:
    return len({repr(item[key]) for item in items if isinstance(item, dict) and key in item}) == len(items)


def _most_similar(item: Any, candidates: dict[int, Any], keys: list[str]) -> int | None:
    """Return the index of the candidate that agrees with `item` in the most fields.

    Only the fields named in `keys` are compared, or all fields of `item` if `keys` is empty. Return None if there is a
    tie or if no value matches.
    """
    scores = {
        index: sum(key in item and key in other and item[key] == other[key] for key in keys or item)
        for index, other in candidates.items()
        if isinstance(item, dict) and isinstance(other, dict)
    }
    highest = max(scores.values(), default=0)
    best = [index for index, score in scores.items() if score == highest]
    return best[0] if highest and len(best) == 1 else None
