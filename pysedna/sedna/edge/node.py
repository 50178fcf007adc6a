"""`EdgeNode`: tracks the desired and the delivered objects of a node, and decides what to send next. Does no I/O.

The manager sends a local controller WebSocket messages, each of which inserts or deletes one object. The protocol has
no acknowledgements, but a local controller answers a WebSocket ping only after it has read all earlier messages. So
messages are sent one at a time, each followed by a ping. The pong shows only that the message was read, not that it was
handled. A local controller handles messages concurrently, and crashes if it gets many at once. The manager therefore
uses the following delays, in seconds:

- GAP is the pause after each message.
- SETTLE is the pause between two messages about the same object. Without this pause, the local controller might handle
  the second message before the first.
- REPEAT is the time after which the last message about an object is sent once more, in case the local controller was
  restarted before it had written the change to disk. An insert is not repeated if the node has reported on the object
  in the meantime. A delete is always repeated before the manager forgets the object, because a lost delete cannot be
  made up for after that.
- REPLAY is the pause after a replay, which is an earlier state of a job that makes the local controller collect its
  samples again (see `EdgeObject`).

When a node reconnects, its local controller may have restarted and lost its state, so all objects are sent again.

The *ledger* is a ConfigMap that records which objects may exist on the node. A new leader reads the ledger to find the
objects whose job was deleted during the change of leaders, and deletes them from the node. So an object must be in the
ledger before it is sent for the first time (see `Save`). Each namespace may use only a part of the ledger (see
`Shares`), and an object is not sent while its namespace has no room left.

The namespaces take turns in sending messages, so that a namespace with many changes does not delay the others.

New storage credentials are sent only after the node has been authenticated again. The credentials may have been rotated
because they were stolen, and a node whose access was revoked must not receive the replacements.
"""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from pysedna.sedna.edge.frames import Operation
from pysedna.sedna.edge.objects import EdgeObject, Key, Memory
from pysedna.sedna.edge.shares import Shares

GAP = 0.02
SETTLE = 1.0
REPEAT = 30.0
REPLAY = 25.0

type Record = dict[Key, str]
"""The content of a node's ledger ConfigMap: each object that may exist on the node, with its `EdgeObject.identity`."""


@dataclass(frozen=True, slots=True)
class Send:
    """An instruction to send a WebSocket message, followed by a ping. Call `acknowledge` when the pong has arrived."""

    operation: Operation
    key: Key
    content: bytes = b"{}"


@dataclass(frozen=True, slots=True)
class Save:
    """An instruction to write the list of the node's objects (`record`) to the node's ledger ConfigMap.

    Call `on_saved` on success, and `on_save_failed` on failure.
    """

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
    :param repeat: the time at which to resend the last message about the object, in case that message was lost.
    :param keys: the hash of the storage credentials (`EdgeObject.keys`) with which the object was created on the node.
        The hash is None if the object might have been created during an earlier connection.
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
    """A message that should be sent to the local controller at the time `due`.

    :param repeats: whether the same message was sent before.
    :param removes: whether the message is part of deleting an object. That is true for the delete message itself. It is
        also true for the insert that precedes some deletes, and keeps the local controller from removing a directory
        along with the object (see `EdgeObject.before_delete`).
    """

    due: float
    send: Send
    repeats: bool = False
    removes: bool = False

    @property
    def order(self) -> tuple[bool, bool, int, Key]:
        """The sort key: deletes come first, then inserts of Datasets, Models and jobs, and repeated messages last.

        Objects are deleted in the reverse order (jobs, Models, Datasets), so that a job is never left without its
        Dataset.
        """
        rank = _RANKS.get(self.send.key.kind, 2)
        return self.repeats, not self.removes, -rank if self.removes else rank, self.send.key


@dataclass(frozen=True, slots=True)
class _Failure:
    """A failed write of `record` to the node's ledger ConfigMap, and the time at which to retry the write."""

    record: Record
    reason: str
    retry: float


class EdgeNode:
    """The state of one node. Times are seconds of any monotonic clock."""

    def __init__(self) -> None:
        self.connected = False
        self._desired: dict[Key, EdgeObject] = {}
        self._deliveries: dict[Key, _Delivery] = {}
        self._open: set[Key] = set()  # the objects about which a message might have to be sent, now or later
        self._undecided: set[Key] = set()
        self._in_flight: _Task | None = None
        self._quiet_until = 0.0
        self._saved: Record = {}
        self._saving = False
        self._failure: _Failure | None = None
        self._shares = Shares()
        self._claimed_with: dict[Key, frozenset[Key]] = {}
        self._served: dict[str, float] = {}  # for each namespace, when one of its objects was last sent or deleted
        self._keys_since: dict[Key, float] = {}  # when the storage credentials of each desired object last changed
        self._checked = math.inf

    def restore(self, record: Mapping[Key, str]) -> None:
        """Load the list of objects that the previous leader sent to the node. Call this before the first `connect`.

        A listed object that is not desired yet is kept on the node until the method `release` is called with its key.
        """
        self._saved = dict(record)
        self._deliveries = {key: _Delivery(identity) for key, identity in record.items()}
        self._undecided = record.keys() - self._desired.keys()
        self._shares = Shares(record)
        for key in self._desired:
            self._shares.request(key)

    def release(self, key: Key) -> None:
        """Allow deleting an object that the previous leader sent to the node. It is deleted unless it is desired."""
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
        """Return why a desired object cannot be sent to the node, or None if it can.

        An object cannot be sent until it has been added to the ledger, the ConfigMap that lists the node's objects.
        """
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
        """Return since when changed storage credentials have been waiting to be sent, or None if none are waiting.

        Changed storage credentials are sent only after the node has passed another authentication check.
        """
        return min((since for since in self._keys_since.values() if since > self._checked), default=None)

    def wants(self, key: Key) -> bool:
        """Return whether the node should have this object. Only then are the node's reports on the object accepted.

        A node sends its reports as soon as it reconnects, possibly before the controllers have declared which objects
        are desired. So the result is also True for an object that the previous leader sent, until `release` is called.

        If an object has to be replaced on the node (its `EdgeObject.identity` has changed), the result is False until
        the replacement is sent. Until then, the node's reports are still about the old object.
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

        All objects are sent again because the local controller might have restarted and lost its state.

        Objects that were sent before wait for SETTLE seconds first. The local controller might have received a message
        about such an object just before it reconnected. If a second message about the object followed at once, the
        local controller could handle the two messages in the wrong order.
        """
        self.connected, self._in_flight, self._quiet_until = True, None, now + GAP
        self._deliveries = {
            key: _Delivery(delivery.identity, not_before=now + SETTLE) for key, delivery in self._deliveries.items()
        }
        self._open = self._desired.keys() | self._deliveries.keys()
        if self._failure is not None:
            self._failure = replace(self._failure, retry=now)

    def disconnect(self) -> None:
        """Record that the connection has ended. A message that was not acknowledged may or may not have arrived."""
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
        """Record that the local controller has read the message that was sent last."""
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
        """Record that the node has reported on an object.

        An insert message is normally sent a second time, in case the first one was lost. The report shows that the node
        has handled the object's last insert, so the repetition is cancelled.
        """
        delivery = self._deliveries.get(key)
        if delivery is not None and not delivery.deleted:
            self._deliveries[key] = replace(delivery, repeat=None)

    def on_saved(self, record: Record) -> None:
        """Note that the list of the node's objects (`record`) was written to the node's ledger ConfigMap."""
        self._saved, self._saving, self._failure = record, False, None

    def on_save_failed(self, record: Record, reason: str, retry: float) -> None:
        """Note that writing the list of the node's objects (`record`) to the node's ledger ConfigMap failed.

        The API server might have applied the write despite the error. The same list is not written again before the
        time `retry`, unless the node reconnects.
        """
        self._saving, self._failure = False, _Failure(record, reason, retry)

    @property
    def is_empty(self) -> bool:
        """Whether this `EdgeNode` can be discarded: the node is disconnected and has no desired or sent objects."""
        return not (self.connected or self._desired or self._deliveries or self._saved or self._saving)

    @property
    def outstanding(self) -> int:
        """The number of objects that have yet to be sent to the node."""
        changes = (key for key in self._open if not self._shares.is_waiting(key) and self._change(key) is not None)
        return self._shares.waiting + sum(1 for _ in changes)

    def _tasks(self, now: float) -> list[_Task]:
        """Return the next message to send for each object. Skip jobs while Datasets or Models have yet to be sent.

        A local controller looks up a job's Dataset and Models only once, when it first sees the job, so they must
        arrive before the job.
        """
        tasks = [task for key in list(self._open) if (task := self._task(key, now)) is not None]
        if not tasks:
            self._served.clear()
        keys = (task.send.key for task in tasks if not task.repeats)
        missing = {key for key in keys if key.kind in _RANKS and key in self._desired}
        # Normally, all jobs in a namespace wait until the namespace's Datasets and Models have been sent. But a Dataset
        # or Model that could not be added to the node's ledger ConfigMap might never be sent. Only the jobs that use
        # such an object wait for it.
        early = {key.namespace for key in missing if self._failure is None or key in self._saved}

        def is_early(key: Key) -> bool:
            claimed_with = self._claimed_with.get(key, ())
            return key.namespace in early or any(
                each in missing or self._shares.is_waiting(each) for each in claimed_with
            )

        return [task for task in tasks if task.send.key.kind in _RANKS or task.removes or not is_early(task.send.key)]

    def _is_unrecorded(self, task: _Task) -> bool:
        """Return whether the task's object must be added to the node's ledger ConfigMap before it can be sent."""
        if task.send.operation != "insert" or task.repeats:
            return False
        return self._saved.get(task.send.key) != self._after_insert(task.send).identity

    def _task(self, key: Key, now: float) -> _Task | None:
        """Return the next message to send about an object, or None if there is nothing to send.

        If there is nothing to send, the key is also removed from `_open`, the set of objects that `next` looks at.
        """
        if self._shares.is_waiting(key):
            self._open.discard(key)
            return None
        if (desired := self._desired.get(key)) is not None and desired.may_exist:
            self._deliveries.setdefault(key, _Delivery(desired.identity))
        delivery, change = self._deliveries.get(key), self._change(key)
        if change is not None:
            if change.operation == "insert" and self._keys_since.get(key, -math.inf) > self._checked:
                return _Task(math.inf, change)
            # Messages with the flag `removes` are sent before all other messages. Every delete has this flag.
            #
            # Some jobs are inserted once more just before they are deleted (see `EdgeObject.before_delete`). That
            # insert gets the flag only if the job was already sent on this connection. On a new connection, the local
            # controller might have restarted, and a restarted local controller must get a job's Models before the job.
            # Without the flag, the job's insert is sent after the Models.
            parts = delivery is not None and delivery.content is not None and self._is_outdated(key)
            removes = change.operation == "delete" or parts
            return _Task(delivery.not_before if delivery else 0.0, change, removes=removes)
        if delivery is not None and delivery.repeat is not None:
            again = Send("delete", key) if delivery.deleted else Send("insert", key, delivery.content or b"{}")
            return _Task(delivery.repeat, again, repeats=True, removes=delivery.deleted)
        if delivery is not None and delivery.deleted:
            # The object has been deleted from the node, but might be created again soon. An insert that closely follows
            # the delete might be handled first, so the insert has to wait until `delivery.not_before`. Keep the entry
            # in `_deliveries` until then, because the entry stores that time.
            if now < delivery.not_before:
                return _Task(delivery.not_before, Send("delete", key), repeats=True, removes=True)
            del self._deliveries[key]
        self._close(key)
        return None

    def _close(self, key: Key) -> None:
        """Note that there is nothing more to send about an object.

        If the object is neither desired nor on the node, free its space in the node's ledger ConfigMap.
        """
        self._open.discard(key)
        if key not in self._desired and key not in self._deliveries:
            self._open.update(self._shares.release(key))

    def _change(self, key: Key) -> Send | None:
        """Return the next insert or delete that moves an object toward its desired state, or None if none is needed."""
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

        In the local controller, a job keeps its pointer to the deleted Dataset. Even if the Dataset is created again,
        the job gets no samples from the new Dataset.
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
        """Return the instruction to write the list of the node's objects (`record`) to the node's ledger ConfigMap.

        Until the write succeeds, the ConfigMap might hold either the previously saved list or `record`. So only the
        entries that are in both of these lists count as saved.
        """
        self._saved = {key: identity for key, identity in self._saved.items() if record.get(key) == identity}
        self._saving = True
        return Save(record)

    def _record(self, inserts: Iterable[Send] = ()) -> Record:
        record = {key: delivery.identity for key, delivery in self._deliveries.items()}
        return record | {send.key: self._after_insert(send).identity for send in inserts}
