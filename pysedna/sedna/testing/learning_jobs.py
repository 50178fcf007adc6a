"""`LearningJobs`: simulates how Sedna's local controller takes part in the rounds of learning jobs. Does no I/O.

The local controller remembers which samples are new. It stores the spec and the credentials of a job when it first
sees the job, and ignores later changes to them. Likewise, the local controller stores the job's Dataset and each of the
job's Models on first use, and ignores later changes to these objects.

A job's state is a stage and a condition type, such as Train/Waiting. In Train/Waiting, the local controller starts a
training whenever there are enough new samples, even if the manager has not yet heard of the previous training. The
local controller acts on each of the other states, such as Eval/Waiting, only once, and remembers that it has done so.
It forgets which states it has handled when it sees the job return to Train/Waiting.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.objects import CREDENTIAL
from pysedna.sedna.edge.stages import (
    COMPLETED,
    DEPLOY,
    DEVICES,
    EVAL,
    RUNNING,
    TRAIN,
    WAITING,
    models_of,
    newest,
    state,
)

_KINDS = ("incrementallearningjob", "lifelonglearningjob")
_MODEL_FIELDS = {"format": str, "url": str, DEVICES: list, "metrics": dict, "classes": list}


class LocalControllerCrashed(AssertionError):
    """The manager sent something that makes a real local controller crash or misbehave."""


@dataclass(slots=True)
class _Memory:
    """What the local controller remembers about one job.

    :param used: the number of samples that earlier rounds have used
    :param count: the number of samples that the job's Dataset had at the last check
    :param orphaned: whether the job's Dataset was deleted, after which the job sees no new samples
    :param evaluation: whether there are samples for the next evaluation
    """

    spec: Mapping[str, Any]
    rounds: int
    used: int
    access_key: str | None
    count: int | None = None
    orphaned: bool = False
    evaluation: bool = False
    handled: set[tuple[str, str]] = field(default_factory=set)
    models: dict[str, dict[str, Any]] = field(default_factory=dict)


class LearningJobs:
    """The learning jobs of one local controller."""

    def __init__(self) -> None:
        self._jobs: dict[Key, _Memory] = {}
        self.hot_updates: list[str] = []
        self.revoked_keys: set[str] = set()

    def insert(self, key: Key, content: Mapping[str, Any]) -> None:
        """Handle an insert message, with which the manager sends a new or changed object."""
        if key.kind not in _KINDS:
            return
        if not content.get("status", {}).get("conditions"):
            raise LocalControllerCrashed(f"{key}: a learning job without conditions makes it run in a busy loop")
        if key not in self._jobs:
            notes = content["metadata"]["annotations"]
            rounds, used = (int(notes[f"sedna.io/{name}"]) for name in ("rounds", "number-of-samples"))
            access_key = json.loads(notes.get(CREDENTIAL, "{}")).get("ACCESS_KEY_ID")
            self._jobs[key] = _Memory(content["spec"], rounds, used, access_key)

    def delete(self, key: Key) -> None:
        """Handle a delete message from the manager."""
        self._jobs.pop(key, None)
        for job, memory in self._jobs.items():
            if memory.count is not None and key == Key("dataset", job.namespace, memory.spec["dataset"]["name"]):
                memory.orphaned = True

    def restart(self) -> None:
        """Forget all jobs, as a restarted local controller does."""
        self._jobs.clear()

    def poll(self, objects: Mapping[Key, Any], samples: Mapping[str, int]) -> list[Report]:
        """Check all jobs, as a real local controller does every 10 s, and return the resulting reports.

        :param samples: maps the URL of each Dataset to its number of samples
        """
        return [answer for key in list(self._jobs) if (answer := self._answer(key, objects, samples)) is not None]

    def _answer(self, key: Key, objects: Mapping[Key, Any], samples: Mapping[str, int]) -> Report | None:
        job, memory = objects[key], self._jobs[key]
        conditions = job["status"]["conditions"]
        stage, type = state(conditions)
        if (stage, type) in memory.handled or memory.access_key in self.revoked_keys:
            return None
        if (stage, type) == (DEPLOY, RUNNING) and memory.spec["deploySpec"].get("model", {}).get("hotUpdateEnabled"):
            deployed = _model(key, memory, objects, memory.spec["deploySpec"]["model"])
            self.hot_updates.append(_trained_model(key, conditions, deployed)["url"])
            memory.handled.add((stage, type))
        if type != WAITING:
            return None
        data = objects.get(Key("dataset", key.namespace, memory.spec["dataset"]["name"]))
        if data is None:
            raise LocalControllerCrashed(f"{key}: waits in the stage {stage} without its Dataset")
        if not memory.orphaned:
            memory.count = samples.get(data["spec"]["url"], 0)
        count = memory.count or 0
        memory.evaluation = memory.evaluation or count > memory.used
        if stage == TRAIN:
            memory.handled.clear()
        is_local_text = data["spec"]["url"].startswith("/") and data["spec"]["format"] == "txt"
        if stage != DEPLOY and is_local_text and memory.spec["outputDir"].startswith("s3://"):
            # A real local controller uploads the samples to the malformed URL `s3:/bucket`, and only logs the error.
            return None
        answer = {TRAIN: _train, EVAL: _evaluate, DEPLOY: _deploy}[stage](key, memory, conditions, objects, count)
        if answer is None:
            return None
        if stage != TRAIN:
            memory.handled.add((stage, type))
        return Report(key, {"phase": stage, "output": None, **answer})


def _train(key: Key, memory: _Memory, conditions: Any, objects: Any, count: int) -> dict[str, Any] | None:
    models = [_model(key, memory, objects, memory.spec["initialModel"])] if "initialModel" in memory.spec else []
    for_training = int(memory.spec["dataset"]["trainProb"] * (count - memory.used))
    if for_training <= memory.spec["trainSpec"]["trigger"]["condition"]["threshold"]:
        return None
    memory.rounds, memory.used = memory.rounds + 1, count
    directory = memory.spec["outputDir"]
    if memory.rounds > 1:
        models = [_trained_model(key, conditions, initial) for initial in models]
    urls = {
        "dataURL": f"{directory}/data/train/{memory.rounds}/data.txt",
        "outputDir": f"{directory}/train/{memory.rounds}",
    }
    return {"status": "Ready", "input": {"models": models, **urls}}


def _evaluate(key: Key, memory: _Memory, conditions: Any, objects: Any, count: int) -> dict[str, Any] | None:
    if not memory.evaluation:
        return None
    models = models_of(newest(conditions, TRAIN, COMPLETED), "output")
    if "initialModel" in memory.spec:
        reference = memory.spec["evalSpec"].get("initialEvalModel") or memory.spec["deploySpec"]["model"]
        compared = _model(key, memory, objects, reference)
        models = [_trained_model(key, conditions, compared), compared]
    memory.evaluation = False
    directory = memory.spec["outputDir"]
    urls = {"dataURL": f"{directory}/data/eval/{memory.rounds}/data.txt"}
    if "initialModel" not in memory.spec:
        urls["outputDir"] = f"{directory}/eval/{memory.rounds}"
    return {"status": "Ready", "input": {"models": models, **urls}}


def _deploy(key: Key, memory: _Memory, conditions: Any, objects: Any, count: int) -> dict[str, Any]:
    models = models_of(newest(conditions, EVAL, COMPLETED), "output")
    trigger = memory.spec["deploySpec"].get("trigger")
    if trigger is not None:
        if len(models) != 2:
            raise LocalControllerCrashed(f"{key}: expected results of two models, got {json.dumps(models)}")
        for metric, values in models[0]["metrics"].items():
            if len(values) > len(models[1]["metrics"].get(metric, ())):
                raise LocalControllerCrashed(f"{key}: the deployed model has too few values of {metric}")
        name = trigger["condition"]["metric"].removesuffix("[0]").removesuffix("_delta")
        new, old = (model["metrics"][name][0] for model in models)
        if new - old <= trigger["condition"]["threshold"]:
            return {"status": "Completed"}
        deployed = _model(key, memory, objects, memory.spec["deploySpec"]["model"])
        models = [_trained_model(key, conditions, deployed), deployed]
    elif not models:
        raise LocalControllerCrashed(f"{key}: the evaluation has no model to deploy")
    return {"status": "Ready", "input": {"models": models}}


def _trained_model(key: Key, conditions: Any, like: Mapping[str, Any]) -> dict[str, Any]:
    """Return the first trained model whose format and device match the Model `like`.

    As in the real local controller, no model is found at all if any field of any trained model has the wrong type.
    """
    models = models_of(newest(conditions, TRAIN, COMPLETED), "output")
    if all(isinstance(model.get(name), type | None) for model in models for name, type in _MODEL_FIELDS.items()):
        for model in models:
            devices = model.get(DEVICES) or []
            runs = not like.get(DEVICES) or len(devices) != 1 or devices[0] in like[DEVICES]
            if runs and model.get("format") == like["format"]:
                return model
    raise LocalControllerCrashed(f"{key}: no trained model is like {json.dumps(like)}")


def _model(key: Key, memory: _Memory, objects: Mapping[Key, Any], reference: Mapping[str, Any]) -> dict[str, Any]:
    name = reference["name"]
    found = objects.get(Key("model", key.namespace, name))
    if found is None:
        raise LocalControllerCrashed(f"{key}: its Model {name} is missing")
    return memory.models.setdefault(
        name, {part: found["spec"][part] for part in _MODEL_FIELDS if part in found["spec"]}
    )
