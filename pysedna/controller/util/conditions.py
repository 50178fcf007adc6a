"""Sets status conditions as the Kubernetes API conventions define them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from informers.redaction import redact
from pysedna.controller.arguments import expect

STATUSES = ("True", "False", "Unknown")
_MESSAGE_LIMIT = 32768  # characters, as in metav1.Condition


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

    As with apimachinery's ``meta.SetStatusCondition``, setting the same condition again changes nothing:

    >>> ready = set_condition([], "Ready", True, reason="Deployed", now=rfc3339(0))
    >>> set_condition(ready, "Ready", True, reason="Deployed", now=rfc3339(60)) == ready
    True

    :param conditions: the current status.conditions
    :param type: a CamelCase name, such as "Ready"
    :param status: a bool is written as "True" or "False"
    :param reason: a CamelCase word for programs
    :param message: a sentence for people; credentials are removed from it (`informers.redaction`)
    :param observed_generation: the metadata.generation that the condition is based on
    :param now: from `rfc3339`; becomes lastTransitionTime if the status changes
    """
    expect(isinstance(conditions, Sequence), "conditions", "a list", conditions)
    text = str(status) if isinstance(status, bool) else status
    expect(text in STATUSES, "status", 'True, False, "True", "False" or "Unknown"', status)
    message = redact(message)[:_MESSAGE_LIMIT]
    fresh: dict[str, Any] = {"type": type, "status": text, "reason": reason, "message": message}
    if observed_generation is not None:
        fresh["observedGeneration"] = observed_generation
    result = [dict(condition) for condition in conditions]
    for index, condition in enumerate(result):
        if condition.get("type") == type:
            same = condition.get("status") == text
            result[index] = {**fresh, "lastTransitionTime": condition.get("lastTransitionTime", now) if same else now}
            return result
    return [*result, {**fresh, "lastTransitionTime": now}]
