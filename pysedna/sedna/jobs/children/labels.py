"""The metadata of children: labels, the spec hash and annotations.

The labels with the job's name, the job's UID and the worker's type are the same as in upstream Sedna. These labels
select the pods of a worker. We add a label with the *spec hash*, which is a hash of the parts of the job's spec that
determine the child (see `spec_hash`). An annotation records the generation of the job for which the child was created.

Ownership is determined by the controller reference, not by labels. A pod may be labeled with the job's name but with
another UID. Such a pod belongs to an earlier job of the same name, and may still be running. The controller waits for
such pods to stop, and never changes them. Orphaned and restored children are an exception, see `Job.earlier_uids`.

The spec hash is computed from canonical JSON with defaults filled in. It does not change when fields are reordered, set
to null, or explicitly set to their defaults. The labels and the status of the job are not hashed, so changing them does
not replace any worker. For the effect of Models on the hash, see `pysedna.sedna.jobs.reconcile.inputs`.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from informers import Object
from pysedna.sedna.api.common import GROUP
from pysedna.sedna.jobs.children.job import Job

GENERATION = f"{GROUP}/job-generation"
ROLL = f"{GROUP}/roll"
ADOPTED = f"{GROUP}/adopted-spec-hash"
INPUTS = f"{GROUP}/inputs"
HELD_REPLICAS = f"{GROUP}/held-replicas"
LOST_PODS = f"{GROUP}/lost-pods"
APP = "app.sedna.io"
_OWNER = "pysedna.io/owner"  # the key of the job for which `apply_children` has written a child
_NAME_SUFFIX = f".{GROUP}/name"
HASH_LENGTH = 16  # hex digits, few enough to fit in a label value
# Up to version 0.6, Sedna's Global Manager used other names for two kinds, both in labels and in owner references.
_OLD_KINDS = {"JointInferenceService": "JointInference", "ObjectSearchService": "ObjectSearch"}

type Slot = tuple[str, str]
"""The type and the index of a worker, which identify the worker within its job. A sole worker has the index "0"."""


def prefix(kind: str) -> str:
    """Return the prefix of the label keys on the children of this kind of job."""
    return f"{kind.lower()}.{GROUP}/"


def name_label(kind: str) -> str:
    """Return the key of the label that holds the job's name."""
    return prefix(kind) + "name"


def uid_label(kind: str) -> str:
    """Return the key of the label that holds the job's UID."""
    return prefix(kind) + "uid"


def type_label(kind: str) -> str:
    """Return the key of the label that holds the worker's type."""
    return prefix(kind) + "worker-type"


def hash_label(kind: str) -> str:
    """Return the key of the label that holds the spec hash."""
    return prefix(kind) + "spec-hash"


def index_label(kind: str) -> str:
    """Return the key of the label that holds the worker's index."""
    return prefix(kind) + "worker-index"


def selector(job: Job[Any], worker_type: str, index: int | None = None) -> dict[str, str]:
    """Return the labels that select the pods of one worker type or, with `index`, of one worker of that type."""
    return {
        name_label(job.kind): job.name,
        uid_label(job.kind): _uid_for(job, (worker_type, str(index or 0))),
        type_label(job.kind): worker_type,
        **({} if index is None else {index_label(job.kind): str(index)}),
    }


def earlier_uids(job: Job[Any], children: Iterable[Object]) -> dict[Slot, str]:
    """Return the value of `Job.earlier_uids`. If two children belong to the same worker, the last child counts.

    An orphan from another namespace is left out, because it has the addresses and the cache of that namespace.
    """
    children = (each for each in children if each.controller or each.annotations.get(_OWNER) == str(job.object.key))
    uids = {slot_of(child.labels, job.kind): job_of(child.labels, job.kind)[1] or job.uid for child in children}
    return {} if set(uids.values()) == {job.uid} else uids


def with_uid(template: Mapping[str, Any], job: Job[Any], slot: Slot) -> Mapping[str, Any]:
    """Return a saved pod template with the UID that selects the worker now. The template may come from a backup."""
    own = {**template["metadata"]["labels"], uid_label(job.kind): _uid_for(job, slot)}
    return {**template, "metadata": {**template["metadata"], "labels": own}}


def _uid_for(job: Job[Any], slot: Slot) -> str:
    """Return the UID in a worker's labels. A new worker follows the first of its type, because they share a Service."""
    return job.earlier_uids.get(slot) or job.earlier_uids.get((slot[0], "0"), job.uid)


def old_selector(job: Job[Any], worker_type: str) -> dict[str, str]:
    """Return the labels with which Sedna 0.6 selects the pods of one worker type."""
    kind = _OLD_KINDS.get(job.kind, job.kind)
    return {
        name_label(kind): job.name,
        uid_label(kind): _uid_for(job, (worker_type, "0")),
        type_label(kind): worker_type,
    }


def has_old_labels(child_labels: Mapping[str, str], job: Job[Any]) -> bool:
    """Return whether a child of the job has labels that only Sedna 0.6 and earlier versions set."""
    return job.kind in _OLD_KINDS and job.has_uid(child_labels.get(uid_label(_OLD_KINDS[job.kind])))


def job_of(child_labels: Mapping[str, str], kind: str) -> tuple[str | None, str | None]:
    """Return the name and the UID of the job for which a child was created."""
    return _value(child_labels, name_label, kind), _value(child_labels, uid_label, kind)


def jobs_named_by(child_labels: Mapping[str, str]) -> dict[str, str]:
    """Return the job names in a child's labels, by the key of the label. See `name_labels`."""
    return {key: name for key, name in child_labels.items() if key.endswith(_NAME_SUFFIX)}


def name_labels(kind: str) -> list[str]:
    """Return the keys of the labels that may hold the name of a job of this kind."""
    return [name_label(each) for each in (kind, _OLD_KINDS.get(kind)) if each]


def worker_of(child_labels: Mapping[str, str], kind: str) -> tuple[str | None, str | None]:
    """Return the type and index of the worker that a child belongs to."""
    return _value(child_labels, type_label, kind), child_labels.get(index_label(kind))


def slot_of(child_labels: Mapping[str, str], kind: str) -> Slot:
    """Return the result of `worker_of`, with defaults for missing labels."""
    worker_type, index = worker_of(child_labels, kind)
    return worker_type or "", index or "0"


def _value(child_labels: Mapping[str, str], key: Callable[[str], str], kind: str) -> str | None:
    value = child_labels.get(key(kind))
    return child_labels.get(key(_OLD_KINDS[kind])) if value is None and kind in _OLD_KINDS else value


def is_selected(child: Object, job: Job[Any], worker_type: str) -> bool:
    """Return whether a child has the labels that select the pods of this worker type."""
    return all(child.labels.get(key) == value for key, value in selector(job, worker_type).items())


def metadata(
    job: Job[Any], name: str, own_labels: Mapping[str, str], annotations: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Return the metadata of a pod or Deployment, including an annotation with the job's current generation."""
    return {
        "name": name,
        "namespace": job.namespace,
        "labels": dict(own_labels),
        "annotations": {**(annotations or {}), GENERATION: str(job.generation)},
    }


def spec_hash_of(child: Object, kind: str) -> str:
    """Return the spec hash with which a child was created, or an empty string if it has none."""
    return _text(child.labels, hash_label(kind))


def generation_of(child: Object) -> int:
    """Return the job generation for which a child was created, or 0 if the annotation is missing or invalid."""
    text = _text(child.annotations, GENERATION)
    return int(text) if text.isdecimal() and len(text) < 20 else 0


def _text(mapping: Mapping[str, str], key: str) -> str:
    value = mapping.get(key)
    return value if isinstance(value, str) else ""


def spec_hash(parts: Any) -> str:
    """Return the hash of plain JSON data as hex digits. The hash is the same on every machine and Python version."""
    text = json.dumps(_canonical(parts), sort_keys=True, separators=(",", ":"), ensure_ascii=True)
    return hashlib.sha256(text.encode()).hexdigest()[:HASH_LENGTH]


def models_hash(spec_hash: str) -> str:
    """Return the part of a worker's spec hash after the "-", which is the hash of the locations of its Models.

    The result is empty unless the worker serves Models.
    """
    return spec_hash.partition("-")[2]


def template_part(spec_hash: str) -> str:
    """Return the part of a worker's spec hash that depends only on the job's spec."""
    return spec_hash.partition("-")[0]


def _canonical(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {str(key): _canonical(part) for key, part in value.items() if part is not None}
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [_canonical(part) for part in value]
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value
