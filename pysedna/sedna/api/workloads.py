"""The specs of Deployments and Jobs, which some Sedna resources contain, and the statuses of jobs and services.

The specs accept all fields of an `apps/v1` DeploymentSpec or a `batch/v1` JobSpec. Each class documents which fields
the controllers use.
"""

from typing import Annotated, Literal

from msgspec import Meta

from pysedna.sedna.api.common import Base, Condition, Count, Int64, OpenObject, Time, Url, WorkerSpec

# The maximum number of pods per job. The limit exists because the cost of a reconcile grows with the number of pods.
MOST_PODS = 1000

type Phase = Literal["Pending", "Running", "Succeeded", "Failed"]


class LabelRequirement(Base, frozen=True, kw_only=True):
    """A requirement on one label."""

    key: str
    operator: str
    values: list[str] | None = None


class LabelSelector(Base, frozen=True, kw_only=True):
    """A label selector."""

    match_labels: dict[str, str] | None = None
    match_expressions: list[LabelRequirement] | None = None


class RollingUpdate(Base, frozen=True, kw_only=True):
    """The limits of a rolling update."""

    max_surge: int | str | None = None
    max_unavailable: int | str | None = None


class DeploymentStrategy(Base, frozen=True, kw_only=True):
    """How pods are replaced."""

    type: str | None = None
    rolling_update: RollingUpdate | None = None


class DeploymentWorker(WorkerSpec, frozen=True, kw_only=True):
    """A worker with the spec of a Deployment. Only `replicas` and `template` are used."""

    replicas: Count | None = None
    selector: LabelSelector | None = None
    strategy: DeploymentStrategy | None = None
    min_ready_seconds: Count | None = None
    paused: bool | None = None
    progress_deadline_seconds: Count | None = None
    revision_history_limit: Count | None = None


class JobWorker(WorkerSpec, frozen=True, kw_only=True):
    """A worker with the spec of a Job.

    Only `template`, `completions`, `parallelism`, `backoffLimit`, `activeDeadlineSeconds`, `ttlSecondsAfterFinished`
    and `suspend` are used. They have the same meaning as in a Kubernetes Job.
    """

    completions: Annotated[int, Meta(ge=1, le=MOST_PODS, extra_json_schema={"format": "int32"})] | None = None
    parallelism: Annotated[int, Meta(ge=0, le=MOST_PODS, extra_json_schema={"format": "int32"})] | None = None
    backoff_limit: Count | None = None
    active_deadline_seconds: Annotated[int, Meta(ge=1, extra_json_schema={"format": "int64"})] | None = None
    ttl_seconds_after_finished: Count | None = None
    backoff_limit_per_index: Count | None = None
    completion_mode: str | None = None
    managed_by: str | None = None
    manual_selector: bool | None = None
    max_failed_indexes: Count | None = None
    pod_failure_policy: OpenObject | None = None
    pod_replacement_policy: str | None = None
    selector: LabelSelector | None = None
    success_policy: OpenObject | None = None
    suspend: bool | None = None


class DownloadedModel(Base, frozen=True, kw_only=True):
    """The commit of a model that the pods of a worker have downloaded from a model hub.

    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
    cache. The hub may have a newer commit.
    """

    worker: str
    url: str
    commit: str
    hub_unreachable: bool | None = None


class RunInput(Base, frozen=True, kw_only=True):
    """A Model or Dataset as it was when the job's workers started.

    Credentials are removed from the URL. The URL's query string is stored only as a hash, in `queryHash`.
    """

    kind: Literal["Model", "Dataset"]
    name: str
    url: Url
    query_hash: str | None = None
    format: str | None = None
    credential_name: str | None = None
    node_name: str | None = None
    commit: Annotated[str, Meta(pattern="^[0-9a-f]{40}$")] | None = None


class RunInputs(Base, frozen=True, kw_only=True):
    """The Models and Datasets that all pods of the job's current run use, including pods that are created later.

    A run is the execution of one version of the job's spec. Changing the spec starts a new run with a different
    `specHash`.
    """

    spec_hash: str
    objects: list[RunInput]


class WorkloadStatus(Base, frozen=True, kw_only=True):
    """The part of the status that jobs and services have in common."""

    start_time: Time | None = None
    active: Count | None = None
    failed: Count | None = None
    reason: Annotated[str, Meta(description="Why it does not run, in one word.")] | None = None
    message: Annotated[str, Meta(description="Why it does not run, and what to do.")] | None = None
    observed_generation: Int64 | None = None
    models: list[DownloadedModel] | None = None


class ServiceCondition(Condition, frozen=True, kw_only=True):
    """A condition of a service. The types are Pending, Running and Failed. A service can recover from Failed."""


class ServiceStatus(WorkloadStatus, frozen=True, kw_only=True):
    """The observed state of a service.

    `active` is the number of available workers. `failed` is the number of workers that currently cannot run.
    """

    conditions: list[ServiceCondition] | None = None


class CompletionStatus(WorkloadStatus, frozen=True, kw_only=True):
    """The status fields, other than `conditions`, of a job that runs to completion."""

    phase: Phase | None = None
    succeeded: Count | None = None
    completion_time: Time | None = None
    inputs: RunInputs | None = None


class JobCondition(Condition, frozen=True, kw_only=True):
    """A condition of a job. Types: Pending, Running, Suspended, Completed, Failed, SpecChanged."""

    data: str | None = None


class JobStatus(CompletionStatus, frozen=True, kw_only=True):
    """The observed state: the numbers of active, succeeded and failed pods."""

    conditions: list[JobCondition] | None = None
