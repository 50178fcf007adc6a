"""What a lifelong learning job has learned, from the models that its workers report. Pure."""

from __future__ import annotations

import json
from typing import Any

import msgspec

from pysedna.sedna.api.lifelong_learning import KnowledgeBase, KnownClasses, KnownModel, KnownModels, UnseenSamples
from pysedna.sedna.edge.model_metrics import is_number

MAX_LENGTH = 64 << 10  # characters of JSON


class _Reported(msgspec.Struct):
    """What a worker reports of a model. `current_metric`: the metrics of each task model by name."""

    current_metric: dict[str, dict[str, float]] = {}
    classes: list[str] | None = None
    number_of_labeled_unseen_sample: int = 0
    number_of_unseen_sample: int = 0


def knowledge_base(models: Any) -> dict[str, Any] | None:
    """Return the knowledge base for the status of a job; None if the models describe none, or too large a one.

    The status has one number per task model: its first metric in alphabetical order.
    """
    try:
        reported = msgspec.convert(models, list[_Reported])
    except msgspec.ValidationError:
        return None
    known = [
        KnownModel(
            model_id=name,
            average_precision=metrics[min(metrics)],
            number_of_train_samples=one.number_of_labeled_unseen_sample,
        )
        for one in reported
        for name, metrics in sorted(one.current_metric.items())
        if metrics and is_number(metrics[min(metrics)])
    ]
    if not known:
        return None
    classes = reported[0].classes or []
    samples = UnseenSamples(
        number_of_labeled_unseen_sample=sum(one.number_of_labeled_unseen_sample for one in reported),
        number_of_unseen_sample=sum(one.number_of_unseen_sample for one in reported),
    )
    found = KnowledgeBase(
        models=KnownModels(number=len(known), models=known),
        classes=KnownClasses(number=len(classes), classes=classes),
        samples=samples,
    )
    fields = dict(msgspec.to_builtins(found))
    text = json.dumps(fields, ensure_ascii=False)
    return fields if len(text) <= MAX_LENGTH and text.isprintable() else None
