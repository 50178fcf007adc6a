"""`Finalization`: the steps of one reconcile of an object that is being deleted, or that `manages` now rejects."""

from __future__ import annotations

from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.owner import OwnerHandle
from pysedna.controller.children.propagation import Policy
from pysedna.controller.children.readiness import Readiness
from pysedna.controller.children.result import first_unready
from pysedna.controller.errors import Cancelled
from pysedna.controller.loop.result import Result
from pysedna.controller.reconciler import status
from pysedna.controller.reconciler.call import PruneAfterwards, call_function, with_delays
from pysedna.controller.reconciler.failure_report import ReportFailure
from pysedna.controller.reconciler.status import Verdict
from pysedna.controller.reconciler.status_session import StatusSession


class Finalization:
    """One call of the user's `finalize` function, and the cleanup that follows it."""

    def __init__(self, owner: OwnerHandle, children: ChildSet, session: StatusSession) -> None:
        self._owner, self._children, self._session = owner, children, session
        self._spec, self._pruner = session.shared.spec, children.pruner

    def run(self, seen: Policy | None) -> Result | None:
        """Clean up after the object, and remove our finalizer if nothing is left to wait for.

        :param seen: the deletion policy that the object's watch events have shown, or None if it is unknown
        """
        children, session, result = self._children, self._session, None
        session.store_unsaved()
        with ReportFailure(self._owner, children, session):
            self._pruner.find_policy(seen)
            if self._spec.finalize is not None:
                with PruneAfterwards(children):
                    result = call_function(self._spec.finalize, children, session)
            if (waiting := self._wait_for_function(result) or self._delete_children(seen)) is not None:
                session.write(waiting)
                return with_delays(result, children)
            return self._release()

    def _wait_for_function(self, result: Result | None) -> Verdict | None:
        """Return the Ready reason and message if `finalize` has to be called again, or None if it has finished."""
        if result is not None and result.requeue_after is not None:
            return status.FINALIZING
        outcomes = [*self._children.outcomes.values()]
        if any(outcome.waiting for outcome in outcomes) and (unready := first_unready(outcomes)):
            return status.not_ready(*unready)  # some children cannot be applied until this child is ready
        return None

    def _delete_children(self, seen: Policy | None) -> Verdict | None:
        """Delete the children that cannot be left to the garbage collector.

        If we have to wait for a child, return the reason and message for the Ready condition. Otherwise return None.
        """
        self._owner.check_not_deleted_meanwhile()
        # If the object is not being deleted, we are cleaning up because the user's function `manages` returned False
        # for it. Someone may have edited the object meanwhile, so that `manages` returns True. Check the object on the
        # server before we delete its children.
        live = None if self._owner.latest.is_deleted else self._owner.read_live()
        if live is not None and self._spec.is_managed(live):
            raise Cancelled("the object has opted in again")
        outcomes = [*self._children.outcomes.values()]
        self._pruner.find_policy(seen, outcomes)  # repeats the call in `run`, since `finalize` may have created a child
        self._pruner.finalize(outcomes)
        if (child := self._pruner.waits_for) is None:
            if self._owner.latest.is_deleted:
                self._children.after_deletion(seen)
            return None
        if child in self._children.paused():
            return status.not_ready(child, Readiness("InProgress", "it is paused, so the deletion waits"))
        return status.not_ready(
            child, Readiness("InProgress", "it has to be gone before the other children are deleted")
        )

    def _release(self) -> Result | None:
        """Write the final status, and remove our finalizer."""
        has_opted_out = not self._owner.latest.is_deleted
        if has_opted_out:
            self._children.forget_all()
            self._session.write(status.OPTED_OUT)
        elif self._session.is_changed():
            self._session.write(None)
        self._owner.remove_finalizers(self._spec.finalizers)
        # We drop our in-memory state for an object in the reconcile that follows its delete event. If we cleaned up
        # because `manages` returned False, the object stays and there is no such event. So request that reconcile.
        return Result(requeue_after=0) if has_opted_out else None
