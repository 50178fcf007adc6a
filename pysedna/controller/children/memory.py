"""`Memory`: all that a reconciler remembers of one object between its reconciles.

Only the reconcile of the object's key changes it, and the reconcile that finds the object gone drops it. A restart
resets the backoffs, and forgets which creations may still be under way.
"""

from __future__ import annotations

from collections.abc import Container

from pysedna.controller.children.fights import Fights
from pysedna.controller.children.retries import Retries
from pysedna.controller.children.tracking import ChildId
from workqueue import Clock


class Memory:
    """The memory for the object with this uid."""

    def __init__(self, uid: str, clock: Clock) -> None:
        self.uid = uid
        self.fights = Fights(clock)
        self.retries = Retries(clock)
        self.followed_up: dict[ChildId, str] = {}
        """For each child, the state for which `KindRules.follow_up` has finished. This only saves requests."""
        self.waiting_since: dict[ChildId, float] = {}
        """For each child whose rules poll for something, the clock time at which they began."""
        self.has_applied_all: bool | None = False
        """Whether a reconcile has ever written all desired children; None if that is not known. See `handed_over`."""
        self.searched_in_vain: set[tuple[str, str]] = set()
        """The kinds of which the server has no child that an earlier operator has left. This only saves requests."""
        self.unanswered: dict[ChildId, tuple[str, str]] = {}
        """The children outside its namespace whose creation has failed but may still be applied, with their kinds."""

    def retain(self, objects: Container[ChildId]) -> None:
        """Forget what is remembered of the writes of all other objects."""
        self.fights.retain(objects)
        self.retries.retain(objects)
        self.followed_up = {child: state for child, state in self.followed_up.items() if child in objects}
        self.waiting_since = {child: since for child, since in self.waiting_since.items() if child in objects}
