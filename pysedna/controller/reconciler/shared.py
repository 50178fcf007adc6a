"""`Shared`: what all reconciles of one reconciler have in common."""

from dataclasses import dataclass, field

from pysedna.controller.children.state.engine import Engine
from pysedna.controller.reconciler.spec import ReconcilerSpec
from pysedna.controller.reconciler.status_writer import ReportedFields
from pysedna.controller.reconciler.verdicts import Verdicts


@dataclass(slots=True)
class Shared:
    """The settings of a reconciler, and the state that does not belong to one object.

    :param verdicts: each reconciler's reason and message for the Ready condition, shared within the manager
    :param warned: what we warn about only once, and have warned about: the fields outside the status that the user's
        function has changed, and a finalizer that we may not remove
    :param finds_causes: whether to inspect the pods of an unready workload and add the cause to the Ready message
    """

    spec: ReconcilerSpec
    engine: Engine
    fields: ReportedFields
    verdicts: Verdicts
    warned: set[str] = field(default_factory=set)
    finds_causes: bool = True
