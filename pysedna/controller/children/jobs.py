"""Keeps a completed Job from running again after it has been deleted. Pure.

An annotation of the owner records the Jobs that have completed. A Job with ttlSecondsAfterFinished could finish and
disappear while the operator is down, and we would run it again. So we set the TTL only after recording the Job. A
failed Job is not recorded: it stays, and deleting it is the way to try again.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

import msgspec

from informers import Json, Object
from pysedna.controller.children.marks import COMPLETED, Owner

JOB = ("batch", "Job")
TTL = "ttlSecondsAfterFinished"
_WITHHELD = "pysedna.io/ttl-seconds-after-finished"


class CompletedJob(NamedTuple):
    """A Job that has completed. `digest` is that of `run_digest`."""

    digest: str
    uid: str


def withhold_ttl(manifest: Json) -> None:
    """Move the TTL of a Job into an annotation."""
    if isinstance(spec := manifest.get("spec"), dict) and TTL in spec:
        manifest["metadata"].setdefault("annotations", {})[_WITHHELD] = str(spec.pop(TTL))


def due_ttl(job: Object) -> int | None:
    """Return the TTL that was withheld from `job`, unless it has it already."""
    text = job.annotations.get(_WITHHELD, "")
    return int(text) if text.isdecimal() and job["spec"].get(TTL) != int(text) else None


def has_ended(job: Object, *outcomes: str) -> bool:
    """Whether `job` has one of these conditions: "Complete" or "Failed"."""
    conditions = (job.get("status") or {}).get("conditions") or ()
    return any(condition.get("type") in outcomes and condition.get("status") == "True" for condition in conditions)


def run_digest(manifest: Json, owner: Owner, *, update: bool) -> str:
    """Return what tells two runs of one name apart: the owner and, unless the Job is never updated, the pod."""
    pod = (manifest.get("spec") or {}).get("template", {}).get("spec") if update else None
    return hashlib.sha256(msgspec.json.encode([owner.obj.uid, pod], order="sorted")).hexdigest()[:16]


def annotation(owner: Owner) -> str:
    """Return the name of the annotation with the record."""
    return COMPLETED + owner.reconciler


def record(owner: Owner) -> Mapping[str, CompletedJob]:
    """Return the completed Jobs of `owner`, by key."""
    return _decode(owner.obj.annotations.get(annotation(owner), "{}"))


@lru_cache(maxsize=16)  # a reconcile asks for each of its Jobs
def _decode(text: str) -> Mapping[str, CompletedJob]:
    try:
        return msgspec.json.decode(text, type=dict[str, CompletedJob])
    except msgspec.DecodeError:
        return {}


def encode(runs: dict[str, CompletedJob]) -> str:
    """Return the value of the annotation, which is empty if there is nothing to record."""
    return msgspec.json.encode(runs, order="sorted").decode() if runs else ""


def stand_in(manifest: Json, run: CompletedJob) -> Object:
    """Return what a reconcile sees of a completed Job that no longer exists."""
    status = {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}
    return Object.from_dict(manifest | {"metadata": manifest["metadata"] | {"uid": run.uid}, "status": status})
