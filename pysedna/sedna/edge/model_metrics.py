"""Converts the model metrics that workers report, for the status and for deploy triggers. Does no I/O.

A deploy trigger is the condition under which a job deploys a newly trained model. To evaluate the trigger, a local
controller compares one element of one metric. The local controller accepts only lists of numbers as metrics, and
crashes if the deployed model's list is shorter than the new model's list. So the manager reduces the list that a worker
has reported (one number per class) to a list with a single number. If the trigger has an index, as in `precision[1]`,
the manager takes the element at that index. If the trigger has no index, the manager takes the mean of the elements.
"""

import json
import re
from collections.abc import Mapping
from statistics import fmean
from typing import Any

MAX_METRICS = 100  # maximum number of metrics in the status of one object
MAX_METRIC_LENGTH = 2048  # maximum combined length of a metric's name and value, in characters
_LARGEST = 1e300  # numbers must be smaller than this, so that their sums and differences stay finite
_TRIGGER = re.compile(r"(?P<name>.*?)(?P<delta>_delta)?\s*(\[(?P<index>\d{1,9})\])?", re.DOTALL)


def status_metrics(metrics: Any) -> list[dict[str, str]]:
    """Convert reported metrics to `status.metrics` entries, sorted by name.

    Metrics that exceed `MAX_METRIC_LENGTH` are omitted, and at most `MAX_METRICS` entries are returned.
    """
    items = sorted(metrics.items()) if isinstance(metrics, Mapping) else []
    texts = [(key, value if isinstance(value, str) else json.dumps(value)) for key, value in items if key]
    return [
        {"key": key, "value": value}
        for key, value in texts
        if len(key + value) <= MAX_METRIC_LENGTH and (key + value).isprintable()
    ][:MAX_METRICS]


def is_number(value: Any) -> bool:
    """Return whether a JSON value is a finite number."""
    return type(value) in (int, float) and abs(value) < _LARGEST


def metric_name(trigger: str) -> str:
    """Return the name of the metric that a trigger reads, for example `precision` for `precision_delta[1]`."""
    return _parse(trigger)["name"]


def score(model: Mapping[str, Any], trigger: str) -> float | None:
    """Return the number that a deploy trigger compares for a model, or None if the model lacks the trigger's metric.

    :param model: a model in the result of an evaluation. A metric is a number, or a list with one number per class.
    :param trigger: `deploySpec.trigger.condition.metric`.
    """
    parts, metrics = _parse(trigger), model.get("metrics")
    value = metrics.get(parts["name"]) if isinstance(metrics, Mapping) else None
    values: list[Any] = value if isinstance(value, list) else [value]
    if parts["index"] is not None:
        values = values[int(parts["index"]) :][:1]
    return fmean(values) if values and all(map(is_number, values)) else None


def edge_trigger(trigger: str) -> str:
    """Return the trigger's metric expression as it is sent to a local controller, with the index `[0]`.

    The index is always 0, because `edge_metrics` reduces the metric to a list with a single number.
    """
    parts = _parse(trigger)
    return f"{parts['name']}{parts['delta'] or ''}[0]"


def edge_metrics(model: Mapping[str, Any], trigger: str) -> dict[str, list[float]] | None:
    """Return a model's metrics to send to a local controller, or None if the model lacks the trigger's metric."""
    value = score(model, trigger)
    return None if value is None else {metric_name(trigger): [value]}


def _parse(trigger: str) -> re.Match[str]:
    parts = _TRIGGER.fullmatch(trigger.strip())
    assert parts is not None  # every string matches
    return parts
