"""Converts the conditions that Sedna's Global Manager has written, so that a job goes on where it is. Pure.

That manager appends conditions without end and keeps no counts. The round follows from the last Train/Ready. The number
of used samples exists only in the memory of the local controller, so it is estimated.
"""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from typing import Any

from informers import Object
from pysedna.sedna.edge.learning import SAMPLES
from pysedna.sedna.edge.stages import (
    COMPLETED,
    DEPLOY,
    EVAL,
    READY,
    RUNNING,
    STARTING,
    TRAIN,
    WAITING,
    Condition,
    base_models,
    data_of,
    models_of,
    newest,
    put,
    round_of,
    state,
)
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.learning.rounds import RoundInputs

_RESULT_DUE = {(TRAIN, COMPLETED): TRAIN, (EVAL, WAITING): TRAIN, (EVAL, COMPLETED): EVAL, (DEPLOY, WAITING): EVAL}


def is_inherited(conditions: Sequence[Condition]) -> bool:
    """Return whether Sedna's manager has begun the current round."""
    waiting = newest(conditions, TRAIN, WAITING)
    return waiting is not None and not data_of(waiting)


def convert(job: Job[Any], inputs: RoundInputs, pod: Object | None, now: str) -> list[Condition]:
    """Return inherited conditions as this manager would have written them.

    :param pod: the newest pod of the current stage.
    :param now: the time as RFC 3339.
    """
    start = max(index for index, condition in enumerate(job.conditions) if state([condition]) == (TRAIN, WAITING))
    past, current = _compact(job.conditions[:start]), _compact(job.conditions[start:])
    current = _resume(current, pod, now)
    number = round_of(newest(job.conditions, TRAIN, READY))
    used = inputs.samples if number else 0
    if (stated := job.annotations.get(SAMPLES, "")).isdecimal() and len(stated) < 19:
        used = int(stated)
    before = {"round": number, "samples": used}
    if newest(current, TRAIN, READY) is not None:
        before = {"round": max(0, number - 1), "samples": max(0, used - _smallest_round(job)) if number > 1 else 0}
    origin = {"dataset": inputs.dataset, "basis": inputs.basis, "models": base_models(job.conditions)}
    added: dict[tuple[str, str], dict[str, Any]] = {
        (TRAIN, WAITING): {**before, **origin, "start": 0, "failures": 0},
        (TRAIN, READY): {"samples": used},
        (TRAIN, STARTING): {"samples": used},
    }
    past = [condition for condition in past if newest(current, *state([condition])) is None]
    return [
        {**condition, "data": json.dumps(data_of(condition) | data, sort_keys=True)}
        if (data := added.get(state([condition])))
        else condition
        for condition in (*past, *current)
    ]


def _compact(conditions: Sequence[Condition]) -> list[Condition]:
    """Keep the last condition of each stage and type.

    A stage is often completed twice: by the worker's report, and without data when its pod succeeds.
    """
    kept: dict[tuple[str, str], Condition] = {}
    for condition in conditions:
        earlier = kept.pop(state([condition]), None)
        has_less = state([condition])[1] == COMPLETED and not data_of(condition)
        kept[state([condition])] = earlier if earlier is not None and has_less else condition
    return list(kept.values())


def _resume(conditions: list[Condition], pod: Object | None, now: str) -> list[Condition]:
    """Correct the state of the current round where the two managers differ."""
    stage, type = state(conditions)
    due = _RESULT_DUE.get((stage, type))
    if due is not None and not models_of(newest(conditions, due, COMPLETED), "output"):
        return put(conditions, due, RUNNING, now)  # the pod has succeeded, but its report is still on the way
    if (stage, type) == (DEPLOY, STARTING):
        return put(conditions, DEPLOY, RUNNING, now)
    if type == READY and pod is not None and _reads_input(pod, conditions[-1]):
        return put(conditions, stage, STARTING, now)  # the manager was stopped just after it had created the pod
    return conditions


def _reads_input(pod: Object, ready: Condition) -> bool:
    """Whether a pod was created for the samples that a condition Ready names."""
    url = str((data_of(ready).get("input") or {}).get("dataURL")).split("://")[-1]
    return any(variable.get("value", "").endswith(url) for variable in pod["spec"]["containers"][0].get("env") or ())


def _smallest_round(job: Job[Any]) -> int:
    """The number of new samples that triggers a training.

    The current round has at least these. So its evaluation gets the newest samples, and it is repeated if it fails.
    """
    threshold = max(0.0, job.spec.train_spec.trigger.condition.threshold)
    needed: float = (threshold + 1) / (job.spec.dataset.train_prob or 1)
    return math.ceil(min(needed, 2**62))
