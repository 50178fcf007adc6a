"""The memory requests that the node has granted to a pod and to its containers.

An in-place resize changes the spec even if the node rejects the resize. The spec can therefore show a request that was
never granted, so this module reads the requests from the pod's status wherever the status has them.
"""

from collections.abc import Callable, Mapping
from typing import Any

from informers.objects import parse_quantity
from qrm.pods import STATUS_KEYS


def memory_request(obj: Mapping[str, Any]) -> int:
    """Return the pod's granted memory request in bytes, computed like the kubelet's `GetResourceRequestQuantity`."""
    total = _pod_level_request(obj) or _sum_of_containers(obj)
    return total + _overhead(obj) if total else 0


def container_requests(obj: Mapping[str, Any]) -> dict[str, int]:
    """Return {name: bytes} for the pod's regular containers, as the kubelet counts them for `oom_score_adj`.

    If the pod as a whole requests more than its containers, the rest is divided equally among all its containers.
    """
    regular, request_of = obj["spec"]["containers"], _granted_requests(obj)
    count = len(regular) + len(obj["spec"].get("initContainers") or ())
    rest = max(0, _pod_level_request(obj) - _sum_of_containers(obj))
    return {container["name"]: request_of(container) + rest // count for container in regular}


def _pod_level_request(obj: Mapping[str, Any]) -> int:
    """Return the granted request in `spec.resources`, without the overhead, or 0 if the pod has no such request.

    A kubelet that can resize this request (Kubernetes 1.35 and newer) reports the granted request in the status.
    """
    if not (requested := _memory_in(obj["spec"])):
        return 0
    status = obj.get("status") or {}
    if "allocatedResources" in status:  # unlike the spec, this field includes the overhead
        return max(0, _memory_in(status) - _overhead(obj))
    return _memory_in(status) if "resources" in status else requested


def _sum_of_containers(obj: Mapping[str, Any]) -> int:
    """Return the most that the containers request at the same time. Init containers run in turn, but sidecars stay."""
    spec, request_of = obj["spec"], _granted_requests(obj)
    sidecars = startup = 0
    for container in spec.get("initContainers") or ():
        startup = max(startup, sidecars + request_of(container))
        if container.get("restartPolicy") == "Always":
            sidecars += request_of(container)
    return max(startup, sidecars + sum(map(request_of, spec["containers"])))


def _granted_requests(obj: Mapping[str, Any]) -> Callable[[Mapping[str, Any]], int]:
    """Return a function that returns the granted request of a container in the pod's spec.

    The function uses the spec only if the container's status lists no resources and the spec has never changed.
    """
    status = obj.get("status") or {}
    statuses = {each["name"]: each for key in STATUS_KEYS for each in status.get(key) or ()}
    changed = obj["metadata"].get("generation", 0) > 1

    def request_of(container: Mapping[str, Any]) -> int:
        granted = statuses.get(container.get("name"), {})
        return _memory_in(granted if changed or granted.keys() & {"allocatedResources", "resources"} else container)

    return request_of


def _memory_in(part: Mapping[str, Any]) -> int:
    requests = part.get("allocatedResources") or (part.get("resources") or {}).get("requests") or {}
    return parse_quantity(requests.get("memory", 0))


def _overhead(obj: Mapping[str, Any]) -> int:
    return parse_quantity((obj["spec"].get("overhead") or {}).get("memory", 0))
