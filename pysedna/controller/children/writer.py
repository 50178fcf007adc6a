"""`ChildWriter` plans and sends the writes of one child, until the child matches its desired state.

If the server rejects a write because our cache was stale, the writer reads the child and plans the write again.

The response to a write shows the same state as the watch event for that write, so a reconcile for the event would
usually repeat the same work. We therefore drop the watch event for the final apply of a child. There are two
exceptions: the reconcile function has read the child, or the module `fights` needs another reconcile to check whether
the child keeps changing. Sometimes we learn only after dropping an event that another reconcile is needed.
`ChildWriter.needs_another_reconcile` reports these cases.
"""

from __future__ import annotations

from contextlib import suppress

from informers import (
    AlreadyExistsError,
    ApiError,
    ConflictError,
    ForbiddenError,
    NotFoundError,
    Object,
    ObjectKey,
    RequestError,
    ScopeError,
)
from pysedna.controller.children import fights, plan, rejections, tracking
from pysedna.controller.children.client import ChildClient
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.kinds.rules import KindRules, Postponed
from pysedna.controller.children.pause import is_paused
from pysedna.controller.children.plan import Write
from pysedna.controller.children.result import Outcome
from pysedna.controller.children.tracking import ChildId, Relation
from pysedna.controller.errors import Cancelled, OwnershipConflict, TemporaryError
from pysedna.controller.loop.caches import get_live

_WRITES = 8  # the maximum number of writes in a row for one child, including the writes that get a conflict
# Seconds until the next reconcile, if a write was postponed because the child changed during the reconcile. We cannot
# rely on the watch event of that change to trigger the next reconcile, because a predicate may drop the event.
_SEEN_SECONDS = 1.0


class ChildWriter:
    """Writes the children of one owner during one reconcile. Different children may be written concurrently."""

    def __init__(self, client: ChildClient) -> None:
        self._client, self._owner, self._memory, self._engine = client, client.owner, client.memory, client.owner.engine
        self.seen: set[tuple[str, int]] = set()
        """The (uid, generation) of each child when the reconcile function started.

        Only the children of kinds with `KindRules.needs_current_view` are included.
        """
        self._written_quietly: list[ChildId] = []
        self._has_work_left = False

    def needs_another_reconcile(self) -> bool:
        """Return whether another reconcile has to be queued because we dropped the watch event of one of our writes.

        That is the case if the write changed an object that this reconcile has read, or if it left more work to do.
        """
        return self._has_work_left or any(
            self._owner.attempt.reader.has_read(*child) for child in self._written_quietly
        )

    def converge(self, desired: Desired, outcome: Outcome, rules: KindRules) -> None:
        """Write a child until it matches `desired`. `outcome` holds the child's last known state, and is updated."""
        resource, first = self._client.resource(desired.kind), True
        # If the garbage collector cannot clean up this child, our finalizer on the owner has to. Add that finalizer
        # before writing the child, so that the owner cannot disappear between the two writes and leave the child.
        if (
            plan.needs_finalizer(self._owner.latest, desired)
            and self._engine.finalizer not in self._owner.obj.finalizers
        ):
            self._owner.add_finalizer()
        if outcome.stored is not None:
            desired = rules.before_update(desired, outcome.stored)
        for _ in range(_WRITES):
            fitted = desired if outcome.stored is None else rules.keep_stored_values(desired, outcome.stored)
            if (write := rules.next_write(fitted, outcome.stored)) is None:
                return
            is_repeated = first and self._memory.fights.is_repeated(self._owner.latest, desired.id, write)
            if is_repeated and (delay := self._memory.fights.delay(self._owner.latest, desired.id, write)):
                self._owner.delays.append(delay)
                outcome.waiting, outcome.is_slowed = fights.describe(desired.id, write), True
                return
            is_final = write.last and write.method == "apply"
            quietly = is_final and not is_repeated and not self._owner.attempt.reader.has_read(*desired.id)
            before = outcome.stored
            try:
                sent, outcome.stored = self._send_or_clear(desired, before, write, rules, quietly=quietly)
            except (AlreadyExistsError, ConflictError, NotFoundError) as error:
                if isinstance(error, NotFoundError) and outcome.stored is None:
                    raise  # the child's namespace does not exist
                if desired.edit:  # the reconcile function edited an outdated version, so it has to run again
                    raise Cancelled(f"{desired.id} has changed since the reconcile read it") from error
                # Writes that undo another controller's changes are counted, and throttled if there are too many. That
                # controller may change the child so often that all our writes get a conflict. So count those too.
                if write.verb == "restored":
                    self._count(desired.id, write)
                was_missing, outcome.stored = outcome.stored is None, get_live(resource, desired.id.key)
                # A failed creation usually means that the child exists and our cache lacks it. But the live read has
                # found no child either. So admission control has rejected the creation, and a retry would not help.
                if was_missing and outcome.stored is None and not plan.is_race_for_quota(error):
                    raise
                continue
            if (
                before is not None
                and outcome.stored is not None
                and before.resource_version == outcome.stored.resource_version
            ):
                # The write changed nothing, because the server stores a value of our manifest in a different form. Such
                # a write does not count towards the limit at which repeated writes of a child are throttled.
                self._memory.fights.rest(desired.id)
            else:
                if first:
                    self._count(desired.id, write)
                if quietly:
                    self._written_quietly.append(desired.id)
                    is_plain = before is None and plan.is_stored_as_sent(desired, sent.body, outcome.stored)
                    if not is_plain and _has_work_left(desired, outcome.stored, rules):
                        self._has_work_left = True
            # The server drops managedFields if they would make the object too large. The module `plan` asks for an
            # apply whenever managedFields are missing, which would repeat forever. So stop after one such apply.
            if sent.last or (sent.method == "apply" and not _has_managers(outcome.stored)):
                return
            first = False
        raise TemporaryError(f"{desired.id} could not be written, because another client keeps changing it")

    def _send_or_clear(
        self, desired: Desired, stored: Object | None, write: Write, rules: KindRules, *, quietly: bool = False
    ) -> tuple[Write, Object | None]:
        """Send `write`. If the server rejects it, send a write that works around the rejection instead.

        Return the write that succeeded, and the resulting state of the child.
        """
        if write.takes and stored is not None:
            self._check_takeover(stored, write.takes)
        if stored is not None and write.method == "apply" and rules.needs_current_view:
            self._check_seen(stored)
        if stored is None:
            write = rules.before_creation(desired, write)
        try:
            return write, self._client.send(desired.kind, desired.id, write, quietly=quietly and write.last)
        except RequestError as error:
            # A write without an answer may have made the child ours, or may still do so. This child cannot have an
            # owner reference, so the garbage collector would not delete it. Remember to look for the child later.
            if (
                error.maybe_applied
                and (stored is None or write.takes)
                and not self._owner.latest.can_be_referenced(desired.id.key.namespace)
            ):
                self._memory.unanswered[desired.id] = desired.kind
            if not isinstance(error, ApiError):
                raise
            if rejections.is_malformed(error):
                if stored is not None or desired.owns.strict:
                    raise rejections.malformed(desired, error, exists=stored is not None) from None
                write = plan.lenient_creation(desired, write)
                return write, self._client.send(desired.kind, desired.id, write)
            if stored is None or write.method != "apply":
                raise
            fitted = rules.keep_stored_values(desired, stored)
            remedy = plan.after_rejection(self._owner.latest, fitted, stored, write, error, rules.replacement)
            if remedy is None:
                raise
        if remedy.method == "apply":
            return self._send_or_clear(desired, stored, remedy, rules)
        # Before replacing the child, make sure that our manifest caused the rejection. The cause could also be a
        # webhook that changes an immutable field in every update, and a new child would have the same problem. With
        # such a webhook, even an empty patch fails. So send an empty patch as a dry run, and let its error propagate.
        if remedy.method == "delete":
            self._client.resource(desired.kind).patch(stored.key, {}, dry_run=True)
        self._client.check_creatable(desired.kind, plan.dry_run_body(self._owner.latest, desired, stored))
        if remedy.method == "delete":
            rules.before_deletion(desired, stored)
        return remedy, self._client.send(desired.kind, desired.id, remedy)

    def _check_seen(self, stored: Object) -> None:
        """Postpone the write if the child has appeared or changed since the reconcile function was called."""
        if (stored.uid, stored.generation) in self.seen or self._owner.attempt.dry_run:
            return
        # Postponing helps only if the next reconcile finds the child in the cache. That never happens if the cache's
        # selectors exclude the child, so write such a child now.
        if self._engine.kinds[stored.api_version, stored.kind].cache.selects(stored):
            self._owner.delays.append(_SEEN_SECONDS)
            raise Postponed("it has changed during the reconcile, so the next reconcile applies its manifest")

    def _check_takeover(self, child: Object, relation: Relation) -> None:
        """Check with live reads that the owner is allowed to take over `child`, and raise otherwise."""
        self._owner.check_alive()
        if relation is Relation.RELOCATED:
            with suppress(ForbiddenError, ScopeError):
                if get_live(self._owner.resource(), ObjectKey.parse(child.annotations[tracking.OWNER])) is None:
                    return
            raise OwnershipConflict(tracking.explain_foreign_child(child, self._owner.latest))

    def _count(self, child: ChildId, write: Write) -> None:
        if self._memory.fights.count(self._owner.latest, child, write):
            self._owner.warn("ChildKeepsChanging", fights.describe(child, write))


def _has_work_left(desired: Desired, written: Object | None, rules: KindRules) -> bool:
    """Return whether the written child needs another write, or has to be reported in the owner's status.

    For example, admission may have changed the child. Or the update may have removed the annotation pysedna.io/keep, so
    that the child now needs an owner reference.
    """
    if written is None or is_paused(written):
        return True
    try:
        return rules.next_write(rules.keep_stored_values(desired, written), written) is not None
    except OwnershipConflict:
        return True


def _has_managers(child: Object | None) -> bool:
    """Return whether `child` has managedFields. The server drops them if they would make the object too large."""
    return child is not None and "managedFields" in child.metadata
