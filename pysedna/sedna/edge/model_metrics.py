"""The metrics that workers report of a model: how they are stored, and how a deploy trigger judges them. Pure.

A local controller compares one element of one metric. It accepts only lists of numbers, and crashes if the deployed
model has fewer of them than the new one. So it is shown only the number to compare: the mean over all classes, or the
element that the trigger names.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from statistics import fmean
from typing import Any

MAX_METRICS = 100  # in the status of one object
MAX_METRIC_LENGTH = 2048  # characters of a name and its value
_LARGEST = 1e300  # sums and differences stay finite
_TRIGGER = re.compile(r"(?P<name>.*?)(?P<delta>_delta)?\s*(\[(?P<index>\d{1,9})\])?", re.DOTALL)


def status_metrics(metrics: Any) -> list[dict[str, str]]:
    """Return reported metrics as `status.metrics`, sorted by name. Those that exceed the limits are left out."""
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
    """Return the metric that a trigger reads: `precision` for `precision_delta[1]`."""
    return _parse(trigger)["name"]


def score(model: Mapping[str, Any], trigger: str) -> float | None:
    """Return the number by which a trigger judges a model, or None if the model has no such metric.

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
    """Return the trigger with which a local controller judges `edge_metrics`."""
    parts = _parse(trigger)
    return f"{parts['name']}{parts['delta'] or ''}[0]"


def edge_metrics(model: Mapping[str, Any], trigger: str) -> dict[str, list[float]] | None:
    """Return the metrics of a model for a local controller, or None if the trigger cannot judge the model."""
    value = score(model, trigger)
    return None if value is None else {metric_name(trigger): [value]}


def _parse(trigger: str) -> re.Match[str]:
    parts = _TRIGGER.fullmatch(trigger.strip())
    assert parts is not None  # every string matches
    return parts
