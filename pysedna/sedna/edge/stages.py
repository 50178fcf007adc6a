"""The state of a job that learns in rounds, as local controllers know it. Pure.

A round has the stages Train, Eval and Deploy. Each condition belongs to a stage, and the last one is the state of the
job. The manager, local controllers and workers all add conditions; an older one of the same stage and type is removed,
so the list stays short.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from informers.redaction import redact

Condition: TypeAlias = Mapping[str, Any]

TRAIN, EVAL, DEPLOY = "Train", "Eval", "Deploy"
WAITING, READY, STARTING, RUNNING, COMPLETED, FAILED = (
    "Waiting",
    "Ready",
    "Starting",
    "Running",
    "Completed",
    "Failed",
)
AT_WORK = (STARTING, RUNNING)
DEVICES = "device_soc_versions"

_FITS = {READY: (WAITING,), COMPLETED: AT_WORK, FAILED: (WAITING, *AT_WORK)}
"""What can be reported, and the states in which it counts."""


def state(conditions: Sequence[Condition]) -> tuple[str, str]:
    """Return the stage and type of the last condition; empty if there is none."""
    last = conditions[-1] if conditions else {}
    return str(last.get("stage", "")), str(last.get("type", ""))


def reported_state(content: Mapping[str, Any]) -> tuple[str, str]:
    """Return the stage and type that a report names."""
    return str(content.get("phase")).capitalize(), str(content.get("status")).capitalize()


def may_change_state(content: Mapping[str, Any]) -> bool:
    """Return whether there is any state in which a report counts."""
    stage, type = reported_state(content)
    return stage in (TRAIN, EVAL, DEPLOY) and type in _FITS


def newest(conditions: Sequence[Condition], stage: str, type: str) -> Condition | None:
    """Return the newest condition of a stage and type."""
    return next((condition for condition in reversed(conditions) if state([condition]) == (stage, type)), None)


def data_of(condition: Condition | None) -> dict[str, Any]:
    """Return the data of a condition; empty if it has none, or none that can be read."""
    try:
        value = json.loads((condition or {}).get("data") or "{}")
    except (ValueError, TypeError, RecursionError):
        return {}
    return value if isinstance(value, dict) else {}


def with_data(condition: Condition, data: Mapping[str, Any]) -> Condition:
    """Return the condition with this data instead of its own."""
    rest = {name: value for name, value in condition.items() if name != "data"}
    return {**rest, "data": json.dumps(data, sort_keys=True)} if data else rest


def put(
    conditions: Sequence[Condition],
    stage: str,
    type: str,
    now: str,
    *,
    data: Mapping[str, Any] | None = None,
    reason: str = "",
    message: str = "",
) -> list[Condition]:
    """Return the conditions with a new last one. `now`: the time as RFC 3339."""
    times = {"lastHeartbeatTime": now, "lastTransitionTime": now}
    new = {"type": type, "status": "True", "stage": stage, **times, "reason": reason, "message": redact(message)}
    kept = [without_wait(condition) for condition in conditions if state([condition]) != (stage, type)]
    return [*kept, with_data({name: value for name, value in new.items() if value}, data or {})]


def without_wait(condition: Condition) -> Condition:
    """Return a condition without what the job was waiting for in that state. A failure keeps its reason."""
    if condition.get("type") == FAILED or not condition.get("reason"):
        return condition
    return {name: value for name, value in condition.items() if name not in ("reason", "message")}


def put_report(conditions: Sequence[Condition], content: Mapping[str, Any], now: str) -> list[Condition] | None:
    """Return the conditions after a report of a local controller or, through it, of a worker.

    Returns None if the report does not fit the state: it is late, repeated, or about another stage. Only a local
    controller can say that a stage is ready: it also says with which input.
    """
    stage, type = state(conditions)
    phase, status = reported_state(content)
    # A local controller that decides against a new model reports that the deployment is completed.
    fits = type in _FITS.get(status, ()) or (stage, type, status) == (DEPLOY, WAITING, COMPLETED)
    if phase != stage or not fits or (status == READY and not content.get("input")):
        return None
    data = {"input": content["input"]} if content.get("input") else {}
    output = content.get("output")
    if isinstance(output, dict) and output.get("models"):
        data["output"] = {"models": output["models"]}
    if (stage, status) == (DEPLOY, READY) and (store := data_of(newest(conditions, TRAIN, WAITING)).get("store")):
        data["store"] = store  # a deployment outlasts its round, and the spec of that round
    reason = "ReportedFailure" if status == FAILED else ""
    return put(conditions, stage, status, now, data=data, reason=reason, message="reported by lc")


def models_of(condition: Condition | None, side: str) -> list[dict[str, Any]]:
    """Return the models in the data of a condition. `side`: "input" or "output"."""
    part = data_of(condition).get(side)
    models = part.get("models") if isinstance(part, dict) else None
    return [model for model in models if isinstance(model, dict)] if isinstance(models, list) else []


def base_models(conditions: Sequence[Condition]) -> list[dict[str, Any]]:
    """Return what the last complete round has trained, which the next training starts from; empty before the first.

    Train/Completed holds the latest attempt, which may be unfit or belong to a round that has failed. So the result is
    copied to Train/Waiting when its round ends. Sedna's manager keeps no such copy, but all old conditions.
    """
    kept = data_of(newest(conditions, TRAIN, WAITING)).get("models")
    if isinstance(kept, list) and state(conditions) != (DEPLOY, COMPLETED):
        return [model for model in kept if isinstance(model, dict)]
    ends = [index for index, condition in enumerate(conditions) if state([condition]) == (DEPLOY, COMPLETED)]
    results = [condition for condition in conditions[: max(ends, default=0)] if models_of(condition, "output")]
    models = models_of(newest(results, TRAIN, COMPLETED), "output")
    return [reference for reference in map(model_reference, models) if reference.get("url")]


def model_reference(model: Mapping[str, Any]) -> dict[str, Any]:
    """Return the format, URL and devices of a model, without values of a type that a local controller cannot decode."""
    reference = {name: model[name] for name in ("format", "url") if isinstance(model.get(name), str)}
    devices = model.get(DEVICES)
    if isinstance(devices, list) and all(isinstance(device, str) for device in devices):
        reference[DEVICES] = devices
    return reference


def round_of(ready: Condition | None) -> int:
    """Return the number of a round, given its condition Train/Ready; 0 if there is none.

    Local controllers count the rounds. The number is the last part of the output directory.
    """
    given = data_of(ready).get("input")
    found = re.search(r"/(\d{1,9})/?$", str(given.get("outputDir"))) if isinstance(given, dict) else None
    return int(found[1]) if found else 0
