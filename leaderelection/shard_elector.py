"""`ShardElector`: divides the object keys into buckets, and lets each replica work on the keys in its own buckets.

A `ShardElector` is a `LeaderElector` that follows the rules in `leaderelection.shards`. The lock stores a table of the
participating replicas (the *members*) and their buckets. In this module, a *term* is the period during which this
replica is a member.

Because several replicas write the same lock, this class adds three things to `LeaderElector`:

- A replica keeps watching the lock while it is a member, to see the writes of the other replicas.
- After each renewal, a replica sends a second write if it can take free buckets or remove expired members.
- A replica writes without waiting for the retry period after a conflict, or when buckets can move to another replica.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import Any

from informers.support import checked
from leaderelection.config import Config
from leaderelection.core import Record, Write
from leaderelection.elector import LeaderElector, wall_time
from leaderelection.errors import FailureReason, LockConflict
from leaderelection.lock import PatchableLock
from leaderelection.release_watcher import ReleaseWatcher
from leaderelection.shards import BUCKETS, LEADER, Ability, ShardCore

_log = logging.getLogger(__name__)
_SPREAD = 0.2  # a replica delays an early write by a random time of up to this many seconds


@dataclass(frozen=True, slots=True)
class Assignment:
    """A change in the set of buckets (groups of object keys, see `bucket_of`) that this replica works on.

    This class is **provisional**.
    """

    gained: frozenset[int]
    """The buckets that this replica has gained. Bring your caches up to date before you work on these buckets."""
    drain: frozenset[int]
    """The buckets that this replica must give up.

    Start no more work on these buckets, and call `ShardElector.drained` when the work in progress has ended. A request
    to drain a bucket is never withdrawn, but the replica might gain the bucket again after it was drained.
    """
    leads: bool
    """True if this replica is also the leader. The leader keeps that role until it leaves or loses its lease."""


class ShardElector(LeaderElector):
    """Divides the buckets of keys (see `bucket_of`) equally among all replicas that use the same lock.

    This class is **provisional**.

    `run` makes this replica a member of the group, and then calls the worker, `on_started_leading`. So the worker runs
    on *every* replica. A replica renews all its buckets together, so they share the deadline of the worker's
    `Leadership`. Call `Leadership.guard` before each request to check that the deadline has not passed. If the replica
    does not renew before the deadline, it loses the lease, as in leader election. The replica keeps its buckets until
    the worker has returned, and then hands all of them over.

    One replica is also the leader, for work that must run on only one replica. `is_leader`, `leader` and the fencing
    token refer to that role. A `LeaderElector` that uses the same lock without sharding waits until all sharded
    replicas are gone. Likewise, sharded replicas wait while such a `LeaderElector` holds the lock.

    :param lock: stores the table of the members and their buckets; for example a `LeaseLock`
    :param identity: the name of this process, which must be different each time the process starts
    :param config: lease duration, renew deadline and retry period
    :param on_assigned: called with each `Assignment`, in order. The callback runs on the thread that renews the lease,
        so it must not block. The first call may come before the worker starts
    :param options: the keyword arguments of `LeaderElector`; `on_started_leading` is required
    :raises ElectionConfigError: if `config`, `identity` or `worker_timeout` is invalid
    """

    _core: ShardCore
    _core_type = ShardCore
    _lock: PatchableLock

    @checked
    def __init__(
        self,
        lock: PatchableLock,
        identity: str,
        config: Config = Config(),  # noqa: B008 - immutable
        *,
        on_assigned: Callable[[Assignment], None],
        **options: Any,
    ) -> None:
        super().__init__(lock, identity, config, **options)
        self._on_assigned = on_assigned
        self._table_watcher = ReleaseWatcher(lock, self.name, self._on_lock_change)
        self._watched: Record | None = None  # the last change that a watch reported since the last attempt
        self._told_held = self._told_draining = frozenset[int]()
        self._conflicts = 0  # the number of conflicts since the last acknowledged write

    @property
    def buckets(self) -> frozenset[int]:
        """The buckets that this replica holds. A bucket that is being drained counts until `drained` is called."""
        with self._changed:
            return self._core.held - {LEADER}

    @property
    def members(self) -> dict[str, int]:
        """The number of buckets that each replica holds, keyed by identity, as last seen in the lock."""
        with self._changed:
            members = [each for each in self._core.table.values() if each.identity and each.lease_duration]
        return {member.identity: len(member.buckets - {LEADER}) for member in members}

    @property
    def highest_ability(self) -> Ability:
        """The highest `Ability` that any replica has announced with `offer`, as last seen in the lock."""
        with self._changed:
            return max((member.ability for member in self._core.table.values()), default=Ability.NONE)

    @checked
    def drained(self, buckets: Iterable[int]) -> None:
        """Confirm that all work on `buckets` has ended, so that other replicas can take them. Does not block.

        :param buckets: some or all of the buckets in `Assignment.drain`. Other buckets are ignored. However, after
            ``offer(Ability.NONE)``, you can pass any bucket that the replica holds
        """
        with self._changed:
            if self._core.drained(buckets):
                self._told_held, self._told_draining = self._core.held, self._core.draining
                self._write_soon()

    @checked
    def offer(self, ability: Ability) -> None:
        """Announce how much of its work this replica can do, which determines its share of the buckets. Does not block.

        A replica starts with `Ability.FULL`. If the new ability means that the replica must give up its buckets,
        `on_assigned` is called with the buckets to drain.

        :param ability: the new ability. Use `Ability.NONE` when the replica begins to stop, so that each bucket can
            move to another replica as soon as the work on that bucket has ended. A replica that is the leader remains
            the leader until it leaves the group or loses its lease
        """
        with self._changed:
            if ability is not self._core.ability:
                self._core.ability = ability
                self._write_soon()

    def _renew(self) -> None:
        with closing(self._table_watcher):
            self._watch_table()
            super()._renew()
        self._table_watcher.join()

    def _attempt(self) -> float:
        retry_after = super()._attempt()
        if not (self._last_error or self._conflicts):  # do not try to take buckets after an error or a conflict
            retry_after = self._claim()
        if self._last_error:
            return retry_after
        if self._attempting:
            self._watch_table()
        with self._changed:
            # When the watch reports a change of the lock, `_on_lock_change` decides whether this replica must write.
            # That decision depends on which buckets the replica holds. The requests above may have changed those
            # buckets, so repeat the decision for the latest change that the watch has reported.
            if self._watched is not None and self._core.should_write(self._watched):
                self._write_soon()
            self._watched = None
        return retry_after

    def _claim(self) -> float:
        """Send a claim (a write that takes free buckets or removes expired replicas) if one is needed.

        Returns the seconds that the server asked us to wait, usually 0.
        """
        with self._core_locked():
            write = self._core.claim(self._clock.now(), wall_time())
        try:
            if write is not None:
                self._write(write)
        except Exception as error:  # noqa: BLE001 - any error from the lock fails this attempt; another attempt follows
            return self._on_failure(error)
        return 0.0

    def _send(self, write: Write, timeout: float) -> Record:
        try:
            stored = super()._send(write, timeout) if write.patch is None else self._lock.patch(write.patch, timeout)
        except LockConflict:
            self._conflicts += 1
            self._report.measure(lambda metrics: metrics.attempt_failed(FailureReason.CONFLICT))
            raise
        self._conflicts = 0
        return stored

    def _record_to_release(self) -> Record | None:
        # The lock does not have to be read before this replica leaves the group. The patch with which a replica leaves
        # depends only on that replica's own entry in the lock, so later writes of other replicas do not matter.
        return self._core.observed

    def _describe_failures(self) -> str:
        conflicts = f"; writes that met a conflict since the last renewal: {self._conflicts}" if self._conflicts else ""
        return conflicts + super()._describe_failures()

    def _watch_table(self) -> None:
        if (seen := self._core.observed) is not None:
            self._table_watcher.follow(seen.version)

    def _on_lock_change(self, record: Record) -> None:
        with self._changed:
            self._watched = record
            if self._core.should_write(record):
                self._write_soon()

    def _on_conflict(self, error: LockConflict) -> None:
        _log.debug("%s: another replica wrote the table first: %s", self.name, error)
        with self._changed:
            self._core.on_conflict()
            self._write_soon()

    def _write_soon(self) -> None:
        soon = self._clock.now() + _SPREAD * self._rng.random()
        if self._core.term is None:
            self._released_at = soon
        else:
            self._renew_at = min(self._renew_at, soon)
        self._changed.notify_all()

    def _settle(self) -> list[Callable[[], None]]:
        calls = super()._settle()
        held, draining = self._core.held, self._core.draining
        gained, drain = held - self._told_held, draining - self._told_draining
        self._told_held, self._told_draining = held, draining
        if gained or drain:
            self._set_leading(True)
            change = Assignment(gained - {LEADER}, drain, LEADER in held)
            calls.append(partial(self._report_assignment, change, len(held - draining - {LEADER})))
        return calls

    def _report_assignment(self, change: Assignment, kept: int) -> None:
        message = "%s: %s has %d of %d buckets (gained %d, giving up %d)"
        _log.info(message, self.name, self.identity, kept, BUCKETS, len(change.gained), len(change.drain))
        self._report.call(partial(self._on_assigned, change))

    def _set_leading(self, leads: bool) -> None:
        super()._set_leading(leads and LEADER in self._core.held)
