"""Decides which template one worker runs: when it is replaced, and when it goes back. Does no I/O.

A reconcile calls four functions in this order:

1. `judge` looks at the worker. Any template but the one that last worked is on *trial*. If its pods become ready, the
   template is the new *last good* template. If not, the site goes back to the last good template, which is then on
   trial itself.
2. `goal_of` returns the template that should replace the worker next. The caller runs a download pod for that template.
3. `proceed` begins the replacement when the download pod has succeeded. Another version of the Model also needs a
   ticket (see `waves`), and the site holds the ticket's place in the wave for as long as a trial is open.
4. `revision_to_run` returns the template that the worker's Deployment or pod should have now.

The caller stores the site's record before it changes the worker. So after a crash, the record is never behind.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Literal

from msgspec.structs import replace

from pysedna.sedna.api.common import GROUP
from pysedna.sedna.jobs.children.labels import models_hash, template_part
from pysedna.sedna.jobs.children.problems import DOWNLOADING, INVALID_ANNOTATION, Problem
from pysedna.sedna.jobs.children.references import Version
from pysedna.sedna.jobs.rollouts.records import Failure, Revision, Rollout, Site, State, Ticket, Trial

DEADLINE = f"{GROUP}/progress-deadline-seconds"
DEFAULT_DEADLINE = 600.0  # seconds, as `progressDeadlineSeconds` of a Deployment
MIN_READY_SECONDS = 10.0  # how long a worker without a readiness probe must stay up
RECOVERY_SECONDS = 10.0  # how long a new worker may report errors, for example because the camera is not free yet
UNREADY_SECONDS = 30.0  # how long a worker that has passed its trial may be unready
FRESH_SECONDS = 2.0  # how long a download pod's success shows that the node is online and that the URL works

Phase = Literal["ready", "starting", "failing", "stopping"]


@dataclass(frozen=True, slots=True)
class Worker:
    """What a reconcile knows about a worker.

    :param latest: the template for the job's spec and the Model's current version.
    :param with_version: returns the template for the job's spec and another version of the Model.
    :param live: the spec hash of the worker's Deployment or pod, or None if there is none.
    :param is_bare_pod: the worker has no Deployment that would bring back a lost pod.
    :param can_save: the live template is known, so that the site could go back to it.
    :param state: the state of the site, which considers old pods too.
    :param phase: the state of the pods that have the template to run. "stopping" means that they wait for old pods.
    :param cause: why these pods are not ready, as far as that is known.
    :param pods: a value that changes when one of these pods is replaced, or restarts a container.
    :param deadline: the seconds that these pods may take to become ready.
    :param has_answered: the worker's node has given the sign of life that `awaits_sign_of_life` asks for.
    """

    latest: Revision
    with_version: Callable[[Version], Revision]
    live: str | None
    state: State
    phase: Phase
    cause: str = ""
    pods: str = ""
    has_probe: bool = False
    deadline: float = DEFAULT_DEADLINE
    is_bare_pod: bool = False
    can_save: bool = True
    has_answered: bool = False


def judge(site: Site, worker: Worker, rollout: Rollout | None, ticket: Ticket | None, now: float) -> Site:
    """Return the site with the worker's state, and with the verdict on its trial if the verdict is due.

    :param rollout: the record of the worker's Model, if any.
    :param ticket: the site's entry in `Rollout.tickets`, if any.
    """
    site = _notice_state(_notice_template(site, worker, rollout), worker, now)
    if site.trial is not None:
        site = _judge_trial(site, site.trial, worker, rollout, now)
    # A site without a last good template has nothing better to go back to, so it does not wait for the verdict.
    has_passed = site.trial is None or (site.good is None and site.trial.spec_hash == worker.live)
    if has_passed and worker.phase == "ready" and worker.can_save and worker.live is not None:
        site = replace(site, good=Revision(spec_hash=worker.live, version=site.version))
    has_worked = site.good is not None and template_part(site.good.spec_hash) == site.bad_template
    if has_worked or site.bad_template != template_part(worker.latest.spec_hash):
        site = replace(site, bad_template="")
    if site.failure is not None and not _still_matters(site.failure, site, worker, rollout):
        site = replace(site, failure=None)
    is_new = ticket is not None and ticket.number > site.answered and site.checking_since is None
    if is_new and site.prepared_at is not None and now > site.prepared_at + FRESH_SECONDS:
        site = replace(site, prepared="", prepared_at=None, checks=site.checks + 1, checking_since=now)
    if not _is_outdated(site, worker) or (
        is_stopped(site, worker, rollout) and site.waiting != worker.latest.spec_hash
    ):
        return replace(site, waiting="")
    return replace(site, waiting=worker.latest.spec_hash)


def goal_of(site: Site, worker: Worker, rollout: Rollout | None) -> Revision | None:
    """Return the template that should replace the template to run, or None if no replacement is needed.

    An edit of the job that comes with a new version of the Model waits for the wave too, because the two may depend on
    each other. Only an edit that is made during a halt goes ahead, with the version that the site already has.
    """
    if worker.live is None and site.trial is None and not (worker.is_bare_pod and site.good is not None):
        return None  # there is no worker to replace, and `revision_to_run` chooses the best template at once
    running, goals = revision_to_run(site, worker, rollout).spec_hash, [worker.latest]
    if rollout is not None and is_stopped(site, worker, rollout):
        if _is_outdated(site, worker) and site.version is not None and not site.waiting:
            goals.insert(0, worker.with_version(site.version))
        elif site.version == rollout.version and rollout.previous is not None and _has_no_way_back(site):
            goals.insert(0, worker.with_version(rollout.previous))
    for goal in goals:
        has_failed = site.failure is not None and site.failure.spec_hash == goal.spec_hash
        if goal.spec_hash != running and not (has_failed and not needs_ticket(site, goal, worker)):
            return None if needs_ticket(site, goal, worker) and _holds_ticket(site) else goal
    return None


def proceed(
    site: Site,
    worker: Worker,
    rollout: Rollout | None,
    ticket: Ticket | None,
    goal: Revision | None,
    download: Problem | None,
    now: float,
) -> Site:
    """Return the site with its replacement begun if that is allowed, and with its answer to a new ticket.

    :param goal: the result of `goal_of`.
    :param download: why the node does not have everything for `goal` yet, or None if it has.
    """
    if goal is None or goal.version is None or not needs_ticket(site, goal, worker):
        site = pass_on(site, ticket)
        if goal is None or download is not None:
            return site
        return _begin(site, goal, site.ticket if _holds_ticket(site) else None)
    if download is None:
        since = site.prepared_at if site.prepared == goal.version.id else now
        site = replace(site, obstacle="", prepared=goal.version.id, prepared_at=since)
    else:
        obstacle = "" if download.reason == DOWNLOADING else download.message
        site = replace(site, obstacle=obstacle, prepared="", prepared_at=None)
    if ticket is None or ticket.number <= site.answered:
        return replace(site, checking_since=None)
    allowed = ("Starting", "Failing") if ticket.is_free else ("Serving", "Starting", "Failing")
    if ticket.version == goal.version.id and site.state in allowed and not is_stopped(site, worker, rollout):
        if download is None:
            return _begin(pass_on(site, ticket), goal, ticket)
        if not site.obstacle and site.checking_since is not None and 0 <= now - site.checking_since < worker.deadline:
            return site
    return replace(site, answered=ticket.number, checking_since=None)


def pass_on(site: Site, ticket: Ticket | None) -> Site:
    """Return the site as one that does not ask for a ticket, and that declines a ticket that it has not yet used."""
    answered = max(site.answered, 0 if ticket is None else ticket.number)
    return replace(site, answered=answered, obstacle="", prepared="", prepared_at=None, checking_since=None)


def pause(site: Site, ticket: Ticket | None) -> Site:
    """Return the record of a site whose job is paused or invalid, so that the manager cannot change the worker."""
    trial = None if site.trial is None else Trial(spec_hash=site.trial.spec_hash)
    return replace(pass_on(site, ticket), state="Paused", cause="", unready_since=None, trial=trial)


def revision_to_run(site: Site, worker: Worker, rollout: Rollout | None) -> Revision:
    """Return the template that the worker's Deployment or pod should have now."""
    if (spec_hash := worker.live if site.trial is None else site.trial.spec_hash) is not None:
        return Revision(spec_hash=spec_hash, version=site.version)
    if worker.is_bare_pod and site.good is not None:
        return site.good
    if rollout is not None and is_stopped(site, worker, rollout) and (version := site.version or rollout.previous):
        return worker.with_version(version)
    return worker.latest


def seconds_left(site: Site, worker: Worker, now: float) -> float | None:
    """Return the seconds until `judge` or `proceed` may decide otherwise even though nothing has changed."""
    waits = [(site.checking_since, worker.deadline), (site.unready_since, UNREADY_SECONDS)]
    if (trial := site.trial) is not None and trial.ready is not None:
        waits.append((trial.ready, MIN_READY_SECONDS))
    elif trial is not None:
        waits.append((trial.started, _patience(worker)))
    ends = [since + seconds for since, seconds in waits if since is not None]
    return min((end - now for end in ends if end > now), default=None)


def awaits_sign_of_life(site: Site, worker: Worker, now: float) -> bool:
    """Return whether the worker on trial has been ready for long enough, so that only its node has yet to answer.

    A model may freeze its node. The pod then appears ready until the node controller notices, which takes longer than
    several waves. So the trial in the first wave ends only when the node has accepted one more pod.
    """
    ready = site.trial.ready if site.trial is not None else None
    return ready is not None and (worker.has_probe or now >= ready + MIN_READY_SECONDS)


def is_going_back(site: Site) -> bool:
    """Return whether the template on trial is the template that last worked, and is not yet ready again."""
    trial = site.trial
    return (
        trial is not None and trial.ready is None and site.good is not None and site.good.spec_hash == trial.spec_hash
    )


def needs_ticket(site: Site, goal: Revision, worker: Worker) -> bool:
    """Return whether a replacement would bring the Model's current version to a site that runs another version."""
    return _is_outdated(site, worker) and goal.version == worker.latest.version


def is_stopped(site: Site, worker: Worker, rollout: Rollout | None) -> bool:
    """Return whether the rollout of the Model's current version is halted, or skips the site."""
    if rollout is None or rollout.version != worker.latest.version:
        return False
    return rollout.halt is not None or site.name in rollout.skipped


def read_deadline(*annotations: Mapping[str, str]) -> float | Problem:
    """Return the seconds that a new worker may take to become ready. The first of the annotations that is set wins."""
    if (text := next((each[DEADLINE] for each in annotations if DEADLINE in each), None)) is None:
        return DEFAULT_DEADLINE
    if re.fullmatch(r"[1-9][0-9]{0,6}", text):
        return float(text)
    expected = "a whole number of seconds from 1 to 9999999"
    return Problem(INVALID_ANNOTATION, f"annotation {DEADLINE}: expected {expected}, got {text[:80]!r}")


def _is_outdated(site: Site, worker: Worker) -> bool:
    return worker.latest.version is not None and site.version != worker.latest.version


def _has_no_way_back(site: Site) -> bool:
    """Return whether a site is down, and no trial will restore an earlier template."""
    if site.good is None:
        return site.state in ("Starting", "Failing")
    return site.state == "Failing" and site.trial is None


def _holds_ticket(site: Site) -> bool:
    return site.trial is not None and site.ticket is not None


def _begin(site: Site, revision: Revision, ticket: Ticket | None) -> Site:
    return replace(site, version=revision.version, trial=Trial(spec_hash=revision.spec_hash), ticket=ticket)


def _notice_state(site: Site, worker: Worker, now: float) -> Site:
    """Return the site with the worker's state. A worker that stays unready outside a trial is failing too."""
    is_unready = site.trial is None and worker.live is not None and worker.state in ("Starting", "Failing")
    since = min(now, now if site.unready_since is None else site.unready_since) if is_unready else None
    state = "Failing" if since is not None and now >= since + UNREADY_SECONDS else worker.state
    cause = (worker.cause or "the worker is not ready") if state == "Failing" else ""
    return replace(site, state=state, cause=cause, unready_since=since)


def _notice_template(site: Site, worker: Worker, rollout: Rollout | None) -> Site:
    """Return the site with a trial for a live template that the site has not chosen itself.

    Examples are the first template of a new worker, and the result of `kubectl rollout undo`.
    """
    if site.trial is not None or worker.live is None:
        return site
    known = (worker.latest.version, site.version, site.good and site.good.version, rollout and rollout.previous)
    same = (
        each for each in known if each if models_hash(worker.with_version(each).spec_hash) == models_hash(worker.live)
    )
    version = next(same, None)
    if worker.latest.version is None and site.good is not None and site.good.spec_hash == worker.live:
        version = site.good.version  # while the Model is missing, no spec hash can be computed for a version
    settled = site.good if site.good is not None and worker.can_save else site.failure
    if settled is not None and settled.spec_hash == worker.live:
        return replace(site, version=version)
    if not worker.can_save and worker.phase == "ready":  # a trial would only be repeated without end
        return replace(site, version=version)
    return _begin(site, Revision(spec_hash=worker.live, version=version), None)


def _judge_trial(site: Site, trial: Trial, worker: Worker, rollout: Rollout | None, now: float) -> Site:
    is_rollback = site.good is not None and site.good.spec_hash == trial.spec_hash
    is_applied = worker.live == trial.spec_hash
    is_ready = is_applied and worker.phase == "ready"
    if not is_ready and not is_rollback and _is_called_off(site, trial, worker, rollout):
        return _go_back(site)
    if site.state in ("Offline", "Paused") or worker.phase == "stopping" or worker.live not in (None, trial.spec_hash):
        return replace(site, trial=Trial(spec_hash=trial.spec_hash))
    # A time in the future comes from a manager whose clock was ahead.
    started = now if trial.started is None else min(trial.started, now)
    if is_ready:
        ready = now if trial.ready is None or trial.pods != worker.pods else min(trial.ready, now)
        site = replace(site, trial=Trial(spec_hash=trial.spec_hash, started=started, ready=ready, pods=worker.pods))
        is_first = not is_rollback and site.ticket is not None and rollout is not None and not rollout.is_proven
        if awaits_sign_of_life(site, worker, now) and (worker.has_answered or not is_first):
            return replace(site, trial=None, failure=site.failure if is_rollback else None)
        return site
    if now < started + _patience(worker):
        return replace(site, trial=Trial(spec_hash=trial.spec_hash, started=started))
    late = f"the worker was not ready after {worker.deadline:g} s" + (f" ({worker.cause})" if worker.cause else "")
    cause = worker.cause if worker.phase == "failing" else late
    if is_rollback and site.failure is not None and site.failure.spec_hash != trial.spec_hash:
        return replace(site, trial=None, failure=replace(site.failure, rollback_cause=cause))
    site = replace(site, failure=Failure(spec_hash=trial.spec_hash, cause=cause, ticket=site.ticket))
    if (
        site.ticket is None
        and site.good is not None
        and template_part(site.good.spec_hash) != template_part(trial.spec_hash)
    ):
        site = replace(site, bad_template=template_part(trial.spec_hash))
    return replace(site, trial=None) if is_rollback else _go_back(site)


def _patience(worker: Worker) -> float:
    return min(RECOVERY_SECONDS, worker.deadline) if worker.phase == "failing" else worker.deadline


def _is_called_off(site: Site, trial: Trial, worker: Worker, rollout: Rollout | None) -> bool:
    """Return whether a trial is no longer worth its verdict.

    That is the case if the Model has been edited again, or if a user has skipped the site. A trial also cannot go on if
    its worker does not exist, and the job's spec no longer yields the template.
    """
    if worker.live != trial.spec_hash:
        buildable = worker.with_version(site.version) if site.version is not None else worker.latest
        if buildable.spec_hash != trial.spec_hash:
            return True
    if site.ticket is None or site.version is None or site.version.id != site.ticket.version:
        return False
    return _is_outdated(site, worker) or (rollout is not None and site.name in rollout.skipped)


def _go_back(site: Site) -> Site:
    return replace(site, trial=None) if site.good is None else _begin(site, site.good, site.ticket)


def _still_matters(failure: Failure, site: Site, worker: Worker, rollout: Rollout | None) -> bool:
    """Return whether the failed template might be tried again, or whether the rollout may still need the failure."""
    if worker.phase == "ready" and site.trial is None and worker.live == failure.spec_hash:
        return False
    if site.model and worker.latest.version is None:
        return True  # the Model is missing, and may be created again with the version that has failed
    if rollout is not None and failure.ticket is not None and failure.ticket.attempt == rollout.attempt:
        return True
    versions = (site.version, rollout and rollout.previous)
    hashes = {worker.live, worker.latest.spec_hash, *(worker.with_version(each).spec_hash for each in versions if each)}
    return failure.spec_hash in hashes
