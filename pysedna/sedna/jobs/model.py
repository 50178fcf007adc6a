"""Model: the location of a model, which jobs read or write."""

from __future__ import annotations

from pysedna.controller import Controller, Manager
from pysedna.sedna.api.common import MODEL
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.reconcile.job_kind import JobOptions
from pysedna.sedna.jobs.reconcile.references import add_reference_controller


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of Models to a manager."""
    return add_reference_controller(manager, MODEL, lambda name: Input("spec.url", model=name), options=options)
