"""Checks the log of a run against what leader election promises.

An act is logged with a time at which `guard` allowed it. So if the configuration is safe, the acts of two leaders never
overlap, even on a slow machine. When a worker is told to stop, and when the next leader starts, depends on when their
processes run: the stalls that they have measured are added to these bounds.

A ``due`` entry lists candidates, separated by spaces, of which one must soon become the leader.
"""

import itertools
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from examples.network_partition.log import REACTION, Entry, stalled_seconds
from leaderelection import Config


@dataclass
class Term:
    """A term of one candidate, as far as it is in the log."""

    who: str
    number: int
    started: float
    acts: list[float] = field(default_factory=list)
    stopped: float | None = None


class Run:
    """The log of a run in the order of time, and the terms in it."""

    def __init__(self, entries: Iterable[Entry], config: Config, client_go: Collection[str]) -> None:
        self.entries = sorted(entries, key=lambda entry: entry.time)
        self.config = config
        self.client_go = client_go
        self.terms: list[Term] = []
        self.disorder: list[str] = []
        """What is wrong with the order of a candidate's entries."""
        self._read_terms()

    def of(self, *kinds: str) -> Iterator[Entry]:
        return (entry for entry in self.entries if entry.what in kinds)

    def stalls(self, since: float, until: float, who: str | None = None) -> float:
        """Return for how many seconds of this time a process did not run; without `who`, the sum of all processes."""
        return stalled_seconds(self.entries, since=since, until=until, who=who)

    def _read_terms(self) -> None:
        current: dict[str, Term] = {}
        for entry in self.of("started", "act", "stopped", "killed"):
            term = current.get(entry.who)
            if entry.what == "started":
                if term is not None:
                    self.disorder.append(f"{entry}, but its term {term.number} has not stopped")
                current[entry.who] = Term(entry.who, entry.term, entry.time)
                self.terms.append(current[entry.who])
            elif entry.what == "killed":
                current.pop(entry.who, None)
            elif term is None or term.number != entry.term:
                self.disorder.append(f"{entry}, outside of this term")
            elif entry.what == "act":
                term.acts.append(entry.time)
            else:
                term.stopped = entry.time
                del current[entry.who]
        self.disorder += [f"{term.who} never stopped term {term.number}" for term in current.values()]


def one_leader_at_a_time(run: Run) -> Iterator[str]:
    """Acts of two leaders never overlap, or by no more than `Config.max_overlap` if the configuration is unsafe."""
    for old, new in _successions(run):
        overlap = old.acts[-1] - new.acts[0]
        allowed = _overlap_of_client_go(run, old, new) if old.who in run.client_go else run.config.max_overlap()
        if overlap > allowed:
            yield (
                f"{old.who} acts in term {old.number} until {old.acts[-1]:.3f}, {new.who} in term {new.number} "
                f"from {new.acts[0]:.3f}: for {overlap:.3f} s, {allowed:.3f} s are allowed"
            )


def told_to_stop_in_time(run: Run) -> Iterator[str]:
    """A worker that does not call `guard` stops before the next leader acts, except for the stalls of its process."""
    for old, new in _successions(run):
        if old.stopped is None or old.who in run.client_go:
            continue
        stalls = run.stalls(old.acts[-1], old.stopped, old.who)
        late = old.stopped - new.acts[0] - run.config.max_overlap(stall=stalls, exit_time=REACTION)
        if late > 0:
            yield f"{old.who} stops term {old.number} at {old.stopped:.3f}, {late:.3f} s late (stalls: {stalls:.3f} s)"


def terms_never_fall(run: Run) -> Iterator[str]:
    """A resource that refuses acts of older terms refuses none of ours."""
    ours = (entry for entry in run.of("act") if entry.who not in run.client_go)
    for before, after in itertools.pairwise(ours):
        if after.term < before.term:
            yield f"{after}, after {before}"


def a_term_has_one_leader(run: Run) -> Iterator[str]:
    """No term is granted twice."""
    leaders: dict[int, str] = {}
    for term in run.terms:
        if term.number in leaders:
            yield f"term {term.number} is started by {leaders[term.number]} and by {term.who}"
        leaders[term.number] = term.who


def only_the_holder_releases(run: Run) -> Iterator[str]:
    """After the Lease was released, its last holder does not act in that term."""
    for before, after in itertools.pairwise(run.of("stored")):
        if before.detail and not after.detail:
            for term in run.terms:
                ours = (term.who, term.number) == (before.detail, before.term)
                if ours and term.acts and term.acts[-1] > after.time:
                    yield f"{term.who} acts in term {term.number} at {term.acts[-1]:.3f}, released at {after.time:.3f}"


def each_start_has_one_stop(run: Run) -> Iterator[str]:
    """A candidate starts a term, acts in it and stops it, before it starts another one. No process fails."""
    yield from run.disorder
    yield from map(str, run.of("failed"))


def terms_are_counted(run: Run) -> Iterator[str]:
    """Each new holder increments the number of the term. A renewal, a release and a deletion keep it."""
    last = None
    deleted = False
    for entry in run.of("stored", "deleted"):
        if entry.what == "deleted":
            deleted = True
            continue
        if last is not None:
            steps = (0,) if deleted or not entry.detail else (0, 1) if entry.detail == last.detail else (1,)
            if entry.term - last.term not in steps:
                yield f"{entry}, after {last}"
        last, deleted = entry, False


def no_lease_is_taken_early(run: Run) -> Iterator[str]:
    """Unless its holder releases it, a Lease is acquired by another process only after it has expired."""
    last = None
    for entry in run.of("stored", "deleted"):
        if last is not None and last.detail and entry.detail not in ("", last.detail) and entry.what == "stored":
            left = run.config.lease_duration - (entry.time - last.time)
            if left > run.stalls(last.time, entry.time, entry.who) + REACTION:
                yield f"{entry}, {left:.3f} s before it expires; {last}"
        last = entry if entry.what == "stored" else None


def a_leader_is_found_in_time(run: Run) -> Iterator[str]:
    """When nothing disturbs the election, there is a leader within `Config.max_failover`."""
    for due in run.of("due"):
        who = due.detail.split()
        first = next((entry.time for entry in run.of("act") if entry.who in who and entry.time > due.time), None)
        if first is None:
            yield f"none of {', '.join(who)} leads after {due.time:.3f}"
            continue
        bound = run.config.max_failover(latency=run.config.attempt_timeout) + REACTION
        late = first - due.time - bound - run.stalls(due.time, first)
        if late > 0:
            yield f"there is a leader {first - due.time:.3f} s after {due.time:.3f}, which is {late:.3f} s too late"


def another_leader_ends_the_term(run: Run) -> Iterator[str]:
    """A process that has seen another leader does not act before it starts a new term."""
    seen: dict[str, Entry] = {}
    for entry in run.of("saw", "started", "act"):
        if entry.what == "started" or entry.detail == entry.who:
            seen.pop(entry.who, None)
        elif entry.what == "saw" and entry.who not in run.client_go:
            seen[entry.who] = entry
        elif entry.who in seen:
            yield f"{entry}, but {seen[entry.who]}"


RULES: Sequence[Callable[[Run], Iterator[str]]] = (
    one_leader_at_a_time,
    told_to_stop_in_time,
    terms_never_fall,
    a_term_has_one_leader,
    only_the_holder_releases,
    each_start_has_one_stop,
    terms_are_counted,
    no_lease_is_taken_early,
    a_leader_is_found_in_time,
    another_leader_ends_the_term,
)


def judge(entries: Iterable[Entry], config: Config, *, client_go: Collection[str] = ()) -> dict[str, list[str]]:
    """Return what breaks each rule, by the name of the rule; nothing if all is well.

    `client_go`: candidates that run client-go. They cannot check before each act whether they still lead, and stop only
    at their own deadline when they see another leader.
    """
    run = Run(entries, config, client_go)
    found = {rule.__name__: list(rule(run)) for rule in RULES}
    return {name: findings for name, findings in found.items() if findings}


def _successions(run: Run) -> Iterator[tuple[Term, Term]]:
    """Return all pairs of terms of two candidates that have acted, the earlier one first."""
    acted = sorted((term for term in run.terms if term.acts), key=lambda term: term.acts[0])
    return ((old, new) for old, new in itertools.combinations(acted, 2) if old.who != new.who)


def _overlap_of_client_go(run: Run, old: Term, new: Term) -> float:
    """Return for how long client-go may act after the next leader has started.

    Its deadline starts one retry period after the *response* to its last renewal, which may take as long as a request.
    """
    config = run.config
    margin = config.lease_duration - config.renew_deadline - config.retry_period - config.attempt_timeout
    stalls = run.stalls(old.started, max(old.acts[-1], new.acts[0]), old.who)
    return max(0.0, stalls + REACTION - margin)
