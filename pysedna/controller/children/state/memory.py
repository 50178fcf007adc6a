"""`Memory`: everything that a reconciler keeps in memory about one object between reconciles.

The `Memory` of an object is changed only by reconciles of that object's key. It is dropped when a reconcile finds that
the object is gone. A restart of the operator loses every `Memory`. The backoffs of failed writes then start again, and
we no longer know which timed-out writes may still succeed.
"""

from collections.abc import Container
from typing import TYPE_CHECKING

from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.state.findings import Findings
from pysedna.controller.children.state.retries import Retries
from pysedna.controller.children.state.throttling import WriteThrottle
from workqueue import Clock

if TYPE_CHECKING:
    from pysedna.controller.children.model.completed_jobs import Record


class Memory:
    """The in-memory state for the owner with the uid `uid`."""

    def __init__(self, uid: str, clock: Clock) -> None:
        self.uid = uid
        self.throttle = WriteThrottle(clock)
        self.retries = Retries(clock)
        self.findings = Findings()
        """The results of the last reconcile for each child, so that the next reconcile can skip unchanged children."""
        self.completed_jobs: Record = {}
        """The owner's list of completed Jobs as we last saw it, because ``kubectl replace`` drops the annotation."""
        self.followed_up: dict[ChildId, str] = {}
        """For each child, a fingerprint of its state when `KindRules.follow_up` last finished.

        While the fingerprint stays the same, `follow_up` is not called again. The only purpose is to save requests.
        """
        self.waiting_since: dict[ChildId, float] = {}
        """For each child that waits for related objects, the clock time at which we began to poll."""
        self.has_applied_all: bool | None = False
        """Whether a reconcile has ever written all desired children; None if that is not known. See `handed_over`."""
        self.marker_backoff = 0.0
        """If the server has rejected the owner's deletion marker, the seconds until the next attempt. Otherwise 0."""
        self.searched_in_vain: set[tuple[str, str]] = set()
        """The kinds for which we have looked for children of an earlier operator, and found none. Saves requests."""
        self.unanswered: dict[ChildId, tuple[str, str]] = {}
        """The children outside the owner's namespace whose creation, takeover or new label got no answer.

        Each value is the (api_version, kind) of the child.
        """

    def retain(self, objects: Container[ChildId]) -> None:
        """Forget the state of every object that is not in `objects`."""
        self.throttle.retain(objects)
        self.retries.retain(objects)
        self.followed_up = {child: state for child, state in self.followed_up.items() if child in objects}
        self.waiting_since = {child: since for child, since in self.waiting_since.items() if child in objects}
