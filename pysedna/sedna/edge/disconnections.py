"""Lists the nodes whose local controllers are away in `status.disconnectedNodes` of the objects that need them.

Only the leader knows the connections. The status makes them known to every user who may read the job or Dataset.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Container, Iterator

from informers import InformersError, Object
from informers.errors import InvalidError
from pysedna.controller import Manager, rfc3339
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.objects import Key

_log = logging.getLogger(__name__)

GRACE = 30.0  # seconds that a node may take to connect, as after a change of leaders
INTERVAL = 2.0  # seconds between two checks
TIMEOUT = 5.0  # seconds for a write


def disconnected_nodes(obj: Object) -> dict[str, str]:
    """Return the nodes that the status of an object lists, each with the time at which it was first missed."""
    return {node["name"]: node["since"] for node in (obj.get("status") or {}).get("disconnectedNodes") or ()}


class DisconnectionWriter:
    """A runnable of the leader that keeps the field up to date, for those `kinds` that the manager reconciles."""

    name = "edge-disconnections"

    def __init__(self, manager: Manager, claims: Claims, kinds: Container[str]) -> None:
        self._manager, self._claims, self._kinds = manager, claims, kinds
        self._away: dict[str, float] = {}  # by node: since when, by the manager's monotonic clock
        # By uid. The cache cannot tell what was written, because Sedna's own definitions drop the field.
        self._listed: dict[str, dict[str, str]] = {}

    def run(self, stop: threading.Event) -> None:
        """Check the connections until `stop` is set. A write that fails is repeated at the next check."""
        while not stop.wait(INTERVAL):
            for obj, nodes in self._changes():
                if stop.is_set() or not self._manager.is_leader():
                    break
                self._write(obj, nodes)

    def _changes(self) -> Iterator[tuple[Object, dict[str, str]]]:
        """Yield the objects whose lists are out of date, with the new lists."""
        now, unreachable, objects = self._manager.clock.now(), self._claims.unreachable(), self._objects()
        self._away = {node: self._away.get(node, now) for nodes in unreachable.values() for node in nodes}
        overdue = {node: rfc3339(time.time() - (now - at)) for node, at in self._away.items() if now - at >= GRACE}
        self._listed = {
            obj.uid: self._listed[obj.uid] if obj.uid in self._listed else disconnected_nodes(obj) for obj in objects
        }
        for obj in objects:
            listed = self._listed[obj.uid]
            away = sorted(unreachable.get(Key.of(obj), ()))
            nodes = {node: since for node in away if (since := listed.get(node) or overdue.get(node))}
            if nodes != listed:
                yield obj, nodes

    def _objects(self) -> list[Object]:
        kinds = {controller.kind for controller in self._manager.controllers() if controller.kind[1] in self._kinds}
        caches = [self._manager.informers.informer(kind) for kind in kinds]
        return [obj for cache in caches if cache.is_current() for obj in cache.lister.list()]

    def _write(self, obj: Object, nodes: dict[str, str]) -> None:
        status = {"disconnectedNodes": [{"name": name, "since": since} for name, since in nodes.items()] or None}
        patch = {"metadata": {"uid": obj.uid}, "status": status}
        resource = self._manager.client.resource(obj.api_version, obj.kind)
        try:
            resource.patch(obj.key, patch, subresource="status", timeout=TIMEOUT)
        except InformersError as error:
            _log.warning("cannot list the disconnected nodes of %s %s: %s", obj.kind, obj.key, error)
            if not isinstance(error, InvalidError):
                return
        self._listed[obj.uid] = nodes
