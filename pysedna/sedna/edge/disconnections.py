"""Maintains `status.disconnectedNodes` of jobs and Datasets whose nodes have no connected local controller.

Only the leader knows which nodes are connected. The status field makes that information visible to every user who is
allowed to read the job or Dataset.

This module also records an event for each object that cannot be sent to a node because of the node's ledger. The ledger
is a ConfigMap that must list an object before the object is sent, and it may be full or impossible to write.
"""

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

# Seconds that a node must be disconnected before the status lists it. The node needs time to reconnect to a new leader.
GRACE = 30.0
INTERVAL = 2.0  # seconds between two checks of which nodes are connected
TIMEOUT = 5.0  # timeout of a status write, in seconds
EVENTS = 10  # maximum number of events recorded per check
REMINDER = 1800.0  # seconds until an event is recorded again; the API server keeps events for an hour


def disconnected_nodes(obj: Object) -> dict[str, str]:
    """Map each node in an object's `status.disconnectedNodes` to the time at which its disconnection was noticed."""
    return {node["name"]: node["since"] for node in (obj.get("status") or {}).get("disconnectedNodes") or ()}


class DisconnectionWriter:
    """A leader-only runnable that updates `status.disconnectedNodes` for the `kinds` that the manager reconciles."""

    name = "edge-disconnections"

    def __init__(self, manager: Manager, claims: Claims, kinds: Container[str]) -> None:
        self._manager, self._claims, self._kinds = manager, claims, kinds
        self._away: dict[str, float] = {}  # since when each node has been disconnected, by the manager's clock
        # The value of `status.disconnectedNodes` that was last written to each object, by UID. The informer cache might
        # not show that value: if upstream Sedna's CRDs are installed, the API server prunes the field.
        self._listed: dict[str, dict[str, str]] = {}
        self._recorder, self._log = manager.recorder("edge"), LimitedLog(_log)
        self._writes, self._events = Rate(1 / 30, 4), Rate(1 / REMINDER, 1)  # both limits are per object UID

    def run(self, stop: threading.Event) -> None:
        """Check the connections until `stop` is set. If a status write fails, it is repeated at a later check."""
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
        """Yield each object whose `status.disconnectedNodes` is out of date, together with the new value."""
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
            self._log(logging.WARNING, "cannot write status.disconnectedNodes of %s %s: %s", obj.kind, obj.key, error)
            if not is_permanent(error):
                return
        self._listed[obj.uid] = nodes
