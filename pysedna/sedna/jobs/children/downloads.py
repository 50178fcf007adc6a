"""What all init containers that download have in common: what they may ask for, and what their failures mean. Pure.

A download asks for no more than the worker. It has the worker's user and restrictions, so whatever admits the worker
also admits the download. It also has the worker's CPU and memory. An init container runs before the other containers,
so these reserve nothing more on the node, and the pod keeps its QoS class and fits the same quotas and LimitRanges.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from informers import Object
from informers.objects import exact_quantity
from informers.support import redact_url
from pysedna.sedna.jobs.children.hub_downloads import FAILURES, is_hub_download, with_hub_settings
from pysedna.sedna.jobs.children.problems import DOWNLOAD_FAILED, Problem

INITIALIZER = "storage-initializer"
_NOBODY = 65532  # the user of our other images
_INHERITED = ("runAsUser", "runAsGroup", "runAsNonRoot", "seccompProfile", "appArmorProfile", "seLinuxOptions")
_SMALL = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}


def is_download(container: Mapping[str, Any]) -> bool:
    """Whether an init container, or its status, is one that the manager has added."""
    return container.get("name") == INITIALIZER or is_hub_download(container)


def for_worker(download: dict[str, Any], pod_spec: Mapping[str, Any], worker: str) -> dict[str, Any]:
    """Return an init container as it runs in the pod of a worker. For `worker`, see `with_hub_settings`."""
    # Of several containers, a small sidecar might have too little memory for a download.
    main = max(
        pod_spec["containers"], key=lambda container: _amount(_field(container, "resources", "limits"), "memory")
    )
    given = _field(main, "securityContext")
    context = {name: given[name] for name in _INHERITED if name in given} | {"allowPrivilegeEscalation": False}
    if dropped := _field(given, "capabilities").get("drop"):
        context["capabilities"] = {"drop": dropped}
    effective = {**_field(pod_spec, "securityContext"), **context}
    if effective.get("runAsNonRoot") and effective.get("runAsUser") is None:
        context["runAsUser"] = _NOBODY  # the worker's image names its user, but the images of downloads run as root
    resources = {
        part: amounts
        for part in _SMALL
        if (amounts := {name: value for name, value in _field(main, "resources", part).items() if name in _SMALL[part]})
    }
    if is_hub_download(download):
        download = with_hub_settings(download, pod_spec["containers"], worker)
    context |= download.get("securityContext", {})
    return {**download, "securityContext": context, **({"resources": resources} if resources else {})}


def with_small_resources(download: Mapping[str, Any]) -> dict[str, Any]:
    """Return a result of `for_worker` for a pod that has to fit on the node beside the old worker."""
    limits = _field(download, "resources", "limits")
    given = {"requests": {**limits, **_field(download, "resources", "requests")}, "limits": limits}
    resources = {
        part: {name: min(amounts, _SMALL[part], key=lambda each: _amount(each, name))[name] for name in amounts}
        for part, amounts in given.items()
        if amounts
    }
    return {**download, **({"resources": resources} if resources else {})}


def download_problem(pod: Object) -> Problem | None:
    """Return why the last attempt of a download has failed, also while the next attempt runs; otherwise None."""
    arguments = {init.get("name"): init.get("args") for init in (pod.get("spec") or {}).get("initContainers") or ()}
    for status in filter(is_download, (pod.get("status") or {}).get("initContainerStatuses") or ()):
        ended = _field(status, "state", "terminated") or _field(status, "lastState", "terminated")
        if (code := ended.get("exitCode")) and (args := arguments.get(status["name"])):
            killed = " (OOMKilled)" if ended.get("reason") == "OOMKilled" else ""
            problem = Problem(DOWNLOAD_FAILED, f"it has exited with code {code}{killed}; see the container's log")
            problem = FAILURES.get(code, problem) if is_hub_download(status) else problem
            urls = ", ".join(map(redact_url, args[:1] if is_hub_download(status) else args[::2]))
            subject = f"pod {pod.name}: init container {status['name']}"
            return Problem(problem.reason, f"{subject} cannot download {urls}: {problem.message}")
    return None


def _field(value: Any, *path: str) -> Mapping[str, Any]:
    """Return a nested mapping; empty if it is missing. A malformed one is left to the API server, which rejects it."""
    for name in path:
        value = value.get(name) if isinstance(value, Mapping) else None
    return value if isinstance(value, Mapping) else {}


def _amount(amounts: Mapping[str, Any], name: str) -> float:
    """Return a quantity as a number; infinity if it is missing or malformed."""
    try:
        return float(exact_quantity(str(amounts[name])))
    except (KeyError, ValueError, ArithmeticError):
        return math.inf
