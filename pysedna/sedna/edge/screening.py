"""Validates and sanitizes the reports on learning jobs, which come from untrusted nodes.

A location (a path or URL) in a report is later mounted into a pod or downloaded by a pod, possibly on another node.
Other local controllers also copy files from such locations. So a report is accepted only if it comes from the node that
is responsible for the job's current state. In addition, the job's spec must allow every location in the report.

A report is rebuilt from its known fields instead of being stored as it is. Local controllers decode the stored report
with Go's `encoding/json`, which ignores case, so an unchecked field `URL` would be read as `url`. Local controllers
also crash on a result in which a field has the wrong type.
"""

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

MAX_MODELS = 32  # maximum number of models in one report
# The maximum size of a stored report as JSON. A status holds several reports, and etcd allows 1.5 MiB per object.
MAX_RESULT_BYTES = 192 << 10
_MAX_LENGTH = 1024  # maximum length of a location or a format, in characters
# `;` is rejected because it separates the locations in a worker's environment variable MODEL_URLS.
_SPECIAL = re.compile(r"[;?#\\]|%(2e|2f|5c)", re.IGNORECASE)
_WORKERS = {TRAIN: ("trainSpec", "train"), EVAL: ("evalSpec", "eval"), DEPLOY: ("deploySpec", "inference")}

type ModelUrl = Callable[[str], str | None]
"""A function that returns the URL of the Model with the given name, or None if there is no such Model."""


class RelatedObjects(Protocol):
    """Reads the objects in the namespace of a job."""

    def spec(self, kind: str, name: str) -> Mapping[str, Any]:
        """Return the spec of a Model or Dataset; empty if the object does not exist."""

    def nodes(self, labels: Mapping[str, str]) -> Iterable[str]:
        """Return the nodes of the pods with these labels."""


def may_end_state(node: str | None, job: Mapping[str, Any], related: RelatedObjects) -> bool:
    """Return whether a report from this node is allowed to move a learning job out of its current state.

    Only the node of the job's Dataset can start a stage (Train, Eval or Deploy). Only the node that runs the stage's
    worker can report the result.

    :param node: the node's name, or None for a worker that reported directly. The server accepts direct reports only if
        authentication is off.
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
    """Validate a report, and return the parts that are safe to store in the job's status.

    :param job: the job as a mapping. Include its status only if the status can be trusted.
    :raises BadReport: if the report is malformed or too large, or has a path or URL that the job's spec does not allow.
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
    """Validate and return the input that a local controller has prepared for a stage."""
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
        # These fields are optional, except that a report that starts a training must contain outputDir. Without it, the
        # training worker would use the job's `spec.outputDir`. A worker's pod mounts the parent of its output
        # directory, so the pod would get access to files outside `spec.outputDir`.
        if given.get(field) or (stage, field) == (TRAIN, "outputDir"):
            pattern = layout.replace("ROUND", "[0-9]{1,9}").replace("FILE", r"\w+\.\w+")
            screened[field] = _below(output, given.get(field), pattern)
            if screened[field] is None:
                raise _location_error(field, f"{layout} in {redact_url(output)}", given.get(field))
    return screened


def _model_names(spec: Mapping[str, Any], stage: str) -> list[str]:
    """Return the names of the Models that the worker of a stage may read."""
    compared = [spec["evalSpec"].get("initialEvalModel"), spec["deploySpec"].get("model")]
    return [model["name"] for model in ([spec.get("initialModel")] if stage == TRAIN else compared) if model]


def _input_url(url: Any, model_urls: Sequence[str], job: Mapping[str, Any]) -> str:
    """Return the validated URL of an input model, which must be one of the job's Models or a training result."""
    output = job["spec"]["outputDir"]
    if isinstance(url, str):
        if url in model_urls or url in _trained_urls(job):
            return url
        if inside := _below(output, url):
            return inside
        # A local controller adds a prefix such as /rootfs to the paths on its node, so compare only the end of the URL.
        if paths := [path for path in model_urls if path.startswith("/") and url.endswith(path)]:
            return max(paths, key=len)
    raise _location_error("models.url", f"the URL of the stage's Model, or a location in {redact_url(output)}", url)


def _trained_urls(job: Mapping[str, Any]) -> list[Any]:
    """Return the URLs of the models from the job's last completed cycle of training, evaluation and deployment.

    These URLs can be outside the job's `spec.outputDir` if the user has changed `spec.outputDir` since that training.
    """
    return [model.get("url") for model in base_models(_conditions(job))]


def _result(given: Any, stage: str, spec: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Validate and return the models that a worker reports as its result."""
    trigger = spec["deploySpec"].get("trigger") if stage == EVAL and "initialModel" in spec else None
    models = []
    for model in _models(given):
        url, metrics = _below(spec["outputDir"], model.get("url")), model.get("metrics")
        if trigger is not None:
            # A deploy trigger uses only the metrics of the evaluated models, not their URLs. The URL of an evaluated
            # model may be a path inside the worker's container, so a URL outside outputDir is not an error.
            if is_number(metrics):
                metrics = {metric_name(trigger["condition"]["metric"]): metrics}
        elif url is None:
            raise _location_error("models.url", f"a location in {redact_url(spec['outputDir'])}", model.get("url"))
        elif len(json.dumps(_finite(metrics))) > MAX_RESULT_BYTES // MAX_MODELS:
            metrics = None  # drop oversized metrics, such as a long loss history, but keep the model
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
    """Return the normalized `url` if it is strictly below `directory`, and None otherwise.

    Also returns None if the path of `url` relative to `directory` does not match `pattern`.
    """
    if not _is_text(url):
        return None
    base, parts = _segments(directory), _segments(url)
    rest = parts[len(base) :]
    path = "/".join(rest)
    if parts[: len(base)] != base or ".." in rest or _SPECIAL.search(path) or not re.fullmatch(pattern, path):
        return None
    return f"{directory.rstrip('/')}/{path}"


def _segments(url: str) -> list[str]:
    """Split a URL into its scheme (empty for an absolute path) and the segments that Go's `path.Clean` keeps."""
    scheme, *segments = url.split("/")
    return [scheme, *(segment for segment in segments if segment not in ("", "."))]


def _finite(value: Any, depth: int = 5) -> Any:
    """Return a copy of a JSON value in which the parts that are unsafe for a local controller are replaced with null.

    These are the parts that are nested deeper than `depth`, and the numbers that Go cannot decode, such as NaN.
    """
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
