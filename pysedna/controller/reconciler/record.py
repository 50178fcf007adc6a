"""`Record`: the `Memory` of an object's children, together with what the reconciler remembers of its status."""

from __future__ import annotations

from collections.abc import Sequence

from informers import Object
from pysedna.controller.children.causes import Stall
from pysedna.controller.children.memory import Memory
from pysedna.controller.children.tracking import ChildId
from pysedna.controller.reconciler.status import ALL_READY, Verdict, ready_of, verdict_of
from pysedna.controller.reconciler.status_writer import Change, status_of
from workqueue import Clock


class Record(Memory):
    """Only the reconcile of the object's key uses it, so it needs no lock."""

    def __init__(self, obj: Object, clock: Clock, *, reports_status: bool) -> None:
        super().__init__(obj.uid, clock)
        self.verdict = verdict_of(status_of(obj))
        """Our last verdict on Ready. Temporary errors of the server do not replace it."""
        self.has_applied_all = _has_applied_all(obj) if reports_status else None
        self.stall: Stall | None = None
        """The workload that our last verdict waits for."""
        self.unsaved: Change | None = None
        """What the function has changed in the status, if the server could not store that."""
        self.left: Sequence[ChildId] = ()
        """The remaining children that we have already warned about."""
        self.pause: Verdict | None = self.verdict
        """The pause that has already been recorded as an event, if this is one."""
        self.status_error: type[Exception] | None = None
        """The logged reason why the status cannot be written."""


def _has_applied_all(obj: Object) -> bool | None:
    """Judge by the condition Ready. If the library has not written a true Ready, an earlier operator may have."""
    status = status_of(obj)
    if verdict_of(status) == ALL_READY:
        return True
    return None if (ready_of(status) or {}).get("status") == "True" else False
