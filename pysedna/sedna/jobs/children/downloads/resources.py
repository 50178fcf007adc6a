"""The security context and the resources of the init containers that download models and data. Does no I/O.

A download container needs no more privileges or resources than the worker. It has the worker's user and security
restrictions, so any policy that admits the worker also admits the download. The download container also has the
worker's CPU and memory requests and limits. Kubernetes takes the maximum, not the sum, of the requests of an init
container and of the regular containers. So the download reserves nothing extra on the node. The pod keeps its QoS
class, and fits the same quotas and LimitRanges.
"""

import math
import re
from collections.abc import Mapping
from typing import Any

from informers.objects import exact_quantity
from pysedna.sedna.jobs.children.downloads.containers import CacheUser, with_settings
from pysedna.sedna.jobs.children.fields import mapping_at

_NOBODY = 65532  # the user ID that our other images run as
_INHERITED = ("runAsUser", "runAsGroup", "runAsNonRoot", "seccompProfile", "appArmorProfile", "seLinuxOptions")
_SMALL = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}

type Requests = Mapping[str, str] | None
"""The most that a container of a download pod requests of CPU and memory. None stands for what the worker requests."""
NO_REQUESTS, SMALL_REQUESTS = {"cpu": "0", "memory": "0"}, _SMALL["requests"]


def for_worker(download: dict[str, Any], pod_spec: Mapping[str, Any], user: CacheUser) -> dict[str, Any]:
    """Return a download container with the worker's settings, security context and resources."""
    return like_worker(with_settings(download, pod_spec["containers"], user), pod_spec)


def like_worker(container: Mapping[str, Any], pod_spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return a container that runs the downloader's image, with the worker's security context and resources added."""
    # Copy the settings of the worker's container that has the highest memory limit. The memory limit of a sidecar
    # container may be too low for a download.
    main = max(
        pod_spec["containers"], key=lambda container: _amount(mapping_at(container, "resources", "limits"), "memory")
    )
    given = mapping_at(main, "securityContext")
    context = {name: given[name] for name in _INHERITED if name in given} | {"allowPrivilegeEscalation": False}
    if dropped := mapping_at(given, "capabilities").get("drop"):
        context["capabilities"] = {"drop": dropped}
    effective = {**mapping_at(pod_spec, "securityContext"), **context}
    if effective.get("runAsNonRoot") and effective.get("runAsUser") is None:
        # The pod requires a non-root user but names no user ID, so the kubelet checks the default user of each image.
        # The default user of the download image is root. Set a non-root user ID, so that the container can start.
        context["runAsUser"] = _NOBODY
    context |= container.get("securityContext", {})
    return with_resources_of(main, {**container, "securityContext": context})


def with_resources_of(main: Mapping[str, Any], container: Mapping[str, Any]) -> dict[str, Any]:
    """Return `container` with the CPU and memory requests and limits of the container `main`."""
    resources = {
        part: amounts
        for part in _SMALL
        if (
            amounts := {
                name: value for name, value in mapping_at(main, "resources", part).items() if name in _SMALL[part]
            }
        )
    }
    return {**container, **({"resources": resources} if resources else {})}


def with_requests(container: Mapping[str, Any], requests: Requests) -> dict[str, Any]:
    """Return a container from `with_resources_of` with other requests, and with small limits.

    A pod that requests nothing fits on a node even if the old worker has requested all of the node. Such requests are
    set to 0 and not left out, because Kubernetes would otherwise fill in the limits, or the default of a LimitRange.
    """
    if requests is None:
        return dict(container)
    given = mapping_at(container, "resources", "limits")
    limits = {name: min(given, _SMALL["limits"], key=lambda each: _amount(each, name))[name] for name in given}
    lowest = {name: min(requests, limits, key=lambda each: _amount(each, name))[name] for name in requests}
    return {**container, "resources": {"requests": lowest, **({"limits": limits} if limits else {})}}


def pod_resources(pod_spec: Mapping[str, Any], requests: Requests) -> dict[str, Any]:
    """Return the pod-level `resources` of a download pod, or an empty dict if the worker has no pod-level resources.

    A quota that requires limits admits such a worker although its containers have none. The download pod copies the
    pod-level limits, so that the quota admits the download pod too.
    """
    found = with_resources_of(pod_spec, {})
    if not found or requests is None:
        return found
    small = with_requests(found, requests)["resources"]
    # If the pod has no pod-level requests, Kubernetes uses the sum of the containers' requests.
    return {"resources": {"limits": small["limits"]} if "limits" in small else small}


def minimum_requests(rejection: str) -> Mapping[str, str]:
    """Return the smallest requests that a LimitRange allows, as far as its rejection of a pod names them."""
    return {**NO_REQUESTS, **dict(re.findall(r"minimum (cpu|memory) usage per \w+ is (\w+(?:\.\w+)?)", rejection))}


def _amount(amounts: Mapping[str, Any], name: str) -> float:
    """Return a quantity as a number, or infinity if it is missing or malformed."""
    try:
        return float(exact_quantity(str(amounts[name])))
    except KeyError, ValueError, ArithmeticError:
        return math.inf
