"""Screens the reports on learning jobs, which come from untrusted nodes.

A reported location becomes a mount or a download of a pod, possibly on another node, and other local controllers copy
files from it. So a report counts only if it comes from the node whose turn it is, and if its locations follow from the
job's spec.

A report is rebuilt from its known fields. Local controllers decode it with Go's `encoding/json`, which takes `URL` for
`url`, and they crash on a result in which a field has the wrong type.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Protocol

from informers.support import redact_url
from pysedna.sedna.api.common import GROUP
from pysedna.sedna.edge.errors import BadReport
from pysedna.sedna.edge.model_metrics import is_number, metric_name
from pysedna.sedna.edge.stages import (
    COMPLETED,
    DEPLOY,
    DEVICES,
    EVAL,
    READY,
    TRAIN,
    WAITING,
    Condition,
    base_models,
    reported_state,
    state,
)

MAX_MODELS = 32  # in one report
MAX_RESULT_BYTES = 192 << 10  # of JSON; a status has several results, and etcd stores 1.5 MiB per object
_MAX_LENGTH = 1024  # of a location or a format
_SPECIAL = re.compile(r"[;?#\\]|%(2e|2f|5c)", re.IGNORECASE)  # `;` separates the locations in MODEL_URLS
_WORKERS = {TRAIN: ("trainSpec", "train"), EVAL: ("evalSpec", "eval"), DEPLOY: ("deploySpec", "inference")}

ModelUrl = Callable[[str], str | None]
"""Returns the URL of the Model with a name; None if there is no such Model."""


class RelatedObjects(Protocol):
    """Reads the objects in the namespace of a job."""

    def spec(self, kind: str, name: str) -> Mapping[str, Any]:
        """Return the spec of a Model or Dataset; empty if the object does not exist."""

    def nodes(self, labels: Mapping[str, str]) -> Iterable[str]:
        """Return the nodes of the pods with these labels."""


def may_end_state(node: str | None, job: Mapping[str, Any], related: RelatedObjects) -> bool:
    """Return whether a node may end the current state of a job.

    The node of the Dataset starts a stage, and the node of the stage's worker reports the result.

    :param node: None for a worker that reports directly, which only a server without authentication allows.
    """
    stage, type = state(_conditions(job))
    if type == WAITING:
        return node is not None and node == related.spec("Dataset", job["spec"]["dataset"]["name"]).get("nodeName")
    part, worker = _WORKERS[stage]
    if node is None or node == job["spec"][part]["template"]["spec"].get("nodeName"):
        return True
    prefix = f"{job['kind'].lower()}.{GROUP}"
    return node in related.nodes({f"{prefix}/uid": job["metadata"]["uid"], f"{prefix}/worker-type": worker})


def screen(content: Mapping[str, Any], job: Mapping[str, Any], model_url: ModelUrl) -> dict[str, Any]:
    """Return the parts of a report that may be stored.

    :param job: its spec and, if it can be trusted, its status.
    :raises BadReport: if a location does not follow from the spec, or the report is malformed or too large.
    """
    stage, status = reported_state(content)
    screened: dict[str, Any] = {"phase": stage, "status": status}
    if status == READY:
        screened["input"] = _input(content.get("input"), stage, job, model_url)
    elif status == COMPLETED and stage != DEPLOY:
        screened["output"] = {"models": _result(content.get("output"), stage, job["spec"])}
    if (size := len(json.dumps(screened))) > MAX_RESULT_BYTES:
        raise BadReport(f"expected at most {MAX_RESULT_BYTES} bytes, got {size}")
    return screened


def _input(given: Any, stage: str, job: Mapping[str, Any], model_url: ModelUrl) -> dict[str, Any]:
    """Screen what a local controller has prepared for a stage."""
    if not isinstance(given, dict):
        raise BadReport(f"input: expected an object, got {type(given).__name__}")
    output = job["spec"]["outputDir"]
    if stage == DEPLOY:
        return {"models": [_model(model, _below(output, model.get("url")) or "") for model in _models(given)]}
    urls = [url for name in _model_names(job["spec"], stage) if (url := model_url(name))]
    screened: dict[str, Any] = {
        "models": [_model(model, _input_url(model.get("url"), urls, job)) for model in _models(given)]
    }
    directory = stage.lower()
    samples = f"data/{directory}/ROUND/FILE"
    for field, layout in (("dataURL", samples), ("dataIndexURL", samples), ("outputDir", f"{directory}/ROUND")):
        # Without its own directory, a trainer would get the job's, and mount the one above it.
        if given.get(field) or (stage, field) == (TRAIN, "outputDir"):
            pattern = layout.replace("ROUND", "[0-9]{1,9}").replace("FILE", r"\w+\.\w+")
            screened[field] = _below(output, given.get(field), pattern)
            if screened[field] is None:
                raise _location_error(field, f"{layout} in {redact_url(output)}", given.get(field))
    return screened


def _model_names(spec: Mapping[str, Any], stage: str) -> list[str]:
    """The Models that the worker of a stage may read."""
    compared = [spec["evalSpec"].get("initialEvalModel"), spec["deploySpec"].get("model")]
    return [model["name"] for model in ([spec.get("initialModel")] if stage == TRAIN else compared) if model]


def _input_url(url: Any, model_urls: Sequence[str], job: Mapping[str, Any]) -> str:
    """The location of a model that a worker reads: one of the job's Models, or the result of a training."""
    output = job["spec"]["outputDir"]
    if isinstance(url, str):
        if url in model_urls or url in _trained_urls(job):
            return url
        if inside := _below(output, url):
            return inside
        # A local controller sees the file system of its node under a prefix.
        if paths := [path for path in model_urls if path.startswith("/") and url.endswith(path)]:
            return max(paths, key=len)
    raise _location_error("models.url", f"the URL of the stage's Model, or a location in {redact_url(output)}", url)


def _trained_urls(job: Mapping[str, Any]) -> list[Any]:
    """The result of the last complete round. `outputDir` may have changed since then."""
    return [model.get("url") for model in base_models(_conditions(job))]


def _result(given: Any, stage: str, spec: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Screen the models that a worker reports."""
    trigger = spec["deploySpec"].get("trigger") if stage == EVAL and "initialModel" in spec else None
    models = []
    for model in _models(given):
        url, metrics = _below(spec["outputDir"], model.get("url")), model.get("metrics")
        if trigger is not None:
            # Only the metrics of a comparison are used. Its locations may be paths in the worker's container.
            if is_number(metrics):
                metrics = {metric_name(trigger["condition"]["metric"]): metrics}
        elif url is None:
            raise _location_error("models.url", f"a location in {redact_url(spec['outputDir'])}", model.get("url"))
        elif len(json.dumps(_finite(metrics))) > MAX_RESULT_BYTES // MAX_MODELS:
            metrics = None  # a long history of losses is no reason to discard a model
        models.append(_model(model, url or "") | ({"metrics": _finite(metrics)} if isinstance(metrics, dict) else {}))
    return models


def _models(given: Any) -> list[dict[str, Any]]:
    models = (given.get("models") if isinstance(given, dict) else None) or []
    if not isinstance(models, list) or len(models) > MAX_MODELS or not all(isinstance(model, dict) for model in models):
        raise BadReport(f"models: expected a list of at most {MAX_MODELS} objects")
    return models


def _model(model: Mapping[str, Any], url: str) -> dict[str, Any]:
    format, devices = model.get("format") or "", model.get(DEVICES) or []
    if not isinstance(devices, list) or not all(map(_is_text, [format, *devices])):
        raise BadReport("models: expected a string as format, and a list of strings as device_soc_versions")
    return {"format": format, "url": url} | ({DEVICES: devices} if devices else {})


def _below(directory: str, url: Any, pattern: str = ".+") -> str | None:
    """Normalize a location that is strictly below a directory, and whose path from there matches; else return None."""
    if not _is_text(url):
        return None
    base, parts = _segments(directory), _segments(url)
    rest = parts[len(base) :]
    path = "/".join(rest)
    if parts[: len(base)] != base or ".." in rest or _SPECIAL.search(path) or not re.fullmatch(pattern, path):
        return None
    return f"{directory.rstrip('/')}/{path}"


def _segments(url: str) -> list[str]:
    """The scheme, which is empty for an absolute path, and the segments that Go's `path.Clean` keeps."""
    scheme, *segments = url.split("/")
    return [scheme, *(segment for segment in segments if segment not in ("", "."))]


def _finite(value: Any, depth: int = 5) -> Any:
    """A JSON value with null in place of deep nesting and of the numbers that Go cannot decode, such as NaN."""
    if isinstance(value, dict) and depth:
        return {key: _finite(item, depth - 1) for key, item in value.items()}
    if isinstance(value, list) and depth:
        return [_finite(item, depth - 1) for item in value]
    return value if isinstance(value, str | bool) or is_number(value) else None


def _is_text(value: Any) -> bool:
    return isinstance(value, str) and len(value) <= _MAX_LENGTH and value.isprintable()


def _conditions(job: Mapping[str, Any]) -> Sequence[Condition]:
    return (job.get("status") or {}).get("conditions") or ()


def _location_error(field: str, expected: str, url: Any) -> BadReport:
    got = repr(redact_url(url[:_MAX_LENGTH])) if isinstance(url, str) else type(url).__name__
    return BadReport(f"{field}: expected {expected}, got {got:.200}")
