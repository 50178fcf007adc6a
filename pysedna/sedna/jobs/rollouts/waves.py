"""Decides which sites may replace their workers now, and when a rollout halts. Does no I/O.

A site reports when its node has everything for the new worker. The rollout then gives the site a ticket, if a place in
the wave is free. The first wave has one place, and later waves have as many places as the Model's limit allows.

The limit holds however old the sites' records are, because a ticket is never taken back on a guess. A place becomes
free only when the site's record shows that the site has declined that very ticket or is done with it, when the site no
longer exists, or when a user skips the site. So a stale record can only delay the rollout.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from pysedna.sedna.api.common import GROUP
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.problems import INVALID_ANNOTATION, Problem
from pysedna.sedna.jobs.children.references import Version
from pysedna.sedna.jobs.rollouts.records import Halt, Rollout, Site, Ticket

MAX_UNAVAILABLE = f"{GROUP}/max-unavailable"
RESUME = f"{GROUP}/resume"
DEFAULT_LIMIT = "25%"
MAX_TICKETS = 1000  # of both sorts together, so that the record fits into an annotation

Sites = Mapping[str, Site]
"""The sites of one Model, by the names of their records."""


@dataclass(frozen=True, slots=True)
class Resume:
    """A user's request to go on without the sites in `skip`, and with all other sites.

    The request counts only once, because handling it changes `Rollout.attempt`.
    """

    attempt: str
    skip: tuple[str, ...] = ()

    def __str__(self) -> str:
        return ",".join([self.attempt, *(f"skip={name}" for name in self.skip)])


def decide(
    rollout: Rollout | None, version: Version, sites: Sites, *, limit: int, resume: Resume | None, now: float
) -> Rollout:
    """Return the next state of a Model's rollout.

    :param rollout: the stored state, or None if there is none yet.
    :param version: the version in the Model's spec.
    :param sites: the records of the Model's sites. A record may be stale, but a site that has a ticket may be missing
        only if the site no longer exists.
    :param limit: how many sites may be replaced at a time after the first wave. With 0, no ticket is issued.
    :param now: the Unix time.
    """
    if rollout is None:
        rollout = _first(version, sites, now)
    elif rollout.version != version:
        rollout = _start(rollout, version, now)
    elif resume is not None and resume.attempt == rollout.attempt:
        rollout = replace(rollout, attempt=_next_attempt(rollout, now), resumed=resume.attempt, since=now)
        rollout = replace(rollout, halt=None, skipped=tuple(sorted(set(resume.skip))))
    rollout = replace(rollout, previous=rollout.previous or _most_served(sites, version))
    rollout = _take_back_tickets(_notice_failures(rollout, sites, now), sites)
    if any(is_updated(site, rollout) and site.state == "Serving" and site.trial is None for site in sites.values()):
        rollout = replace(rollout, is_proven=True)
    # A site that has relapsed either recovers or halts the rollout soon, and no other site is stopped meanwhile.
    if rollout.halt is not None or any(_has_relapsed(site, rollout) for site in sites.values()):
        return rollout
    rollout = _issue_tickets(rollout, sites, limit) if limit else rollout
    return replace(rollout, was_complete=rollout.was_complete or is_complete(rollout, sites))


def is_updated(site: Site, rollout: Rollout) -> bool:
    """Return whether a site serves the rollout's version, or did so when the site was last heard of."""
    has_worked = site.good is not None and site.good.version == site.version == rollout.version
    return has_worked and site.state not in ("Starting", "Failing")


def is_waiting(site: Site, rollout: Rollout) -> bool:
    """Return whether a site serves an older version, and the rollout has yet to replace it.

    A site whose own template has failed gets one try, because that template may need the new version.
    """
    is_left_out = site.name in rollout.skipped or (bool(site.bad_template) and _has_tried(site, rollout))
    return site.state == "Serving" and site.version != rollout.version and not is_left_out


def is_complete(rollout: Rollout, sites: Sites) -> bool:
    """Return whether the version serves, and has reached all sites but the offline, paused, broken and skipped ones."""

    def is_pending(name: str, site: Site) -> bool:
        has_place = name in rollout.tickets and not rollout.tickets[name].is_free
        is_new = site.good is None and site.ticket is None and site.trial is not None and site.state == "Starting"
        is_starting = is_new and site.version == rollout.version
        return has_place or is_starting or is_waiting(site, rollout) or _has_relapsed(site, rollout)

    serves = any(is_updated(site, rollout) for site in sites.values())
    return rollout.halt is None and serves and not any(is_pending(name, site) for name, site in sites.items())


def read_limit(annotations: Mapping[str, str], sites: int) -> int | Problem:
    """Return how many of `sites` may be replaced at a time. A percentage is rounded down, but never to 0."""
    text = annotations.get(MAX_UNAVAILABLE, DEFAULT_LIMIT)
    if re.fullmatch(r"([1-9][0-9]?|100)%", text):
        return max(1, sites * int(text[:-1]) // 100)
    if re.fullmatch(r"[1-9][0-9]{0,8}", text):
        return int(text)
    expected = "a number of sites from 1, or a percentage from 1% to 100%"
    return Problem(INVALID_ANNOTATION, f"annotation {MAX_UNAVAILABLE}: expected {expected}, got {text[:80]!r}")


def read_resume(annotations: Mapping[str, str], rollout: Rollout | None, sites: Sites) -> Resume | Problem | None:
    """Return the request in a Model's annotations, or None if there is no request for the rollout's current attempt."""
    if (text := annotations.get(RESUME)) is None:
        return None
    if not re.fullmatch(r"[0-9a-f]{8}(,skip=[^,=]+)*", text):
        expected = "the rollout's ID, optionally followed by ',skip=SERVICE' (pysedna status shows the command)"
        return Problem(INVALID_ANNOTATION, f"annotation {RESUME}: expected {expected}, got {text[:80]!r}")
    attempt, *skip = text.split(",skip=")
    if rollout is not None and rollout.halt is not None and attempt not in (rollout.attempt, rollout.resumed):
        return Problem(INVALID_ANNOTATION, f"annotation {RESUME}: expected the ID {rollout.attempt}, got {attempt!r}")
    if rollout is None or attempt != rollout.attempt:
        return None
    known = {*rollout.skipped, *(site.name for site in sites.values())} | (
        {rollout.halt.site} if rollout.halt else set()
    )
    if unknown := [name for name in skip if name not in known]:
        message = f"expected the name of a service or job that uses the Model after 'skip=', got {unknown[0][:80]!r}"
        return Problem(INVALID_ANNOTATION, f"annotation {RESUME}: {message}")
    return Resume(attempt, tuple(skip))


def _first(version: Version, sites: Sites, now: float) -> Rollout:
    """Return the rollout of a Model that has no record.

    The Model may have been deleted and created again in the middle of a rollout. So the tickets that are in use or have
    failed are taken from the sites.
    """
    failed = {name: site.failure.ticket for name, site in sites.items() if site.failure and site.failure.ticket}
    in_use = {name: site.ticket for name, site in sites.items() if site.ticket and site.trial}
    return Rollout(version=version, attempt=_next_attempt(None, now), since=now, tickets={**failed, **in_use})


def _most_served(sites: Sites, other_than: Version) -> Version | None:
    """Return the version that has worked at most sites, for a rollout that knows no last good version."""
    served = Counter(site.good.version for site in sites.values() if site.good is not None)
    return next((version for version, _ in served.most_common() if version not in (None, other_than)), None)


def _start(earlier: Rollout, version: Version, now: float) -> Rollout:
    """Return the rollout of a new version. The sites that an earlier rollout is still replacing keep their places."""
    previous = earlier.version if earlier.is_proven and earlier.halt is None else earlier.previous
    started = Rollout(version=version, attempt=_next_attempt(earlier, now), since=now, previous=previous)
    return replace(started, resumed=earlier.resumed, tickets=earlier.tickets)


def _next_attempt(rollout: Rollout | None, now: float) -> str:
    return spec_hash([rollout and rollout.attempt, now])[:8]


def _notice_failures(rollout: Rollout, sites: Sites, now: float) -> Rollout:
    """Return the rollout, halted if the new version has broken a site that was serving before.

    A worker can pass its trial and fail a little later. Such a failure halts the rollout too, but only until the
    rollout is complete. After that, a failure probably has another cause.
    """
    tickets, causes = dict(rollout.tickets), list[tuple[Site, str]]()
    for name, site in sorted(sites.items()):
        ticket, failure = tickets.get(name), site.failure
        if ticket is not None and failure is not None and failure.ticket == ticket:
            tickets[name] = replace(ticket, has_failed=True)
            is_due_to_model = ticket.version == rollout.version.id and not ticket.is_free and not site.bad_template
            causes += [(site, failure.cause)] if is_due_to_model else []
        elif site.state == "Failing" and _has_relapsed(site, rollout):
            causes.append((site, site.cause))
    halts = (Halt(site=site.name, node=site.node, cause=cause, since=now) for site, cause in causes)
    halt = rollout.halt or next((halt for halt in halts if halt.site not in rollout.skipped), None)
    return replace(rollout, tickets=tickets, halt=halt)


def _has_relapsed(site: Site, rollout: Rollout) -> bool:
    """Return whether a site has passed its trial in a rollout that is still under way, but no longer serves."""
    had_place = site.ticket is not None and site.ticket.version == rollout.version.id and not site.ticket.is_free
    has_passed = had_place and site.version == rollout.version and site.trial is None
    is_watched = not rollout.was_complete and site.name not in rollout.skipped
    return has_passed and is_watched and site.state in ("Starting", "Failing")


def _has_tried(site: Site, rollout: Rollout) -> bool:
    ticket = site.failure.ticket if site.failure is not None else None
    return ticket is not None and ticket.attempt == rollout.attempt


def _take_back_tickets(rollout: Rollout, sites: Sites) -> Rollout:
    def is_out(ticket: Ticket, site: Site) -> bool:
        is_in_use = site.trial is not None and site.ticket is not None and site.ticket.number == ticket.number
        return site.name not in rollout.skipped and (site.answered < ticket.number or is_in_use)

    out = {name: ticket for name, ticket in rollout.tickets.items() if name in sites and is_out(ticket, sites[name])}
    return replace(rollout, tickets=out)


def _issue_tickets(rollout: Rollout, sites: Sites, limit: int) -> Rollout:
    """Return the rollout with tickets for the sites whose turn it is. After a halt, the site that failed goes first."""
    tickets, version = dict(rollout.tickets), rollout.version.id

    def issue(names: list[str], *, is_free: bool) -> None:
        for name in names[: max(0, MAX_TICKETS - len(tickets))]:
            number = sites[name].answered + 1
            tickets[name] = Ticket(number=number, version=version, attempt=rollout.attempt, is_free=is_free)

    def places(*, of_this_version: bool) -> int:
        return sum(not each.is_free and (each.version == version or not of_this_version) for each in tickets.values())

    prepared = [
        name
        for name in sorted(sites, key=lambda name: (bool(sites[name].bad_template), sites[name].failure is None, name))
        if sites[name].prepared == version and name not in tickets and sites[name].name not in rollout.skipped
    ]
    room = limit - places(of_this_version=False)
    room = room if rollout.is_proven else min(room, 1 - places(of_this_version=True))
    issue([name for name in prepared if is_waiting(sites[name], rollout)][: max(0, room)], is_free=False)
    # A site that does not serve has nothing to lose, and the new version may be its repair. But such a site may only be
    # rebooting, so it lets the first wave finish.
    if rollout.is_proven or not places(of_this_version=True):
        broken = [name for name in prepared if sites[name].state in ("Starting", "Failing")]
        issue([name for name in broken if not _has_tried(sites[name], rollout)], is_free=True)
    return replace(rollout, tickets=tickets)
