"""Lists the nodes whose local controllers are away in `status.disconnectedNodes` of the objects that need them.

Only the leader knows the connections. The status makes them known to every user who may read the job or Dataset. An
object that a node does not get because of its ledger has an event that says so.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Container, Iterator

from informers import InformersError, Object
from pysedna.controller import Manager, rfc3339
from pysedna.sedna.edge.claims import NOT_SENT, Claims
from pysedna.sedna.edge.errors import is_permanent
from pysedna.sedna.edge.objects import Key
from pysedna.sedna.edge.rates import LimitedLog, Rate

_log = logging.getLogger(__name__)

GRACE = 30.0  # seconds that a node may take to connect, as after a change of leaders
INTERVAL = 2.0  # seconds between two checks
TIMEOUT = 5.0  # seconds for a write
EVENTS = 10  # per check
REMINDER = 1800.0  # seconds until an event is repeated; the API server keeps it for an hour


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
        self._recorder, self._log = manager.recorder("edge"), LimitedLog(_log)
        self._writes, self._events = Rate(1 / 30, 4), Rate(1 / REMINDER, 1)  # by uid

    def run(self, stop: threading.Event) -> None:
        """Check the connections until `stop` is set. A write that fails is repeated at a later check."""
        while not stop.wait(INTERVAL):
            for obj, nodes in self._changes():
                if stop.is_set() or not self._manager.is_leader():
                    break
                if not self._writes.delay(obj.uid, now := self._manager.clock.now()):
                    self._writes.spend(obj.uid, now)
                    self._write(obj, nodes)
            self._report_withheld()

    def _report_withheld(self) -> None:
        now, left = self._manager.clock.now(), EVENTS
        for obj in self._objects():
            if left and not self._events.delay(obj.uid, now) and (reason := self._claims.withheld(Key.of(obj))):
                self._events.spend(obj.uid, now)
                self._recorder.event(obj, "Warning", NOT_SENT, reason)
                left -= 1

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
            self._log(logging.WARNING, "cannot list the disconnected nodes of %s %s: %s", obj.kind, obj.key, error)
            if not is_permanent(error):
                return
        self._listed[obj.uid] = nodes
