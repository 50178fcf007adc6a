"""Reads and updates the conditions of incremental and lifelong learning jobs, in the form that local controllers use.

These jobs learn in rounds, and each round has the stages Train, Eval and Deploy. Each condition has a stage and a type,
written as in "Train/Waiting". The stage and type of the last condition are the *state* of the job. The manager, local
controllers and workers all add conditions. Adding a condition removes any older condition with the same stage and type,
so the list stays short. This module does no I/O.
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

from informers.redaction import redact
from pysedna.sedna.api.common import is_summary

type Condition = Mapping[str, Any]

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
PREVIOUS = "previous"
"""The key under which the condition Deploy/Ready stores the time of the previous deployment, or None for the first.

The manager removes this key from the condition's data when the new model has passed its check.
"""

_FITS = {READY: (WAITING,), COMPLETED: AT_WORK, FAILED: (WAITING, *AT_WORK)}
"""Maps each condition type that a node can report to the types that are allowed to precede it.

A report is accepted only if the last condition of the job has one of the allowed types.
"""


def state(conditions: Sequence[Condition]) -> tuple[str, str]:
    """Return the stage and type of the last condition, or two empty strings if there are no conditions."""
    last = conditions[-1] if conditions else {}
    return str(last.get("stage", "")), str(last.get("type", ""))


def reported_state(content: Mapping[str, Any]) -> tuple[str, str]:
    """Return the stage and condition type from the `phase` and `status` fields of a report."""
    return str(content.get("phase")).capitalize(), str(content.get("status")).capitalize()


def may_change_state(content: Mapping[str, Any]) -> bool:
    """Return whether a report with this stage and condition type can ever move a job to another state."""
    stage, type = reported_state(content)
    return stage in (TRAIN, EVAL, DEPLOY) and type in _FITS


def newest(conditions: Sequence[Condition], stage: str, type: str) -> Condition | None:
    """Return the newest condition of a stage and type."""
    return next((condition for condition in reversed(conditions) if state([condition]) == (stage, type)), None)


def data_of(condition: Condition | None) -> dict[str, Any]:
    """Return the decoded `data` field of a condition, or an empty dict if the field is missing or malformed."""
    try:
        value = json.loads((condition or {}).get("data") or "{}")
    except ValueError, TypeError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}


def with_data(condition: Condition, data: Mapping[str, Any]) -> Condition:
    """Return a copy of the condition whose `data` field is replaced by `data`."""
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
    """Return the conditions with a new condition appended, and without older conditions of the same stage and type.

    :param now: the current time in RFC 3339 format.
    """
    times = {"lastHeartbeatTime": now, "lastTransitionTime": now}
    new = {"type": type, "status": "True", "stage": stage, **times, "reason": reason, "message": redact(message)}
    kept = [without_wait(condition) for condition in conditions if state([condition]) != (stage, type)]
    return [*kept, with_data({name: value for name, value in new.items() if value}, data or {})]


def without_wait(condition: Condition) -> Condition:
    """Return a condition without its reason and message, which say what the job was waiting for.

    A Failed condition is returned unchanged, because its reason explains the failure. So are the conditions of the
    summary, which belong to no stage.
    """
    if condition.get("type") == FAILED or is_summary(condition) or not condition.get("reason"):
        return condition
    return {name: value for name, value in condition.items() if name not in ("reason", "message")}


def put_report(conditions: Sequence[Condition], content: Mapping[str, Any], now: str) -> list[Condition] | None:
    """Return the conditions updated with a report. The report comes from a local controller or from a worker.

    Returns None if the report does not fit the job's last condition. That happens if the report is late, a duplicate,
    or about another stage. A report that a stage is Ready must include the input of the stage. Only local controllers
    send an input, so a worker cannot make a stage Ready.
    """
    stage, type = state(conditions)
    phase, status = reported_state(content)
    # A local controller that decides not to deploy the new model reports Deploy/Completed straight from Deploy/Waiting.
    fits = type in _FITS.get(status, ()) or (stage, type, status) == (DEPLOY, WAITING, COMPLETED)
    if phase != stage or not fits or (status == READY and not content.get("input")):
        return None
    data = {"input": content["input"]} if content.get("input") else {}
    output = content.get("output")
    if isinstance(output, dict) and output.get("models"):
        data["output"] = {"models": output["models"]}
    if (stage, status) == (DEPLOY, READY) and (store := data_of(newest(conditions, TRAIN, WAITING)).get("store")):
        # `store` holds the output directory and the Secret with which the new model was trained. The inference worker
        # needs them to read the model for as long as the model is deployed, even if the job's spec changes meanwhile.
        # So keep a copy of `store` in the Deploy/Ready condition.
        data["store"] = store
    reason = "ReportedFailure" if status == FAILED else ""
    return put(conditions, stage, status, now, data=data, reason=reason, message="reported by lc")


def deployed_at(conditions: Sequence[Condition]) -> str | None:
    """Return the time of the last deployment, or None. A deployment counts only once it has passed its check."""
    ready = newest(conditions, DEPLOY, READY) or {}
    time = data_of(ready).get(PREVIOUS, ready.get("lastTransitionTime"))
    return None if time is None else str(time)


def as_unconfirmed(before: Sequence[Condition], after: Sequence[Condition]) -> Sequence[Condition]:
    """Return the conditions after a report, with the key `PREVIOUS` added to a new deployment.

    The key is added only if `outputDir` is on the node, because only such deployments are checked.

    :param before: the job's conditions before the report.
    :param after: the job's conditions with the report.
    """
    data = data_of(after[-1])
    if state(after) != (DEPLOY, READY) or not str((data.get("store") or {}).get("outputDir")).startswith("/"):
        return after
    return [*after[:-1], with_data(after[-1], data | {PREVIOUS: deployed_at(before)})]


def models_of(condition: Condition | None, side: str) -> list[dict[str, Any]]:
    """Return the models in the data of a condition. `side` selects the "input" or the "output" models."""
    part = data_of(condition).get(side)
    models = part.get("models") if isinstance(part, dict) else None
    return [model for model in models if isinstance(model, dict)] if isinstance(models, list) else []


def base_models(conditions: Sequence[Condition]) -> list[dict[str, Any]]:
    """Return the models that were trained in the last completed round. The next training starts from these models.

    A round is one cycle of training, evaluation and deployment. The list is empty until the first round has completed.

    When a round completes, the manager copies its models into the Train/Waiting condition, and this function reads that
    copy. The Train/Completed condition is no substitute, because it holds the result of the latest training, even if
    that result is unusable or its round failed later.

    A job that upstream Sedna's manager has handled has no such copy. That manager keeps the conditions of all earlier
    rounds, so for such a job the models are looked up in those conditions.
    """
    kept = data_of(newest(conditions, TRAIN, WAITING)).get("models")
    if isinstance(kept, list) and state(conditions) != (DEPLOY, COMPLETED):
        return [model for model in kept if isinstance(model, dict)]
    ends = [index for index, condition in enumerate(conditions) if state([condition]) == (DEPLOY, COMPLETED)]
    results = [condition for condition in conditions[: max(ends, default=0)] if models_of(condition, "output")]
    models = models_of(newest(results, TRAIN, COMPLETED), "output")
    return [reference for reference in map(model_reference, models) if reference.get("url")]


def model_reference(model: Mapping[str, Any]) -> dict[str, Any]:
    """Return the format, URL and devices of a model. Omit values whose type a local controller cannot decode."""
    reference = {name: model[name] for name in ("format", "url") if isinstance(model.get(name), str)}
    devices = model.get(DEVICES)
    if isinstance(devices, list) and all(isinstance(device, str) for device in devices):
        reference[DEVICES] = devices
    return reference


def round_of(ready: Condition | None) -> int:
    """Return the number of the training round from a Train/Ready condition, or 0 if the condition has no such number.

    Local controllers number the trainings of a job, and use the number as the last segment of the output directory.
    """
    given = data_of(ready).get("input")
    found = re.search(r"/(\d{1,9})/?$", str(given.get("outputDir"))) if isinstance(given, dict) else None
    return int(found[1]) if found else 0
