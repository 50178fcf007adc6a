"""Tracks which objects each edge node should have. The rules for sending the objects are in `EdgeNode`.

A *claim* is the complete set of objects that one *owner* (a job or Dataset) needs on each node. A new claim replaces
the owner's previous claim, so objects that are missing from the new claim are withdrawn. The desired state of a node is
the union of all claims. Controllers therefore do not need to remember what they sent.

Controllers use only the `EdgeSink` interface, which `Claims` implements. `NullSink` is for clusters without local
controllers. Workers run in such clusters too, but no reports arrive from local controllers.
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
"""The reason in a condition or event which reports that an object cannot be sent to its node."""


class EdgeSink(Protocol):
    """The interface through which controllers declare the objects that each edge node should have.

    The complete set of objects that one job or Dataset needs on the nodes is called its *claim*.
    """

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        """Replace the set of objects that an owner needs on edge nodes.

        Call this method in each reconcile. It is thread-safe, and does not wait for the network.

        :param owner: the job or Dataset that needs the objects.
        :param wanted: the desired objects for each node name. Pass an empty mapping when the owner has been deleted.
        :raises InsecureConnection: if an object has credentials, but connections are unencrypted or unauthenticated.
        """

    def delivered_since(self, node: str, key: Key) -> float | None:
        """Return when a node received the claimed content of an object, by `time.monotonic()`. Thread-safe.

        Returns None if the node is not connected, or has not received the content yet.

        :param node: the name of the Node.
        :param key: the object, which need not be the owner of the claim.
        """

    def withheld(self, owner: Key) -> str | None:
        """Return why an owner's objects cannot be sent to a node, or None if nothing holds them back. Thread-safe.

        Objects are held back when the node's ledger, the ConfigMap that records what was sent, is full or cannot be
        written. The claim stays in place, and the objects are sent once the problem is resolved.

        :param owner: the job or Dataset.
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
    """Whether a node is connected, and the number of objects that have yet to be sent to it (`outstanding`)."""

    connected: bool
    outstanding: int


class Claims(EdgeSink):
    """The claims and the delivery state of all edge nodes. Thread-safe.

    :param secure: whether the connections are encrypted and authenticated, and so may carry credentials.
    :param wake: called with a node's name when `next` may return a new action for that node. The lock is not held
        during the call.
    """

    def __init__(self, *, secure: bool = False, wake: Callable[[str], None] = lambda node: None) -> None:
        self.wake = wake
        self._secure = secure
        self._lock = threading.Lock()
        self._nodes: dict[str, EdgeNode] = {}
        # For each (node, object key), the version of the object that each owner has claimed.
        self._claims: dict[tuple[str, Key], dict[Key, EdgeObject]] = {}
        self._claimed: dict[Key, set[tuple[str, Key]]] = {}
        self._claimants: set[Key] | None = set()  # the owners that have called `claim`; None after `restore`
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
        """Return whether `claim` has been called for all these owners. After `restore`, always return True.

        :param owners: jobs and Datasets. An empty claim counts too.
        """
        with self._lock:
            return self._claimants is None or self._claimants.issuperset(owners)

    def restore(self, ledger: Mapping[str, Record], existing: Iterable[Key]) -> None:
        """Load the ledger that the previous manager left. Call this method before the first node connects.

        :param ledger: for each node, the objects that may exist on the node, with their identities.
        :param existing: the objects in the ledger that still exist in the cluster. Each stays on its nodes at least
            until its controller has called `claim` for it. A Model belongs to no single job, so it stays until `claim`
            has been called for all existing jobs and Datasets.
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
        """Return the next action for a node. See `EdgeNode.next`.

        :param node: the name of the Node.
        :param now: the current `time.monotonic()`.
        """
        with self._lock:
            return self._node(node).next(now)

    def connect(self, node: str, now: float, *, checked: float = math.inf) -> None:
        """Record that a node has connected.

        :param node: the name of the Node.
        :param now: the current `time.monotonic()`.
        :param checked: when the node was authenticated (see `on_checked`). With the default, credentials are always
            sent without waiting for the node to be authenticated again.
        """
        with self._lock:
            self._node(node).connect(now)
            self._node(node).on_checked(checked)

    def on_checked(self, node: str, at: float) -> None:
        """Record that a connected node was authenticated, so it may receive credentials claimed up to that time.

        :param node: the name of the Node.
        :param at: the `time.monotonic()` at which the node was known to be authentic.
        """
        with self._lock:
            self._node(node).on_checked(at)
        self.wake(node)

    def unchecked_since(self, node: str) -> float | None:
        """Return since when new credentials have been waiting for the node to be authenticated again.

        The result is a value of `time.monotonic()`, or None if no credentials are waiting. See `on_checked`.

        :param node: the name of the Node.
        """
        with self._lock:
            return self._node(node).unchecked_since()

    def disconnect(self, node: str) -> None:
        """Record that a node has disconnected.

        :param node: the name of the Node.
        """
        with self._lock:
            self._node(node).disconnect()
            self._drop_if_empty(node)

    def acknowledge(self, node: str, now: float) -> None:
        """Record that a node has read the frame that was sent last.

        :param node: the name of the Node.
        :param now: the current `time.monotonic()`.
        """
        with self._lock:
            self._node(node).acknowledge(now)

    def on_saved(self, node: str, record: Record) -> None:
        """Note that a node's record was written to the ledger.

        :param node: the name of the Node.
        :param record: the record from the `Save` that `next` returned.
        """
        with self._lock:
            self._node(node).on_saved(record)
            self._drop_if_empty(node)
        self.wake(node)

    def on_save_failed(self, node: str, record: Record, reason: str, retry: float) -> None:
        """Note that a node's record could not be written. Objects that are already in the ledger are still sent.

        :param node: the name of the Node.
        :param record: the record from the `Save` that `next` returned.
        :param reason: the error message, which `withheld` includes in its result.
        :param retry: the `time.monotonic()` at which to retry the same record. Pass infinity to retry only when the
            node reconnects.
        """
        with self._lock:
            self._node(node).on_save_failed(record, reason, retry)
        self.wake(node)

    def on_report(self, node: str, key: Key, needs: Memory = Memory.UNKNOWN) -> bool:
        """Record a node's report on an object, and return whether the report should be accepted.

        A report is not accepted if the node is not supposed to have the object.

        :param node: the name of the Node.
        :param key: the object that the report is about.
        :param needs: the in-memory state that the local controller must have for the report to be accepted.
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
        """Return, for each owner, the disconnected nodes on which the owner has claimed objects."""
        found: dict[Key, set[str]] = {}
        with self._lock:
            for (node, _), claims in self._claims.items():
                for owner in claims:
                    if not self._nodes[node].connected:
                        found.setdefault(owner, set()).add(node)
        return found

    def _update(self, place: tuple[str, Key], owner: Key, fresh: Mapping[tuple[str, Key], EdgeObject]) -> bool:
        """Update an owner's claim for one object on one node, and return whether the claim changed.

        If several owners claim the same object, the most recently changed claim wins.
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
        """Note that an owner has called `claim`, and release the previous manager's objects that were waiting for it.

        Returns the nodes on which objects were released.
        """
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
