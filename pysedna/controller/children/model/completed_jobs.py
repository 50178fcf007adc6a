"""The format of the owner's annotation that lists its completed Jobs. This module does no I/O.

The annotation is a JSON object. Its names are the keys of the Jobs, and each value is a list with the fields of
`CompletedJob`. The module `job` says how the record is used.
"""

import hashlib
import re
from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

import msgspec

from informers import Json, Object
from pysedna.controller.children.model.desired import Desired

_PART = 8  # hex digits
_DIGEST = re.compile("[0-9a-f]{16}")


class CompletedJob(NamedTuple):
    """An entry of the record."""

    digest: str
    """A digest of the owner's uid, followed by a digest of the Job's pod spec."""
    uid: str
    cleanup: str
    """The id of the cleanup that has created the Job, or "" for a Job of `reconcile`."""


class _FirstVersion(NamedTuple):
    digest: str
    uid: str


type Record = Mapping[str, CompletedJob | _FirstVersion]


@lru_cache(maxsize=16)  # a reconcile decodes the same annotation once for each of its Jobs
def decode(text: str) -> Record | None:
    """Return the record in an annotation, or None if the annotation is damaged or has the format of a later release."""
    try:
        entries = msgspec.json.decode(text or "{}", type=dict[str, list[str]])
        record = {key: CompletedJob(*each) if len(each) == 3 else _FirstVersion(*each) for key, each in entries.items()}
    except msgspec.DecodeError, TypeError:
        return None
    return record if all(_DIGEST.fullmatch(entry.digest) for entry in record.values()) else None


def encode(record: Record) -> str:
    """Return the value of the annotation, or "" if the owner needs no annotation."""
    return msgspec.json.encode(record, order="sorted").decode() if record else ""


def run_digest(owner: Object, job: Desired) -> str:
    """Return the value for `CompletedJob.digest`."""
    return _hash(owner.uid)[:_PART] + _hash(_pod(job))[:_PART]


def entry_of(record: Record, owner: Object, job: Desired) -> CompletedJob | None:
    """Return the entry for a Job of this name. An entry that was copied or restored with the owner does not count."""
    entry = record.get(str(job.id.key))
    if isinstance(entry, _FirstVersion):
        return _upgraded(entry, owner, job)
    return entry if entry is not None and entry.digest[:_PART] == _hash(owner.uid)[:_PART] else None


def has_same_pod(entry: CompletedJob, job: Desired) -> bool:
    """Return whether the completed Job had the pod spec that `job` has."""
    return entry.digest[_PART:] == _hash(_pod(job))[:_PART]


def _upgraded(entry: _FirstVersion, owner: Object, job: Desired) -> CompletedJob:
    """Convert an entry of the first version, which has one digest of the owner's uid and the pod spec together.

    With ``update=False``, that digest has None in place of the pod spec. If the digest differs, we cannot tell whether
    the owner or the pod spec has changed. We assume that it is the pod spec, because a new owner would repeat the Job.
    """
    is_same = any(entry.digest == _hash([owner.uid, pod])[: 2 * _PART] for pod in (_pod(job), None))
    digest = run_digest(owner, job)
    return CompletedJob(digest if is_same else digest[:_PART] + "0" * _PART, entry.uid, "")


def _pod(job: Desired) -> Json | None:
    pod: Json | None = (job.manifest.get("spec") or {}).get("template", {}).get("spec")
    return pod


def _hash(value: object) -> str:
    return hashlib.sha256(msgspec.json.encode(value, order="sorted")).hexdigest()
