"""Builds the `EdgeObject` that local controllers get for an incremental or lifelong learning job. Does no I/O.

A learning job repeats a cycle of training, evaluation and deployment, which is called a *round*. A local controller
reads the job's last condition and the results of earlier stages. It tracks which samples are new only in memory, and
forgets that on a restart. So the manager also sends the round number and the number of samples used so far. Sometimes
the manager first sends a *replay*: an earlier state of the job, which makes the local controller collect the same
samples again (see `EdgeObject`).

Before each training except the first, a local controller looks in the job's conditions for a trained model that has the
format of the initial Model. The local controller panics if there is no such model. The manager cannot tell which
training the local controller considers the first, because the local controller can start trainings while the manager is
unreachable. The manager therefore always includes a trained model in the conditions. If nothing has been trained yet,
the manager presents the initial model as the trained model.

A local controller reads many parts of a job only once. A change to such a part takes effect only when the job is
deleted from the node and sent again:

- After a change to the triggers, to `outputDir`, or to the URL, format or devices of a Model, the round starts over.
  The job gets a new `EdgeObject.identity`, which makes the manager delete the job from the node and send it again.
- The local controller reads the round number and the number of used samples again whenever the job is deleted and sent
  again. The manager does this when the job's `EdgeObject.identity` changes. It also does this when the local controller
  might have lost in-memory state that the job requires (`EdgeObject.needs`).
- If the address or the credentials of the storage change, so does their hash, `EdgeObject.keys`. The manager then
  deletes the job from the node and sends it again before the local controller's next step.
- The local controller keeps a pointer to the job's Dataset (`EdgeObject.dataset`). If that Dataset is deleted from the
  node, the pointer is stale, so the job is sent again.

A node that reconnects may have restarted, so the manager no longer knows which version of these parts the local
controller uses. In this case too, the job is deleted and sent again before the local controller's next step.
"""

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
    (DEPLOY, RUNNING): Memory.REPLAYED,  # a new model is being handed to the running inference worker
}
_NEVER = {"condition": {"operator": ">", "threshold": 1e18, "metric": "num_of_samples"}}
_IDLE = {"type": COMPLETED, "status": "True", "stage": DEPLOY}


def hot_update_directory(job: Object) -> str:
    """Return the host directory through which a local controller tells the inference worker about a new model."""
    return f"{HOT_UPDATE_DIRECTORY}/{job.namespace}/{job.kind.lower()}/{job.name}"


def edge_learning_job(
    job: Object, credential: Mapping[str, str] | None = None, *, decides: bool = True, initial: EdgeObject | None = None
) -> EdgeObject:
    """Return the `EdgeObject` for a learning job. The job must have at least one condition.

    :param credential: the S3 settings from the annotations and data of the job's Secret.
    :param decides: whether the object is for the local controller on the Dataset's node. That local controller starts
        the stages. All other local controllers only relay the reports of the workers on their nodes.
    :param initial: the job's initial Model.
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
        # JobConfig is the Go struct in which the local controller keeps its internal state for the job. The struct is
        # nil if the job could not be set up, for example on a read-only disk. Deleting such a job makes the local
        # controller panic. So send an empty JobConfig: Go's JSON decoder allocates the struct if it is nil, and leaves
        # an existing struct unchanged.
        return content_of(job, spec, annotations, status=status, JobConfig={})

    spec = _spec(job)
    fallback = [] if initial is None else [model_reference(json.loads(initial.content)["spec"])]
    starting_point = _result(TRAIN, [*base_models(conditions), *fallback])
    # A hot update hands a new model to a running inference worker. After one hot update, a local controller does no
    # further hot update until it has handled the job's state Train/Waiting. But only the local controller on the
    # Dataset's node can handle that state (kubeedge/sedna#381). For all other nodes, put the number of the training
    # round into the job's `EdgeObject.identity`. The job is then deleted from these nodes and sent again in each round,
    # which allows the next hot update.
    epoch = [] if decides else [str(base.get("round", 0))]
    replay = None
    if decides and current == (EVAL, WAITING):
        never_triggered = {**spec, "trainSpec": {**spec["trainSpec"], "trigger": _NEVER}}
        waiting = {"type": WAITING, "status": "True", "stage": TRAIN}
        replay = content([starting_point, waiting], never_triggered, base.get("samples", 0))
    is_new = current == (TRAIN, WAITING) and not base.get("round") and not base.get("start")
    # With hot updates, the inference worker watches a directory for new models. When a job is deleted from a node, the
    # local controller removes the directory that is named in the last version of the job that it received. To save the
    # directory, the manager sends a version with a dummy path (`before_delete`) just before the delete. It does so even
    # if it has never sent the real path itself, because upstream Sedna's manager may have sent the real path earlier.
    is_hot = job["spec"]["deploySpec"].get("model", {}).get("hotUpdateEnabled")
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
    """Return the in-memory state that a local controller must have for this report to be accepted.

    Some reports are ignored if the node has reconnected since it got the job. The manager then sends the job again, and
    the local controller makes a new report. This applies to two reports:

    - The report that starts a training (Train/Ready). While a local controller is disconnected, it may start several
      trainings, each with a part of the new samples. Accepting one of these reports would lose the samples of the other
      trainings. When the job is sent again, the local controller starts one training with all samples.
    - The report with the decision to deploy the new model. The local controller might have got the job from upstream
      Sedna's manager. In that case, it copies the model to a path inside its own container, where no worker can read
      the model, but reports success.

    A report that a running inference worker has loaded a new model (a hot update) is accepted despite a reconnect. Such
    a report is recognized by its `output` field.
    """
    if content.get("phase") == DEPLOY and content.get("output") is None:
        return Memory.REPLAYED
    return Memory.COMPLETE if reported_state(content) == (TRAIN, READY) else Memory.UNKNOWN


def _visible_conditions(job: Object, conditions: Sequence[Condition], starting_point: Condition) -> list[Condition]:
    """Return the conditions to send: the results that the current stage needs, followed by the job's last condition."""
    stage, _ = state(conditions)
    if stage == TRAIN:
        return [starting_point, conditions[-1]]
    trained, evaluated = (models_of(newest(conditions, done, COMPLETED), "output") for done in (TRAIN, EVAL))
    results = [_result(TRAIN, [model_reference(model) for model in trained])]
    if stage == DEPLOY:
        results.append(_result(EVAL, _with_scores(evaluated, job)))
    return [*results, conditions[-1]]


def _result(stage: str, models: Sequence[Mapping[str, Any]]) -> Condition:
    """Return a Completed condition for a stage, with `models` as its output.

    An empty list is sent as null. In the Deploy stage, the local controller of a lifelong job reads the first element
    of any list that is not null, and would crash on an empty list.
    """
    data = {"output": {"models": models or None}}
    return {"type": COMPLETED, "status": "True", "stage": stage, "data": to_json(data)}


def _progress(conditions: Sequence[Condition], base: Mapping[str, Any]) -> tuple[int, int]:
    """Return the number of the job's training round, and the number of samples that have been used so far."""
    rounds, samples = base.get("round", 0), base.get("samples", 0)
    if state(conditions) == (TRAIN, WAITING):
        return rounds, samples
    taken = data_of(newest(conditions, TRAIN, STARTING))
    return round_of(newest(conditions, TRAIN, READY)) or rounds, taken.get("samples", samples)


def _hot_update_file(job: Object, shown: tuple[str, str]) -> str:
    """Return the path of the file through which the local controller announces a new model to the inference worker.

    When a job is deleted from the node, the local controller also deletes the directory of this file. To protect the
    directory, the real path is returned only while a new model is being handed over (the state Deploy/Running). In all
    other states, a dummy path in a nonexistent directory is returned. In particular, the job has the dummy path just
    before it is deleted from the node.
    """
    return (
        f"{hot_update_directory(job)}/{HOT_UPDATE_FILE}"
        if shown == (DEPLOY, RUNNING)
        else f"{HOT_UPDATE_DIRECTORY}/-/-"
    )


def _spec(job: Object) -> dict[str, Any]:
    """Return a copy of the job's spec as the local controller has to see it.

    The deploy trigger's metric gets an index, as in `precision[0]`. The value of a metric is a list of numbers. Without
    an index, the local controller would compare the whole list with the threshold, and the list would never count as
    greater than the threshold.
    """
    spec: dict[str, Any] = copy.deepcopy(job.to_dict()["spec"])
    condition = (spec["deploySpec"].get("trigger") or {}).get("condition")
    if condition is not None:
        condition["metric"] = edge_trigger(condition["metric"])
    if spec["outputDir"].startswith("/") and spec["deploySpec"].get("model", {}).get("hotUpdateEnabled"):
        spec["deploySpec"]["model"]["hotUpdateEnabled"] = False  # see `IncrementalLearningJobSpec.updates_hot`
    return spec


def _with_scores(models: Sequence[Mapping[str, Any]], job: Object) -> list[dict[str, Any]]:
    """Return the evaluated models with their metrics.

    For an incremental job, the metrics are reduced to the one number that the deploy trigger compares.
    """
    if job.kind != "IncrementalLearningJob":
        return [{**model_reference(model), "metrics": model.get("metrics")} for model in models]
    trigger = job["spec"]["deploySpec"]["trigger"]["condition"]["metric"]
    scores = [(model, edge_metrics(model, trigger)) for model in models]
    return [{**model_reference(model), "metrics": metrics} for model, metrics in scores if metrics]


def _with_all_fields(condition: Condition) -> dict[str, Any]:
    """Return a condition with every field set, because local controllers keep the old value of a missing field.

    The reason and its message, which say what the job is waiting for, are cleared. Local controllers do not need them.
    If they were included, the job would have to be sent to the node again whenever they change.
    """
    if condition.get("reason"):
        condition = {**condition, "reason": "", "message": ""}
    return {name: condition.get(name) or "" for name in _FIELDS} | {name: condition.get(name) for name in _TIMES}
