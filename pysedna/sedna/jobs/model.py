"""Model: the location of a model, which jobs read or write."""

from pysedna.controller import Controller, Manager
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.reconcile.job_kind import JobOptions
from pysedna.sedna.jobs.reconcile.models import add_model_controller


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of Models to a manager."""
    return add_model_controller(manager, options)
