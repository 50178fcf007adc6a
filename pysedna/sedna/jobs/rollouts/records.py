"""The stored state of rollouts: one `Site` for each worker that serves requests, and one `Rollout` for each Model.

Each record is JSON in an annotation of a ControllerRevision, which belongs to the worker's job or to the Model. A
status would not do, because Sedna's own CustomResourceDefinitions drop unknown fields, and because the records contain
URLs with credentials. A ConfigMap would not do either: the manager creates pods from the saved templates, and
Kubernetes' role `edit` may write ConfigMaps but not ControllerRevisions.

The field `data` of a ControllerRevision is immutable. With annotations, each change of a record is a single write that
fails if the writer has not seen the previous change. Times are Unix times on the clocks of the managers.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, TypeVar

import msgspec

from informers import GroupVersionKind, Object
from pysedna.sedna.api.common import GROUP, Base
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import Version

REVISION = GroupVersionKind("apps/v1", "ControllerRevision")
RECORD = f"{GROUP}/record"  # a label whose value is "site" or "rollout"
STATE = f"{GROUP}/state"
TEMPLATE = f"{GROUP}/last-good-template"

State = Literal["Serving", "Starting", "Failing", "Offline", "Paused"]
"""Whether a site has a ready pod, waits for one, has a pod that reports an error, is silent, or must not be changed."""

T = TypeVar("T")


class Revision(Base, frozen=True, kw_only=True):
    """One template of a worker. `version` is None if the worker has no Model, or if the version is unknown."""

    spec_hash: str
    version: Version | None = None


class Ticket(Base, frozen=True, kw_only=True):
    """The permission for one site to replace its worker.

    :param number: grows with each ticket for the same site.
    :param version: the `Version.id` that the new worker must have.
    :param attempt: the `Rollout.attempt` in which the ticket was issued.
    :param is_free: the ticket takes no place in a wave, because the site was not serving anyway.
    :param has_failed: the rollout has noticed that the site had to go back.
    """

    number: int
    version: str
    attempt: str
    is_free: bool = False
    has_failed: bool = False


class Trial(Base, frozen=True, kw_only=True):
    """A template that has yet to prove that it works.

    :param started: since when the new worker has had the chance to start. None while the old worker stops, and while
        the site is offline or paused.
    :param ready: since when the pods that `pods` identifies have been ready without a restart.
    """

    spec_hash: str
    started: float | None = None
    ready: float | None = None
    pods: str = ""


class Failure(Base, frozen=True, kw_only=True):
    """A template that has failed its trial.

    :param ticket: the ticket with which the trial began, if any.
    :param rollback_cause: why the template that last worked has failed too, if it has.
    """

    spec_hash: str
    cause: str
    ticket: Ticket | None = None
    rollback_cause: str = ""


class Site(Base, frozen=True, kw_only=True):
    """The record of one worker.

    :param kind: the kind of the worker's job.
    :param name: the name of the worker's job. People know the site by this name.
    :param model: the name of the Model that the job's spec gives to the worker, if any.
    :param cause: why the site is in the state Failing.
    :param unready_since: since when a worker that is not on trial has had no ready pod.
    :param version: the version of the Model that the worker runs, or is about to run.
    :param good: the template that last worked. The template itself is in the annotation `TEMPLATE`.
    :param forbidden: why the running template is not saved, or why the saved template was dropped.
    :param bad_template: the template part of the job's spec hash, if an edit of the job itself has failed.
    :param ticket: the ticket with which the latest replacement began, if that replacement needed one.
    :param answered: the number of the last ticket that the site has used or declined.
    :param waiting: the spec hash with which the site has been waiting for a ticket since before a halt.
    :param obstacle: why the download pod cannot fetch the Model's current version.
    :param prepared: the `Version.id` that the download pod has fetched.
    :param prepared_at: when the manager first saw that the download pod had succeeded.
    :param checks: how often the download pod was repeated because its result was too old.
    :param checking_since: when the site began to repeat the download pod for the ticket that it has yet to answer.
    """

    kind: str
    name: str
    worker: str
    node: str = ""
    model: str = ""
    state: State = "Starting"
    cause: str = ""
    unready_since: float | None = None
    version: Version | None = None
    good: Revision | None = None
    forbidden: Problem | None = None
    trial: Trial | None = None
    failure: Failure | None = None
    bad_template: str = ""
    ticket: Ticket | None = None
    answered: int = 0
    waiting: str = ""
    obstacle: str = ""
    prepared: str = ""
    prepared_at: float | None = None
    checks: int = 0
    checking_since: float | None = None


class Halt(Base, frozen=True, kw_only=True):
    """The site whose failure has halted a rollout. `since` is the time of the halt."""

    site: str
    cause: str
    since: float
    node: str = ""


class Rollout(Base, frozen=True, kw_only=True):
    """The record of one Model.

    :param version: the version that the sites should get.
    :param previous: the last good version before `version`.
    :param attempt: changes with each new version, and each time a user resumes the rollout.
    :param resumed: the attempt that a user has last resumed. The Model's annotation may still name that attempt.
    :param since: when the attempt began.
    :param is_proven: a site has passed its trial with `version`, so the first wave is over.
    :param was_complete: the rollout has been complete at some time.
    :param tickets: the tickets that have not been returned, by the name of the site's record.
    :param skipped: the names of the sites that keep their model until the next version or request.
    """

    version: Version
    attempt: str
    since: float
    resumed: str = ""
    previous: Version | None = None
    is_proven: bool = False
    was_complete: bool = False
    halt: Halt | None = None
    tickets: Mapping[str, Ticket] = {}
    skipped: tuple[str, ...] = ()


def record_name(owner: Object, part: str) -> str:
    """Return the name of a record. The name includes the owner's UID, so an earlier owner's record is never in the way.

    :param part: the worker's type and index, or "rollout".
    """
    return f"{owner.name[:150].rstrip('.-')}-{part}-{spec_hash(owner.uid)[:8]}"


def rollout_name(model: Object) -> str:
    """Return the name of a Model's record."""
    return record_name(model, "rollout")


def read_site(stored: Object | None) -> Site | None:
    """Return the Site in a ControllerRevision, or None if there is none, or if its job has abandoned the record."""
    is_abandoned = stored is not None and (stored.controller is None or stored.deletion_timestamp is not None)
    return None if is_abandoned else _decode(stored, STATE, Site)


def read_rollout(stored: Object | None) -> Rollout | None:
    """Return the Rollout in a ControllerRevision, or None if there is none."""
    return _decode(stored, STATE, Rollout)


def read_template(stored: Object | None) -> dict[str, Any] | None:
    """Return the pod template that last worked at a site, or None if there is none."""
    match template := _decode(stored, TEMPLATE, dict[str, Any]):
        case {"metadata": {"labels": {}}, "spec": {"containers": [_, *_]}}:
            return template
    return None


def annotations_of(record: Site | Rollout, template: Mapping[str, Any] | None = None) -> dict[str, str | None]:
    """Return the annotations that store a record. An annotation with the value None must be removed."""
    saved = None if template is None else msgspec.json.encode(template, order="sorted").decode()
    return {STATE: msgspec.json.encode(record, order="deterministic").decode(), TEMPLATE: saved}


def _decode(stored: Object | None, annotation: str, type_: type[T]) -> T | None:
    try:
        return None if stored is None else msgspec.json.decode(stored.annotations.get(annotation, ""), type=type_)
    except (msgspec.DecodeError, RecursionError):
        return None  # a damaged record counts as missing, and its controller writes a new one
