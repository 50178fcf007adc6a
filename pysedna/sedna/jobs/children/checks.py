"""Checks pod templates for reserved service accounts, forbidden host paths and conflicting ports. Does no I/O.

The manager creates workers with its own permissions, so the API server cannot enforce the permissions of the user who
wrote the job. The manager has to restrict the templates itself; see `docs/sedna/security.md`. Host paths that
are derived from URLs are checked in the module `storage`.

A worker on the host network occupies the ports that its containers declare (the API server copies them to `hostPort`).
Such a worker also occupies `Worker.port`, the fixed port on which all workers of its type listen. A worker that is not
on the host network occupies only its `hostPort`s. Two pods that are pinned to one node and need the same port never run
at the same time, because the kubelet rejects the second pod.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from pysedna.sedna.edge.learning import hot_update_directory
from pysedna.sedna.edge.locations import HostPaths
from pysedna.sedna.jobs.children.downloads.containers import CACHE_VOLUME, without_cache
from pysedna.sedna.jobs.children.fields import mappings_in
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import ACCOUNT_FORBIDDEN, HOST_PATH_FORBIDDEN, PORT_CLASH, Problem
from pysedna.sedna.jobs.children.worker import Worker


def check_access(
    job: Job[Any], workers: Iterable[Worker], host_paths: HostPaths, reserved_accounts: Collection[str]
) -> Problem | None:
    """Return a Problem for the first template that uses a reserved service account or a forbidden host path."""
    for worker in workers:
        if problem := _check_pod_spec(job, worker.template["spec"], host_paths, reserved_accounts):
            return replace(problem, message=f"{worker.type} worker: {problem.message}")
    return None


def check_saved_template(
    job: Job[Any], template: Mapping[str, Any], host_paths: HostPaths, reserved_accounts: Collection[str]
) -> Problem | None:
    """Apply the rules of `check_access` to a complete pod template, to which the manager has added the node's cache."""
    spec = without_cache(template["spec"], job.namespace)
    return _check_pod_spec(job, spec, host_paths, reserved_accounts)


def _check_pod_spec(
    job: Job[Any], spec: Mapping[str, Any], host_paths: HostPaths, reserved_accounts: Collection[str]
) -> Problem | None:
    # `serviceAccount` is deprecated, but the API server still accepts it.
    account = str(spec.get("serviceAccountName") or spec.get("serviceAccount") or "default")
    if account in reserved_accounts or f"{job.namespace}:{account}" in reserved_accounts:
        message = f"service account {account!r} is reserved; set serviceAccountName to another one"
        return Problem(ACCOUNT_FORBIDDEN, message)
    for path in _host_paths(spec):
        if path != hot_update_directory(job.object) and (rejection := host_paths.check(path)):
            return Problem(HOST_PATH_FORBIDDEN, rejection)
    if CACHE_VOLUME in _mounted_volumes(spec):
        message = f"the volume {CACHE_VOLUME} has the downloads of all jobs in the namespace; remove its mount"
        return Problem(HOST_PATH_FORBIDDEN, message)
    return None


def _mounted_volumes(spec: Mapping[str, Any]) -> Iterator[object]:
    for field in ("initContainers", "containers"):
        for container in mappings_in(spec, field):
            yield from (mount.get("name") for mount in mappings_in(container, "volumeMounts"))


def _host_paths(spec: Mapping[str, Any]) -> Iterator[str]:
    """Yield the paths of the hostPath volumes. Malformed volumes are skipped, because the API server rejects them."""
    volumes = spec.get("volumes")
    for volume in volumes if isinstance(volumes, list) else ():
        match volume:
            case {"hostPath": {"path": str(path)}}:
                yield path


@dataclass(frozen=True, slots=True)
class PortUser:
    """A worker's name, its pod spec, and the fixed port, if any, on which all workers of its type listen."""

    name: str
    spec: Mapping[str, Any]
    listens: int | None = None


def check_ports(users: Sequence[PortUser]) -> Problem | None:
    """Return the first port conflict within one worker, or between two workers that are pinned to the same node."""
    taken: dict[tuple[str, str, int], str] = {}
    for user in users:
        node = user.spec.get("nodeName") or f"\0{user.name}"  # an unpinned worker conflicts with no other worker
        for protocol, port in _used_ports(user):
            other = taken.setdefault((node, protocol, port), user.name)
            if other is not user.name:
                return Problem(
                    PORT_CLASH,
                    f"{other} and {user.name} both need {protocol} port {port} of node {node}: "
                    f"move one of them to another node or change its port",
                )
        inside = _first_duplicate(_declared_ports(user))
        if inside is not None:
            return Problem(
                PORT_CLASH, f"{user.name} needs {inside[0]} port {inside[1]} of its node twice: change one of them"
            )
    return None


def share_a_port(first: PortUser, second: PortUser) -> bool:
    """Return whether two workers need the same port of their nodes, and so cannot run on one node."""
    return not set(_used_ports(first)).isdisjoint(_used_ports(second))


def _used_ports(user: PortUser) -> Iterable[tuple[str, int]]:
    ports = list(_declared_ports(user))
    if user.listens is not None and user.spec.get("hostNetwork"):
        ports.append(("TCP", user.listens))
    return dict.fromkeys(ports)


def _declared_ports(user: PortUser) -> Iterable[tuple[str, int]]:
    shared = bool(user.spec.get("hostNetwork"))
    for container in user.spec.get("containers") or ():
        for port in container.get("ports") or ():
            number = port.get("hostPort") or (port.get("containerPort") if shared else None)
            if isinstance(number, int):
                yield port.get("protocol") or "TCP", number


def _first_duplicate(ports: Iterable[tuple[str, int]]) -> tuple[str, int] | None:
    seen: set[tuple[str, int]] = set()
    for port in ports:
        if port in seen:
            return port
        seen.add(port)
    return None
