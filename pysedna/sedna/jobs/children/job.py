"""A job as its controller sees it: the object, the decoded spec with its limits, and the plain status.

The status is not decoded, because other writers (local controllers, older managers) may put anything there.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

import msgspec

from informers import Object
from pysedna.sedna.api import JobWorker
from pysedna.sedna.api.common import Base
from pysedna.sedna.jobs.children.problems import INVALID_SPEC, Problem

S = TypeVar("S", bound=Base)
RETRIES = 6  # the default of Kubernetes


@dataclass(frozen=True, slots=True)
class Job(Generic[S]):
    """One object of a Sedna kind."""

    object: Object
    kind: str
    namespace: str
    name: str
    uid: str
    generation: int
    annotations: Mapping[str, str]
    spec: S
    status: Mapping[str, Any]

    @property
    def conditions(self) -> Sequence[Mapping[str, Any]]:
        """The conditions of the status, in their order."""
        found = self.status.get("conditions")
        return found if isinstance(found, Sequence) else ()


def read_job(obj: Object, spec: type[S]) -> Job[S] | Problem:
    """Decode a stored job. The problem of an invalid spec names the field."""
    body = obj.to_dict()
    try:
        decoded = msgspec.convert(body.get("spec"), spec)
    except msgspec.ValidationError as error:
        return Problem(INVALID_SPEC, f"invalid spec: {str(error).replace('`$', '`$.spec')}")
    return Job(
        object=obj,
        kind=obj.kind,
        namespace=obj.namespace,
        name=obj.name,
        uid=obj.uid,
        generation=obj.generation,
        annotations=obj.annotations,
        spec=decoded,
        status=body.get("status") or {},
    )


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of a job. None means: no limit.

    - `parallelism`: how many pods run at the same time
    - `retries`: how often pods may fail and containers may restart. With None, the first pod that fails ends the job,
      and containers restart without end
    - `deadline_seconds`: after this time, the job has failed
    - `ttl_seconds`: for how many seconds the job is kept after it has finished
    """

    parallelism: int | None = None
    retries: int | None = None
    deadline_seconds: int | None = None
    ttl_seconds: int | None = None


def limits_of(spec: Base) -> Limits:
    """The limits in the spec of a job."""
    if not isinstance(spec, JobWorker):
        return Limits()
    return Limits(
        parallelism=1 if spec.parallelism is None else spec.parallelism,
        retries=RETRIES if spec.backoff_limit is None else spec.backoff_limit,
        deadline_seconds=spec.active_deadline_seconds,
        ttl_seconds=spec.ttl_seconds_after_finished,
    )


def completions(spec: JobWorker) -> int:
    """How many workers have to succeed: without `completions`, as many as run at the same time.

    :param spec: a spec with the fields of a `batch/v1` JobSpec.
    """
    return spec.completions or spec.parallelism or 1
