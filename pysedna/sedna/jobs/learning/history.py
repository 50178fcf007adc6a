"""Converts conditions written by Sedna's Global Manager, so that a job can continue from its current state.

A learning job repeats the stages Train, Eval and Deploy, and each repetition is a round. This manager needs the number
of the current round, and the number of samples that earlier rounds have used. Sedna's manager only appends conditions,
and counts neither rounds nor samples. So we derive the round number from the last Train/Ready condition. The number of
used samples exists only in the memory of the local controller, so we estimate that number.

Sedna's manager stores whatever nodes report in the conditions, without checking it. The data in these conditions is
therefore validated in the same way as a new report from a node. The functions here do no I/O.
"""

import math
from collections.abc import Sequence
from typing import Any

from informers import Object
from pysedna.sedna.api import Model
from pysedna.sedna.edge.errors import BadReport
from pysedna.sedna.edge.learning import SAMPLES
from pysedna.sedna.edge.screening import screen
from pysedna.sedna.edge.stages import (
    AT_WORK,
    COMPLETED,
    DEPLOY,
    EVAL,
    FAILED,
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
    with_data,
)
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.learning.rounds import RoundInputs
from pysedna.sedna.jobs.reconcile.conditions import ConditionUpdate, StatusEvent
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot

_REPORTED = {"input", "output"}  # the only keys that Sedna's manager stores in the data of a condition
_RESULT_DUE = {(TRAIN, COMPLETED): TRAIN, (EVAL, WAITING): TRAIN, (EVAL, COMPLETED): EVAL, (DEPLOY, WAITING): EVAL}


def is_inherited(conditions: Sequence[Condition]) -> bool:
    """Return whether the current round was started by Sedna's Global Manager rather than by this manager."""
    return bool(conditions) and data_of(newest(conditions, TRAIN, WAITING)).keys() <= _REPORTED


def convert(snapshot: JobSnapshot, inputs: RoundInputs, pod: Object | None) -> ConditionUpdate:
    """Convert the conditions of Sedna's manager to the conditions that this manager would have written.

    If the current round contains an invalid report, the round is marked as failed.

    :param pod: the newest pod of the current stage.
    """
    job, now = snapshot.job, snapshot.now
    conditions, errors = _screen([*put([], TRAIN, WAITING, now), *job.conditions], job, snapshot.references)
    start = max(index for index, condition in enumerate(conditions) if state([condition]) == (TRAIN, WAITING))
    past, current = _compact(conditions[:start]), _resume(_compact(conditions[start:]), pod, now)
    stage, type = state(current)
    if type in AT_WORK and stage != DEPLOY and newest(current, stage, READY) is None:
        errors[start] = f"the stage {stage} has started without an input"
    events = []
    if errors:
        message = f"rejected a report that Sedna's manager has stored: {errors[max(errors)]}"
        if max(errors) >= start:
            del conditions[start:]
            current = put(current, TRAIN, FAILED, now, reason="BadReport", message=message)
        else:
            events.append(StatusEvent("Warning", "BadReport", message))
    number = round_of(newest(job.conditions, TRAIN, READY))
    used = inputs.samples if number else 0
    if (stated := job.annotations.get(SAMPLES, "")).isdecimal() and len(stated) < 19:
        used = int(stated)
    before = {"round": number, "samples": used}
    if newest(current, TRAIN, READY) is not None:
        before = {"round": max(0, number - 1), "samples": max(0, used - _smallest_round(job)) if number > 1 else 0}
    origin = {"dataset": inputs.dataset, "basis": inputs.basis, "models": base_models(conditions)}
    stores = {"store": inputs.store, "modelStore": inputs.store}
    added: dict[tuple[str, str], dict[str, Any]] = {
        # The key "start" in the data of the Train/Waiting condition counts the job's restarts of training. The count
        # is set to 1 here, because the current round has already been started once, by Sedna's manager.
        (TRAIN, WAITING): {**before, **origin, **stores, "start": 1, "failures": 0},
        (TRAIN, READY): {"samples": used},
        (TRAIN, STARTING): {"samples": used},
        (DEPLOY, READY): {"store": inputs.store},
    }
    past = [condition for condition in past if newest(current, *state([condition])) is None]
    return [
        with_data(condition, data_of(condition) | added.get(state([condition]), {})) for condition in (*past, *current)
    ], events


def _screen(
    conditions: Sequence[Condition], job: Job[Any], found: ResolvedReferences
) -> tuple[list[Condition], dict[int, str]]:
    """Return the conditions without any data that a node is not allowed to report, and the errors that were found.

    The errors map the index of each condition whose data was rejected to the reason for the rejection.
    """
    urls = {name: model.spec.url for name, model in found.models.items() if isinstance(model, Model)}
    trusted = {"spec": job.object.to_dict()["spec"]}
    screened, errors = [], {}
    for index, condition in enumerate(conditions):
        (stage, type), data = state([condition]), data_of(condition)
        if data or (stage, type) == (TRAIN, READY):
            try:
                data = screen({**data, "phase": stage, "status": type}, trusted, urls.get)
            except BadReport as error:
                data, errors[index] = {}, str(error)
        screened.append(with_data(condition, {side: data[side] for side in _REPORTED & data.keys()}))
    return screened, errors


def _compact(conditions: Sequence[Condition]) -> list[Condition]:
    """Keep the last condition of each stage and type.

    Sedna's manager often writes two Completed conditions for a stage. The first comes from the worker's report and has
    data. The second is added when the pod succeeds, and has no data. As an exception, the first of these two is kept.
    """
    kept: dict[tuple[str, str], Condition] = {}
    for condition in conditions:
        earlier = kept.pop(state([condition]), None)
        has_less = state([condition])[1] == COMPLETED and not data_of(condition)
        kept[state([condition])] = earlier if earlier is not None and has_less else condition
    return list(kept.values())


def _resume(conditions: list[Condition], pod: Object | None, now: str) -> list[Condition]:
    """Translate the job's state as Sedna's Global Manager wrote it into the state from which this manager continues."""
    stage, type = state(conditions)
    due = _RESULT_DUE.get((stage, type))
    if due is not None and not models_of(newest(conditions, due, COMPLETED), "output"):
        return put(conditions, due, RUNNING, now)  # the pod has succeeded, but its report is still on the way
    # Deploy/Ready means that the local controller has copied the new model to its destination. Under Sedna's manager,
    # the copy may have ended up inside the local controller's container, where workers cannot read it. Move the job
    # back to Deploy/Waiting, so that the local controller repeats the copy.
    if (stage, type) == (DEPLOY, READY):
        return put(conditions[:-1], DEPLOY, WAITING, now)
    if (stage, type) == (DEPLOY, STARTING):
        return put(conditions, DEPLOY, RUNNING, now)
    if type == READY and pod is not None and _reads_input(pod, conditions[-1]):
        return put(conditions, stage, STARTING, now)  # Sedna's manager stopped just after it had created the pod
    return conditions


def _reads_input(pod: Object, ready: Condition) -> bool:
    """Return whether a pod was created for the samples that the Ready condition refers to."""
    url = str((data_of(ready).get("input") or {}).get("dataURL")).split("://")[-1]
    return any(variable.get("value", "").endswith(url) for variable in pod["spec"]["containers"][0].get("env") or ())


def _smallest_round(job: Job[Any]) -> int:
    """Return the smallest number of new samples that triggers a training.

    `convert` uses the result to estimate how many samples the finished trainings have used. For example, a Dataset has
    1000 samples, a training is in progress, and 100 new samples trigger a training. At least 100 samples must have been
    new when that training began, so the estimate is 900. The last 100 samples count as unused. They are thus available
    for the evaluation, and they are enough to trigger a retry if the training fails.
    """
    threshold = max(0.0, job.spec.train_spec.trigger.condition.threshold)
    needed: float = (threshold + 1) / (job.spec.dataset.train_prob or 1)
    return math.ceil(min(needed, 2**62))
