"""The state machine for the rounds of a learning job: train, evaluate, deploy, and start again. Does no I/O.

The state of a job is the stage and the type of its last condition, such as Train/Waiting. `step` makes these
transitions:

| state | event | next state |
| --- | --- | --- |
| none | | Train/Waiting |
| Train/Ready | the local controller has skipped a round | Train/Waiting, in the same round |
| Ready in Train or Eval | the old pod is gone and a new pod can be created | Starting |
| Starting in Train or Eval | the pod runs | Running |
| Starting or Running in Train or Eval | the pod has failed | Failed |
| Completed in Train or Eval | the result is usable | Waiting, in the next stage |
| Train/Completed or any later state | a result of the round is unusable ("unfit") | Failed |
| Deploy/Ready | the copy is confirmed (see `deployments`) | Running with hot updates, otherwise Completed |
| Starting or Running in Deploy | hot updates are disabled | Completed |
| Starting or Running in Deploy | hot updates are enabled, but have no effect | Deploy/Waiting |
| Deploy/Completed | | Train/Waiting, in the next round |
| Failed in any stage | the backoff has elapsed (see below) | Train/Waiting, in the same round |
| any | the spec, the Dataset or a Model has changed | Train/Waiting, in the same round |

A failed round is normally retried as soon as the backoff has elapsed. The exception is a round that fails repeatedly
because its results are unusable. Such a round is not retried until new samples arrive or the spec is edited.

All other transitions are caused by reports from the nodes (see `pysedna.sedna.edge.stages`). The local controller moves
a stage from Waiting to Ready, and the workers report Completed. Whether a report is overdue depends on the connections
to the nodes, so timeouts are handled in `edge_controller`.

The data of the Train/Waiting condition records the starting point of the round. The data holds the number of earlier
rounds, the samples that those rounds used, and, under the key `models`, the models that those rounds produced. The key
`start` counts how often the job has restarted a round. The data also records the output directory of this round (key
`store`) and the directory with the earlier models (key `modelStore`), because `outputDir` in the spec may change later.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from informers.objects import unix_time
from pysedna.sedna.edge import stages
from pysedna.sedna.edge.stages import Condition, base_models, data_of, newest, put, round_of, state
from pysedna.sedna.jobs.children.pod_state import PodState
from pysedna.sedna.jobs.reconcile.evictions import FIRST_DELAY, MAX_DELAY
from workqueue.rate_limiters import exponential_delay

# Once a round of training, evaluation and deployment has failed this many times, an unusable result stops the automatic
# retries. The next retry happens only when the Dataset's number of samples or the job's spec changes.
UNFIT_ATTEMPTS = 3
_NEXT = {stages.TRAIN: stages.EVAL, stages.EVAL: stages.DEPLOY}


@dataclass(frozen=True, slots=True, kw_only=True)
class RoundInputs:
    """Everything that the next state transition of a learning job depends on, apart from the job's conditions.

    - `dataset`: a hash that identifies the data. Empty if the Dataset or a Model is missing.
    - `basis`: a hash of the job's spec, the Dataset's spec and the Models. Also empty if the Dataset or a Model is
      missing.
    - `store`: the job's `outputDir` and `credentialName`.
    - `samples`: the number of samples in the Dataset.
    - `generation`: the job's `metadata.generation`.
    - `blocked`: whether a worker cannot be created.
    - `worker`: the state of the pod of the current stage, or None if there is no pod.
    - `failure`: why the worker of the current stage has failed.
    - `unfit`: why a result of this round cannot be used.
    - `hot_update`: whether the inference worker loads a new model while it runs.
    - `ignores_hot_update`: whether the spec enables hot updates, but the manager does not use them.
    - `unconfirmed`: whether the files of the deployment have yet to pass their check.
    """

    dataset: str = ""
    basis: str = ""
    store: Mapping[str, str | None] | None = None
    samples: int = 0
    generation: int = 0
    blocked: bool = False
    worker: PodState | None = None
    failure: str = ""
    unfit: str = ""
    hot_update: bool = False
    ignores_hot_update: bool = False
    unconfirmed: bool = False


def step(conditions: Sequence[Condition], inputs: RoundInputs, now: str) -> Sequence[Condition]:
    """Return the conditions after the manager's next transition, or the same conditions if no transition is due.

    :param now: the current time in RFC 3339 format.
    """
    stage, type = state(conditions)
    if (stage, type) == (stages.DEPLOY, stages.COMPLETED):  # a finished round counts even if the spec has just changed
        return _next_round(conditions, now)
    if not conditions or (inputs.basis and not is_based_on(conditions, inputs)):
        return _start_over(conditions, inputs, now)
    if inputs.unfit:
        return _reject(conditions, inputs, now)
    if type == stages.READY:
        return _prepare(conditions, inputs, now)
    if type in stages.AT_WORK and stage != stages.DEPLOY:
        return _watch(conditions, inputs, now)
    if type in stages.AT_WORK and inputs.ignores_hot_update:
        # An earlier manager has begun a hot update, which does not copy the model. Start the stage again without one.
        return put(conditions, stage, stages.WAITING, now)
    # In Deploy/Starting and Deploy/Running, the job waits for the inference worker to report that it has loaded the new
    # model. The worker sends that report only if hot updates are enabled. Sedna's Global Manager can leave a job in
    # these states even without hot updates. Such a job would wait forever, so complete the stage here.
    if type in stages.AT_WORK and not inputs.hot_update:
        return put(conditions, stage, stages.COMPLETED, now)
    if type == stages.COMPLETED:
        return put(conditions, _NEXT[stage], stages.WAITING, now)
    if seconds_left(conditions, now) == 0 and data_of(conditions[-1]) != _attempt(inputs):
        base = _base(conditions)
        again = {"start": base.get("start", 0) + 1, "failures": base.get("failures", 0) + 1}
        return put(conditions, stages.TRAIN, stages.WAITING, now, data={**base, **again})
    return conditions


def seconds_left(conditions: Sequence[Condition], now: str) -> float | None:
    """Return the seconds until a failed round starts again, or None if the round has not failed."""
    if state(conditions)[1] != stages.FAILED:
        return None
    pause: float = exponential_delay(FIRST_DELAY, _base(conditions).get("failures", 0), MAX_DELAY)
    return max(0.0, unix_time(conditions[-1].get("lastTransitionTime"), 0.0) + pause - unix_time(now, 0.0))


def is_based_on(conditions: Sequence[Condition], inputs: RoundInputs) -> bool:
    """Return whether the round was started with the current Dataset, spec and Models."""
    base = _base(conditions)
    return (base.get("dataset"), base.get("basis")) == (inputs.dataset, inputs.basis)


def _reject(conditions: Sequence[Condition], inputs: RoundInputs, now: str) -> list[Condition]:
    """Fail the round because a worker has reported an unusable result.

    If the round has now failed at least `UNFIT_ATTEMPTS` times, the Failed condition records the number of samples and
    the job's generation. The function `step` then retries the round only after one of these two values has changed.
    """
    stage, _ = state(conditions)
    message, data = inputs.unfit, None
    if _base(conditions).get("failures", 0) + 1 >= UNFIT_ATTEMPTS:
        message, data = f"{message}; waiting for new samples or a change of the spec", _attempt(inputs)
    return put(conditions, stage, stages.FAILED, now, data=data, reason="UnfitResult", message=message)


def _attempt(inputs: RoundInputs) -> dict[str, int]:
    return {"samples": inputs.samples, "generation": inputs.generation}


def _next_round(conditions: Sequence[Condition], now: str) -> list[Condition]:
    done = {
        "round": round_of(newest(conditions, stages.TRAIN, stages.READY)),
        "samples": data_of(newest(conditions, stages.TRAIN, stages.STARTING)).get("samples", 0),
        "failures": 0,
        "modelStore": _base(conditions).get("store"),
    }
    return put(conditions, stages.TRAIN, stages.WAITING, now, data={**_base(conditions), **done})


def _start_over(conditions: Sequence[Condition], inputs: RoundInputs, now: str) -> list[Condition]:
    base = _base(conditions)
    before = {
        "round": base.get("round", round_of(newest(conditions, stages.TRAIN, stages.READY))),
        "samples": base.get("samples", 0) if base.get("dataset") == inputs.dataset else 0,
        "start": base["start"] + 1 if "start" in base else 0,
        "failures": 0,
        "models": base["models"],
        "modelStore": base.get("modelStore"),
    }
    data = {**before, "dataset": inputs.dataset, "basis": inputs.basis, "store": inputs.store}
    return put(conditions, stages.TRAIN, stages.WAITING, now, data=data)


def _prepare(conditions: Sequence[Condition], inputs: RoundInputs, now: str) -> Sequence[Condition]:
    """Make the transition out of the state Ready.

    For a training, the Dataset's number of samples is recorded in the condition immediately, because more samples may
    arrive before the training worker starts.
    """
    stage, _ = state(conditions)
    if stage == stages.DEPLOY and inputs.unconfirmed:
        return conditions
    if stage == stages.DEPLOY:
        return put(conditions, stage, stages.RUNNING if inputs.hot_update else stages.COMPLETED, now)
    if stage == stages.TRAIN and inputs.basis and round_of(conditions[-1]) > _base(conditions).get("round", 0) + 1:
        # The local controller numbers the trainings that it prepares. A higher number than expected means that it has
        # prepared an earlier training that never ran. The samples that it assigned to that earlier training would be
        # missing from this training. To include those samples, send the job back to Train/Waiting.
        return _start_over(conditions, inputs, now)
    data = data_of(conditions[-1])
    taken = {} if stage == stages.EVAL else {"samples": data.get("samples", inputs.samples)}
    if inputs.worker is None and not inputs.blocked:
        return put(conditions, stage, stages.STARTING, now, data=taken)
    if taken.keys() <= data.keys():
        return conditions
    return put(conditions, stage, stages.READY, now, data={**data, **taken})


def _watch(conditions: Sequence[Condition], inputs: RoundInputs, now: str) -> Sequence[Condition]:
    """Move a started stage to Running or Failed. The worker itself reports Completed, through the local controller."""
    stage, type = state(conditions)
    if inputs.failure:
        return put(conditions, stage, stages.FAILED, now, reason="WorkerFailed", message=inputs.failure)
    if type == stages.STARTING and inputs.worker is PodState.RUNNING:
        return put(conditions, stage, stages.RUNNING, now)
    return conditions


def _base(conditions: Sequence[Condition]) -> Mapping[str, Any]:
    """Return the starting point of the round: the data of Train/Waiting, and the models that the round starts from."""
    return {**data_of(newest(conditions, stages.TRAIN, stages.WAITING)), "models": base_models(conditions)}
