"""How often and how long the workers of a job may run: the fields that its spec shares with `batch/v1` Jobs."""

from __future__ import annotations

from dataclasses import dataclass

from pysedna.sedna.api import JobWorker
from pysedna.sedna.api.common import Base

RETRIES = 6  # the default of Kubernetes


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of a job. None means: no limit.

    - `at_once`: how many pods run at the same time
    - `retries`: how often pods may fail and containers may restart. With None, the first pod that fails ends the job,
      and containers restart without end
    - `seconds`: after this time, the job has failed
    - `kept`: for how many seconds the job is kept after it has finished
    """

    at_once: int | None = None
    retries: int | None = None
    seconds: int | None = None
    kept: int | None = None


def limits_of(spec: Base) -> Limits:
    """The limits in the spec of a job."""
    if not isinstance(spec, JobWorker):
        return Limits()
    return Limits(
        at_once=1 if spec.parallelism is None else spec.parallelism,
        retries=RETRIES if spec.backoff_limit is None else spec.backoff_limit,
        seconds=spec.active_deadline_seconds,
        kept=spec.ttl_seconds_after_finished,
    )


def completions(spec: JobWorker) -> int:
    """How many workers have to succeed: without `completions`, as many as run at the same time."""
    return spec.completions or spec.parallelism or 1
