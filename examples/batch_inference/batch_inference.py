"""Adds a kind to `pysedna manager`: a BatchInferenceJob applies a model to a dataset.

The manager finds the controller as soon as this package is installed:

    pip install ./examples/batch_inference
    pysedna crds | kubectl apply -f -
    pysedna manager

The job has the fields, retries and limits of a Kubernetes Job, waits for its Model and Dataset, and replaces its
workers when its spec changes.
"""

from typing import Any

import msgspec

from pysedna import Controller, Manager, crd
from pysedna.sedna.api import JobWorker, Reference
from pysedna.sedna.jobs import (
    Input,
    Job,
    JobKind,
    JobOptions,
    RunsToCompletion,
    Worker,
    add_job_controller,
    completions,
)


class BatchInferenceJobSpec(JobWorker, frozen=True, kw_only=True):
    """`JobWorker` adds `template` and `completions`."""

    model: Reference
    dataset: Reference
    batch_size: int = 32


class BatchInferenceJob(msgspec.Struct):
    """Applies a model to a dataset."""

    spec: BatchInferenceJobSpec


def setup(
    manager: Manager,
    *,
    options: JobOptions | None = None,
    sink: Any = None,
) -> Controller:
    """The entry point."""
    return add_job_controller(manager, KIND, options=options, sink=sink)


def workers(
    job: Job[BatchInferenceJobSpec],
    options: JobOptions,
) -> list[Worker]:
    """One worker per part of the data."""
    inputs = [
        Input("MODEL_URL", model=job.spec.model.name, download=True),
        Input("DATASET_URL", dataset=job.spec.dataset.name),
    ]
    return [
        Worker(
            "inference",
            job.spec.template,
            {"PART": str(index), "BATCH_SIZE": str(job.spec.batch_size)},
            inputs,
            index=index,
        )
        for index in range(completions(job.spec))
    ]


KIND = JobKind(
    name="BatchInferenceJob",
    api_version="example.com/v1",
    spec=BatchInferenceJobSpec,
    lifecycle=RunsToCompletion(),
    workers=workers,
)

CRD = crd(BatchInferenceJob, KIND.api_version, columns={"Phase": ".status.phase"})
