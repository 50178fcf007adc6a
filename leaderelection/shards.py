"""The rules of sharding as a pure state machine: which replica holds which buckets of keys.

Each object key belongs to one of `BUCKETS` *buckets*. The replicas that share the buckets are called *members*. The
lock stores a *table*, which is valid only while the lock's holder is `SHARDED`. In the table, each member has an
*entry* that lists its buckets. One additional entry, the *roster*, lists the names of all members' entries.

`ShardCore` is called in the same way as `ElectorCore`, but its *term* is the period during which this process is a
member. Its writes are normally conditional patches, which succeed only if certain values in the lock are unchanged.
There are two kinds of writes:

- A *renewal* rewrites the member's own entry, on the condition that this entry and the lock's holder are unchanged. The
  condition does not involve other entries, so renewals of different members do not conflict with each other. A renewal
  can remove buckets from the entry, but never adds any.
- A *claim* adds the member to the table, takes free buckets, or removes expired entries. A claim has the additional
  condition that the roster (the list of members) is unchanged. Each claim sets the roster to a value that it has never
  had before. So if several members read the same roster and then send claims, only the first claim succeeds.

As long as `Config.margin` is not negative, no two replicas hold a bucket at the same time, for these reasons:

- A member holds a bucket only after it has added the bucket to its entry and that write was acknowledged. The member
  then lists the bucket in every write until the work on the bucket has ended. A member holds no buckets after its
  deadline. The deadline counts from the time at which the member *sent* its last acknowledged write.
- A member takes a bucket only if it has read in the table that no remaining member lists that bucket. Suppose that
  members A and B both see the same free bucket, and A takes it first. A's write changes the roster. B's write is
  conditional on the old roster, so it fails.
- Each write succeeds only if the member's own entry is unchanged. If the member has no entry yet, the roster (the list
  of all entries) must be unchanged instead. So a write that arrives late cannot undo a newer write.
- A process removes another member's entry in only two cases: the member has left, or the process has seen the entry
  unchanged for the entry's lease duration. The process measures that time on its own clock. The removal is conditional
  on the entry being unchanged, so it fails if the member has renewed in the meantime.
- A `LeaderElector` without sharding cannot acquire the lock until every member has left or expired. Such an elector
  waits until the lock has been unchanged for the lock's lease duration. But every write of a member changes the lock's
  renew time, and the lock's lease duration is the longest lease duration of any member.
- A member stops if it sees that the lock's holder is not the special identity `SHARDED`.
- A replica starts a new, empty table only if no leader is active, by the same rules as in ordinary leader election.
- An entry might be unreadable, or might be missing although the roster names it. The member that wrote the entry might
  then hold any bucket. Such an entry is treated as listing all buckets, and expires after the lock's lease duration.
  Until then, the other members keep their buckets, but cannot take additional ones.
- In three situations, a replica might hold buckets without appearing in the table: the lock was deleted, the roster is
  unreadable, or this member's last write is missing from the table. To protect such an unknown replica, the next claim
  adds a made-up name to the roster, without an entry for that name. A name without an entry counts as holding all
  buckets. So no member can take a bucket until that name expires.

If the lock is restored from a backup, a process that has not written since the backup cannot tell that the table is
outdated, and might take buckets that another member still holds. So, as with leader election, the API servers must stay
down for one lease duration during a restore.
"""

from __future__ import annotations

import enum
import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Annotated, Any

import msgspec

from informers import KeyLike
from informers.objects import as_key
from leaderelection.config import Config
from leaderelection.core import ElectorCore, Patch, Record, Term, Write, token_of

BUCKETS = 128
"""The number of buckets. If there are more replicas than buckets, the additional replicas get no bucket."""
LEADER = BUCKETS
"""An extra bucket without keys. The replica that holds it is the leader.

The leader's bucket is not counted when the buckets are divided among the replicas, and the replica that holds this
bucket is never asked to give it up.
"""
SHARDED = "pysedna.io/sharded"
"""The holder identity that a lock has while it stores a table of sharded replicas."""

ROSTER = "roster"  # the name of the table entry that lists the names of all members' entries

_ALL = frozenset(range(LEADER + 1))


def bucket_of(key: KeyLike) -> int:
    """Return the bucket of a key, from 0 to 127. The result is the same in every process and every library version.

    This function is **provisional**.

    The bucket is the first byte of the key's SHA-256 hash, modulo 128. So similar names get unrelated buckets.

    :param key: an `informers.ObjectKey`, an object, or any text, such as "namespace/name"
    """
    return hashlib.sha256((key if isinstance(key, str) else str(as_key(key))).encode()).digest()[0] % BUCKETS


class Ability(enum.IntEnum):
    """How much of its work a replica can do.

    This class is **provisional**.

    Only the replicas that announce the highest ability in the group get buckets, and only they can become the leader.
    """

    NONE = 0
    """The replica is stopping, or cannot work at all. It gets no bucket."""
    PARTIAL = 1
    """The replica can do a part of its work. It gets buckets only while no replica has the ability `FULL`."""
    FULL = 2
    """The replica can do all of its work."""


class Member(msgspec.Struct, frozen=True, rename="camel"):
    """The entry of one replica (a member) in the table that the lock stores.

    `renew_time` only identifies the write that stored the entry, and is never compared with a clock. A `lease_duration`
    of 0 means that the member has left.
    """

    identity: str
    renew_time: int
    lease_duration: Annotated[int, msgspec.Meta(ge=0, lt=2**31)]
    buckets: frozenset[Annotated[int, msgspec.Meta(ge=0, le=LEADER)]]
    ability: Ability = Ability.NONE


class _Roster(msgspec.Struct, frozen=True):
    members: frozenset[str]
    claim: str  # identifies the write that stored this roster, so that no two writes store the same value


Table = dict[str, Member]


class ShardCore(ElectorCore):
    """The state of one replica. Not thread-safe.

    After each acknowledged write, call `claim` to find out whether a second write is needed, for example to take free
    buckets.
    """

    def __init__(self, identity: str, config: Config) -> None:
        super().__init__(identity, config)
        self.held: frozenset[int] = frozenset()
        """The buckets that this replica holds. It may work on their keys until its lease reaches the renew deadline."""
        self.draining: frozenset[int] = frozenset()
        """The buckets that this replica holds but must give up. Pass a bucket to `drained` once its work has ended."""
        self.ability = Ability.FULL
        """How much of its work this replica can do. The next write announces this value to the other replicas."""
        self.table: Table = {}
        """The members as last seen, by the names of their entries."""
        self.name = ""
        """The name of this replica's entry in the table. Two processes with the same identity get different names."""
        # When each entry was first seen with its current text, keyed by (uid of the lock, entry name, entry text).
        self._seen_at: dict[tuple[str, str, str | None], float] = {}
        self._taking: frozenset[int] = frozenset()  # the free buckets that the write in flight tries to take
        self._must_read = False

    def leads(self, now: float) -> bool:
        """Return True if this process is a member and the leader at time `now`."""
        return super().leads(now) and LEADER in self.held

    @property
    def holder(self) -> str:
        """The identity of the leader as last seen, or "" if there is none.

        The leader can also be a `LeaderElector` that uses the same lock without sharding.
        """
        if super().holder != SHARDED:
            return super().holder
        return next((each.identity for each in self.table.values() if each.identity and LEADER in each.buckets), "")

    def drained(self, buckets: Iterable[int]) -> bool:
        """Give up those of `buckets` that this replica was asked to give up. Return whether there were any.

        A replica that is stopping or cannot work (`Ability.NONE`) can give up any of its buckets, except `LEADER`.
        """
        done = (self.held - {LEADER} if self.ability is Ability.NONE else self.draining).intersection(buckets)
        self.held -= done
        self.draining -= done
        return bool(done)

    def should_write(self, record: Record) -> bool:
        """Return whether `record` shows that this replica should join the table, take buckets or give up buckets."""
        if self.term is None:
            return record.holder in ("", SHARDED)
        table = {name: member for name, member in self._read(record).items() if member.lease_duration}
        return self.name in table and bool(self._takeable(table) or self._surplus(table))

    def begin(self, now: float, wall: int) -> Write | None:
        """Start an attempt. Returns the renewal to send at once, or None if the lock must be read first."""
        self.expire(now)
        if self.term is None or self._gone or self._must_read or not self._is_listed():
            return None
        return self._renewal_of_entry(self._entry(wall, self.held))

    def on_read(self, record: Record | None, now: float, wall: int) -> Write | None:
        """Process the result of a read. Returns the write that joins the table or renews our entry, if any.

        `record` is None if the lock does not exist.
        """
        self.expire(now)
        self._observe(record, now)
        self._stop_for_rival()
        self.name = self.name or "member-" + hashlib.sha256(f"{self.identity} {wall}".encode()).hexdigest()[:16]
        if not self._candidate or (record is not None and record.holder != SHARDED and not self._free(record, now)):
            return None
        return self.begin(now, wall) or self._claim_on(record, now, wall)

    def claim(self, now: float, wall: int) -> Write | None:
        """Return a write that takes free buckets, removes expired replicas or repairs the list of replicas.

        Return None if no such write is needed.

        If several replicas send such a write at the same time, all but one get a conflict. Those replicas then need a
        second request to renew their leases. If this replica's deadline is too close for two requests, it avoids that
        risk: it writes only if `_is_next` says that it is this replica's turn.
        """
        self.expire(now)
        if self.term is None or self.observed is None or self._gone or self._must_read:
            return None
        survivors = self._survivors(now)
        is_due = _roster(self.observed) is None or len(survivors) < len(self.table) or self._takeable(survivors)
        may_compete = self.term.deadline - now > 2 * self.config.attempt_timeout
        return (
            self._claim_on(self.observed, now, wall) if is_due and (may_compete or self._is_next(survivors)) else None
        )

    def on_write(self, write: Write, now: float) -> None:
        """See `ElectorCore.on_write`."""
        super().on_write(write, now)
        # Every write other than a plain renewal can add buckets to this replica's entry. If the response to such a
        # write is lost, we do not know what the entry contains. A renewal has to state the entry's current value, so
        # the next attempt must read the lock first.
        self._must_read = write.patch is None or ROSTER in write.patch.entries

    def on_conflict(self) -> None:
        """Record that the last write was rejected, which means that this member's entry has not changed."""
        self._must_read = False

    def on_write_response(self, record: Record, now: float) -> None:
        """Process the response to the last write: start or extend the membership, and add new buckets to `held`."""
        self.expire(now)
        self._observe(record, now)
        self._stop_for_rival()
        stamp, (write, sent_at) = next(reversed(self._writes.items()))
        deadline = sent_at + self.config.renew_deadline
        if not self._candidate or now >= deadline or record.table.get(self.name) != write.record.table[self.name]:
            return
        if self.term is None:
            if not write.acquires:
                return  # this replica stopped being a member while its renewal was in flight
            self.term, self.loss = Term(record.transitions, deadline, token_of(record), record), ""
        if LEADER in self._taking or record.version.uid != self.term.token.lease_uid:
            self.term.token = token_of(record)
        self.term.deadline, self._last_confirmed = deadline, stamp
        if self.ability is not Ability.NONE:  # a replica that cannot work drops the new buckets in its next renewal
            self.held |= self._taking
        self.draining |= self._surplus(self._survivors(now))

    def release(self, record: Record | None, wall: int) -> Write | None:
        """Return the next write that this member must send to leave the table, or None if no write is needed.

        After each write, call this method again with the stored record. A member leaves by setting the lease duration
        of its own entry to 0, which cannot conflict with the renewals of other members. The last member to leave
        releases the lock.
        """
        table = {} if record is None else self._read(record)
        if record is None or not self._is_up_to_date(table):
            return None
        self.observed = record
        if ROSTER in record.table and not any(each.lease_duration for name, each in table.items() if name != self.name):
            fields = {"holder": "", "lease_duration": 1, "renew_time": self._stamp(wall)}
            return self._write_of(Patch(SHARDED, record.table, dict.fromkeys(record.table), fields))
        if not table[self.name].lease_duration:
            return None
        return self._renewal_of_entry(Member(self.identity, self._stamp(wall), 0, frozenset()))

    # -- writes ------------------------------------------------------------------------------------------------------

    def _entry(self, wall: int, buckets: frozenset[int]) -> Member:
        return Member(self.identity, self._stamp(wall), self.config.stored_duration, buckets, self.ability)

    def _renewal_of_entry(self, entry: Member) -> Write:
        assert self.observed is not None
        self._taking = frozenset()
        tested, entries = {self.name: self.observed.table[self.name]}, {self.name: _encode(entry)}
        return self._write_of(Patch(SHARDED, tested, entries, {"renew_time": entry.renew_time}))

    def _claim_on(self, record: Record | None, now: float, wall: int) -> Write:
        """Return a claim (a write that joins the table, takes free buckets or removes expired entries).

        :param record: the record that was just observed, or None if the lock is missing. An existing lock must either
            be free to acquire, or have the holder `SHARDED`
        """
        entry = self._entry(wall, self.held)
        table = self._survivors(now) | {self.name: entry}
        has_lost_table = record is None or (record.holder == SHARDED and _roster(record) is None)
        if has_lost_table or (self.term is not None and not self._is_up_to_date(self.table)):
            table[f"unknown-{entry.renew_time}"] = self._unknown_member(self.observed)
        self._taking = self._takeable(table)
        stored = {} if record is None else record.table
        removed = stored.keys() - table.keys() - {ROSTER}
        entries: dict[str, str | None] = {
            **dict.fromkeys(removed),
            self.name: _encode(msgspec.structs.replace(entry, buckets=self.held | self._taking)),
            ROSTER: _encode(_Roster(frozenset(table), f"{self.name} {entry.renew_time}")),
        }
        fields: dict[str, Any] = {
            "renew_time": entry.renew_time,
            "lease_duration": max(member.lease_duration for member in table.values()),
            "transitions": self._highest_term,
        }
        if LEADER in self._taking:
            fields |= {"acquire_time": entry.renew_time, "transitions": self._highest_term + 1}
        patch = Patch(SHARDED, {name: stored[name] for name in entries if name in stored}, entries, fields)
        if record is not None and record.holder == SHARDED and ROSTER in stored:
            return self._write_of(patch, acquires=self.term is None)
        # A patch detects competing writes by requiring that the stored list of members (the roster) is unchanged. This
        # lock has no roster yet, so a patch is not safe. Replace the lock's whole contents, on the condition that the
        # lock's version is unchanged.
        written = patch.apply_to(replace(record or Record(), holder=SHARDED))
        assert written is not None
        return Write(written, None if record is None else record.version, acquires=self.term is None)

    def _write_of(self, patch: Patch, *, acquires: bool = False) -> Write:
        assert self.observed is not None
        expected = patch.apply_to(self.observed)
        assert expected is not None
        return Write(expected, self.observed.version, acquires, patch)

    # -- the table ---------------------------------------------------------------------------------------------------

    def _observe(self, record: Record | None, now: float) -> None:
        super()._observe(record, now)
        self.table, self._must_read = {} if record is None else self._read(record), False
        seen = [(record.version.uid, name, record.table.get(name)) for name in self.table] if record else []
        self._seen_at = {entry: self._seen_at.get(entry, now) for entry in seen}

    def _read(self, record: Record) -> Table:
        """Return the replicas that `record` lists.

        If the entry of a replica is missing or unreadable, the result has a `Member` for it that holds all buckets.
        """
        if record.holder != SHARDED:
            return {}
        roster, unknown = _roster(record), self._unknown_member(record)
        names = (record.table.keys() | (roster.members if roster else set())) - {ROSTER}
        return {name: _member(record.table.get(name, "")) or unknown for name in sorted(names)}

    def _unknown_member(self, record: Record | None) -> Member:
        longest = 0 if record is None else record.lease_duration or 0
        return Member("", 0, max(longest, self.config.stored_duration), _ALL)

    def _survivors(self, now: float) -> Table:
        """Return this member, and the other members of the observed table that have neither left nor expired."""
        return {
            name: self.table[name]
            for (_, name, _), seen_at in self._seen_at.items()
            if name == self.name or now - seen_at < self.table[name].lease_duration
        }

    def _stop_for_rival(self) -> None:
        """Stop being a member if the lock is no longer sharded, or if another replica lists one of our buckets."""
        if self.term is None or self.observed is None or self._gone:
            return
        if (holder := self.observed.holder) != SHARDED:
            self._lose(f"{holder!r} holds the lock" if holder else "another process released the lock")
        for name, member in self.table.items():
            if name != self.name and member.identity and (shared := member.buckets & self.held):
                self._lose(f"{member.identity!r} holds bucket {min(shared)}")

    def _is_up_to_date(self, table: Mapping[str, Member]) -> bool:
        """Return True if the table has this member's last acknowledged write, or a later one."""
        entry = table.get(self.name)
        return entry is not None and entry.identity == self.identity and entry.renew_time >= self._last_confirmed

    def _is_listed(self) -> bool:
        """Return whether this member's entry, as last observed, is up to date and lists all buckets in `held`.

        A renewal writes the buckets that this member holds (`held`) to the member's entry in the table. A renewal must
        never add a bucket to the entry, so it is safe only if this method returns True.
        """
        return self._is_up_to_date(self.table) and self.held <= self.table[self.name].buckets

    # -- shares ------------------------------------------------------------------------------------------------------

    def _shares(self, table: Table) -> dict[str, int]:
        """Return each member's share, which is the number of buckets that the member should hold.

        Only the members with the highest ability get a share. The shares add up to `BUCKETS`.
        """
        abilities = {name: member.ability for name, member in table.items()} | {self.name: self.ability}
        highest = max(abilities.values())
        names = sorted(name for name, ability in abilities.items() if ability == highest != Ability.NONE)
        return {name: len(range(index, BUCKETS, len(names))) for index, name in enumerate(names)}

    def _missing(self, table: Table) -> int:
        """Return how many more buckets this member should hold. The result is negative if it holds too many."""
        return self._shares(table).get(self.name, 0) - len(self.held - self.draining - {LEADER})

    def _is_next(self, table: Table) -> bool:
        """Return whether it is this member's turn to send a claim (a write that takes buckets or removes members).

        The members are ordered by name. The turn goes to the first member that holds fewer buckets than its share. If
        there is no such member, the turn goes to the first member whose `Ability` is high enough to get buckets.
        """
        shares = self._shares(table)
        lacking = [
            name for name, share in shares.items() if name in table and len(table[name].buckets - {LEADER}) < share
        ]
        return min(lacking or shares, default=self.name) == self.name

    def _takeable(self, table: Table) -> frozenset[int]:
        free = _ALL.difference(self.held, *(member.buckets for name, member in table.items() if name != self.name))
        if not free or self.name not in self._shares(table):
            return frozenset()
        return free & {LEADER} | frozenset(sorted(free - {LEADER})[: max(self._missing(table), 0)])

    def _surplus(self, table: Table) -> frozenset[int]:
        # If a replica's entry is missing or unreadable, `table` has a member without an identity in its place. That
        # member is assumed to hold all buckets, so no replica can take a bucket until it expires. Keep our buckets
        # during that time, because nobody could take them over.
        if not all(member.identity for member in table.values()):
            return frozenset()
        kept = sorted(self.held - self.draining - {LEADER}, reverse=True)
        return frozenset(kept[: max(-self._missing(table), 0)])

    def _end(self) -> None:
        super()._end()
        self.held = self.draining = frozenset()


@lru_cache(maxsize=2 * BUCKETS)  # a write changes only one entry, so the other entries need not be parsed again
def _member(text: str) -> Member | None:
    try:
        return msgspec.json.decode(text, type=Member)
    except (msgspec.DecodeError, RecursionError):
        return None


def _roster(record: Record) -> _Roster | None:
    try:
        roster = msgspec.json.decode(record.table.get(ROSTER, ""), type=_Roster)
    except (msgspec.DecodeError, RecursionError):
        return None
    return roster if roster.members else None


def _encode(value: msgspec.Struct) -> str:
    return msgspec.json.encode(value, order="deterministic").decode()
