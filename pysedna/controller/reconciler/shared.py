"""`Shared`: what all reconciles of one reconciler have in common."""

from __future__ import annotations

from dataclasses import dataclass, field

from pysedna.controller.children.engine import Engine
from pysedna.controller.reconciler.spec import ReconcilerSpec
from pysedna.controller.reconciler.status_writer import ReportedFields
from pysedna.controller.reconciler.verdicts import Verdicts


@dataclass(slots=True)
class Shared:
    """The settings of a reconciler, and the state that does not belong to one object.

    :param verdicts: shared with the other reconcilers of the manager
    :param warned: the fields outside the status whose ignored change has already been logged
    :param finds_causes: whether Ready explains an unready workload by its pods
    """

    spec: ReconcilerSpec
    engine: Engine
    fields: ReportedFields
    verdicts: Verdicts
    warned: set[str] = field(default_factory=set)
    finds_causes: bool = True
