"""`WriteThrottle`: slows down the writes of a child that we have to write again and again.

That happens in two ways. Either the manifest contains a random value or the current time, so that every reconcile
changes the manifest. Or another controller undoes our write, at once or an hour later.

A manifest may also change often for good reasons, and such writes must not be throttled. There are two such cases:

- The manifest follows another input. To recognize this case, we trigger an extra reconcile after a repeated write. If
  the manifest contains a random value, the extra reconcile has to write the child again. Otherwise it finds nothing to
  write, and `WriteThrottle.rest` resets the count of writes. Only every second write of a changed manifest triggers an
  extra reconcile, so that these reconciles cannot form a loop themselves.
- The manifest follows a timer, for example because it has a token that is renewed. A loop changes the manifest again
  right after our write. So the count is also reset if the change follows a rest: 30 seconds, or the function's own
  `requeue_after` if that is shorter.

An owner rests only from the end of a reconcile until its next reconcile is due. If the wait for a worker or the
reconcile itself counted as a rest, a loop would go unnoticed in a busy operator, and in a slow reconcile function.
"""

import threading
from collections.abc import Container
from typing import NamedTuple

from pysedna.controller.children.model.tracking import ChildId, Owner
from pysedna.controller.children.rules.plan import CHANGED, EDITED, MISSING, Write, with_version
from workqueue import Clock

ROUNDS = 10  # how often a child is written with the same `Write.cause` before further such writes are throttled
FIRST_DELAY, LONGEST_DELAY = 5.0, 300.0
_RESET_AFTER = 7200.0  # after this many seconds of rest without a write, we count the writes of a child from zero
_REST = 30.0  # the same for a manifest that changes
_ROUNDING = 1e-6  # a rest of exactly `requeue_after` must be enough, although the clock's times are rounded


class _Count(NamedTuple):
    rounds: int
    time: float
    rested: float  # the owner's total rest at that time
    edit: int
    was_stable: bool = False
    is_waiting: bool = False  # the next write has been postponed


class WriteThrottle:
    """Counts the writes to one owner's children, separately for each child and each `Write.cause`. Thread-safe.

    A change to the owner's spec resets the counts.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._counts: dict[tuple[ChildId, str], _Count] = {}
        self._version, self._spec = "", 0  # the resourceVersion of the owner, and a hash of its spec
        self._rested, self._resting_since = 0.0, clock.now()
        self.interval: float | None = None
        """The `requeue_after` that the reconcile function has last returned."""

    def begin_reconcile(self, ready_since: float | None, min_interval: float) -> None:
        """End the owner's rest at the time `ready_since`, when it began to wait for a worker. None stands for now.

        The rest lasts at least `min_interval`, because even an idle worker would not have started any sooner.
        """
        due = self._clock.now() if ready_since is None else ready_since
        self._rested += max(due - self._resting_since, min_interval)

    def end_reconcile(self) -> None:
        """Start the owner's rest."""
        self._resting_since = self._clock.now()

    def delay(self, owner: Owner, child: ChildId, write: Write) -> float:
        """Return the seconds until `write` may be sent."""
        with self._lock:
            count = self._continued(owner, child, write)
            if count is None or count.rounds < ROUNDS:
                return 0.0
            self._counts[child, write.cause] = count._replace(is_waiting=True)
        delay = min(FIRST_DELAY * 2.0 ** min(count.rounds - ROUNDS, 16), LONGEST_DELAY)
        if write.cause == CHANGED and self.interval:  # a token must be stored before it expires, loop or not
            delay = min(delay, self.interval)
        return max(0.0, count.time + delay - self._clock.now())

    def needs_check(self, owner: Owner, child: ChildId, write: Write) -> bool:
        """Return whether an extra reconcile should follow `write`, to see whether the child converges."""
        with self._lock:
            count = self._continued(owner, child, write)
        return count is not None and (write.cause != CHANGED or count.rounds % 2 == 1)

    def count(self, owner: Owner, child: ChildId, write: Write) -> bool:
        """Count a write, and return whether throttling begins with this write."""
        with self._lock:
            count = self._continued(owner, child, write)
            rounds = 1 if count is None else count.rounds + 1
            self._counts[child, write.cause] = _Count(rounds, self._clock.now(), self._rested, _edit(write))
        return rounds == ROUNDS

    def rest(self, child: ChildId) -> None:
        """Record that a child needs no write.

        A manifest with a random value would need a write in every reconcile, so this child's manifest has none. We
        therefore reset the count of the writes that were caused by changes to the manifest. We keep counting the writes
        that undid another controller's changes, because that controller may change the child again later.

        Pods terminate and get evicted in normal operation. So for a Pod, the count of creations is also reset, and
        creating the Pod again later does not lead to throttling.
        """
        if not self._counts:
            return
        with self._lock:
            self._counts.pop((child, CHANGED), None)
            if child.group_kind == ("", "Pod"):
                self._counts.pop((child, MISSING), None)
            if (count := self._counts.get(key := (child, EDITED))) and not count.was_stable:
                self._counts[key] = count._replace(was_stable=True)

    def retain(self, children: Container[ChildId]) -> None:
        """Forget the counts of every child that is not in `children`."""
        with self._lock:
            self._counts = {key: count for key, count in self._counts.items() if key[0] in children}

    def _continued(self, owner: Owner, child: ChildId, write: Write) -> _Count | None:
        # A change to the owner's spec is a good reason to write a child again, so it resets the counts of repeated
        # writes. We compare the spec instead of the generation, because without the status subresource, every status
        # write increments the generation.
        if owner.obj.resource_version != self._version:
            self._version, spec = owner.obj.resource_version, hash(repr(owner.obj.to_dict().get("spec")))
            if spec != self._spec:
                self._counts, self._spec = {}, spec
        count = self._counts.get((child, write.cause))
        may_be_timer = write.cause == CHANGED and not (count is not None and count.is_waiting)
        rest = min(_REST, self.interval or _REST) if may_be_timer else _RESET_AFTER
        if count is None or self._rested - count.rested >= rest - _ROUNDING:
            return None
        # The reconcile function can read a child, edit it, and pass it to `apply_children`. Restart the count of such
        # edits if this edit differs from the previous one, and a reconcile in between had nothing to write. If the
        # function makes the same edit twice, another client must have undone the first edit, so keep counting.
        return None if count.was_stable and count.edit != _edit(write) else count


def describe(child: ChildId, write: Write) -> str:
    """Return a message that explains why the writes of a child are throttled."""
    if write.cause == CHANGED:
        return (
            f"{child} changes in every reconcile, so its writes are slowed down. If its manifest has a random value, "
            "a token or the time in it, read the stored child, and keep that value until it has to change"
        )
    return (
        f"{child} had to be {write.verb} {ROUNDS} times ({write.cause}), so its writes are slowed down. If another "
        "controller should set this field, leave it out of the manifest. It is then unset until that controller sets it"
    )


def _edit(write: Write) -> int:
    """Return a hash of `write` if it sends an edit that the reconcile function has made, and otherwise 0.

    We keep only a hash, because the edit may contain Secret data.
    """
    if write.cause != EDITED:
        return 0
    return hash(repr(with_version(write.body, {"resourceVersion": ""})))
