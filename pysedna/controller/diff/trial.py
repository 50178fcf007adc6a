"""`Trial`: reconciles one object once as a dry run, and checks whether a real reconcile might do more."""

import inspect
from dataclasses import dataclass, field

from informers import Json, Object
from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.result import first_unready
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.rules.ending import Ending
from pysedna.controller.diff.recording import NEW_VERSION, Recording
from pysedna.controller.errors import ControllerError
from pysedna.controller.helpers.changes import rebase
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.controller import Controller
from pysedna.controller.reconciler.reconciler import ObjectReconciler
from pysedna.controller.reconciler.status_writer import status_of


@dataclass(slots=True)
class Trial:
    """Calls every reconcile function that handles `obj`, and collects the resulting children and status.

    :param recording: collects the results of the dry runs that the functions send
    :param given_status: the status that the functions see instead of the stored status
    """

    obj: Object
    recording: Recording
    given_status: Json | None = None
    children: list[ChildSet] = field(default_factory=list)
    next_status: Json | None = None
    """The status that the next reconcile would see. None if the functions have not changed the status."""
    has_opted_out: bool = False

    def reconcile(self, controller: Controller, attempt: Attempt) -> None:
        """Call the reconcile function of one controller, and let its exceptions propagate.

        :raises ControllerError: a real reconcile might do more than this dry run can show
        """
        handler, obj = controller.reconciler, self.obj
        attempt.seen_secrets.add(controller.kind, obj)
        if obj.deletion_timestamp is not None:
            if not isinstance(handler, ObjectReconciler) or handler.is_finalizing(obj):
                raise ControllerError("it is being deleted, and a dry run does not finalize")
        elif isinstance(handler, ObjectReconciler):
            self._reconcile_object(handler, attempt)
        elif is_paused(obj):
            # The object has the annotation pysedna.io/paused. A function that was added with `Manager.controller` is
            # expected to check this annotation and return early. Calling it would not show what it does when unpaused.
            raise ControllerError(f"it is paused, and {controller.name} was not added with manager.reconciler")
        else:
            if inspect.isawaitable(result := handler(obj.key, attempt)):
                attempt.run_coroutine(result, attempt)
            # After a status change, we would like to preview the next reconcile with the new status. A function that
            # was added with `Manager.controller` gets only a key, so we cannot pass it that status. Report an error.
            before, after = self._written_status()
            if before != after:
                raise ControllerError(f"{controller.name} changes the status, and may do more in its next reconcile")

    def _reconcile_object(self, handler: ObjectReconciler, attempt: Attempt) -> None:
        if (prepared := handler.prepare_preview(self.obj.key, attempt, with_status=self.given_status)) is None:
            return
        reconciliation, children = prepared
        self.children.append(children)
        if not handler.spec.is_managed(children.owner.obj):
            self.has_opted_out = True
            children.cleanup.delete_children(Ending(has_opted_out=True))
            if handler.spec.finalize is not None:
                raise ControllerError("it has opted out, and a dry run does not call finalize")
            return
        seen = status_of(children.owner.obj)
        left = reconciliation.preview()
        left = rebase(*self._written_status(), left)  # the function may also have written the status with the client
        if left != seen:
            self.next_status = rebase(seen, left, self.next_status or seen)
        _check_finished(children, owns_kinds=bool(handler.spec.owns))

    def _written_status(self) -> tuple[Json, Json]:
        """Return the status of the object before and after the recorded writes."""
        entry = self.recording.entries.get(ChildId.of(self.obj))
        before, after = (entry.before or {}, entry.after or {}) if entry else ({}, {})
        return before.get("status") or {}, after.get("status") or {}


def _check_finished(children: ChildSet, *, owns_kinds: bool) -> None:
    """Raise if the reconcile function has returned, but might do more in a real run than the dry run has shown."""
    # If the function has called `apply_children` with check=False, a failed deletion of a child raises no exception and
    # is not listed in `children.outcomes`. So raise the error of such a deletion here.
    if errors := [error for error in children.failures.errors if not children.has_failed_with(error)]:
        raise errors[0]
    outcomes = children.outcomes.values()
    # If a desired child is terminating, the operator waits until the child is gone, and then creates a new child. The
    # new child might adopt the old child's pods and restart them. A dry run cannot show these later steps.
    if terminating := [each.id for each in outcomes if each.stored is not None and each.stored.deletion_timestamp]:
        raise ControllerError(f"{terminating[0]} is being deleted, and will be created again afterwards")
    if children.is_complete or not owns_kinds:
        return
    if not outcomes:
        raise ControllerError("the function returned before apply_children, so its children are unknown")
    # The function has not applied all children, perhaps because it waits for a child to become ready. In a dry run,
    # `Children.ready` is always true, but a function that reads the child's status directly sees the real state. As a
    # hint for the user, name the first unready child in the error message.
    unchanged = [each for each in outcomes if each.stored is not None and each.stored.resource_version != NEW_VERSION]
    waiting = f", and may be waiting for {unready[0]}" if (unready := first_unready(unchanged)) else ""
    raise ControllerError(f"the function did not apply all children{waiting}")
