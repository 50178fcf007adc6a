"""`Simulation`: runs candidates in discrete time, using the same `ElectorCore` as the real elector.

A *tick* is one simulated second, and has three phases. First the workers of all leaders act, then all electors run, and
finally the leaders are counted. Within a phase, the candidates take turns in the order of their names, and paused
candidates do nothing. A candidate that does not lead sees changes of the lease in every tick, as if it had a watch, but
writes only once per retry period. Requests take no time.

An attempt that falls due between two ticks normally waits for the next tick. The exception is a renewal that would then
miss the renew deadline, which is possible with a fast clock. That renewal is sent on time, and logged at the next tick.
"""

from bisect import bisect_right
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import cast

from leaderelection.config import Config
from leaderelection.core import ElectorCore, Record, Version, Write
from leaderelection.errors import ElectionConfigError
from leaderelection.sim.run import SimEvent
from leaderelection.sim.timeline import Timeline


@dataclass(frozen=True)
class SimConfig(Config):
    """The durations of a simulation, in ticks of one simulated second.

    Unsafe durations are accepted, so that you can see what they lead to. The method `safe` returns whether the
    durations are safe. A simulation has no jitter and no request timeout, so it rejects these two settings.
    """

    lease_duration: int = 15
    renew_deadline: int = 10
    retry_period: int = 2
    jitter: float = 0.0

    def __post_init__(self) -> None:
        for name in ("lease_duration", "renew_deadline", "retry_period"):
            value = getattr(self, name)
            if type(value) is not int or value < 1:
                raise ElectionConfigError(f"{name} must be an integer of at least 1, not {value!r}")
        if self.jitter or self.request_timeout is not None:
            raise ElectionConfigError("jitter and request_timeout have no effect in a simulation: leave them out")


class _Store:
    """The simulated lease, which starts without a holder. It keeps old versions, so that a read can be stale."""

    def __init__(self) -> None:
        self.records = [Record(version=Version("lease", "0"))]
        self._written_at = [0]

    def read(self, until: int) -> Record:
        """Return the lease as it was at tick `until`."""
        return self.records[max(bisect_right(self._written_at, until) - 1, 0)]

    def write(self, write: Write, now: int, *, cas: bool) -> Record | None:
        """Apply a write and return the stored lease.

        If `cas` (compare-and-swap) is set and the write is based on an outdated version, store nothing and return None.
        """
        if cas and write.replaces != self.records[-1].version:
            return None
        self.records.append(replace(write.record, version=Version("lease", str(len(self.records)))))
        self._written_at.append(now)
        return self.records[-1]


@dataclass
class _Candidate:
    core: ElectorCore
    cut: bool = False
    paused: bool = False
    # The next three fields define the candidate's clock. The clock showed the time `reading` at the tick number
    # `since`, and advances by `rate` seconds per tick.
    rate: Fraction = Fraction(1)
    reading: Fraction = Fraction(0)
    since: int = 0
    next_attempt: float | None = None
    active_at: int | None = None
    """The last tick in which the candidate was neither paused nor cut off."""
    logged_term: int | None = None
    seen: Version | None = None
    seen_at: int = 0
    why: str = field(default="", repr=False)

    def clock(self, now: int) -> float:
        # The result is really a Fraction, so that times are exact. A Fraction can stand in for a float here, because
        # `ElectorCore` only adds and compares times.
        return cast(float, self.reading + self.rate * (now - self.since))


class Simulation:
    """A simulation of candidates that compete for one lease.

    The lease has no holder at first, and all candidates start at tick 0.

    :param config: the durations of all candidates, in ticks of one second
    :param names: the names of the candidates
    :param cas: whether writes use compare-and-swap. If False, a write replaces whatever is stored
    :param snapshot_reads: if True, all candidates read the lease as it was before the current tick
    :param guard: if True, workers check the deadline of their term right before they act
    :param fencing: if True, the resource on which the workers act rejects actions from earlier terms
    :param worker: called as `worker(name, term)` for each action that takes effect
    :raises ValueError: no name is given, or a name is empty or repeated
    """

    def __init__(
        self,
        config: SimConfig,
        *names: str,
        cas: bool = True,
        snapshot_reads: bool = False,
        guard: bool = False,
        fencing: bool = False,
        worker: Callable[[str, int], object] | None = None,
    ) -> None:
        if not names or "" in names or len(set(names)) < len(names):
            raise ValueError(
                f"names of candidates must be unique and not empty, and at least one is needed, got {names!r}"
            )
        self.config = config
        self.now = 0
        """The next tick to run."""
        self.vacant = 0
        """The number of ticks without a leader."""
        self.overlap = 0
        """The number of ticks with more than one leader."""
        self.double_acts = 0
        """The number of extra leaders, summed over all ticks. For example, a tick with three leaders adds 2."""
        self.conflicts = 0
        """The number of writes that were rejected because the lease had changed."""
        self.stale_acts = 0
        """The number of workers' actions that took effect although another candidate held the lease."""
        self.rejected = 0
        """The number of workers' actions that the resource rejected because they came from an earlier term."""
        self.log: list[SimEvent] = []
        self._candidates = {name: _Candidate(ElectorCore(name, config)) for name in sorted(names)}
        self._store = _Store()
        self._cas, self._snapshot_reads, self._guard, self._fencing = cas, snapshot_reads, guard, fencing
        self._worker = worker
        self._highest_term = 0

    # -- results -----------------------------------------------------------------------------------------------------

    @property
    def holder(self) -> str:
        """The holder that is stored in the lease; empty before the first election."""
        return self._store.records[-1].holder

    @property
    def version(self) -> int:
        """The number of successful writes to the lease."""
        return len(self._store.records) - 1

    @property
    def transitions(self) -> int:
        """How often the lease was acquired."""
        return self._store.records[-1].transitions

    def believed_leaders(self) -> list[str]:
        """Return the candidates that believe that they lead."""
        return [name for name, candidate in self._candidates.items() if candidate.core.term is not None]

    def timeline(self) -> Timeline:
        """Return a recording of what has happened so far, which can be drawn as text, SVG or HTML."""
        rates = tuple(candidate.rate for candidate in self._candidates.values())
        return Timeline(self.config, tuple(self._candidates), rates, self.now, tuple(self.log))

    # -- faults ------------------------------------------------------------------------------------------------------

    def partition(self, name: str) -> None:
        """Cut a candidate off from the lease, but not from the resource on which its worker acts.

        :param name: one of the names with which the simulation was created
        """
        candidate = self._candidate(name)
        if not candidate.cut:
            candidate.cut = True
            # Log the "cut off" event at the previous tick, which is the last tick in which the candidate was connected.
            # The log must stay in order, so never use a time before the log's latest event.
            self.log.append(SimEvent(name, max([self.now - 1, 0, *(entry.when for entry in self.log[-1:])]), "cut off"))

    def heal(self, name: str) -> None:
        """Connect a candidate again.

        :param name: one of the names with which the simulation was created
        """
        candidate = self._candidate(name)
        if candidate.cut:
            candidate.cut = False
            self._log(candidate, "connected")

    def pause(self, name: str) -> None:
        """Suspend the process of a candidate. The candidate's clock keeps running.

        :param name: one of the names with which the simulation was created
        """
        candidate = self._candidate(name)
        if not candidate.paused:
            candidate.paused = True
            self._log(candidate, "paused")

    def resume(self, name: str) -> None:
        """Resume a paused process. In the next tick, its worker acts before its elector checks the lease.

        :param name: one of the names with which the simulation was created
        """
        candidate = self._candidate(name)
        if candidate.paused:
            candidate.paused = False
            self._log(candidate, "resumes")

    def set_clock(self, name: str, *, rate: Fraction | int = 1, offset: Fraction | int = 0) -> None:
        """Move a candidate's clock by `offset`, and let the clock run at `rate` from now on.

        :param name: one of the names with which the simulation was created
        :param rate: seconds on this clock per tick
        :param offset: seconds to add at once
        :raises ValueError: `rate` is not positive, or `offset` is negative after the first tick
        """
        candidate = self._candidate(name)
        if rate <= 0:
            raise ValueError(f"the rate of the clock of {name} must be above 0, not {rate}")
        if offset < 0 and self.now:
            raise ValueError(f"offset must be at least 0 after the first tick, not {offset}: clocks do not go back")
        reading = Fraction(candidate.clock(self.now)) if self.now else Fraction(0)
        candidate.rate, candidate.reading, candidate.since = Fraction(rate), reading + offset, self.now

    def _candidate(self, name: str) -> _Candidate:
        if name not in self._candidates:
            raise ValueError(f"there is no candidate {name!r}, only {', '.join(self._candidates)}")
        return self._candidates[name]

    # -- time --------------------------------------------------------------------------------------------------------

    def tick(self, n: int = 1) -> None:
        """Run `n` ticks.

        :param n: the number of simulated seconds
        :raises ValueError: `n` is negative
        """
        if n < 0:
            raise ValueError(f"n must be at least 0, not {n}")
        for _ in range(n):
            running = [candidate for candidate in self._candidates.values() if not candidate.paused]
            for candidate in running:
                self._renew_between_ticks(candidate)
            for candidate in running:
                self._act(candidate)
            for candidate in running:
                self._elect(candidate)
            leaders = len(self.believed_leaders())
            self.vacant += leaders == 0
            self.overlap += leaders > 1
            self.double_acts += max(leaders - 1, 0)
            self.now += 1

    def _renew_between_ticks(self, candidate: _Candidate) -> None:
        """Send the renewals that fell due since the previous tick, if the leader's deadline has passed since then too.

        A real elector measures the retry period and the renew deadline on one clock, so the rate of that clock cannot
        change their order. Rounding both times up to the same tick would stop a healthy leader.
        """
        if candidate.cut or candidate.active_at != self.now - 1:
            return
        core, clock = candidate.core, candidate.clock(self.now)
        while core.term is not None:
            due = candidate.next_attempt
            if due is None or not clock - candidate.rate < due < core.term.deadline <= clock:
                break
            self._attempt(candidate, due)
        self._follow_leadership(candidate)

    def _act(self, candidate: _Candidate) -> None:
        """Let the worker act if its candidate believes that it leads, even if that belief is out of date."""
        core = candidate.core
        if core.term is None:
            return
        if self._guard and not core.leads(candidate.clock(self.now)):
            self._log(candidate, "prevented act", "the deadline of its term has passed")
        elif self._fencing and core.term.number < self._highest_term:
            self.rejected += 1
            self._log(candidate, "rejected act", "the resource has seen a later term")
        else:
            if self.holder != core.identity:
                self.stale_acts += 1
                self._log(candidate, "stale act", f"{self.holder} holds the lease")
            if self._worker is not None:
                self._worker(core.identity, core.term.number)

    def _elect(self, candidate: _Candidate) -> None:
        core, clock = candidate.core, candidate.clock(self.now)
        core.expire(clock)
        self._follow_leadership(candidate)
        if candidate.cut:
            return
        candidate.active_at = self.now
        if core.term is None:
            core.campaign()
        self._attempt(candidate, clock)
        self._follow_leadership(candidate)

    def _attempt(self, candidate: _Candidate, clock: float) -> None:
        """Renew the lease, or read it and try to acquire it, unless the last attempt was too recent."""
        core = candidate.core
        due = candidate.next_attempt is None or clock >= candidate.next_attempt
        if due:
            candidate.next_attempt = clock + self.config.retry_period
        if due or core.term is None:
            # A leader normally learns of another holder because its renewal is rejected with a conflict. Without
            # compare-and-swap there are no conflicts, so the leader has to read the lease before each renewal.
            renewal = core.begin(clock, self.now) if self._cas else None
            if renewal is not None:
                self._send(candidate, renewal, clock, retry=True)
            else:
                self._read(candidate, clock, may_write=due)

    def _read(self, candidate: _Candidate, clock: float, *, may_write: bool) -> None:
        record = self._store.read(self.now - self._snapshot_reads)
        if record.version != candidate.seen:
            candidate.seen, candidate.seen_at = record.version, self.now
        write = candidate.core.on_read(record, clock, self.now)
        if write is None or not may_write:
            return
        if write.acquires:
            waited = f"waited {self.now - candidate.seen_at}, saw no change"
            own = record.holder == candidate.core.identity
            candidate.why = "the lease was free" if not record.holder else "it was the last holder" if own else waited
        self._send(candidate, write, clock)

    def _send(self, candidate: _Candidate, write: Write, clock: float, *, retry: bool = False) -> None:
        """Write the lease. With `retry`, a rejected write is followed by a read and at most one more write."""
        candidate.core.on_write(write, clock)
        stored = self._store.write(write, self.now, cas=self._cas)
        if stored is None:
            self.conflicts += 1
            self._log(candidate, "conflict", f"{self.holder} has written the lease")
            if retry:
                self._read(candidate, clock, may_write=True)
            return
        if not write.acquires:
            self._log(candidate, "renews")
        candidate.core.on_write_response(stored, clock)

    def _follow_leadership(self, candidate: _Candidate) -> None:
        """Log an event if the candidate has started or stopped leading."""
        core = candidate.core
        term = None if core.term is None else core.term.number
        if term == candidate.logged_term:
            return
        if candidate.logged_term is not None:
            self._log(candidate, "stops", core.loss)
        if term is not None:
            self._log(candidate, "leads", candidate.why)
            # Simulate fencing: a new leader announces its term number to the system that the workers write to. From
            # now on, that system can reject the actions of earlier leaders, even before the new leader has acted.
            self._highest_term = max(self._highest_term, term)
        candidate.logged_term = term

    def _log(self, candidate: _Candidate, what: str, why: str = "") -> None:
        self.log.append(SimEvent(candidate.core.identity, self.now, what, why))
