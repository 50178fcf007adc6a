"""The completion indexes of Jobs whose completionMode is Indexed. Pure functions."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from typing import Any

from informers.objects.views import JsonView

INDEX = "batch.kubernetes.io/job-completion-index"
"""The label and annotation with the index of a pod."""
_VARIABLE = {"name": "JOB_COMPLETION_INDEX", "valueFrom": {"fieldRef": {"fieldPath": f"metadata.labels['{INDEX}']"}}}


def index_of(pod: JsonView) -> int | None:
    """Return the index of a pod, or None if it has no valid one."""
    text = str((pod["metadata"].get("annotations") or {}).get(INDEX, ""))
    return int(text) if text.isascii() and text.isdecimal() else None


def parse_indexes(text: str) -> set[int]:
    """Parse the indexes in the status of a Job, such as `1,3-5`."""
    ranges = (part.partition("-") for part in text.split(",") if part)
    return {index for first, _, last in ranges for index in range(int(first), int(last or first) + 1)}


def render_indexes(indexes: Iterable[int]) -> str:
    """Return the text for the status: `{1, 3, 4, 5}` -> `1,3-5`."""
    ordered = sorted(indexes)
    starts = [index for before, index in pairwise([-2, *ordered]) if index != before + 1]
    ends = [index for index, after in pairwise([*ordered, -2]) if after != index + 1]
    ranges = zip(starts, ends, strict=True)
    return ",".join(
        str(first) if first == last else f"{first}{',' if last == first + 1 else '-'}{last}" for first, last in ranges
    )


def indexed_template(template: JsonView, job: str, index: int) -> dict[str, Any]:
    """Return the pod template of a Job for the pod with this index."""
    metadata, spec = template.get("metadata") or {}, dict(template["spec"])
    marks = {name: {**(metadata.get(name) or {}), INDEX: str(index)} for name in ("labels", "annotations")}
    for name in ("initContainers", "containers"):
        if spec.get(name):
            spec[name] = [{**container, "env": [*(container.get("env") or ()), _VARIABLE]} for container in spec[name]]
    return {**template, "metadata": {**metadata, **marks}, "spec": {"hostname": f"{job}-{index}", **spec}}
