"""Runs Jobs on a schedule, like the CronJob of Kubernetes. See README.md."""

from datetime import UTC, datetime
from typing import Annotated, Literal

import msgspec
from cronsim import CronSim, CronSimError
from lightkube.models.batch_v1 import Job, JobSpec
from lightkube.models.meta_v1 import ObjectMeta

from pysedna import AdmissionRequest, Context, CustomResource, Manager, Owns, Result, Status, TerminalError, crd

type Count = Annotated[int, msgspec.Meta(ge=0)]
type Field = Annotated[str, msgspec.Meta(pattern=r"^[!-~]+$")]  # ASCII without white space


class CommonSpec(msgspec.Struct, rename="camel"):
    job: JobSpec
    concurrency_policy: Literal["Allow", "Forbid", "Replace"] = "Allow"
    suspend: bool = False
    successful_jobs_history_limit: Count = 3
    failed_jobs_history_limit: Count = 1


class CronJobSpec(CommonSpec, kw_only=True):
    schedule: Annotated[str, msgspec.Meta(pattern=r"^[!-~]+( [!-~]+){4}$")]  # in UTC


class Schedule(msgspec.Struct, rename="camel"):
    minute: Field = "*"
    hour: Field = "*"
    day_of_month: Field = "*"
    month: Field = "*"
    day_of_week: Field = "*"


class CronJobSpecV2(CommonSpec, kw_only=True):
    schedule: Schedule


class CronJobStatus(Status):
    active: list[str] = msgspec.field(default_factory=list)
    last_schedule_time: datetime | None = None


class CronJob(CustomResource):
    api_version = "example.com/v1"
    spec: CronJobSpec
    status: CronJobStatus


class CronJobV2(CustomResource):
    api_version, kind = "example.com/v2", "CronJob"
    spec: CronJobSpecV2
    status: CronJobStatus


CRD = crd(CronJob, versions=[CronJobV2], columns={"Last": ".status.lastScheduleTime", "Active": ".status.active"})


def state(job: Job) -> str:
    conditions = (job.status and job.status.conditions) or []
    return next((c.type for c in conditions if c.type in ("Complete", "Failed") and c.status == "True"), "Active")


def last_and_next(schedule: str, now: datetime) -> tuple[datetime, datetime]:
    try:
        upcoming = next(CronSim(schedule, now))
        return next(CronSim(schedule, upcoming, reverse=True)), upcoming
    except (CronSimError, StopIteration) as error:
        raise TerminalError(f"{schedule!r} is not a cron schedule: {str(error) or 'no date matches'}") from None


def reconcile(cron: CronJob, context: Context) -> Result:
    spec, now, jobs = cron.spec, datetime.now(UTC), context.children(Job)  # sorted by name, and thus by age
    active, complete, failed = ([job for job in jobs if state(job) == s] for s in ("Active", "Complete", "Failed"))
    history = complete[::-1][: spec.successful_jobs_history_limit] + failed[::-1][: spec.failed_jobs_history_limit]
    due, upcoming = last_and_next(spec.schedule, now)  # earlier missed runs are skipped
    name = f"{cron.name}-{int(due.timestamp()) // 60}"  # one name per run, so that a retry starts no second Job
    since = cron.status.last_schedule_time or datetime.fromisoformat(cron.metadata.creation_timestamp or "")
    started = any(job.metadata and job.metadata.name == name for job in jobs)
    if due > since and not started and not spec.suspend and not (spec.concurrency_policy == "Forbid" and active):
        active, started = [*active, Job(metadata=ObjectMeta(name=name), spec=spec.job)], True
    active = active[-1:] if spec.concurrency_policy == "Replace" else active
    stored = context.apply_children(active + history)  # and deletes all other Jobs
    cron.status.active = [job.name for job in stored][: len(active)]
    if started and due > since:
        cron.status.last_schedule_time = due
    cron.status.set("Ready", True, reason="Suspended" if spec.suspend else "Scheduled")  # whatever its Jobs do
    return Result(requeue_after=(upcoming - now).total_seconds())


def default(cron: CronJob, request: AdmissionRequest[CronJob]) -> None:
    if (pod := cron.spec.job.template.spec) and not pod.restartPolicy:
        pod.restartPolicy = "OnFailure"  # a Job does not allow the default, Always


def validate(cron: CronJob, request: AdmissionRequest[CronJob]) -> None:
    if len(cron.name) > 52:
        request.deny("must be at most 52 characters, to leave room for the suffix of a Job", field="metadata.name")
    try:
        last_and_next(cron.spec.schedule, datetime.now(UTC))
    except TerminalError as error:
        request.deny(str(error), field="spec.schedule")


def to_v1(cron: CronJobV2) -> CronJob:
    fields = msgspec.structs.asdict(cron.spec)
    fields["schedule"] = " ".join(msgspec.structs.astuple(cron.spec.schedule))
    return CronJob(spec=CronJobSpec(**fields), status=cron.status)


def to_v2(cron: CronJob) -> CronJobV2:
    fields = msgspec.structs.asdict(cron.spec)
    fields["schedule"] = Schedule(*cron.spec.schedule.split())
    return CronJobV2(spec=CronJobSpecV2(**fields), status=cron.status)


def setup(manager: Manager) -> None:
    manager.reconciler(CronJob, reconcile, owns=[Owns(Job, update=False)])
    manager.webhook(CronJob, default=default, validate=validate)
    manager.conversion(CronJob, CronJobV2, to_hub=to_v1, from_hub=to_v2)
