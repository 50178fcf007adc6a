"""The status to write after a reconcile. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple

from informers.objects.unknown_fields import match_items

Json = dict[str, Any]

READY = "Ready"
RECONCILE_FAILED, FINALIZE_FAILED, DECODE_FAILED = _REASONS = ("ReconcileFailed", "FinalizeFailed", "DecodeFailed")
REPORTED_FIELDS = frozenset({"conditions", "observedGeneration"})


class Failure(NamedTuple):
    """Why a reconcile has failed, as its condition and its event say it."""

    reason: str
    message: str


def with_changes(stored: Any, before: Any, after: Any) -> Any:
    """Return `stored` with the changes that led from `before` to `after`.

    `before` is `stored` as a model sees it. What the model does not know, or spells differently, stays as it is.
    """
    if isinstance(after, dict):
        stored, before = (value if isinstance(value, dict) else {} for value in (stored, before))
        result = {name: value for name, value in stored.items() if before.get(name) is None}
        for name, value in after.items():
            if value is not None and (value not in ([], {}) or name in stored or value != before.get(name)):
                result[name] = with_changes(stored.get(name), before.get(name), value)
        return result
    if isinstance(after, list):
        if not (isinstance(before, list) and isinstance(stored, list)):
            stored = before = []
        if before and after == before:
            return stored
        origins = match_items(before, after) if len(stored) == len(before) else {}
        items = [with_changes(None, None, item) for item in after]
        for new, old in origins.items():
            items[new] = (
                stored[old] if after[new] == before[old] else with_changes(stored[old], before[old], after[new])
            )
        return items
    return stored if after == before and stored is not None else after


def with_report(
    status: Json,
    stored: Json,
    failure: Failure | None,
    *,
    fields: Collection[str],
    generation: int,
    now: str,
    keep_failure: bool = False,
) -> Json:
    """Return `status` with observedGeneration, with `failure` in place of an earlier one, and with dated conditions.

    `stored` is the status on the server, and `fields` are those of `REPORTED_FIELDS` that the kind has. With
    `keep_failure`, a success does not remove an earlier failure.
    """
    result = dict(status)
    if "observedGeneration" in fields:
        result["observedGeneration"] = generation
    if "conditions" in fields:
        previous, conditions = _by_type(stored), _by_type(status)
        ready = conditions.get(READY, {})
        if failure is not None:
            conditions[READY] = {"type": READY, "status": "False", **failure._asdict()}
        elif ready.get("reason") in _REASONS and ready == previous.get(READY) and not keep_failure:
            del conditions[READY]
        if conditions != previous:
            result["conditions"] = [
                _dated(condition, previous.get(type, {}), generation, now) for type, condition in conditions.items()
            ]
    return result


def only_replaces_failure(old: Json, new: Json) -> bool:
    """Whether `old` reports a failure, and `new` differs from it in that condition alone."""
    before, after = _by_type(old), _by_type(new)
    failure, replacement = before.pop(READY, {}), after.pop(READY, {})
    same_otherwise = old | {"conditions": before} == new | {"conditions": after}
    return failure.get("reason") in _REASONS and failure != replacement and same_otherwise


def _by_type(status: Json) -> dict[str, Json]:
    conditions = status.get("conditions") or ()
    return {condition.get("type", ""): condition for condition in conditions if isinstance(condition, dict)}


def _dated(condition: Json, previous: Json, generation: int, now: str) -> Json:
    since = previous.get("lastTransitionTime") if condition.get("status") == previous.get("status") else None
    if previous in (condition, {**condition, "lastTransitionTime": since}):
        return previous  # it may be that of another controller
    return {**condition, "observedGeneration": generation, "lastTransitionTime": since or now}
