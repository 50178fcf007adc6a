"""Claims: which objects each node should have, and who says so. The rules for sending them are in `EdgeNode`.

Each controller claims for its objects, always completely: what an earlier claim of the same owner had and the new one
has not is taken back. A node should have the union of all claims. So controllers need not remember what they sent.

Controllers see only `EdgeSink`, which `Claims` implements. `NullSink` is for clusters without local controllers:
workers run there too, only reports from the edge are missing.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

from pysedna.sedna.edge.errors import InsecureConnection
from pysedna.sedna.edge.node import EdgeNode, Record, Save, Send, Wait
from pysedna.sedna.edge.objects import EdgeObject, Key, Memory

NOT_SENT = "NotSentToNode"
"""The reason of a condition or event about an object that a node does not get."""


class EdgeSink(Protocol):
    """Takes claims of controllers."""

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        """Replace the claim of an owner. Call it in each reconcile. Thread-safe, and does not wait for the network.

        :param owner: the job or Dataset that needs the objects.
        :param wanted: the objects by the name of their node; empty when the owner is gone.
        :raises InsecureConnection: if an object has credentials that the connections may not carry.
        """

    def delivered_since(self, node: str, key: Key) -> float | None:
        """Return when a node received the claimed content of an object, by `time.monotonic()`. Thread-safe.

        None if the node has no connection, or has not received it yet.

        :param node: the name of the Node.
        :param key: the object, which need not be the owner of the claim.
        """

    def withheld(self, owner: Key) -> str | None:
        """Return why a node does not get what an owner has claimed; None if its ledger is no obstacle. Thread-safe.

        :param owner: the job or Dataset. The claim stays, and is sent when the obstacle is gone.
        """
        return None


class NullSink(EdgeSink):
    """Ignores all claims."""

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        pass

    def delivered_since(self, node: str, key: Key) -> float | None:
        return None


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """`outstanding`: the number of objects that have yet to be sent to the node."""

    connected: bool
    outstanding: int


class Claims(EdgeSink):
    """The state of all nodes. Thread-safe.

    :param secure: the connections are encrypted and authenticated, so they may carry credentials.
    :param wake: called with the name of a node, without the lock, when `next` may have something new for it.
    """

    def __init__(self, *, secure: bool = False, wake: Callable[[str], None] = lambda node: None) -> None:
        self.wake = wake
        self._secure = secure
        self._lock = threading.Lock()
        self._nodes: dict[str, EdgeNode] = {}
        self._claims: dict[tuple[str, Key], dict[Key, EdgeObject]] = {}  # for each object on a node: by owner
        self._claimed: dict[Key, set[tuple[str, Key]]] = {}
        self._claimants: set[Key] | None = set()  # the owners that have claimed; None when that no longer matters
        self._awaited: set[Key] = set()
        self._leftovers: dict[Key, set[str]] = {}

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        fresh = {(node, obj.key): obj for node, objects in wanted.items() for obj in objects}
        if not self._secure and (secrets := [str(key) for (_, key), obj in fresh.items() if obj.secret]):
            raise InsecureConnection(
                f"the credentials of {', '.join(secrets)} are sent only to authenticated nodes over TLS"
            )
        with self._lock:
            places = self._claimed.pop(owner, set()) | fresh.keys()
            touched = {place[0] for place in sorted(places) if self._update(place, owner, fresh)}
            if fresh:
                self._claimed[owner] = set(fresh)
            touched |= self._note(owner)
        self._wake(touched)

    def have_claimed(self, owners: Iterable[Key]) -> bool:
        """Return whether all these owners have claimed. After `restore`, the answer is always True.

        :param owners: jobs and Datasets. An empty claim counts too.
        """
        with self._lock:
            return self._claimants is None or self._claimants.issuperset(owners)

    def restore(self, ledger: Mapping[str, Record], existing: Iterable[Key]) -> None:
        """Take over from an earlier manager, before the first node connects.

        :param ledger: by node, the objects that it may have, with their identities.
        :param existing: those of them that exist in the cluster. They stay on the nodes until their controllers have
            claimed. A Model, which belongs to no single job, stays until all have.
        """
        with self._lock:
            present, claimants = set(existing), self._claimants or set()
            self._awaited = {key for key in present - claimants if key.kind != "model"}
            self._claimants = None
            for name, record in ledger.items():
                if record:
                    self._node(name).restore(record)
                for key in record:
                    self._leftovers.setdefault(key, set()).add(name)
            decided = self._leftovers.keys() - (present if self._awaited else set())
            self._release(decided | (claimants & self._leftovers.keys()))

    def next(self, node: str, now: float) -> Send | Save | Wait:
        """Return what to do for a node now. See `EdgeNode.next`.

        :param node: the name of the Node.
        :param now: seconds of `time.monotonic()`.
        """
        with self._lock:
            return self._node(node).next(now)

    def connect(self, node: str, now: float, *, checked: float = math.inf) -> None:
        """A connection to this node has begun.

        :param node: the name of the Node.
        :param now: seconds of `time.monotonic()`.
        :param checked: see `on_checked`. By default, credentials never wait for a check.
        """
        with self._lock:
            self._node(node).connect(now)
            self._node(node).on_checked(checked)

    def on_checked(self, node: str, at: float) -> None:
        """The identity of a connected node was valid at a time, so it may get the credentials claimed until then.

        :param node: the name of the Node.
        :param at: seconds of `time.monotonic()`.
        """
        with self._lock:
            self._node(node).on_checked(at)
        self.wake(node)

    def unchecked_since(self, node: str) -> float | None:
        """Return since when credentials have waited for `on_checked`, by `time.monotonic()`; None if none wait.

        :param node: the name of the Node.
        """
        with self._lock:
            return self._node(node).unchecked_since()

    def disconnect(self, node: str) -> None:
        """The connection to this node has ended.

        :param node: the name of the Node.
        """
        with self._lock:
            self._node(node).disconnect()
            self._drop_if_empty(node)

    def acknowledge(self, node: str, now: float) -> None:
        """The node has read the last frame.

        :param node: the name of the Node.
        :param now: seconds of `time.monotonic()`.
        """
        with self._lock:
            self._node(node).acknowledge(now)

    def on_saved(self, node: str, record: Record) -> None:
        """The ledger has this record of the node.

        :param node: the name of the Node.
        :param record: that of the `Save` which `next` has returned.
        """
        with self._lock:
            self._node(node).on_saved(record)
            self._drop_if_empty(node)
        self.wake(node)

    def on_save_failed(self, node: str, record: Record, reason: str, retry: float) -> None:
        """A record could not be written. The node still gets the objects that its ledger already has.

        :param node: the name of the Node.
        :param record: that of the `Save` which `next` has returned.
        :param reason: the error, for `withheld`.
        :param retry: when to try the same record again, by `time.monotonic()`; infinity for the next connection.
        """
        with self._lock:
            self._node(node).on_save_failed(record, reason, retry)
        self.wake(node)

    def on_report(self, node: str, key: Key, needs: Memory = Memory.UNKNOWN) -> bool:
        """The node reports on an object. Returns False if the object does not concern it.

        :param node: the name of the Node.
        :param key: the object that the report is about.
        :param needs: the memory without which the report does not count either.
        """
        with self._lock:
            state = self._node(node)
            state.on_report(key)
            return state.wants(key) and state.memory(key) >= needs

    def delivered_since(self, node: str, key: Key) -> float | None:
        with self._lock:
            state = self._nodes.get(node)
            return None if state is None else state.delivered_since(key)

    def withheld(self, owner: Key) -> str | None:
        with self._lock:
            for node, key in sorted(self._claimed.get(owner, ())):
                if reason := self._nodes[node].withheld(key):
                    return f"node {node} does not get this {owner.kind}: {reason}"
        return None

    def status(self) -> dict[str, NodeStatus]:
        """Return the state of each known node."""
        with self._lock:
            return {name: NodeStatus(node.connected, node.outstanding) for name, node in self._nodes.items()}

    def unreachable(self) -> dict[Key, set[str]]:
        """Return, by owner, the nodes on which it claims objects and that have no connection."""
        found: dict[Key, set[str]] = {}
        with self._lock:
            for (node, _), claims in self._claims.items():
                for owner in claims:
                    if not self._nodes[node].connected:
                        found.setdefault(owner, set()).add(node)
        return found

    def _update(self, place: tuple[str, Key], owner: Key, fresh: Mapping[tuple[str, Key], EdgeObject]) -> bool:
        """Change an owner's claim for an object on a node, and return whether it differs from the one before.

        If several owners claim the same object, the latest claim counts.
        """
        claims, obj = self._claims.setdefault(place, {}), fresh.get(place)
        if claims.get(owner) == obj:
            return False
        claims.pop(owner, None)
        if obj is not None:
            claims[owner] = obj
        node, key = place
        companions = frozenset(other for where, other in fresh if where == node and key == owner and other != key)
        self._node(node).want(key, next(reversed(claims.values()), None), time.monotonic(), companions)
        if not claims:
            del self._claims[place]
            self._drop_if_empty(node)
        return True

    def _note(self, owner: Key) -> set[str]:
        """Note that an owner has claimed, and return the nodes from which leftovers can now be deleted."""
        if self._claimants is not None:
            self._claimants.add(owner)
            return set()
        if not self._leftovers:
            return set()
        self._awaited.discard(owner)
        return self._release({owner} & self._leftovers.keys() if self._awaited else set(self._leftovers))

    def _release(self, keys: Iterable[Key]) -> set[str]:
        touched = set()
        for key in keys:
            for node in self._leftovers.pop(key):
                self._nodes[node].release(key)
                touched.add(node)
        return touched

    def _node(self, name: str) -> EdgeNode:
        if name not in self._nodes:
            self._nodes[name] = EdgeNode()
        return self._nodes[name]

    def _drop_if_empty(self, name: str) -> None:
        if self._nodes[name].is_empty:
            del self._nodes[name]

    def _wake(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            self.wake(node)
