"""Computes how a local controller's report changes the status of an object. Does no I/O."""

import json
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from pysedna.sedna.api.lifelong_learning import KnowledgeBase, KnownClasses, KnownModel, KnownModels, UnseenSamples
from pysedna.sedna.edge.errors import BadReport
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.model_metrics import is_number, status_metrics
from pysedna.sedna.edge.screening import RelatedObjects, may_end_state, screen
from pysedna.sedna.edge.stages import FAILED, as_unconfirmed, put, put_report, state

type Status = Mapping[str, Any]
type Fields = dict[str, Any]

MAX_KNOWLEDGE_LENGTH = 64 << 10  # characters of JSON
_ROUND = ("Training", "DoTraining")
# Limits on the metrics that a federated job shows in the message of its condition about the current training round.
# The status of the job's Model has all the metrics.
_MAX_ROUND_METRICS, _MAX_ROUND_METRIC_LENGTH = 5, 60


def apply_report(obj: Mapping[str, Any], report: Report, related: RelatedObjects, now: str) -> Fields | None:
    """Validate an untrusted report, and return the resulting changes to the status, or None if the report is ignored.

    A learning job waits for a report from the node that is responsible for the job's current stage. That node sends
    only one report, so the job would wait forever if an invalid report were simply ignored. An invalid report from that
    node therefore marks the stage as failed, and the validation error becomes the message of the Failed condition.

    :param now: the current time in RFC 3339 format.
    """
    kind, status = obj["kind"], obj.get("status") or {}
    if kind == "Dataset" and report.node != obj["spec"]["nodeName"]:
        return None
    fields = status_change(kind, status, report.content, now)
    if fields is None or REPORTED[kind] is not _stage:
        return fields
    if not may_end_state(report.node, obj, related):
        return None
    try:
        fields = _stage(status, screen(report.content, obj, lambda name: related.spec("Model", name).get("url")), now)
    except BadReport as error:
        stage, _ = state(status["conditions"])
        message = f"rejected a report from {f'node {report.node}' if report.node else 'a worker'}: {error}"
        return {"conditions": put(status["conditions"], stage, FAILED, now, reason="BadReport", message=message)}
    if fields and kind == "IncrementalLearningJob":
        fields["conditions"] = as_unconfirmed(status["conditions"], fields["conditions"])
    if fields and kind == "LifelongLearningJob" and (known := knowledge_base(_models(report.content))):
        fields["knowledgeBase"] = known
    return fields


def is_round(condition: Mapping[str, Any]) -> bool:
    """Return whether `condition` is the one that shows the current training round of a federated job."""
    return (condition.get("type"), condition.get("reason")) == _ROUND


def federated_metrics(content: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the metrics for the Model of a federated job. As in upstream Sedna, only the first model is used."""
    first = next(iter(_models(content)), None)
    return status_metrics(first.get("metrics")) if isinstance(first, dict) else []


def status_change(kind: str, status: Status, content: Mapping[str, Any], now: str) -> Fields | None:
    """Return the changes to the status that result from a trusted report, or None if the report changes nothing."""
    return REPORTED[kind](status, content, now)


def _samples(status: Status, content: Mapping[str, Any], now: str) -> Fields | None:
    samples = content.get("numberOfSamples")
    if type(samples) is not int or not 0 <= samples < 2**63 or samples == status.get("numberOfSamples"):
        return None
    return {"numberOfSamples": samples, "updateTime": now}


def _metrics(status: Status, content: Mapping[str, Any], now: str) -> Fields | None:
    metrics = [item for item in status_metrics(_of_workers(content)) if item["key"] not in ("startTime", "updateTime")]
    return {"metrics": metrics} if metrics and metrics != status.get("metrics") else None


def _round(status: Status, content: Mapping[str, Any], now: str) -> Fields | None:
    """Return a federated job's conditions after a worker has reported a training round; None if they do not change.

    Each training round is reported several times, once by every training worker. The status has only one condition
    about rounds. That condition is built from the first report about the most recent round.
    """
    number = _of_workers(content).get("currentRound")
    conditions = list(status.get("conditions") or ())
    finished = any(
        condition.get("type") in ("Complete", "Failed") and condition.get("status") == "True"
        for condition in conditions
    )
    if type(number) is not int or not 0 < number < 2**31 or finished:
        return None
    earlier = [condition for condition in conditions if is_round(condition)]
    # Sedna's schema has no field for the number of the round, so only the message shows that the round is known.
    heading = f"Round {number} "
    if earlier and str(earlier[-1].get("message", "")).startswith(heading):
        return None
    type_, reason = _ROUND
    message = f"{heading}reached at {now}"
    metrics = [f"{item['key']} {item['value']}" for item in federated_metrics(content)]
    if shown := [text for text in metrics if len(text) <= _MAX_ROUND_METRIC_LENGTH][:_MAX_ROUND_METRICS]:
        message += f": {', '.join(shown)}"
    condition = {"type": type_, "status": "True", "reason": reason, "message": message, "lastHeartbeatTime": now}
    return {"conditions": [*(condition for condition in conditions if condition not in earlier), condition]}


def _stage(status: Status, content: Mapping[str, Any], now: str) -> Fields | None:
    conditions = put_report(status.get("conditions") or (), content, now)
    return None if conditions is None else {"conditions": conditions}


def _models(content: Mapping[str, Any]) -> list[Any]:
    output = content.get("output")
    models = output.get("models") if isinstance(output, dict) else None
    return models if isinstance(models, list) else []


def _of_workers(content: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the `ownerInfo` of a report, which holds what the workers reported to the local controller."""
    output = content.get("output")
    info = output.get("ownerInfo") if isinstance(output, dict) else None
    return info if isinstance(info, dict) else {}


REPORTED: Mapping[str, Callable[[Status, Mapping[str, Any], str], Fields | None]] = {
    "Dataset": _samples,
    "JointInferenceService": _metrics,
    "FederatedLearningJob": _round,
    "IncrementalLearningJob": _stage,
    "LifelongLearningJob": _stage,
}
"""For each kind that local controllers report on, the function that computes the new status from a report."""

STAGED = frozenset(kind.lower() for kind, change in REPORTED.items() if change is _stage)
"""The lower-case kinds whose jobs go through stages (Train, Eval, Deploy). A report moves such a job forward."""


class _ReportedModel(msgspec.Struct):
    """A model in a worker's report. `current_metric` maps the name of each task model to its metrics."""

    current_metric: dict[str, dict[str, Any]] = {}
    classes: list[str | int] | None = None
    number_of_labeled_unseen_sample: int = 0
    number_of_unseen_sample: int = 0


def knowledge_base(models: Any) -> dict[str, Any] | None:
    """Return `status.knowledgeBase` for a lifelong learning job, built from the reported models.

    Returns None if the models describe no knowledge base, or if the result would be too large. A knowledge base
    consists of several task models, and the status can hold only one metric per task model. If a task model has several
    numeric metrics, the metric whose name sorts first is used.
    """
    try:
        reported = msgspec.convert(models, list[_ReportedModel])
    except msgspec.ValidationError:
        return None
    known = [
        KnownModel(
            model_id=name,
            average_precision=float(metrics[min(numeric)]),
            number_of_train_samples=model.number_of_labeled_unseen_sample,
        )
        for model in reported
        for name, metrics in sorted(model.current_metric.items())
        if (numeric := [metric for metric, value in metrics.items() if is_number(value)])
    ]
    if not known:
        return None
    classes = [str(name) for name in reported[0].classes or ()]
    samples = UnseenSamples(
        number_of_labeled_unseen_sample=sum(model.number_of_labeled_unseen_sample for model in reported),
        number_of_unseen_sample=sum(model.number_of_unseen_sample for model in reported),
    )
    found = KnowledgeBase(
        models=KnownModels(number=len(known), models=known),
        classes=KnownClasses(number=len(classes), classes=classes),
        samples=samples,
    )
    fields = dict(msgspec.to_builtins(found))
    text = json.dumps(fields, ensure_ascii=False)
    return fields if len(text) <= MAX_KNOWLEDGE_LENGTH and text.isprintable() else None
