"""Refuses the fields of Jobs that the Job controller of the embedded cluster does not implement."""

from informers.objects.views import Json
from pysedna.apiserver.store import FieldError, invalid

_USE_REAL = "not supported by the embedded cluster, use a real API server"
_JOB_FIELDS = ("backoffLimitPerIndex", "manualSelector", "maxFailedIndexes", "podFailurePolicy", "successPolicy")


def check_job(job: Json) -> None:
    """Raise InvalidError for the fields that the Job controller would ignore."""
    spec = job.get("spec") or {}
    problems = [FieldError.forbidden(f"spec.{name}", _USE_REAL) for name in _JOB_FIELDS if spec.get(name)]
    if problems:
        raise invalid("batch", "Job", str(job["metadata"].get("name", "")), problems)
