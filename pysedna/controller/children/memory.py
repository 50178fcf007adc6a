"""`Memory`: all that a reconciler remembers of one object between its reconciles.

Only the reconcile of the object's key changes it, and the reconcile that finds the object gone drops it. A restart
resets the backoffs, and forgets which creations may still be under way.
"""

from __future__ import annotations

from pysedna.controller.children.fights import Fights
from pysedna.controller.children.marks import ChildId
from pysedna.controller.children.retries import Retries
from workqueue import Clock


class Memory:
    """The memory for the object with this uid."""

    def __init__(self, uid: str, clock: Clock) -> None:
        self.uid = uid
        self.fights = Fights(clock)
        self.retries = Retries(clock)
        self.handed_over: dict[ChildId, tuple[str, int]] = {}
        """The uid and generation of each StatefulSet that needs no follow-up. This only saves requests."""
        self.has_created = False
        """Whether a reconcile has tried to create a child, see `propagation`."""
        self.unanswered: dict[ChildId, tuple[str, str]] = {}
        """The children outside its namespace whose creation has failed but may still be applied, with their kinds."""
