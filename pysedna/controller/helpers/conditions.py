"""Sets status conditions as the Kubernetes API conventions define them."""

from collections.abc import Sequence
from typing import Any, Literal

from informers import to_json
from informers.redaction import redact
from informers.support import checked

_MESSAGE_LIMIT = 32768  # characters, as in metav1.Condition


@checked
def set_condition(
    conditions: Sequence[object] | None,
    type: str,
    status: bool | Literal["True", "False", "Unknown"],
    *,
    reason: str,
    message: str = "",
    observed_generation: int | None = None,
    now: str,
) -> list[dict[str, Any]]:
    """Return a copy of `conditions` in which the condition `type` is set. The other conditions keep their order.

    As with apimachinery's ``meta.SetStatusCondition``, setting the same condition again changes nothing:

    >>> ready = set_condition([], "Ready", True, reason="Deployed", now=rfc3339(0))
    >>> set_condition(ready, "Ready", True, reason="Deployed", now=rfc3339(60)) == ready
    True

    :param conditions: the current status.conditions, as dicts or models; None if there are none
    :param type: a CamelCase name, such as "Ready"
    :param status: a bool is written as "True" or "False"
    :param reason: a machine-readable CamelCase word
    :param message: a human-readable sentence. Credentials are removed from it (see `informers.redaction`)
    :param observed_generation: the metadata.generation that the condition is based on
    :param now: the current time, formatted with `rfc3339`. It becomes the lastTransitionTime if the status changes
    """
    text = str(status) if isinstance(status, bool) else status
    fresh: dict[str, Any] = {"type": type, "status": text, "reason": reason, "message": message_of(message)}
    if observed_generation is not None:
        fresh["observedGeneration"] = observed_generation
    result = [to_json(condition) for condition in conditions or ()]
    for index, condition in enumerate(result):
        if condition.get("type") == type:
            same = condition.get("status") == text
            result[index] = {**fresh, "lastTransitionTime": condition.get("lastTransitionTime", now) if same else now}
            return result
    return [*result, {**fresh, "lastTransitionTime": now}]


def message_of(text: str) -> str:
    """Return `text` as the message of a condition: without credentials, and cut to the length that the API allows."""
    return redact(text)[:_MESSAGE_LIMIT] if text else ""
