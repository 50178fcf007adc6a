"""The Sedna controllers. Each kind of job has one module that lists its workers. All other code is shared.

This package is **provisional**.

The subpackage `children` builds a job's children (pods, Deployments and Services) from the list of its workers. The
subpackage `reconcile` decides which children should exist now, passes them to `apply_children`, and reports the status.

Sedna's own manager, which these modules call *upstream* (at commit 2c30e56), reacts to individual watch events, so it
misses the edits that are made while it is down. Here, one ordinary reconciler compares the whole spec with the cluster.
So a deleted pod comes back, and an edit replaces the pods, whenever the manager next runs. The children have owner
references, so Kubernetes deletes them with their job.

To add a kind to a manager, call `setup(manager, options=, sink=)` in the module of that kind. These `setup` functions
are registered as entry points in the group `pysedna.controllers`. This package exports what you need to define a new
kind.
"""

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
