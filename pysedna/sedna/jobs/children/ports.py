"""Checks that the workers of a job do not need the same port of the same node.

A worker on the host network occupies the ports that its containers declare (the API server copies them to `hostPort`)
and the port on which it listens by contract. Other workers occupy their `hostPort`s. Two pods that are pinned to one
node and need the same port never run at the same time: the kubelet rejects the second one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pysedna.sedna.jobs.children.problems import PORT_CLASH, Problem


@dataclass(frozen=True, slots=True)
class Occupant:
    """A worker by its name, the pod spec with which it is created, and the port on which it listens by contract."""

    name: str
    spec: Mapping[str, Any]
    listens: int | None = None


def check_ports(occupants: Sequence[Occupant]) -> Problem | None:
    """The first conflict, within one worker or between two that are pinned to one node."""
    taken: dict[tuple[str, str, int], str] = {}
    for occupant in occupants:
        node = occupant.spec.get("nodeName") or f"\0{occupant.name}"  # not pinned: conflicts with itself only
        for protocol, port in _occupied(occupant):
            other = taken.setdefault((node, protocol, port), occupant.name)
            if other is not occupant.name:
                return Problem(
                    PORT_CLASH,
                    f"{other} and {occupant.name} both need {protocol} port {port} of node {node}: "
                    f"move one of them to another node or change its port",
                )
        inside = _twice(_declared(occupant))
        if inside is not None:
            return Problem(
                PORT_CLASH, f"{occupant.name} needs {inside[0]} port {inside[1]} of its node twice: change one of them"
            )
    return None


def needs_node_ports(spec: Mapping[str, Any]) -> bool:
    """Whether pods with this spec use ports of their node, so that a node cannot run the old and the new one at once.

    If the spec names the node, a rolling update would never end: the kubelet rejects the new pod, and the ReplicaSet
    creates the next one.
    """
    containers = spec.get("containers") or ()
    return bool(spec.get("hostNetwork")) or any(
        port.get("hostPort") for container in containers for port in container.get("ports") or ()
    )


def _occupied(occupant: Occupant) -> Iterable[tuple[str, int]]:
    ports = list(_declared(occupant))
    if occupant.listens is not None and occupant.spec.get("hostNetwork"):
        ports.append(("TCP", occupant.listens))
    return dict.fromkeys(ports)


def _declared(occupant: Occupant) -> Iterable[tuple[str, int]]:
    shared = bool(occupant.spec.get("hostNetwork"))
    for container in occupant.spec.get("containers") or ():
        for port in container.get("ports") or ():
            number = port.get("hostPort") or (port.get("containerPort") if shared else None)
            if isinstance(number, int):
                yield port.get("protocol") or "TCP", number


def _twice(ports: Iterable[tuple[str, int]]) -> tuple[str, int] | None:
    seen: set[tuple[str, int]] = set()
    for port in ports:
        if port in seen:
            return port
        seen.add(port)
    return None
