"""The metadata of children: labels, the spec hash and annotations.

The labels with the job's name and uid and the worker's type are upstream's; they select the pods of a worker. Added are
the hash of the spec parts that shape the child (see `spec_hash`) and the generation of the job for which it was made.

Labels do not decide about ownership, the controller reference does. Pods with the name of the job and another uid may
still run for an earlier job of that name. They are waited for and never changed.

The spec hash is taken from canonical JSON with defaults filled in: the order of fields, a null and a default that is
written out make no difference. Labels and status of the job do not count, so they replace no worker. For Models, see
`pysedna.sedna.jobs.reconcile.inputs`.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

from informers import Object
from pysedna.sedna.api.common import GROUP
from pysedna.sedna.jobs.children.job import Job

GENERATION = f"{GROUP}/job-generation"
ROLL = f"{GROUP}/roll"
ADOPTED = f"{GROUP}/adopted-spec-hash"
INPUTS = f"{GROUP}/inputs"
APP = "app.sedna.io"
HASH_LENGTH = 16  # hex digits; fits a label


def prefix(kind: str) -> str:
    """The prefix of the label keys for the children of a kind."""
    return f"{kind.lower()}.{GROUP}/"


def name_label(kind: str) -> str:
    """The key of the label with the job's name."""
    return prefix(kind) + "name"


def uid_label(kind: str) -> str:
    """The key of the label with the job's uid."""
    return prefix(kind) + "uid"


def type_label(kind: str) -> str:
    """The key of the label with the worker's type."""
    return prefix(kind) + "worker-type"


def hash_label(kind: str) -> str:
    """The key of the label with the spec hash."""
    return prefix(kind) + "spec-hash"


def index_label(kind: str) -> str:
    """The key of the label with the worker's index."""
    return prefix(kind) + "worker-index"


def selector(job: Job[Any], worker_type: str, index: int | None = None) -> dict[str, str]:
    """The labels that select the pods of one worker type, or of one worker of that type."""
    return {
        name_label(job.kind): job.name,
        uid_label(job.kind): job.uid,
        type_label(job.kind): worker_type,
        **({} if index is None else {index_label(job.kind): str(index)}),
    }


def worker_of(child_labels: Mapping[str, str], kind: str) -> tuple[str | None, str | None]:
    """The type and index of the worker that a child belongs to."""
    return child_labels.get(type_label(kind)), child_labels.get(index_label(kind))


def is_selected(child: Object, job: Job[Any], worker_type: str) -> bool:
    """Whether a child carries the labels that select the pods of that worker type."""
    return all(child.labels.get(key) == value for key, value in selector(job, worker_type).items())


def metadata(
    job: Job[Any], name: str, own_labels: Mapping[str, str], annotations: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """The metadata of a pod or Deployment. An annotation says for which generation of the job it was made."""
    return {
        "name": name,
        "namespace": job.namespace,
        "labels": dict(own_labels),
        "annotations": {**(annotations or {}), GENERATION: str(job.generation)},
    }


def spec_hash_of(child: Object, kind: str) -> str:
    """The spec hash that a child was made with; empty if it has none."""
    return _text(child.labels, hash_label(kind))


def generation_of(child: Object) -> int:
    """The generation for which a child was made; 0 if the annotation is missing or invalid."""
    text = _text(child.annotations, GENERATION)
    return int(text) if text.isdecimal() and len(text) < 20 else 0


def _text(mapping: Mapping[str, str], key: str) -> str:
    value = mapping.get(key)
    return value if isinstance(value, str) else ""


def spec_hash(parts: Any) -> str:
    """The hash of plain JSON data as hex digits. Equal data give equal hashes on every machine and Python version."""
    text = json.dumps(_canonical(parts), sort_keys=True, separators=(",", ":"), ensure_ascii=True)
    return hashlib.sha256(text.encode()).hexdigest()[:HASH_LENGTH]


def _canonical(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {str(key): _canonical(part) for key, part in value.items() if part is not None}
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [_canonical(part) for part in value]
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value
