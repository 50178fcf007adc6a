"""What a reconcile does for an object that has the annotation pysedna.io/paused."""

from typing import Literal

from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.requests.owner import OwnerHandle
from pysedna.controller.children.rules.ending import NOT_ENDING
from pysedna.controller.children.rules.propagation import Policy
from pysedna.controller.loop.result import Result
from pysedna.controller.reconciler import status
from pysedna.controller.reconciler.call import call_function, with_delays
from pysedna.controller.reconciler.status_session import StatusSession


def report_pause(owner: OwnerHandle, children: ChildSet, session: StatusSession, seen: Policy | None) -> Result | None:
    """Report that the object is paused, and leave it and its children alone.

    :param seen: the deletion policy that the object's watch events have shown, or None if it is unknown
    """
    session.store_unsaved()
    verdict, result = status.ON_HOLD, None
    if owner.latest.is_deleted:
        verdict = status.DELETION_ON_HOLD
        # Save the deletion policy on the object now. During the pause, the operator may restart and forget the watch
        # events, and a deletion of the namespace may take the deletion marker along.
        children.cleanup.find_ending(seen)
    elif (function := session.shared.spec.while_paused) is not None:
        result = call_function(function, children, session, NOT_ENDING)
    if verdict != session.record.pause:
        severity: Literal["Normal", "Warning"] = "Normal" if verdict == status.ON_HOLD else "Warning"
        owner.attempt.recorder.event(owner.obj, severity, verdict.reason, verdict.message)
        session.record.pause = verdict
    session.write_pause(verdict)
    return with_delays(result, children)
