"""`EdgeNode`: what a node should have, what was sent to its local controller, and what to send next. Pure.

The protocol has no acknowledgements, but a local controller answers a WebSocket ping only after it has read the frames
before it. So frames are sent one at a time, each followed by a ping. To have read a frame is not to have handled it: a
local controller handles frames concurrently, and crashes if there are many at once. Hence the pauses:

- GAP after each frame;
- SETTLE between two frames about the same object. Without it the later one may be handled first;
- REPEAT: after this time, the last frame about an object is sent once more, in case the local controller was restarted
  before it had written the change to its disk. A report about the object makes this unnecessary. A delete is done only
  after it was repeated, because nothing else would repeat it;
- REPLAY: the time that a local controller gets to collect samples again (see `EdgeObject`).

A new connection may lead to a local controller that has restarted and knows nothing, so everything is sent again.

Before an object is sent for the first time, the ledger must say so (`Save`). Otherwise the object would be left behind
on the node if the job was deleted while another manager took over. An object waits if its namespace has no
room in the ledger (see `Shares`). Namespaces take turns, so one that has many changes does not delay the others.

New credentials are sent only after the node's identity was checked again, because they may replace stolen ones.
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
"""The objects that a node may have, with their identities. The ledger keeps it for the next manager."""


@dataclass(frozen=True, slots=True)
class Send:
    """Send this frame and a ping. Call `acknowledge` when the pong has arrived."""

    operation: Operation
    key: Key
    content: bytes = b"{}"


@dataclass(frozen=True, slots=True)
class Save:
    """Write this record to the ledger. Call `on_saved` when it is written, or else `on_save_failed`."""

    record: Record


@dataclass(frozen=True, slots=True)
class Wait:
    """Ask again after `seconds`, or earlier if the node's state changes. None: only if it changes."""

    seconds: float | None


@dataclass(frozen=True, slots=True)
class _Delivery:
    """What was sent to the local controller about an object.

    `content` is None if nothing was sent on this connection. `since` is the time at which it had read the content,
    `repeat` the time at which to repeat it. `keys` are those of the first insert, None if that may have been sent on
    an earlier connection.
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
    """A frame that is due at a time. `repeats`: the same frame was sent before.

    `removes`: the frame deletes an object, or prepares that.
    """

    due: float
    send: Send
    repeats: bool = False
    removes: bool = False

    @property
    def order(self) -> tuple[bool, bool, int, Key]:
        """Deletes first, then Datasets, Models and jobs. Repetitions can wait.

        Deletes have the opposite order, so that no job is without its Dataset.
        """
        rank = _RANKS.get(self.send.key.kind, 2)
        return self.repeats, not self.removes, -rank if self.removes else rank, self.send.key


@dataclass(frozen=True, slots=True)
class _Failure:
    """A record that could not be written, and the time at which to try it again."""

    record: Record
    reason: str
    retry: float


class EdgeNode:
    """The state of one node. Times are seconds of any monotonic clock."""

    def __init__(self) -> None:
        self.connected = False
        self._wanted: dict[Key, EdgeObject] = {}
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
        self._served: dict[str, float] = {}  # by namespace: the time of its last frame
        self._keys_since: dict[Key, float] = {}  # when the credentials of a wanted object changed
        self._checked = math.inf

    def restore(self, record: Mapping[Key, str]) -> None:
        """Take over what the ledger says of the time before this manager. Call it before the first `connect`.

        Objects that nothing claims stay on the node until `release` is called for them.
        """
        self._saved = dict(record)
        self._deliveries = {key: _Delivery(identity) for key, identity in record.items()}
        self._undecided = record.keys() - self._wanted.keys()
        self._shares = Shares(record)
        for key in self._wanted:
            self._shares.request(key)

    def release(self, key: Key) -> None:
        """Delete this object of an earlier manager, unless it is wanted."""
        self._undecided.discard(key)
        self._open.add(key)

    def want(self, key: Key, obj: EdgeObject | None, now: float, claimed_with: frozenset[Key] = frozenset()) -> None:
        """Set what the node should have under this key; None for nothing. It needs the objects in `claimed_with`."""
        before = self._wanted.get(key)
        if obj is None or not obj.secret:
            self._keys_since.pop(key, None)
        elif before is None or not obj.has_keys_of(before):
            self._keys_since[key] = now
        if obj is None:
            self._wanted.pop(key, None)
            self._claimed_with.pop(key, None)
            if key not in self._deliveries:
                self._close(key)
                return
        else:
            self._wanted[key], self._claimed_with[key] = obj, claimed_with
            self._undecided.discard(key)
            self._shares.request(key)
        self._open.add(key)

    def withheld(self, key: Key) -> str | None:
        """Return why a wanted object cannot be sent, if the reason is the ledger."""
        if self._shares.is_waiting(key):
            return (
                f"namespace {key.namespace} has used up its share of the node's ledger; delete unused Datasets or jobs"
            )
        if self._failure is not None and key not in self._saved:
            return f"the node's ledger cannot be written: {self._failure.reason}"
        return None

    def on_checked(self, at: float) -> None:
        """The identity of the connected client was valid at this time."""
        self._checked = at

    def unchecked_since(self) -> float | None:
        """Return when the oldest credentials changed that wait for a check; None if there are none."""
        return min((since for since in self._keys_since.values() if since > self._checked), default=None)

    def wants(self, key: Key) -> bool:
        """Return whether the node should have this object, and so may report on it.

        This includes what an earlier manager sent until it is decided: a node reports as soon as it is connected again.
        Until the node receives a new identity, its reports are about the old one.
        """
        wanted, delivery = self._wanted.get(key), self._deliveries.get(key)
        if wanted is None:
            return key in self._undecided
        return not self._shares.is_waiting(key) if delivery is None else delivery.identity == wanted.identity

    def memory(self, key: Key) -> Memory:
        """Return how much the local controller is known to remember of an object."""
        delivery = self._deliveries.get(key)
        return Memory.UNKNOWN if delivery is None or delivery.deleted else delivery.memory

    def delivered_since(self, key: Key) -> float | None:
        """Return since when the local controller has known what it should about an object; None if it may not."""
        wanted, delivery = self._wanted.get(key), self._deliveries.get(key)
        if (
            not self.connected
            or wanted is None
            or delivery is None
            or delivery.deleted
            or delivery.content != wanted.content
        ):
            return None
        return delivery.since

    def connect(self, now: float) -> None:
        """A connection has begun. The local controller may have forgotten everything, or just been sent an object."""
        self.connected, self._in_flight, self._quiet_until = True, None, now + GAP
        self._deliveries = {
            key: _Delivery(delivery.identity, not_before=now + SETTLE) for key, delivery in self._deliveries.items()
        }
        self._open = self._wanted.keys() | self._deliveries.keys()
        if self._failure is not None:
            self._failure = replace(self._failure, retry=now)

    def disconnect(self) -> None:
        """The connection has ended. It is unknown whether the last frame arrived."""
        self.connected, self._in_flight = False, None

    def next(self, now: float) -> Send | Save | Wait:
        """Return what to do now. Until `Send` is acknowledged, the answer is to wait."""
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
        """The local controller has read the frame that was sent last."""
        if self._in_flight is None:
            return
        task, self._in_flight = self._in_flight, None
        self._quiet_until = now + GAP
        key, wanted = task.send.key, self._wanted.get(task.send.key)
        inserted = task.send.operation == "insert"
        replays = inserted and wanted is not None and task.send.content == wanted.replay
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
        """The local controller reported on an object, so it has handled the last frame about it."""
        delivery = self._deliveries.get(key)
        if delivery is not None and not delivery.deleted:
            self._deliveries[key] = replace(delivery, repeat=None)

    def on_saved(self, record: Record) -> None:
        """The ledger has this record."""
        self._saved, self._saving, self._failure = record, False, None

    def on_save_failed(self, record: Record, reason: str, retry: float) -> None:
        """The record may not have been written. It is not tried again before `retry`, unless the node reconnects."""
        self._saving, self._failure = False, _Failure(record, reason, retry)

    @property
    def is_empty(self) -> bool:
        """Whether this state can be dropped: the node is away, and neither has nor should have anything."""
        return not (self.connected or self._wanted or self._deliveries or self._saved or self._saving)

    @property
    def outstanding(self) -> int:
        """The number of objects that have yet to be sent to the node."""
        changes = (key for key in self._open if not self._shares.is_waiting(key) and self._change(key) is not None)
        return self._shares.waiting + sum(1 for _ in changes)

    def _tasks(self, now: float) -> list[_Task]:
        """Return the next frame about each object, except those about jobs while Datasets or Models are missing.

        A local controller looks for them only once: when it first sees the job.
        """
        tasks = [task for key in list(self._open) if (task := self._task(key, now)) is not None]
        if not tasks:
            self._served.clear()
        keys = (task.send.key for task in tasks if not task.repeats)
        missing = {key for key in keys if key.kind in _RANKS and key in self._wanted}
        # What the ledger lacks may never be sent, so it holds back only the jobs that need it.
        early = {key.namespace for key in missing if self._failure is None or key in self._saved}

        def is_early(key: Key) -> bool:
            claimed_with = self._claimed_with.get(key, ())
            return key.namespace in early or any(
                each in missing or self._shares.is_waiting(each) for each in claimed_with
            )

        return [task for task in tasks if task.send.key.kind in _RANKS or task.removes or not is_early(task.send.key)]

    def _is_unrecorded(self, task: _Task) -> bool:
        """Whether the ledger must be written before this frame is sent."""
        if task.send.operation != "insert" or task.repeats:
            return False
        return self._saved.get(task.send.key) != self._after_insert(task.send).identity

    def _task(self, key: Key, now: float) -> _Task | None:
        """Return the next frame about an object. If there is none, close the key."""
        if self._shares.is_waiting(key):
            self._open.discard(key)
            return None
        if (wanted := self._wanted.get(key)) is not None and wanted.may_exist:
            self._deliveries.setdefault(key, _Delivery(wanted.identity))
        delivery, change = self._deliveries.get(key), self._change(key)
        if change is not None:
            if change.operation == "insert" and self._keys_since.get(key, -math.inf) > self._checked:
                return _Task(math.inf, change)
            # `before_delete` is not a removal: a local controller that may have restarted needs the Models first.
            parts = delivery is not None and delivery.content is not None and self._is_outdated(key)
            removes = change.operation == "delete" or parts
            return _Task(delivery.not_before if delivery else 0.0, change, removes=removes)
        if delivery is not None and delivery.repeat is not None:
            again = Send("delete", key) if delivery.deleted else Send("insert", key, delivery.content or b"{}")
            return _Task(delivery.repeat, again, repeats=True, removes=delivery.deleted)
        if delivery is not None and delivery.deleted:
            if now < delivery.not_before:  # to be remembered until then, in case the object comes back
                return _Task(delivery.not_before, Send("delete", key), repeats=True, removes=True)
            del self._deliveries[key]
        self._close(key)
        return None

    def _close(self, key: Key) -> None:
        """Note that an object needs no frame. If it is gone, others may take its place in the ledger."""
        self._open.discard(key)
        if key not in self._wanted and key not in self._deliveries:
            self._open.update(self._shares.release(key))

    def _change(self, key: Key) -> Send | None:
        """Return the frame that brings the local controller closer to what it should have."""
        wanted, delivery = self._wanted.get(key), self._deliveries.get(key)
        if wanted is None:
            return None if delivery is None or delivery.deleted or key in self._undecided else Send("delete", key)
        if delivery is None or delivery.deleted:
            return Send("insert", key, wanted.replay or wanted.content)
        if self._is_outdated(key):
            if wanted.before_delete is None or wanted.before_delete == delivery.content:
                return Send("delete", key)
            return Send("insert", key, wanted.before_delete)
        return None if delivery.content == wanted.content else Send("insert", key, wanted.content)

    def _is_outdated(self, key: Key) -> bool:
        """Whether the object on the node must be deleted before the wanted one is sent."""
        wanted, delivery = self._wanted.get(key), self._deliveries.get(key)
        if wanted is None or delivery is None or delivery.deleted:
            return False
        memory = delivery.memory if delivery.keys in (None, wanted.keys) else Memory.UNKNOWN
        return delivery.identity != wanted.identity or memory < wanted.needs

    def _lose_samples(self, dataset: Key) -> None:
        """The jobs of a deleted Dataset do not notice when it comes back."""
        for key, wanted in self._wanted.items():
            if wanted.dataset == dataset and key in self._deliveries:
                self._deliveries[key] = replace(self._deliveries[key], memory=Memory.UNKNOWN)
                self._open.add(key)

    def _after_insert(self, send: Send) -> _Delivery:
        wanted, delivery = self._wanted[send.key], self._deliveries.get(send.key)
        if delivery is not None and not delivery.deleted:
            return replace(delivery, content=send.content, since=None)
        return _Delivery(wanted.identity, send.content, wanted.needs, keys=wanted.keys)

    def _save(self, record: Record) -> Save:
        """Until the write has succeeded, the ledger is only known to have what is in both records."""
        self._saved = {key: identity for key, identity in self._saved.items() if record.get(key) == identity}
        self._saving = True
        return Save(record)

    def _record(self, inserts: Iterable[Send] = ()) -> Record:
        record = {key: delivery.identity for key, delivery in self._deliveries.items()}
        return record | {send.key: self._after_insert(send).identity for send in inserts}
