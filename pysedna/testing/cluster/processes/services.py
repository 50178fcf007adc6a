"""Services as pods see them: names, environment variables, and the pods behind each port. Pure functions."""

from collections.abc import Iterable, Mapping
from typing import Any

from informers import Object

type Address = tuple[str, int]


def host_names(services: Iterable[Object], namespace: str) -> dict[str, str]:
    """Return a mapping from Service host names to addresses, as seen by a pod in the given namespace."""
    found: dict[str, str] = {}
    for service in services:
        address = _address(service)
        if address:
            name, home = service.name, service.key.namespace
            names = [f"{name}.{home}", f"{name}.{home}.svc", f"{name}.{home}.svc.cluster.local"]
            found |= dict.fromkeys([name, *names] if home == namespace else names, address)
    return found


def hosts_file(pod: Mapping[str, Any], services: Iterable[Object]) -> str:
    """Return the content of a pod's /etc/hosts file."""
    lines = ["127.0.0.1 localhost", "::1 localhost", f"{pod['status']['podIP']} {hostname(pod)}"]
    lines += [f"{alias['ip']} {' '.join(alias['hostnames'])}" for alias in pod["spec"].get("hostAliases") or ()]
    names = host_names(services, pod["metadata"]["namespace"])
    return "\n".join([*lines, *(f"{address} {name}" for name, address in names.items())]) + "\n"


def hostname(pod: Mapping[str, Any]) -> str:
    """Return the host name of a pod."""
    spec = pod["spec"]
    own = spec["nodeName"] if spec.get("hostNetwork") else spec.get("hostname") or pod["metadata"]["name"]
    return str(own)[:63]


def variables(services: Iterable[Object]) -> dict[str, str]:
    """Return the variables `NAME_SERVICE_HOST` and `NAME_SERVICE_PORT` for each of the given Services."""
    found: dict[str, str] = {}
    for service in services:
        address, ports = _address(service), service["spec"].get("ports") or ()
        if address and ports:
            prefix = service.name.upper().replace("-", "_") + "_SERVICE"
            found |= {f"{prefix}_HOST": address, f"{prefix}_PORT": str(ports[0]["port"])}
    return found


def targets(service: Object, pods: Iterable[Object]) -> dict[Address, list[Address]]:
    """Return a mapping from each TCP address of a Service to the addresses of the ready pods behind it."""
    found: dict[Address, list[Address]] = {}
    selected = [pod for pod in pods if _selects(service, pod) and _is_ready(pod)]
    for port in service["spec"].get("ports") or ():
        behind = [(pod["status"]["podIP"], number) for pod in selected if (number := _port(pod, port))]
        if behind and _address(service) and port.get("protocol", "TCP") == "TCP":
            found[_address(service), port["port"]] = behind
    return found


def _address(service: Object) -> str:
    address = service["spec"].get("clusterIP") or ""
    return "" if address == "None" else str(address)


def _selects(service: Object, pod: Object) -> bool:
    selector = service["spec"].get("selector") or {}
    return bool(selector) and all(pod.labels.get(name) == value for name, value in selector.items())


def _is_ready(pod: Object) -> bool:
    conditions = (pod.get("status") or {}).get("conditions") or ()
    ready = any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
    return ready and pod.deletion_timestamp is None


def _port(pod: Object, port: Mapping[str, Any]) -> int | None:
    target = port.get("targetPort") or port["port"]
    if isinstance(target, int):
        return target
    declared = [entry for container in pod["spec"]["containers"] for entry in container.get("ports") or ()]
    return next((int(entry["containerPort"]) for entry in declared if entry.get("name") == target), None)
