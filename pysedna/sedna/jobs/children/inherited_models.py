"""Finds out which Models a pod from Sedna's Global Manager has loaded. Does no I/O.

The Global Manager reads a Model only when it creates a worker, and ignores later edits of the Model. The worker's pod
spec is the only record of the URL at that time. A variable such as MODEL_URL has the path of the model in the pod. If
the model was downloaded, the arguments of an init container have the complete URL.
"""

import posixpath
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote, urlsplit

from pysedna.sedna.api import Model
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.worker import Worker

_INITIALIZER, _DOWNLOADS, _HOST_PATHS = "storage-initializer", "/downloads", "/home/data"


def changed_models(worker: Worker, pod_spec: Mapping[str, Any], found: ResolvedReferences) -> dict[str, str]:
    """Return the URL that the pod has loaded for each of the worker's Models that now has another URL, by name."""
    values = variables_of(pod_spec)
    inits = [init for init in pod_spec.get("initContainers") or () if init.get("name") == _INITIALIZER]
    downloaded = [url for init in inits for url in [*(init.get("args") or ())][::2]]  # pairs of URL and directory
    changed, variables = {}, [source.variable for source in worker.inputs]
    for source in worker.inputs:
        model, path = found.models.get(source.model or ""), values.get(source.variable)
        if source.url is not None or not isinstance(model, Model) or not path or model.spec.url in downloaded:
            continue
        if variables.count(source.variable) > 1:
            path = path.rpartition(";")[2]  # in a list of models, the Model comes last
        urls = (url for url in (*downloaded, model.spec.url) if path in (url, _path_in_pod(url)))
        if (loaded := next(urls, path.removeprefix(_HOST_PATHS))) != model.spec.url:
            changed[model.metadata.name] = loaded
    return changed


def variables_of(pod_spec: Mapping[str, Any]) -> dict[str, str]:
    """Return the environment variables of all containers of a pod."""
    return {
        variable["name"]: variable.get("value", "")
        for container in pod_spec["containers"]
        for variable in container.get("env") or ()
    }


def _path_in_pod(url: str) -> str:
    """Return the path at which a worker of the Global Manager finds a URL, or "" if the URL is malformed."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return ""
    root = _DOWNLOADS if parts.scheme else _HOST_PATHS
    return posixpath.normpath(f"{root}/{parts.netloc.rpartition('@')[2]}/{unquote(parts.path)}")
