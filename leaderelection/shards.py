"""The rules of sharding as a pure state machine: which replica holds which buckets of keys.

The lock stores a table of members and their buckets. It is valid only while the holder is `SHARDED`. Each member renews
its own entry, and with it the lock, so a plain elector sees a leader that is alive. `ShardCore` is driven like
`ElectorCore`; its term is the time for which this process is a member.

Why no two replicas hold a bucket at the same time, if `Config.margin` is not negative:

- A member holds a bucket only after a write that lists it was acknowledged, and lists it in every write until the work
  on it has ended. It holds nothing after its deadline, which counts from when its last acknowledged write was *sent*.
- A member takes only buckets that no other entry lists. Each write names the version that it replaces.
- An entry is removed by its member, or by a process that saw it unchanged for the entry's lease duration, on its own
  clock. The lease duration of the lock is the longest in the table, so a plain elector waits for every member.
- A table starts empty only where a plain elector could acquire the lock. A member that sees another holder stops.
- If the lock was deleted, or the table is unreadable or lacks this member's last write, any bucket may be held by a
  replica that is not listed. The writer then adds an entry that lists all buckets and expires like any other. Until
  then members keep what they hold and list it again, but no bucket is free.

A table that was restored from a backup looks valid to a process that has not written since. As with leader election,
the API servers must stay down for one lease duration.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated

import msgspec

from informers import KeyLike
from informers.objects import as_key
from leaderelection.config import Config
from leaderelection.core import ElectorCore, Record, Term, Write, token_of

BUCKETS = 128
"""The number of buckets. Replicas beyond this number get none."""
LEADER = BUCKETS
"""An extra bucket without keys, whose holder is the leader. It counts toward no share and is never drained."""
SHARDED = "pysedna.io/sharded"
"""The holder of a lock that stores a table."""

_ALL = frozenset(range(LEADER + 1))
_UNKNOWN = ""  # the name of the entry that stands for replicas that may be missing from the table


def bucket_of(key: KeyLike) -> int:
    """Return the bucket of a key, from 0 to 127. It is the same in every process and version.

    :param key: an `informers.ObjectKey`, an object, or any text, such as "namespace/name"
    """
    return zlib.crc32((key if isinstance(key, str) else str(as_key(key))).encode()) % BUCKETS


class Member(msgspec.Struct, frozen=True, rename="camel"):
    """An entry of the table. Its times only identify the process and the write; they are not compared with a clock."""

    start_time: int
    renew_time: int
    lease_duration: Annotated[int, msgspec.Meta(ge=1, lt=2**31)]
    buckets: frozenset[Annotated[int, msgspec.Meta(ge=0, le=LEADER)]]


Table = dict[str, Member]


class ShardCore(ElectorCore):
    """The state of one replica. Not thread-safe."""

    def __init__(self, identity: str, config: Config) -> None:
        super().__init__(identity, config)
        self.held: frozenset[int] = frozenset()
        """The buckets that this process may work on until the deadline of its term."""
        self.draining: frozenset[int] = frozenset()
        """The held buckets that it gives up once they are `drained`."""
        self.table: Table = {}
        """The table as last seen; empty if there is none or it is unreadable."""
        self._seen_at: dict[tuple[str, str, Member], float] = {}  # by uid of the lock, name and entry
        self._start_time = 0
        self._taking: frozenset[int] = frozenset()  # the free buckets that the pending write claims

    def leads(self, now: float) -> bool:
        """Return True if this process is a member and the leader at time `now`."""
        return super().leads(now) and LEADER in self.held

    @property
    def holder(self) -> str:
        """The leader as last seen, which is a member or a plain elector; empty if there is none."""
        if super().holder != SHARDED:
            return super().holder
        return next((name for name, member in self.table.items() if name and LEADER in member.buckets), "")

    def drained(self, buckets: Iterable[int]) -> bool:
        """Give up those of `buckets` that are draining. Returns True if there are any."""
        done = self.draining.intersection(buckets)
        self.held -= done
        self.draining -= done
        return bool(done)

    def should_write(self, record: Record) -> bool:
        """Return True if an attempt would join, take buckets or drain some, judging by `record`."""
        if self.term is None:
            return record.holder in ("", SHARDED)
        table = _read(record)
        return self.identity in table and bool(self._takeable(table) or self._surplus(table))

    def begin(self, now: float, wall: int) -> None:
        """Start an attempt. It always reads first, since the other members write too."""
        self.expire(now)

    def on_read(self, record: Record | None, now: float, wall: int) -> Write | None:
        """Process the result of a read (None: there is no lock). Returns the write that joins or renews, if any."""
        self.expire(now)
        self._observe(record, now)
        if self.term is not None and (rival := self._rival(record)):
            self._lose(rival)
        if not self._candidate:
            return None
        stamp = self._stamp(wall)
        self._start_time = self._start_time or stamp
        table = self._survivors(record, now, stamp)
        if table is None:
            return None
        table[self.identity] = ours = Member(self._start_time, stamp, self.config.stored_duration, self.held)
        self._taking = self._takeable(table)
        table[self.identity] = msgspec.structs.replace(ours, buckets=self.held | self._taking)
        written = replace(_stored(table, record or Record(), stamp), transitions=self._highest_term)
        if LEADER in self._taking:
            written = replace(written, acquire_time=stamp, transitions=self._highest_term + 1)
        return Write(written, None if record is None else record.version, acquires=self.term is None)

    def on_write_response(self, record: Record, now: float) -> None:
        """Process the response to the last write: start or extend the term, and hold what the write claimed."""
        self.expire(now)
        self._observe(record, now)
        stamp, (write, sent_at) = next(reversed(self._writes.items()))
        deadline = sent_at + self.config.renew_deadline
        if not self._candidate or now >= deadline or record.table != write.record.table:
            return
        if self.term is None:
            self.term, self.loss = Term(record.transitions, deadline, token_of(record), record), ""
        if LEADER in self._taking or record.version.uid != self.term.token.lease_uid:
            self.term.token = token_of(record)
        self.term.deadline, self._last_confirmed = deadline, stamp
        self.held |= self._taking
        self.draining |= self._surplus(self.table)

    def release(self, record: Record | None, wall: int) -> Write | None:
        """Return the write that removes this member, and releases the lock if it is the last; None if not listed."""
        if record is None or not self._up_to_date(table := _read(record)):
            return None
        del table[self.identity]
        return Write(_stored(table, record, self._stamp(wall)), record.version, acquires=False)

    def _observe(self, record: Record | None, now: float) -> None:
        super()._observe(record, now)
        self.table = {} if record is None else _read(record)
        uid = "" if record is None else record.version.uid
        entries = [(uid, name, member) for name, member in self.table.items()]
        self._seen_at = {entry: self._seen_at.get(entry, now) for entry in entries}

    def _rival(self, record: Record | None) -> str:
        """Return why this member must stop, if the record just observed gives what it holds to another process."""
        if record is not None and record.holder != SHARDED:
            return f"{record.holder!r} holds the lock" if record.holder else "another process released the lock"
        for name, member in self.table.items():
            if name != _UNKNOWN and not self._ours(name, member) and member.buckets & self.held:
                return f"{name!r} holds bucket {min(member.buckets & self.held)}"
        return ""

    def _survivors(self, record: Record | None, now: float, stamp: int) -> Table | None:
        """Return the entries of others that the next write must keep, or None if this process must wait."""
        if record is not None and record.holder != SHARDED:
            return {} if self._free(record, now) else None
        table = {
            name: member
            for (_, name, member), seen_at in self._seen_at.items()
            if not self._ours(name, member) and now - seen_at < member.lease_duration
        }
        if self.identity in table:  # another process with the same identity
            return None
        if not self.table or (self.term is not None and not self._up_to_date(self.table)):
            last = 0 if self.observed is None else self.observed.lease_duration or 0
            table[_UNKNOWN] = Member(self._start_time, stamp, max(last, self.config.stored_duration), _ALL)
        return table

    def _ours(self, name: str, member: Member) -> bool:
        return name == self.identity and member.start_time == self._start_time

    def _up_to_date(self, table: Table) -> bool:
        """Return True if the table has this member's last acknowledged write, or a later one."""
        entry = table.get(self.identity)
        return entry is not None and self._ours(self.identity, entry) and entry.renew_time >= self._last_confirmed

    def _missing(self, table: Table) -> int:
        """Return how many buckets this member lacks; negative if it has too many. The shares add up to `BUCKETS`."""
        names = sorted(table.keys() - {_UNKNOWN})
        share = len(range(names.index(self.identity), BUCKETS, len(names)))
        return share - len(self.held - self.draining - {LEADER})

    def _takeable(self, table: Table) -> frozenset[int]:
        listed = (member.buckets for name, member in table.items() if name != self.identity)
        free = _ALL.difference(self.held, *listed)
        return free & {LEADER} | frozenset(sorted(free - {LEADER})[: max(self._missing(table), 0)])

    def _surplus(self, table: Table) -> frozenset[int]:
        if _UNKNOWN in table:  # no other member could take them
            return frozenset()
        kept = sorted(self.held - self.draining - {LEADER}, reverse=True)
        return frozenset(kept[: max(-self._missing(table), 0)])

    def _end(self) -> None:
        super()._end()
        self.held = self.draining = frozenset()


def _read(record: Record) -> Table:
    """Return the table of a record; empty if it has none or it is unreadable."""
    try:
        return msgspec.json.decode(record.table, type=Table) if record.holder == SHARDED else {}
    except (msgspec.DecodeError, RecursionError):
        return {}


def _stored(table: Table, record: Record, stamp: int) -> Record:
    """Return `record` with `table` in it. An empty table releases the lock."""
    if not table:
        return replace(record, holder="", lease_duration=1, renew_time=stamp, table="")
    longest = max(member.lease_duration for member in table.values())
    text = msgspec.json.encode(table, order="deterministic").decode()
    return replace(record, holder=SHARDED, lease_duration=longest, renew_time=stamp, table=text)
