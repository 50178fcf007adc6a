"""Tracks which objects each edge node should have. The rules for sending the objects are in `EdgeNode`.

A *claim* is the complete set of objects that one *owner* (a job or Dataset) needs on each node. A new claim replaces
the owner's previous claim, so objects that are missing from the new claim are withdrawn. Controllers therefore do not
need to remember what they sent earlier. The desired state of a node is the union of all claims.

The *ledger* is one ConfigMap per node that records which objects may exist on the node (see `Ledger`).

Controllers use only the `EdgeSink` interface, which `Claims` implements. `NullSink` is for clusters without local
controllers. Workers still run in such clusters, but the manager gets no reports from local controllers.
"""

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
"""The `reason` of the conditions and events which report that an object cannot be sent to its node."""


class EdgeSink(Protocol):
    """The interface through which controllers declare the objects that each edge node should have.

    The complete set of objects that one job or Dataset needs on the nodes is called its *claim*.
    """

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        """Replace the set of objects that an owner needs on edge nodes.

        Call this method in each reconcile. It is thread-safe, and does not wait for the network.

        :param owner: the job or Dataset that needs the objects.
        :param wanted: the desired objects for each node name. Pass an empty mapping when the owner has been deleted.
        :raises InsecureConnection: if an object contains storage credentials, but the connections to the nodes are
            unencrypted or unauthenticated.
        """

    def delivered_since(self, node: str, key: Key) -> float | None:
        """Return the `time.monotonic()` at which a node received the desired content of an object. Thread-safe.

        Returns None if the node is not connected, or has not received the content yet.

        :param node: the name of the Node.
        :param key: the key of an object that was passed to `claim`, such as a job or a Model that the job uses.
        """

    def withheld(self, owner: Key) -> str | None:
        """Return why the objects of a job or Dataset cannot be sent to a node, or None if they can. Thread-safe.

        An object is sent to a node only after it has been added to a ConfigMap that lists the node's objects. So the
        object cannot be sent while that ConfigMap is full or cannot be written. It is sent once the problem is solved.

        :param owner: the job or Dataset.
        """
        return None

    def note_obstacle(self, owner: Key, reason: str) -> None:
        """Record why a job or Dataset cannot be sent to its node, such as an incomplete Secret. Thread-safe.

        :param owner: the job or Dataset.
        :param reason: the message that `withheld` returns until `claim` is next called for this owner.
        """
        return


class NullSink(EdgeSink):
    """An `EdgeSink` that sends nothing, for clusters without local controllers."""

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
    """Tracks which objects each edge node should have, and which of them have been delivered. Thread-safe.

    :param secure: whether the connections are encrypted and authenticated. Only then can they carry credentials.
    :param wake: a callback that is called with a node's name when the method `next` might return a new action for that
        node. The internal lock of this class is not held during the call.
    """

    def __init__(self, *, secure: bool = False, wake: Callable[[str], None] = lambda node: None) -> None:
        self.wake = wake
        self._secure = secure
        self._lock = threading.Lock()
        self._nodes: dict[str, EdgeNode] = {}
        # For each (node, object key), the jobs or Datasets that need the object, and the content that each one needs.
        self._claims: dict[tuple[str, Key], dict[Key, EdgeObject]] = {}
        self._claimed: dict[Key, set[tuple[str, Key]]] = {}
        self._claimants: set[Key] | None = set()  # jobs and Datasets for which `claim` was called; None after `restore`
        self._awaited: set[Key] = set()
        self._leftovers: dict[Key, set[str]] = {}
        self._obstacles: dict[Key, str] = {}

    def claim(self, owner: Key, wanted: Mapping[str, Iterable[EdgeObject]]) -> None:
        fresh = {(node, obj.key): obj for node, objects in wanted.items() for obj in objects}
        if not self._secure and (secrets := [str(key) for (_, key), obj in fresh.items() if obj.secret]):
            raise InsecureConnection(
                f"the credentials of {', '.join(secrets)} are sent only to authenticated nodes over TLS"
            )
        needed: dict[str, set[Key]] = {}  # what the owner needs on each node, besides itself
        for node, key in fresh:
            if key != owner:
                needed.setdefault(node, set()).add(key)
        with self._lock:
            self._obstacles.pop(owner, None)
            places = sorted(self._claimed.pop(owner, set()) | fresh.keys())
            touched = {
                each[0] for each in places if self._update(each, owner, fresh.get(each), needed.get(each[0], ()))
            }
            if fresh:
                self._claimed[owner] = set(fresh)
            touched |= self._note(owner)
        self._wake(touched)

    def have_claimed(self, owners: Iterable[Key]) -> bool:
        """Return whether `claim` has been called for each of `owners`. Once `restore` was called, always return True.

        :param owners: the keys of jobs and Datasets. A call to `claim` counts even if it passed no objects.
        """
        with self._lock:
            return self._claimants is None or self._claimants.issuperset(owners)

    def restore(self, ledger: Mapping[str, Record], existing: Iterable[Key]) -> None:
        """Load the previous leader's record of what it sent to the nodes. Call this before the first node connects.

        :param ledger: for each node, the objects that may exist on the node, each with its `EdgeObject.identity`.
        :param existing: the objects in `ledger` that still exist in the cluster. The controllers might not have called
            `claim` for these objects yet, so the objects are not deleted from the nodes right away. A job or Dataset is
            kept at least until `claim` has been called for it. Any job might need a Model, so a Model is kept at least
            until `claim` has been called for all jobs and Datasets in `existing`.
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
        :param checked: the `time.monotonic()` at which the node was authenticated. Storage credentials that change
            after this time are not sent until the node passes another authentication check (see `on_checked`). With
            the default of infinity, storage credentials never wait for a check.
        """
        with self._lock:
            self._node(node).connect(now)
            self._node(node).on_checked(checked)

    def on_checked(self, node: str, at: float) -> None:
        """Record that a connected node was authenticated.

        A node gets storage credentials only if it was authenticated after they last changed. So this call allows
        sending all storage credentials that were passed to the method `claim` up to the time `at`.

        :param node: the name of the Node.
        :param at: the `time.monotonic()` at which the node was known to be authentic.
        """
        with self._lock:
            self._node(node).on_checked(at)
        self.wake(node)

    def unchecked_since(self, node: str) -> float | None:
        """Return since when changed storage credentials have been waiting to be sent to a node.

        Such credentials are sent only after the node has passed another authentication check (see `on_checked`). The
        result is a value of `time.monotonic()`, or None if no credentials are waiting.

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
        """Record that a node has read the WebSocket message that was sent to it last.

        :param node: the name of the Node.
        :param now: the current `time.monotonic()`.
        """
        with self._lock:
            self._node(node).acknowledge(now)

    def on_saved(self, node: str, record: Record) -> None:
        """Note that the list of a node's objects (`record`) was written to the node's ledger ConfigMap.

        :param node: the name of the Node.
        :param record: the list of objects in the `Save` instruction that the method `next` returned.
        """
        with self._lock:
            self._node(node).on_saved(record)
            self._drop_if_empty(node)
        self.wake(node)

    def on_save_failed(self, node: str, record: Record, reason: str, retry: float) -> None:
        """Note that the list of a node's objects (`record`) could not be written to the node's ledger ConfigMap.

        Objects that the ConfigMap already lists can be sent despite the failure. New objects have to wait.

        :param node: the name of the Node.
        :param record: the list of objects in the `Save` instruction that the method `next` returned.
        :param reason: the error message. The method `withheld` includes it when it explains why an object is not sent.
        :param retry: the `time.monotonic()` at which to try writing the same list again. Pass infinity to retry only
            when the node reconnects.
        """
        with self._lock:
            self._node(node).on_save_failed(record, reason, retry)
        self.wake(node)

    def on_report(self, node: str, key: Key, needs: Memory = Memory.UNKNOWN) -> bool:
        """Record a node's report on an object, and return whether the report should be accepted.

        A report is not accepted if the node is not supposed to have the object.

        :param node: the name of the Node.
        :param key: the object that the report is about.
        :param needs: how much in-memory state the local controller must have for the object (see `Memory`). The report
            is not accepted if the local controller might have lost some of the required state.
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
            return self._obstacles.get(owner)

    def note_obstacle(self, owner: Key, reason: str) -> None:
        with self._lock:
            self._obstacles[owner] = reason

    def status(self) -> dict[str, NodeStatus]:
        """Return the state of each known node."""
        with self._lock:
            return {name: NodeStatus(node.connected, node.outstanding) for name, node in self._nodes.items()}

    def unreachable(self) -> dict[Key, set[str]]:
        """Return, for each job or Dataset, the nodes that it needs but that are currently disconnected."""
        found: dict[Key, set[str]] = {}
        with self._lock:
            for (node, _), claims in self._claims.items():
                for owner in claims:
                    if not self._nodes[node].connected:
                        found.setdefault(owner, set()).add(node)
        return found

    def _update(self, place: tuple[str, Key], owner: Key, obj: EdgeObject | None, needed: Iterable[Key]) -> bool:
        """Store the version of one object that `owner` needs on one node, and return whether the version changed.

        If several owners (jobs or Datasets) need the same object, the node gets the version that changed last.

        :param needed: the other objects that `owner` needs on the node
        """
        claims = self._claims.setdefault(place, {})
        if claims.get(owner) == obj:
            return False
        claims.pop(owner, None)
        if obj is not None:
            claims[owner] = obj
        node, key = place
        companions = frozenset(needed if key == owner else ())
        self._node(node).want(key, next(reversed(claims.values()), None), time.monotonic(), companions)
        if not claims:
            del self._claims[place]
            self._drop_if_empty(node)
        return True

    def _note(self, owner: Key) -> set[str]:
        """Note that `claim` was called for the job or Dataset `owner`. Return the nodes that may have work as a result.

        A new leader does not know at first whether the objects that the previous leader sent are still needed. So it
        keeps each such object on its node until `claim` has been called for all jobs and Datasets that might need the
        object. The result names the nodes on which this call has ended the wait for an object.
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
