"""`EdgeNode`: tracks the desired and the delivered objects of a node, and decides what to send next. Does no I/O.

The protocol has no acknowledgements, but a local controller answers a WebSocket ping only after it has read all earlier
frames. So frames are sent one at a time, each followed by a ping. The pong shows only that the frame was read, not that
it was handled. A local controller handles frames concurrently, and crashes if it gets many at once. The manager
therefore uses these delays, in seconds:

- GAP is the pause after each frame.
- SETTLE is the pause between two frames about the same object. Without this pause, the local controller might handle
  the second frame before the first.
- REPEAT is the time after which the last frame about an object is sent once more, in case the local controller was
  restarted before it had written the change to disk. An insert is not repeated if the node has reported on the object
  in the meantime. A delete counts as done only after it was repeated, because nothing else would send it again.
- REPLAY is the time that a local controller gets to collect samples again after a replay (see `EdgeObject`).

When a node reconnects, its local controller may have restarted and lost its state, so all objects are sent again.

Before an object is sent for the first time, it must be recorded in the ledger (see `Save`). Otherwise the object would
be left behind on the node if its job was deleted during a change of leaders. An object is held back while its namespace
has no room in the ledger (see `Shares`). Namespaces are served in turn, so that a namespace with many changes does not
delay the other namespaces.

New storage credentials are sent only after the node has been authenticated again. The credentials may have been rotated
because they were stolen, and a node whose access was revoked must not receive the replacements.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import TypeAlias

from pysedna.sedna.edge.frames import Operation
from pysedna.sedna.edge.objects import EdgeObject, Key, Memory
from pysedna.sedna.edge.shares import Shares

GAP = 0.02
SETTLE = 1.0
REPEAT = 30.0
REPLAY = 25.0

Record: TypeAlias = dict[Key, str]
"""A node's entry in the ledger. It maps each object that may exist on the node to its `EdgeObject.identity`."""


@dataclass(frozen=True, slots=True)
class Send:
    """An instruction to send a frame, followed by a ping. Call `acknowledge` when the pong has arrived."""

    operation: Operation
    key: Key
    content: bytes = b"{}"


@dataclass(frozen=True, slots=True)
class Save:
    """An instruction to write a record to the ledger. Call `on_saved` on success, and `on_save_failed` on failure."""

    record: Record


@dataclass(frozen=True, slots=True)
class Wait:
    """An instruction to call `next` again after `seconds`, or earlier if the node's state changes.

    If `seconds` is None, wait until the state changes.
    """

    seconds: float | None


@dataclass(frozen=True, slots=True)
class _Delivery:
    """The state of one object as it was last sent to the local controller.

    :param content: the JSON that was sent last, or None if nothing was sent on this connection.
    :param since: the time at which the local controller acknowledged `content`.
    :param repeat: the time at which the last frame should be sent once more.
    :param keys: the `EdgeObject.keys` of the insert that created the object on the node, or None if that insert may
        have been sent on an earlier connection.
    """

    identity: str
    content: bytes | None = None
    memory: Memory = Memory.UNKNOWN
    deleted: bool = False
    not_before: float = 0.0
    since: float | None = None
    repeat: float | None = None
    keys: str | None = None


_RANKS = {"dataset": 0, "model": 1}


@dataclass(frozen=True, slots=True)
class _Task:
    """A frame that should be sent at the time `due`.

    :param repeats: whether the same frame was sent before.
    :param removes: whether the frame deletes an object, or carries the `EdgeObject.before_delete` state ahead of a
        delete.
    """

    due: float
    send: Send
    repeats: bool = False
    removes: bool = False

    @property
    def order(self) -> tuple[bool, bool, int, Key]:
        """The sort key: deletes come first, then inserts of Datasets, Models and jobs, and repeated frames last.

        Objects are deleted in the reverse order (jobs, Models, Datasets), so that a job is never left without its
        Dataset.
        """
        rank = _RANKS.get(self.send.key.kind, 2)
        return self.repeats, not self.removes, -rank if self.removes else rank, self.send.key


@dataclass(frozen=True, slots=True)
class _Failure:
    """A record that could not be written to the ledger, and the time at which to retry the write."""

    record: Record
    reason: str
    retry: float


class EdgeNode:
    """The state of one node. Times are seconds of any monotonic clock."""

    def __init__(self) -> None:
        self.connected = False
        self._desired: dict[Key, EdgeObject] = {}
        self._deliveries: dict[Key, _Delivery] = {}
        self._open: set[Key] = set()  # keys that may need a frame, now or later
        self._undecided: set[Key] = set()
        self._in_flight: _Task | None = None
        self._quiet_until = 0.0
        self._saved: Record = {}
        self._saving = False
        self._failure: _Failure | None = None
        self._shares = Shares()
        self._claimed_with: dict[Key, frozenset[Key]] = {}
        self._served: dict[str, float] = {}  # when the last frame for each namespace was sent
        self._keys_since: dict[Key, float] = {}  # when the credentials of each desired object last changed
        self._checked = math.inf

    def restore(self, record: Mapping[Key, str]) -> None:
        """Load the ledger record that the previous manager left. Call this method before the first `connect`.

        Recorded objects that no controller has claimed stay on the node until `release` is called for them.
        """
        self._saved = dict(record)
        self._deliveries = {key: _Delivery(identity) for key, identity in record.items()}
        self._undecided = record.keys() - self._desired.keys()
        self._shares = Shares(record)
        for key in self._desired:
            self._shares.request(key)

    def release(self, key: Key) -> None:
        """Allow an object that the previous manager sent to be deleted from the node, unless it is still desired."""
        self._undecided.discard(key)
        self._open.add(key)

    def want(self, key: Key, obj: EdgeObject | None, now: float, claimed_with: frozenset[Key] = frozenset()) -> None:
        """Set the desired state of an object on the node.

        :param obj: the desired object, or None if the node should not have an object with this key.
        :param claimed_with: the keys of the objects that `obj` depends on, such as the Dataset and Models of a job.
        """
        before = self._desired.get(key)
        if obj is None or not obj.secret:
            self._keys_since.pop(key, None)
        elif before is None or not obj.has_keys_of(before):
            self._keys_since[key] = now
        if obj is None:
            self._desired.pop(key, None)
            self._claimed_with.pop(key, None)
            if key not in self._deliveries:
                self._close(key)
                return
        else:
            self._desired[key], self._claimed_with[key] = obj, claimed_with
            self._undecided.discard(key)
            self._shares.request(key)
        self._open.add(key)

    def withheld(self, key: Key) -> str | None:
        """Return why the ledger prevents a desired object from being sent, or None if it does not."""
        if self._shares.is_waiting(key):
            return (
                f"namespace {key.namespace} has used up its share of the node's ledger; delete unused Datasets or jobs"
            )
        if self._failure is not None and key not in self._saved:
            return f"the node's ledger cannot be written: {self._failure.reason}"
        return None

    def on_checked(self, at: float) -> None:
        """Record that the connected client was successfully authenticated at the time `at`."""
        self._checked = at

    def unchecked_since(self) -> float | None:
        """Return since when changed credentials have been waiting for the node to be authenticated again, or None."""
        return min((since for since in self._keys_since.values() if since > self._checked), default=None)

    def wants(self, key: Key) -> bool:
        """Return whether the node should have this object, and so may report on it.

        Objects that the previous manager sent also count until they are claimed or released, because a node sends its
        reports as soon as it reconnects. If an object's identity has changed, the result is False until the new
        identity is sent, because the node's reports are still about the old object.
        """
        desired, delivery = self._desired.get(key), self._deliveries.get(key)
        if desired is None:
            return key in self._undecided
        return not self._shares.is_waiting(key) if delivery is None else delivery.identity == desired.identity

    def memory(self, key: Key) -> Memory:
        """Return how much in-memory state the local controller is known to have for an object (see `Memory`)."""
        delivery = self._deliveries.get(key)
        return Memory.UNKNOWN if delivery is None or delivery.deleted else delivery.memory

    def delivered_since(self, key: Key) -> float | None:
        """Return when the local controller received the desired content of an object; None if that is not confirmed."""
        desired, delivery = self._desired.get(key), self._deliveries.get(key)
        if (
            not self.connected
            or desired is None
            or delivery is None
            or delivery.deleted
            or delivery.content != desired.content
        ):
            return None
        return delivery.since

    def connect(self, now: float) -> None:
        """Record a new connection, and schedule all objects to be sent again.

        The local controller may have lost its state. It may also have received a frame just before it reconnected, so
        the first frame about each object that was sent earlier is delayed by SETTLE.
        """
        self.connected, self._in_flight, self._quiet_until = True, None, now + GAP
        self._deliveries = {
            key: _Delivery(delivery.identity, not_before=now + SETTLE) for key, delivery in self._deliveries.items()
        }
        self._open = self._desired.keys() | self._deliveries.keys()
        if self._failure is not None:
            self._failure = replace(self._failure, retry=now)

    def disconnect(self) -> None:
        """Record that the connection has ended. An unacknowledged frame may or may not have arrived."""
        self.connected, self._in_flight = False, None

    def next(self, now: float) -> Send | Save | Wait:
        """Return the next action. After a `Send`, this method returns `Wait` until `acknowledge` is called."""
        if not self.connected or self._in_flight is not None:
            return Wait(None)
        if now < self._quiet_until:
            return Wait(self._quiet_until - now)
        tasks = self._tasks(now)
        due = [task for task in tasks if task.due <= now]
        unrecorded = {task.send for task in due if self._is_unrecorded(task)}
        ready = [task for task in due if task.send not in unrecorded]
        times = [task.due for task in tasks if task.due > now]
        if not self._saving and (unrecorded or not ready):
            record = self._record(task.send for task in due if task.send.operation == "insert" and not task.repeats)
            failure = self._failure
            if failure is not None and failure.record == record and now < failure.retry:
                times.append(failure.retry)
            elif failure is not None or record != self._saved:
                return self._save(record)
        if not ready:
            soonest = min(times, default=math.inf)
            return Wait(None if soonest == math.inf else soonest - now)
        task = min(ready, key=lambda task: (task.repeats, self._served.get(task.send.key.namespace, 0.0), task.order))
        if task.send.operation == "insert" and not task.repeats:
            self._deliveries[task.send.key] = self._after_insert(task.send)
        self._in_flight, self._served[task.send.key.namespace] = task, now
        return task.send

    def acknowledge(self, now: float) -> None:
        """Record that the local controller has read the frame that was sent last."""
        if self._in_flight is None:
            return
        task, self._in_flight = self._in_flight, None
        self._quiet_until = now + GAP
        key, desired = task.send.key, self._desired.get(task.send.key)
        inserted = task.send.operation == "insert"
        replays = inserted and desired is not None and task.send.content == desired.replay
        delivery = self._deliveries[key]
        self._deliveries[key] = replace(
            delivery,
            deleted=not inserted,
            not_before=now + (REPLAY if replays else SETTLE),
            since=delivery.since if task.repeats else now,
            repeat=None if task.repeats else now + REPEAT,
        )
        self._open.add(key)
        if not inserted and key.kind == "dataset":
            self._lose_samples(key)

    def on_report(self, key: Key) -> None:
        """Record a report on an object. The report shows that the last insert was handled and need not be repeated."""
        delivery = self._deliveries.get(key)
        if delivery is not None and not delivery.deleted:
            self._deliveries[key] = replace(delivery, repeat=None)

    def on_saved(self, record: Record) -> None:
        """Note that `record` was written to the ledger."""
        self._saved, self._saving, self._failure = record, False, None

    def on_save_failed(self, record: Record, reason: str, retry: float) -> None:
        """Note that writing `record` to the ledger failed, although the write may still have been applied.

        The same record is not written again before the time `retry`, unless the node reconnects.
        """
        self._saving, self._failure = False, _Failure(record, reason, retry)

    @property
    def is_empty(self) -> bool:
        """Whether this state can be dropped, because the node is disconnected and has no desired or sent objects."""
        return not (self.connected or self._desired or self._deliveries or self._saved or self._saving)

    @property
    def outstanding(self) -> int:
        """The number of objects that have yet to be sent to the node."""
        changes = (key for key in self._open if not self._shares.is_waiting(key) and self._change(key) is not None)
        return self._shares.waiting + sum(1 for _ in changes)

    def _tasks(self, now: float) -> list[_Task]:
        """Return the next frame for each object, but hold back jobs while Datasets or Models have yet to be sent.

        A local controller looks up a job's Dataset and Models only once, when it first sees the job.
        """
        tasks = [task for key in list(self._open) if (task := self._task(key, now)) is not None]
        if not tasks:
            self._served.clear()
        keys = (task.send.key for task in tasks if not task.repeats)
        missing = {key for key in keys if key.kind in _RANKS and key in self._desired}
        # Normally, an unsent Dataset or Model holds back all jobs in its namespace. If writing it to the ledger has
        # failed, it may never be sent, so it holds back only the jobs that depend on it.
        early = {key.namespace for key in missing if self._failure is None or key in self._saved}

        def is_early(key: Key) -> bool:
            claimed_with = self._claimed_with.get(key, ())
            return key.namespace in early or any(
                each in missing or self._shares.is_waiting(each) for each in claimed_with
            )

        return [task for task in tasks if task.send.key.kind in _RANKS or task.removes or not is_early(task.send.key)]

    def _is_unrecorded(self, task: _Task) -> bool:
        """Return whether the ledger must be written before this frame is sent."""
        if task.send.operation != "insert" or task.repeats:
            return False
        return self._saved.get(task.send.key) != self._after_insert(task.send).identity

    def _task(self, key: Key, now: float) -> _Task | None:
        """Return the next frame for an object. If no frame is needed, remove the key from `_open` and return None."""
        if self._shares.is_waiting(key):
            self._open.discard(key)
            return None
        if (desired := self._desired.get(key)) is not None and desired.may_exist:
            self._deliveries.setdefault(key, _Delivery(desired.identity))
        delivery, change = self._deliveries.get(key), self._change(key)
        if change is not None:
            if change.operation == "insert" and self._keys_since.get(key, -math.inf) > self._checked:
                return _Task(math.inf, change)
            # Frames that belong to a removal are sent first. But if nothing was sent on this connection yet, the local
            # controller may have restarted and needs the Models first, so `before_delete` counts as an ordinary insert.
            parts = delivery is not None and delivery.content is not None and self._is_outdated(key)
            removes = change.operation == "delete" or parts
            return _Task(delivery.not_before if delivery else 0.0, change, removes=removes)
        if delivery is not None and delivery.repeat is not None:
            again = Send("delete", key) if delivery.deleted else Send("insert", key, delivery.content or b"{}")
            return _Task(delivery.repeat, again, repeats=True, removes=delivery.deleted)
        if delivery is not None and delivery.deleted:
            if now < delivery.not_before:  # keep the entry, so that a re-created object still waits for SETTLE
                return _Task(delivery.not_before, Send("delete", key), repeats=True, removes=True)
            del self._deliveries[key]
        self._close(key)
        return None

    def _close(self, key: Key) -> None:
        """Note that an object needs no more frames. If the object is gone, free its ledger space for other objects."""
        self._open.discard(key)
        if key not in self._desired and key not in self._deliveries:
            self._open.update(self._shares.release(key))

    def _change(self, key: Key) -> Send | None:
        """Return the next frame that moves an object toward its desired state, or None if no change is needed."""
        desired, delivery = self._desired.get(key), self._deliveries.get(key)
        if desired is None:
            return None if delivery is None or delivery.deleted or key in self._undecided else Send("delete", key)
        if delivery is None or delivery.deleted:
            return Send("insert", key, desired.replay or desired.content)
        if self._is_outdated(key):
            if desired.before_delete is None or desired.before_delete == delivery.content:
                return Send("delete", key)
            return Send("insert", key, desired.before_delete)
        return None if delivery.content == desired.content else Send("insert", key, desired.content)

    def _is_outdated(self, key: Key) -> bool:
        """Return whether the object on the node must be deleted before its desired state is sent."""
        desired, delivery = self._desired.get(key), self._deliveries.get(key)
        if desired is None or delivery is None or delivery.deleted:
            return False
        memory = delivery.memory if delivery.keys in (None, desired.keys) else Memory.UNKNOWN
        return delivery.identity != desired.identity or memory < desired.needs

    def _lose_samples(self, dataset: Key) -> None:
        """Mark the jobs that use a deleted Dataset as having lost their in-memory state.

        In the local controller, a job keeps its pointer to the deleted Dataset, and gets no samples from a Dataset that
        is created again.
        """
        for key, desired in self._desired.items():
            if desired.dataset == dataset and key in self._deliveries:
                self._deliveries[key] = replace(self._deliveries[key], memory=Memory.UNKNOWN)
                self._open.add(key)

    def _after_insert(self, send: Send) -> _Delivery:
        desired, delivery = self._desired[send.key], self._deliveries.get(send.key)
        if delivery is not None and not delivery.deleted:
            return replace(delivery, content=send.content, since=None)
        return _Delivery(desired.identity, send.content, desired.needs, keys=desired.keys)

    def _save(self, record: Record) -> Save:
        """Return the instruction to write `record` to the ledger.

        Until the write succeeds, the ledger may hold either the old or the new record. So only the entries that are in
        both records count as saved.
        """
        self._saved = {key: identity for key, identity in self._saved.items() if record.get(key) == identity}
        self._saving = True
        return Save(record)

    def _record(self, inserts: Iterable[Send] = ()) -> Record:
        record = {key: delivery.identity for key, delivery in self._deliveries.items()}
        return record | {send.key: self._after_insert(send).identity for send in inserts}
