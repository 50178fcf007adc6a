"""`Run`: the steps of one reconcile of an object. Call the function, delete surplus children, write the status."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from informers import (
    AlreadyExistsError,
    Client,
    ConflictError,
    ForbiddenError,
    InformersError,
    Object,
    RequestError,
    Resource,
)
from informers.support import describe_exception, expect
from leaderelection import NotLeading
from pysedna.controller.children import causes
from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.marks import ChildId
from pysedna.controller.children.propagation import Policy
from pysedna.controller.children.readiness import Readiness
from pysedna.controller.children.result import first_unready
from pysedna.controller.children.writer import Engine
from pysedna.controller.context import ReconcileContext, Reconciling
from pysedna.controller.errors import Cancelled, ControllerError, TemporaryError, TerminalError
from pysedna.controller.helpers.ownership import write_finalizers
from pysedna.controller.loop import result as results
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.result import Result
from pysedna.controller.reconciler import status
from pysedna.controller.reconciler.record import Record
from pysedna.controller.reconciler.spec import Function, ReconcilerSpec
from pysedna.controller.reconciler.status import Report, Verdict
from pysedna.controller.reconciler.status_writer import Change, Draft, Reporter, StatusWriter, is_temporary, status_of
from pysedna.controller.reconciler.subject import Subject, UndecodableObject
from pysedna.controller.reconciler.verdicts import Verdicts

_STATUS_SECONDS = 5.0  # to write the status of a reconcile that has used up its time


@dataclass(slots=True)
class Shared:
    """What the runs of one reconciler have in common.

    :param warned: the ignored fields that we have already warned about
    :param finds_causes: whether Ready explains an unready workload by its pods
    """

    spec: ReconcilerSpec
    engine: Engine
    statuses: StatusWriter
    verdicts: Verdicts
    warned: set[str] = field(default_factory=set)
    finds_causes: bool = True


class Run:
    """One call of `reconcile` or `finalize`. Whatever it raises is reported in an event and in the status first."""

    def __init__(self, shared: Shared, obj: Object, record: Record, attempt: Attempt) -> None:
        self._shared, self._spec, self._record, self._attempt = shared, shared.spec, record, attempt
        # The last reconcile could not save its status. Store that first, or the function would repeat a finished step.
        if (change := record.unsaved) is not None:
            self._store(draft := Draft(obj, obj, change.old, change.old), change, None, attempt.client)
            obj = draft.current
        self._children = ChildSet(shared.engine, obj, record, attempt)
        self.children, self.pruner = self._children, self._children.pruner
        self._subject: Subject | None = None
        self._draft = Draft(obj, obj, stored := status_of(obj), stored)

    def reconcile(self) -> Result | None:
        """Reconcile an object that is not being deleted."""
        result = self._reported(self._reconcile)
        # With check=False, failed writes have not raised. Raise now, after the status is written, so that they show up
        # in the log and the metrics.
        if errors := [error for error in self._children.writer.errors if not _is_expected(error)]:
            raise TemporaryError(self._redacted("; ".join(map(str, errors))))
        return result

    def finalize(self, seen: Policy | None) -> Result | None:
        """Clean up after an object that is being deleted or has opted out. `seen` is what its events have proved."""
        return self._reported(lambda: self._finalize(seen))

    def pause(self, seen: Policy | None) -> Result | None:
        """Report that the object is paused, and leave it and its children alone. `seen` is as for `finalize`."""
        verdict, result = status.ON_HOLD, None
        if self._children.owner.is_deleted:
            verdict = status.DELETION_ON_HOLD
            # The pause may outlast this process, and with it the evidence of how the object was deleted. Record that.
            self.pruner.find_policy(seen)
        elif self._spec.while_paused is not None:
            result = self._call(self._spec.while_paused)
        if verdict != self._record.pause:
            severity: Literal["Normal", "Warning"] = "Normal" if verdict == status.ON_HOLD else "Warning"
            self._attempt.recorder.event(self._draft.obj, severity, *verdict)
            self._record.pause = verdict
        # All reconcilers of the object come to the same verdict, so there is nothing to combine.
        report = Report(self._spec.name, verdict if self._spec.reports_status else None)
        self._store(self._current_draft(), self._change(), lambda: report, self._attempt.client)
        return result

    def preview(self) -> None:
        """Call the function and prune, without our finalizer and the status. The attempt must be a dry run."""
        if not self._spec.is_managed(self._children.owner.obj):
            raise ControllerError("it has opted out, and a dry run does not finalize")
        self._call_and_prune(self._spec.reconcile)

    def _reconcile(self) -> Result | None:
        self._update_finalizers()
        if self._children.owner.is_deleted:
            raise Cancelled("the object has been deleted")
        if not self._spec.is_managed(self._children.owner.obj):
            raise Cancelled("the object has opted out")
        result = self._call_and_prune(self._spec.reconcile)
        self._record.verdict = self._verdict_on_children()
        self._write_status(self._record.verdict)
        return self._with_delays(result)

    def _finalize(self, seen: Policy | None) -> Result | None:
        self.pruner.find_policy(seen)
        result = None if self._spec.finalize is None else self._call_and_prune(self._spec.finalize)
        if result is not None and result.requeue_after is not None:
            self._write_status(status.FINALIZING)
            return self._with_delays(result)
        outcomes = [*self._children.outcomes.values()]
        if any(outcome.waiting for outcome in outcomes) and (unready := first_unready(outcomes)):
            self._write_status(status.not_ready(*unready))  # a later stage has yet to be applied
            return self._with_delays(None)
        # An opt-out may have been undone while `finalize` was running. Ask the server before we delete children.
        live = None if self._children.owner.is_deleted else self._children.writer.live_owner()
        if live is not None and self._spec.is_managed(live):
            raise Cancelled("the object has opted in again")
        self.pruner.find_policy(seen, outcomes)  # the function may have created a child
        self.pruner.finalize(outcomes)
        if self.pruner.waits_for is not None:
            waiting = Readiness("InProgress", "it has to be gone before the other children are deleted")
            if self.pruner.waits_for in self._children.paused():
                waiting = Readiness("InProgress", "it is paused, so the deletion waits")
            self._write_status(status.not_ready(self.pruner.waits_for, waiting))
            return self._with_delays(None)
        stays = not self._children.owner.is_deleted
        if stays:
            self._children.record_jobs({})  # they run again if the object opts in again
            self._write_status(status.OPTED_OUT)
        elif (change := self._change()).old != change.new:
            self._write_status(None)
        self._set_finalizers(held=False)
        # An object that has opted out causes no deletion event. It needs one more reconcile, which forgets it.
        return Result(requeue_after=0) if stays else None

    def _call_and_prune(self, function: Function) -> Result | None:
        try:
            result = self._call(function)
        except Exception as error:
            # A child could not be written, but we know all desired children. Prune anyway: an old child may hold a port
            # or a quota that the new one needs.
            if error is self._children.error:
                self._children.prune()
            raise
        self._children.prune()
        return result

    def _update_finalizers(self) -> None:
        """Add our finalizer if there is something to finalize. It takes the place of the former ones."""
        owner, finalizer = self._children.owner.obj, self._shared.engine.finalizer
        has_former = any(name in owner.finalizers for name in self._spec.former_finalizers)
        if has_former or (self._spec.needs_finalizer and finalizer not in owner.finalizers):
            # Raise if the object cannot be decoded. We could not call `finalize` for it either, so our finalizer would
            # block its deletion forever.
            Subject(owner, self._spec.kind)
            self._set_finalizers(held=True)

    def _set_finalizers(self, *, held: bool) -> None:
        finalizer, former = self._shared.engine.finalizer, self._spec.former_finalizers

        def write(resource: Resource, owner: Object) -> Object:
            if held and owner.deletion_timestamp is not None:
                return owner
            names = [name for name in owner.finalizers if name != finalizer and name not in former] + [finalizer] * held
            return owner if sorted(names) == sorted(owner.finalizers) else write_finalizers(resource, owner, names)

        try:
            self._children.writer.change_owner(write, quietly=True)
        except Cancelled:
            # If we wanted to remove the finalizer and the object is already gone, there is nothing left to do.
            if held or self._children.writer.live_owner() is not None:
                raise

    def _call(self, function: Function) -> Result | None:
        obj = self._children.owner.obj
        subject = self._subject = Subject(obj, self._spec.kind)
        stored = self._draft.base if obj is self._draft.obj else status_of(obj)
        self._draft = Draft(obj, obj, stored, subject.original_status)
        reconciling = Reconciling(self._children, self._save_status, self._update_status)
        result: object = function(subject.model, ReconcileContext(self._attempt, reconciling))
        if inspect.isawaitable(result):
            result = self._attempt.run_coroutine(result, self._attempt)
        reconciling.check_awaited()
        expect(isinstance(result, Result | None), "the return value", "a Result or None", type(result))
        if ignored := [name for name in subject.other_changes() if name not in self._shared.warned]:
            self._shared.warned.update(ignored)
            advice = "only changes of the status are stored. Write others with context.client"
            self._children.writer.log(logging.WARNING, "ignored the change of %s: %s", " and ".join(ignored), advice)
        return result if isinstance(result, Result) else None

    def _with_delays(self, result: Result | None) -> Result | None:
        if not (delays := self._children.writer.delays):
            return result
        if result is not None and result.requeue_after is not None and result.requeue_after <= min(delays):
            return result
        return Result(requeue_after=min(delays))

    # The status

    def _verdict_on_children(self) -> Verdict | None:
        children, stall, self._record.stall = self._children, self._record.stall, None
        if not self._spec.reports_status or self._sets_ready():
            return None
        if unready := first_unready([*children.outcomes.values()]):
            child, state = unready  # the name of a child is no secret, even if a Secret has it as a host name
            message = "; ".join(filter(None, (state.message, self._cause(child, state, stall))))
            return status.not_ready(child, Readiness(state.state, self._redacted(message)))
        if children.is_complete:
            return status.ALL_READY
        if not self._spec.owns:
            return None  # it has no children, so its function has done all its work
        # The function returned before applying all children. observedGeneration still advances, and tools such as
        # kstatus would read an old Ready=True as success for the new spec. So report NotApplied, unless the function
        # has its own Ready, or an earlier failure still stands.
        if status.has_current_ready_of_function(self._draft.base, self._draft.obj.generation):
            return None
        last = self._record.verdict
        return last if last is not None and last.is_lasting else status.NOT_APPLIED

    def _cause(self, child: ChildId, state: Readiness, last: causes.Stall | None) -> str:
        """Return what the pods of an unready child add to its message."""
        outcome, verdict = self._children.outcomes[child], self._record.verdict
        if outcome.stored is None or outcome.waiting or outcome.error or not self._shared.finds_causes:
            return ""
        message = verdict.message if verdict is not None and verdict.message.startswith(f"{child} ") else ""
        reported = message.partition(causes.PREFIX)[2]
        stall = self._record.stall = causes.follow(last, outcome.stored, state, reported, self._attempt)
        return causes.PREFIX + stall.cause if stall is not None and stall.cause else ""

    def _sets_ready(self) -> bool:
        has_done_all = self._children.is_complete or not self._spec.owns
        return self._subject is not None and self._subject.sets_ready(or_keeps=has_done_all)

    def _change(self) -> Change:
        return self._draft.change(self._draft.before if self._subject is None else self._subject.status())

    def _save_status(self) -> None:
        draft, after = self._draft, self._subject.status() if self._subject else {}
        change = draft.change(after)
        self._store(self._current_draft(), change, None, self._attempt.client)
        draft.base, draft.before = change.new, after

    def _update_status(self, update: Callable[[Any], None]) -> bool:
        writer, seen = self._children.writer, self._children.owner.obj
        written = False

        def write(resource: Resource, current: Object) -> Object:
            nonlocal written
            if (current.generation, current.deletion_timestamp) != (seen.generation, seen.deletion_timestamp):
                raise Cancelled("the object has changed")
            subject = Subject(current, self._spec.kind)
            update(subject.model)
            result = self._shared.statuses.write_once(resource, current, subject.original_status, subject.status())
            written = result is not current
            return result

        writer.with_backoff({("update", ChildId.of(seen)): lambda: writer.change_owner(write)}, check=True)
        return written

    def _write_status(self, verdict: Verdict | None, change: Change | None = None) -> None:
        draft, left, name = self._current_draft(), self.pruner.left, self._spec.name

        def report() -> Report:
            if not self._spec.reports_status:
                return Report(name)
            combined = self._shared.verdicts.combine(draft.current, name, verdict)
            has_failed = verdict is not None and verdict.is_failure
            sets_ready = not has_failed and self._sets_ready()
            # Finalizing may have failed because a cache of children cannot be read. Do not fail on that again.
            paused = None if has_failed and self._children.owner.is_deleted else self._children.paused()
            return Report(name, None if sets_ready else combined, left, paused)

        if left is not None:
            self._warn_of_remaining_children(left)
        client = self._attempt.client_for(_STATUS_SECONDS)
        self._store(draft, change or self._change(), report, client)
        if change is None:
            self._record.status_error = None

    def _store(self, draft: Draft, change: Change, report: Reporter | None, client: Client) -> None:
        """Write the status. If the server fails, the next reconcile stores `change` first, so no step runs twice."""
        self._record.unsaved = None
        try:
            self._shared.statuses.write(draft, change, report, client)
        except RequestError as error:
            if is_temporary(error) and change.old != change.new:
                self._record.unsaved = change
            raise

    def _current_draft(self) -> Draft:
        """Return the draft, with the version of the object that a write of its metadata has returned."""
        if self._children.owner.obj is not self._draft.obj and self._draft.current is self._draft.obj:
            self._draft.current = self._children.owner.obj
        return self._draft

    def _warn_of_remaining_children(self, left: Sequence[ChildId]) -> None:
        # Warn once. After a restart the record is empty, but the stored condition shows that we already have.
        if left and left != self._record.left and status.describe_left(left) not in str(status_of(self._draft.obj)):
            self._children.writer.warn(status.CHILDREN_LEFT, status.describe_left(left))
        self._record.left = left

    def _reported(self, step: Callable[[], Result | None]) -> Result | None:
        self._record.pause = None
        try:
            return step()
        except Exception as error:
            self._report(error)
            raise

    def _report(self, error: Exception) -> None:
        obj = self._draft.obj
        stale = isinstance(error, ConflictError) and not error.has_cause("FieldManagerConflict")
        is_abandoned = stale or results.decide(error).ending is results.Ending.ABANDONED
        # A conflict or a cancellation is not a failure of the object, so it gets no event and no Ready=False. Still
        # save what the function has recorded so far.
        # A timeout at the end of an opt-out is the same: if our finalizer is gone, nothing would clear the failure.
        if is_abandoned or (self.pruner.has_pruned_all and is_temporary(error)):
            self._try(self._save_changes)
            return
        self._attempt.seen_secrets.add((obj.api_version, obj.kind), obj)
        reason = status.FINALIZE_FAILED if self._spec.is_finalizing(obj) else status.RECONCILE_FAILED
        message = self._redacted(str(error) if isinstance(error, ControllerError) else describe_exception(error))
        failure = Verdict(status.DECODE_FAILED if isinstance(error, UndecodableObject) else reason, message)
        self._attempt.recorder.event(obj, "Warning", *failure)
        if not is_temporary(error):
            self._record.verdict = failure
        write_error = self._try(lambda: self._write_status(failure))
        if write_error is not None and not is_temporary(write_error):
            # The server may have rejected the function's status. Try to report the failure without it.
            base = self._draft.base
            write_error = self._try(lambda: self._write_status(failure, Change(base, base)))
        if write_error is not None and isinstance(error, TerminalError):
            # A TerminalError is not retried, so its status would never be written. Raise the write's error instead.
            raise write_error

    def _save_changes(self) -> None:
        if (change := self._change()).old != change.new:
            self._store(self._current_draft(), change, None, self._attempt.client_for(_STATUS_SECONDS))

    def _try(self, write: Callable[[], None]) -> Exception | None:
        try:
            write()
        except (InformersError, ControllerError, NotLeading, TypeError) as write_error:
            # Warn once per type of error, instead of at every retry.
            level = logging.DEBUG if self._record.status_error is type(write_error) else logging.WARNING
            self._record.status_error = type(write_error)
            self._attempt.log.log(level, "cannot write the status: %s", self._redacted(str(write_error)))
            return write_error
        return None

    def _redacted(self, text: str) -> str:
        return self._attempt.seen_secrets.redact(text)[: status.MESSAGE_LIMIT]


def _is_expected(error: Exception) -> bool:
    """Whether a write has failed only because another client was faster, or because its namespace is being deleted."""
    is_ending = isinstance(error, ForbiddenError) and error.has_cause("NamespaceTerminating")
    return is_ending or isinstance(error, ConflictError | AlreadyExistsError)
