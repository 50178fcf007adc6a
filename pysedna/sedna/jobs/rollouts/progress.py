"""Summarizes a rollout for people: in the status of the Model, in `pysedna status` and on the status page. Does no I/O.

Nothing in a summary contains the credentials or the query of a URL.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal

from informers import ObjectKey
from informers.support import redact_url
from pysedna.sedna.jobs.rollouts.records import Awaited, Halt, Rollout, Site
from pysedna.sedna.jobs.rollouts.waves import (
    RESUME,
    Resume,
    Sites,
    is_complete,
    is_unready,
    is_updated,
    is_waiting,
)

type Phase = Literal["Running", "Complete", "Halted"]
_NAMES = 3  # how many sites a message names


@dataclass(frozen=True, slots=True)
class Progress:
    """How far the current version of a Model has come. Each site is in exactly one of the four groups.

    :param skipped: the names of the sites that a user has skipped.
    :param last_good_url: the redacted URL of the last good version before the current version, or "".
    :param updated: the sites that are up to date, whether or not they serve at the moment.
    :param replacing: the sites that have a ticket, and the sites whose repair has come up and is on trial.
    :param waiting: the sites that serve or restart, and have yet to be replaced.
    :param left_out: the sites that are offline, paused, skipped, starting or broken.
    :param serving: how many sites of all groups have a ready worker.
    :param unready: the updated sites that count against the limit, because they are not healthy.
    :param waits_for_unready: these sites leave no place for the sites that are prepared, and some of them are down.
    """

    model: ObjectKey
    phase: Phase
    attempt: str
    halt: Halt | None
    skipped: Sequence[str]
    last_good_url: str
    updated: Sequence[Site]
    replacing: Sequence[Site]
    waiting: Sequence[Site]
    left_out: Sequence[Site]
    serving: int
    unready: Sequence[Site]
    waits_for_unready: bool

    @property
    def sites(self) -> int:
        """The number of all sites."""
        return len(self.updated) + len(self.replacing) + len(self.waiting) + len(self.left_out)

    @property
    def is_mostly_down(self) -> bool:
        """Whether more sites are down after their update than are up."""
        everyone = (*self.updated, *self.replacing, *self.waiting, *self.left_out)
        return sum(not site.is_up for site in self.unready) > sum(site.is_up for site in everyone)

    @property
    def stuck(self) -> list[Site]:
        """The sites that went offline or were paused during their replacement, and keep their places in the wave."""
        return [site for site in self.replacing if site.is_stuck]

    @property
    def unprepared(self) -> list[Site]:
        """The waiting sites whose download pods fail. `Site.obstacle` says why."""
        return [site for site in self.waiting if site.obstacle]

    @property
    def left_out_by_reason(self) -> dict[str, list[Site]]:
        """The sites that are `left_out`, by a word such as "offline"."""
        groups: dict[str, list[Site]] = {}
        for site in self.left_out:
            groups.setdefault("skipped" if site.name in self.skipped else _condition_of(site), []).append(site)
        return dict(sorted(groups.items()))

    def command(self, skip: str | None = None) -> list[str]:
        """Return the command that resumes the rollout, without the skipped sites and without the site `skip`."""
        request = Resume(self.attempt, (*self.skipped, *([] if skip is None else [skip])))
        model = ["model", self.model.name, "-n", self.model.namespace]
        # Flux removes the fields of kubectl's default field managers when it next applies the Model.
        return ["kubectl", "annotate", *model, "--field-manager=manual", "--overwrite", f"{RESUME}={request}"]

    @property
    def halt_message(self) -> str:
        """Where and why the rollout has halted, and the commands to go on. Empty unless the rollout has halted."""
        if self.halt is None:
            return ""
        retry, skip = shlex.join(self.command()), shlex.join(self.command(self.halt.site))
        known = f" (the last good URL is {self.last_good_url})" if self.last_good_url else ""
        model, job = f"the Model{known}", f"{self.halt.kind} {self.halt.site}"
        suspect = {"Model": model, "service": job, "both": f"{job} or {model}"}[self.halt.failure.suspect]
        advice = f"correct {suspect}, or retry with `{retry}`, or skip the site with `{skip}`"
        return f"the rollout has halted at {self.halt.site}: {self.halt.failure.cause}; {advice}"

    @property
    def unready_message(self) -> str:
        """Which sites are `unready`, and the command to go on if the rollout has to wait for them."""
        are_ready = any(site.state == "Serving" for site in self.unready)
        message = f"updated, but not ready{' for long enough' * are_ready}: {_names(self.unready)}"
        if not self.waits_for_unready:
            return message
        name = self.unready[0].name
        return f"{message}; the rollout waits for {name}, unless you skip it with `{shlex.join(self.command(name))}`"

    @property
    def message(self) -> str:
        """What the rollout has achieved and what it waits for, and the commands with which a user can help."""
        parts = [f"{len(self.updated)} of {self.sites} sites are up to date, {self.serving} serving"]
        if self.halt is not None:
            return f"{parts[0]}; {self.halt_message}"
        if self.unready:
            parts.append(self.unready_message)
        if self.replacing:
            parts.append(f"being replaced: {_names(self.replacing)}")
        for site in self.stuck[:1]:
            skip = shlex.join(self.command(site.name))
            parts.append(f"{site.name} is {site.state.lower()} and keeps its place; skip the site with `{skip}`")
        for site in self.unprepared[:1]:
            parts.append(f"waiting for {_names(self.unprepared)}: {site.obstacle}")
            parts += [f"skip the site with `{shlex.join(self.command(site.name))}`"] if self.updated else []
        if downloading := [site for site in self.waiting if isinstance(site.download, Awaited | None)]:
            parts.append(f"not downloaded yet: {_names(downloading)}")
        if recovering := [site for site in self.waiting if not site.is_healthy]:
            parts.append(f"not ready for long enough to get a place: {_names(recovering)}")
        parts += [f"{word}: {_names(sites)}" for word, sites in self.left_out_by_reason.items() if word != "skipped"]
        if down := [site for site in self.left_out if _is_back_in_vain(site) and site.name not in self.skipped]:
            retry = f"to try the edit again before they are healthy, run `{shlex.join(self.command())}`"
            parts.append(f"back on their old templates: {_names(down)}; {retry}")
        if skipped := [site for site in (*self.left_out, *self.updated) if site.name in self.skipped]:
            include = shlex.join(replace(self, skipped=()).command())
            parts.append(f"skipped: {_names(skipped)}; include these sites again with `{include}`")
        return "; ".join(parts)


def progress_of(model: ObjectKey, rollout: Rollout, sites: Sites) -> Progress:
    """Return the progress of a Model's rollout."""
    updated, replacing, waiting, left_out = groups = list[Site](), list[Site](), list[Site](), list[Site]()
    for name, site in sorted(sites.items()):
        if name in rollout.tickets or (
            site.is_proving and site.state == "Serving" and site.name not in rollout.skipped
        ):
            replacing.append(site)
        elif is_waiting(site, rollout):
            waiting.append(site)
        else:
            went_back = site.failure is not None and site.failure.suspect == "service"
            (updated if is_updated(site, rollout) and not went_back else left_out).append(site)
    unready = [site for site in updated if is_unready(site, rollout)]
    phase: Phase = "Halted" if rollout.halt is not None else "Complete" if is_complete(rollout, sites) else "Running"
    last_good_url = "" if rollout.previous is None else redact_url(rollout.previous.url)
    return Progress(
        model,
        phase,
        rollout.attempt,
        rollout.halt,
        rollout.skipped,
        last_good_url,
        *groups,
        serving=sum(site.state == "Serving" or site.serves_paused for site in sites.values()),
        unready=unready,
        waits_for_unready=bool(rollout.blocker) and not replacing and not all(site.is_up for site in unready),
    )


def _is_back_in_vain(site: Site) -> bool:
    has_gone_back = site.failure is not None and site.good is not None and site.target is None
    return has_gone_back and site.outage is not None and site.outage.is_lasting


def _condition_of(site: Site) -> str:
    """Return why a site is left out."""
    if site.is_rolled_back:
        return "rolled back"
    if site.state in ("Offline", "Paused"):
        return site.state.lower()
    if site.state == "Serving" and site.outage is not None:
        return "not ready for long enough"
    return "failing" if site.state == "Failing" or (site.outage and site.outage.has_failed) else "starting"


def _names(sites: Sequence[Site]) -> str:
    names = list(dict.fromkeys(site.name for site in sites))
    return ", ".join(names[:_NAMES]) + (f" and {len(names) - _NAMES} more" if len(names) > _NAMES else "")
