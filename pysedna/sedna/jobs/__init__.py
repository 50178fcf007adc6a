"""The Sedna controllers. Each kind of job is one module that lists its workers; all else is shared.

`children` makes pods, Deployments and Services from the workers. `reconcile` passes those that are due to
`apply_children` and reports the status. To add a kind to a manager, call `setup(manager, options=, sink=)` of its
module; the entry points in the group `pysedna.controllers` name these functions. This package exports what a new kind
needs.
"""

from __future__ import annotations

from pysedna.sedna.jobs.children.job import Job, completions
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import KeepsRunning, RunsToCompletion

__all__ = [
    "Input",
    "Job",
    "JobKind",
    "JobOptions",
    "KeepsRunning",
    "Problem",
    "RunsToCompletion",
    "Worker",
    "add_job_controller",
    "completions",
]
