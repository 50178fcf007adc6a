"""What local controllers are sent about jobs that learn in rounds. Pure.

A local controller reads the last condition and the results of earlier stages. It keeps track of new samples in memory
only, so it gets the number of the round and of the samples used so far, and sometimes a replay (see `EdgeObject`).

From its second training on, it looks up a trained model in the format of the initial Model, and panics if there is
none. It counts trainings itself, also while the manager is away. So it is always shown one, if only the initial model.

It reads much of a job only once, so a change takes effect only if the job is deleted and sent again:

| read once | what sends the job again |
| --- | --- |
| the triggers, `outputDir`, and the URL, format and devices of each Model | the round starts over: a new `identity` |
| the round, and the number of used samples | the same, or too little memory for what the job `needs` |
| the address and the keys of the store | other `keys`, before its next step |
| the Dataset, as a pointer | the deletion of its `dataset` |

After a new connection, nothing is known of what it has read, so it gets the job again before its next step.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Mapping, Sequence
from typing import Any

from informers import Object
from pysedna.sedna.edge.model_metrics import edge_metrics, edge_trigger
from pysedna.sedna.edge.objects import CREDENTIAL, EdgeObject, Key, Memory, content_of, digest, to_json
from pysedna.sedna.edge.stages import (
    AT_WORK,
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
    model_reference,
    models_of,
    newest,
    reported_state,
    round_of,
    state,
)

HOT_UPDATE_DIRECTORY = "/var/lib/sedna/model-hot-update"
HOT_UPDATE_FILE = "model_config.json"
_HOT_UPDATE = "sedna.io/model-hot-update-config"
_ROUNDS = "sedna.io/rounds"
SAMPLES = "sedna.io/number-of-samples"
_FIELDS = ("type", "status", "stage", "reason", "message", "data")
_TIMES = ("lastHeartbeatTime", "lastTransitionTime")
_NEEDS = {
    (TRAIN, WAITING): Memory.COMPLETE,
    (EVAL, WAITING): Memory.REPLAYED,
    (DEPLOY, WAITING): Memory.REPLAYED,
    (DEPLOY, RUNNING): Memory.REPLAYED,  # a hot update
}
_NEVER = {"condition": {"operator": ">", "threshold": 1e18, "metric": "num_of_samples"}}
_IDLE = {"type": COMPLETED, "status": "True", "stage": DEPLOY}


def hot_update_directory(job: Object) -> str:
    """Return the directory of the node through which a local controller tells the inference worker of a new model."""
    return f"{HOT_UPDATE_DIRECTORY}/{job.namespace}/{job.kind.lower()}/{job.name}"


def edge_learning_job(
    job: Object, credential: Mapping[str, str] | None = None, *, decides: bool = True, initial: EdgeObject | None = None
) -> EdgeObject:
    """Return what a local controller needs of a job, which must have conditions.

    `decides`: it is the one on the node of the Dataset, which starts the stages. All others only relay what the workers
    on their nodes report. `credential`: the annotations and data of the job's Secret. `initial`: its initial Model.
    """
    conditions = job.to_dict()["status"]["conditions"]
    base = data_of(newest(conditions, TRAIN, WAITING))
    rounds, samples = _progress(conditions, base)
    current = state(conditions)
    rests = not decides and current[1] not in AT_WORK

    def content(shown: Sequence[Condition], spec: Mapping[str, Any], samples: int) -> bytes:
        annotations = {
            **({} if credential is None else {CREDENTIAL: to_json(credential)}),
            _HOT_UPDATE: _hot_update_file(job, state(shown)),
            _ROUNDS: str(rounds),
            SAMPLES: str(samples),
        }
        status = {"conditions": [_with_all_fields(condition) for condition in shown]}
        # JobConfig is the local controller's own state. It stays nil if the job cannot be set up, as on a read-only
        # disk, and then deleting the job panics. Decoding an empty one allocates it, and leaves an existing one alone.
        return content_of(job, spec, annotations, status=status, JobConfig={})

    spec = _spec(job)
    fallback = [] if initial is None else [model_reference(json.loads(initial.content)["spec"])]
    starting_point = _result(TRAIN, [*base_models(conditions), *fallback])
    # A local controller does one hot update, and the next only after it has handled Train/Waiting, which takes the
    # Dataset. So one that only relays gets the job again for each round (kubeedge/sedna#381).
    epoch = [] if decides else [str(base.get("round", 0))]
    replay = None
    if decides and current == (EVAL, WAITING):
        never_triggered = {**spec, "trainSpec": {**spec["trainSpec"], "trigger": _NEVER}}
        waiting = {"type": WAITING, "status": "True", "stage": TRAIN}
        replay = content([starting_point, waiting], never_triggered, base.get("samples", 0))
    is_new = current == (TRAIN, WAITING) and not base.get("round") and not base.get("start")
    # Sedna's manager names the directory for hot updates at all times.
    is_hot = spec["deploySpec"].get("model", {}).get("hotUpdateEnabled")
    return EdgeObject(
        Key.of(job),
        content([_IDLE] if rests else _visible_conditions(job, conditions, starting_point), spec, samples),
        digest(job.uid, str(base.get("start", 0)), *epoch),
        secret=credential is not None,
        needs=Memory.UNKNOWN if rests else _NEEDS.get(current, Memory.UNKNOWN),
        replay=replay,
        before_delete=content([_IDLE], spec, samples) if is_hot or newest(conditions, DEPLOY, RUNNING) else None,
        keys=digest(to_json(credential)),
        dataset=Key("dataset", job.namespace, spec["dataset"]["name"]) if decides else None,
        may_exist=not is_new,
    )


def needed_memory(content: Mapping[str, Any]) -> Memory:
    """Return the memory that a local controller must have for this report to count.

    While it is cut off, it may start several trainings, each with a part of the new samples. Accepting one would lose
    the others. It gets a waiting job again after each interruption, and then starts one training with all of them.

    Its decision on a deployment is repeated too. With a job from Sedna's manager, it copies the model to a path in its
    own container, and reports success. The report of a hot update is the worker's, and has an output.
    """
    if content.get("phase") == DEPLOY and content.get("output") is None:
        return Memory.REPLAYED
    return Memory.COMPLETE if reported_state(content) == (TRAIN, READY) else Memory.UNKNOWN


def _visible_conditions(job: Object, conditions: Sequence[Condition], starting_point: Condition) -> list[Condition]:
    """The last condition, after the results that a local controller looks up in its stage."""
    stage, _ = state(conditions)
    if stage == TRAIN:
        return [starting_point, conditions[-1]]
    trained, evaluated = (models_of(newest(conditions, done, COMPLETED), "output") for done in (TRAIN, EVAL))
    results = [_result(TRAIN, [model_reference(model) for model in trained])]
    if stage == DEPLOY:
        results.append(_result(EVAL, _with_scores(evaluated, job)))
    return [*results, conditions[-1]]


def _result(stage: str, models: Sequence[Mapping[str, Any]]) -> Condition:
    """No models are null: in any state of Deploy, a lifelong job takes the first one of a list, also if it is empty."""
    data = {"output": {"models": models or None}}
    return {"type": COMPLETED, "status": "True", "stage": stage, "data": to_json(data)}


def _progress(conditions: Sequence[Condition], base: Mapping[str, Any]) -> tuple[int, int]:
    """The number of the round, and of the samples that are in use."""
    rounds, samples = base.get("round", 0), base.get("samples", 0)
    if state(conditions) == (TRAIN, WAITING):
        return rounds, samples
    taken = data_of(newest(conditions, TRAIN, STARTING))
    return round_of(newest(conditions, TRAIN, READY)) or rounds, taken.get("samples", samples)


def _hot_update_file(job: Object, shown: tuple[str, str]) -> str:
    """The file for the inference worker. The local controller deletes its directory together with the job.

    So at all other times, and before the job is replaced, it is one in a directory that does not exist.
    """
    return (
        f"{hot_update_directory(job)}/{HOT_UPDATE_FILE}"
        if shown == (DEPLOY, RUNNING)
        else f"{HOT_UPDATE_DIRECTORY}/-/-"
    )


def _spec(job: Object) -> dict[str, Any]:
    """The spec, with an index for the metric of the trigger. A metric is a list, and a list never exceeds a number."""
    spec: dict[str, Any] = copy.deepcopy(job.to_dict()["spec"])
    condition = (spec["deploySpec"].get("trigger") or {}).get("condition")
    if condition is not None:
        condition["metric"] = edge_trigger(condition["metric"])
    return spec


def _with_scores(models: Sequence[Mapping[str, Any]], job: Object) -> list[dict[str, Any]]:
    """The models of an evaluation. Those of an incremental job have only the number to compare."""
    if job.kind != "IncrementalLearningJob":
        return [{**model_reference(model), "metrics": model.get("metrics")} for model in models]
    trigger = job["spec"]["deploySpec"]["trigger"]["condition"]["metric"]
    scores = [(model, edge_metrics(model, trigger)) for model in models]
    return [{**model_reference(model), "metrics": metrics} for model, metrics in scores if metrics]


def _with_all_fields(condition: Condition) -> dict[str, Any]:
    """A condition with every field, because local controllers keep the old value of a missing one.

    What the job waits for does not concern them, and each change of it would be another frame.
    """
    if condition.get("reason"):
        condition = {**condition, "reason": "", "message": ""}
    return {name: condition.get(name) or "" for name in _FIELDS} | {name: condition.get(name) for name in _TIMES}
