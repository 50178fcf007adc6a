"""Sets status conditions as the Kubernetes API conventions define them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from informers.redaction import redact
from pysedna.controller.arguments import expect

STATUSES = ("True", "False", "Unknown")


def set_condition(
    conditions: Sequence[Mapping[str, Any]],
    type: str,
    status: bool | Literal["True", "False", "Unknown"],
    *,
    reason: str,
    message: str = "",
    observed_generation: int | None = None,
    now: str,
) -> list[dict[str, Any]]:
    """Return a copy of `conditions` in which the condition `type` is set. The others keep their order.

    `now` (see `rfc3339`) becomes lastTransitionTime only if the status changes, so setting the same condition again
    leaves it equal and causes no write. Credentials are removed from `message` (`informers.redaction`).
    """
    expect(isinstance(conditions, Sequence), "conditions", "a list", conditions)
    text = str(status) if isinstance(status, bool) else status
    expect(text in STATUSES, "status", 'True, False, "True", "False" or "Unknown"', status)
    fresh: dict[str, Any] = {"type": type, "status": text, "reason": reason, "message": redact(message)}
    if observed_generation is not None:
        fresh["observedGeneration"] = observed_generation
    result = [dict(condition) for condition in conditions]
    for index, condition in enumerate(result):
        if condition.get("type") == type:
            same = condition.get("status") == text
            result[index] = {**fresh, "lastTransitionTime": condition.get("lastTransitionTime", now) if same else now}
            return result
    return [*result, {**fresh, "lastTransitionTime": now}]
