"""Refuses built-in kinds and fields that need a controller which the embedded cluster does not have."""

from informers.errors import NotFoundError
from informers.objects.views import Json
from pysedna.apiserver.builtin.kinds import BUILT_IN
from pysedna.apiserver.store import FieldError, invalid

_USE_REAL = "not supported by the embedded cluster, use a real API server"
_JOB_FIELDS = ("backoffLimitPerIndex", "manualSelector", "maxFailedIndexes", "podFailurePolicy", "successPolicy")


def check_kind(group: str, version: str, plural: str) -> None:
    """Raise NotFoundError if Kubernetes has this resource; for other names, return."""
    for kind in BUILT_IN.values():
        if (kind.resource.group, kind.resource.version, kind.resource.plural) == (group, version, plural):
            raise NotFoundError(f"{kind.resource.qualified}: {_USE_REAL}", details={})


def check_job(job: Json) -> None:
    """Raise InvalidError for the fields that the Job controller would ignore."""
    spec = job.get("spec") or {}
    problems = [FieldError.forbidden(f"spec.{name}", _USE_REAL) for name in _JOB_FIELDS if spec.get(name)]
    if problems:
        raise invalid("batch", "Job", str(job["metadata"].get("name", "")), problems)
