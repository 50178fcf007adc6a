"""A job as its controller sees it: the stored object, the decoded spec with its limits, and the undecoded status.

The status is not decoded, because other writers (local controllers, Sedna's manager) might put anything there.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from informers import Object
from pysedna.sedna.api import JobWorker
from pysedna.sedna.api.common import Base, without_summary
from pysedna.sedna.jobs.children.problems import INVALID_SPEC, Problem

RETRIES = 6  # the default backoffLimit of a Kubernetes Job


@dataclass(frozen=True, slots=True)
class Job[S: Base]:
    """One stored Sedna job or service, with its decoded spec.

    A restored job has a new UID, but the labels of its children keep the earlier UID, because the selector of a
    Deployment is immutable. `earlier_uids` has these UIDs, by the type and the index of the worker. A restored
    job may also have lost its status, so `deployed` has the `Worker.deployed` from the record of the job's site.
    """

    object: Object
    kind: str
    namespace: str
    name: str
    uid: str
    generation: int
    annotations: Mapping[str, str]
    spec: S
    status: Mapping[str, Any]
    earlier_uids: Mapping[tuple[str, str], str] = field(default_factory=dict)
    deployed: str | None = None

    def has_uid(self, uid: str | None) -> bool:
        """Return whether a label with this UID refers to the job.

        :param uid: the value of the label.
        """
        return uid == self.uid or uid in self.earlier_uids.values()

    @property
    def conditions(self) -> Sequence[Mapping[str, Any]]:
        """The conditions of the status in their order, without the summary."""
        found = self.status.get("conditions")
        return without_summary(found) if isinstance(found, Sequence) else ()


def read_job[S: Base](obj: Object, spec: type[S]) -> Job[S] | Problem:
    """Decode a stored job. If the spec is invalid, return a Problem that names the invalid field."""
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
    """The limits of a job. A value of None means that there is no limit.

    - `parallelism`: how many pods may run at the same time.
    - `retries`: how often pods may fail and containers may restart. With None, the job fails as soon as a pod fails,
      but containers may restart any number of times.
    - `deadline_seconds`: the job fails if it runs longer than this.
    - `ttl_seconds`: for how many seconds the job is kept after it has finished.
    - `is_suspended`: no pod may run, and the time does not count towards the deadline.
    """

    parallelism: int | None = None
    retries: int | None = None
    deadline_seconds: int | None = None
    ttl_seconds: int | None = None
    is_suspended: bool = False


def limits_of(spec: Base) -> Limits:
    """Return the limits that the spec of a job sets."""
    if not isinstance(spec, JobWorker):
        return Limits()
    return Limits(
        parallelism=1 if spec.parallelism is None else spec.parallelism,
        retries=RETRIES if spec.backoff_limit is None else spec.backoff_limit,
        deadline_seconds=spec.active_deadline_seconds,
        ttl_seconds=spec.ttl_seconds_after_finished,
        is_suspended=bool(spec.suspend),
    )


def completions(spec: JobWorker) -> int:
    """Return how many workers have to succeed: `completions` if it is set, otherwise `parallelism`, otherwise 1.

    :param spec: a spec with the fields of a `batch/v1` JobSpec.
    """
    return spec.completions or spec.parallelism or 1
