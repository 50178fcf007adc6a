"""`ChildWriter` sends what `plan` has decided for one child, and logs it.

If the server refuses a write because the cache was stale, the child is read and the write is planned again.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Protocol

from informers import (
    AlreadyExistsError,
    ApiError,
    ConflictError,
    ForbiddenError,
    Json,
    NotFoundError,
    Object,
    ObjectKey,
    RequestError,
    Resource,
    ScopeError,
)
from pysedna.controller.children import fights, marks, plan, secrets
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.failures import WriteFailures
from pysedna.controller.children.marks import ChildId, Relation
from pysedna.controller.children.memory import Memory
from pysedna.controller.children.owner import OwnerHandle
from pysedna.controller.children.plan import Write
from pysedna.controller.children.result import Outcome
from pysedna.controller.errors import Cancelled, OwnershipConflict, TemporaryError
from pysedna.controller.helpers.ownership import write_checked
from pysedna.controller.loop.caches import get_live
from pysedna.controller.loop.guarded_backend import is_held

_WRITES = 8  # for one child, including those that meet a conflict
_UNWATCHED_SECONDS = 10.0  # between two checks whether a child that is not cached is gone


class Replacer(Protocol):
    """The additional steps for a child that passes something on to its replacement, see `handover`."""

    def before_deletion(self, child: Desired, stored: Object) -> None: ...

    def before_creation(self, child: Desired, creation: Write) -> Write: ...


class ChildWriter:
    """Writes the children of one owner during one reconcile. Different children may be written at the same time."""

    def __init__(self, owner: OwnerHandle, memory: Memory) -> None:
        self.owner, self.memory = owner, memory
        self.failures = WriteFailures(owner, memory.retries)
        self._engine, self._attempt = owner.engine, owner.attempt
        self._resources: dict[tuple[str, str], Resource] = {}

    def resource(self, kind: tuple[str, str]) -> Resource:
        """Return the resource of a kind. Its objects have their managedFields."""
        if kind not in self._resources:
            self._resources[kind] = self._attempt.client.resource(kind).with_managed_fields()
        return self._resources[kind]

    def converge(self, desired: Desired, outcome: Outcome, replacer: Replacer | None) -> None:
        """Write a child until it is as desired. `outcome` has its state as far as it is known, and is updated."""
        resource, first = self.resource(desired.kind), True
        # Add the finalizer first. If the owner were deleted between the two writes, the child would be left behind.
        if plan.needs_finalizer(self.owner.latest, desired) and self._engine.finalizer not in self.owner.obj.finalizers:
            self.owner.add_finalizer()
        if outcome.stored is not None and secrets.may_be_rewritten(desired, outcome.stored):
            trials = [resource.create(secrets.trial(self.owner.latest, desired), dry_run=True) for _ in range(2)]
            desired = secrets.with_admitted_values(desired, outcome.stored, *trials)
        for _ in range(_WRITES):
            if (write := plan.next_write(self.owner.latest, desired, outcome.stored)) is None:
                return
            if first and (delay := self.memory.fights.delay(self.owner.latest, desired.id, write)):
                self.owner.delays.append(delay)
                outcome.waiting, outcome.is_slowed = fights.describe(desired.id, write), True
                return
            before = outcome.stored
            try:
                sent, outcome.stored = self._send_or_clear(desired, before, write, replacer)
            except (AlreadyExistsError, ConflictError, NotFoundError) as error:
                if isinstance(error, NotFoundError) and outcome.stored is None:
                    raise  # its namespace does not exist
                if desired.edit:  # the edit was made to an older version, so the function has to decide again
                    raise Cancelled(f"{desired.id} has changed since the reconcile read it") from error
                # Another controller may change the child so often that our repairs always get a conflict. Count those
                # too, or we would never slow down.
                if write.verb == "restored":
                    self._count(desired.id, write)
                was_missing, outcome.stored = outcome.stored is None, get_live(resource, desired.id.key)
                # If the child really does not exist, our cache was right, and admission has rejected the creation.
                if was_missing and outcome.stored is None and not plan.is_race_for_quota(error):
                    raise
                continue
            if (
                before is not None
                and outcome.stored is not None
                and before.resource_version == outcome.stored.resource_version
            ):
                # The write changed nothing: the server only stores our value in another form. That is not a fight.
                self.memory.fights.rest(desired.id)
            elif first:
                self._count(desired.id, write)
            # If an apply leaves no managedFields, the plan would ask for the same apply forever. Stop here.
            if sent.last or (sent.method == "apply" and not _has_managers(outcome.stored)):
                return
            first = False
        raise TemporaryError(f"{desired.id} could not be written, because another client keeps changing it")

    def remove(self, child: Object, decide: Callable[[Object], Write | None]) -> Object | None:
        """Send the deletion or patch that `decide` returns for `child`, or for a newer state. Return what is left."""

        def write(current: Object | None) -> Object | None:
            if current is None or current.uid != child.uid:
                return None
            planned = decide(current)
            return current if planned is None else self._send(kind, ChildId.of(child), planned)

        kind = child.api_version, child.kind
        return write_checked(self.resource(kind), child.key, child, write)

    def expect_deletion(self, child: Object) -> None:
        """Poll for a terminating child if the cache does not select it, because we get no event when it is gone."""
        if not self._engine.kinds[child.api_version, child.kind].cache.selects(child):
            self.owner.delays.append(_UNWATCHED_SECONDS)

    def _send_or_clear(
        self, desired: Desired, stored: Object | None, write: Write, replacer: Replacer | None
    ) -> tuple[Write, Object | None]:
        """Send `write` or, if it is refused, what clears the way for it. Return which one it was, and the child."""
        if write.takes and stored is not None:
            self._check_takeover(stored, write.takes)
        if stored is None:
            self.memory.has_created = True
            write = replacer.before_creation(desired, write) if replacer else write
        try:
            return write, self._send(desired.kind, desired.id, write)
        except RequestError as error:
            # A creation that timed out may still succeed, even after the owner is gone. The garbage collector will not
            # delete a child without an owner reference, so remember to look for it.
            if (
                error.maybe_applied
                and stored is None
                and not self.owner.latest.can_be_referenced(desired.id.key.namespace)
            ):
                self.memory.unanswered[desired.id] = desired.kind
            if not isinstance(error, ApiError):
                raise
            # An apply rejects unknown fields, while a create drops them, which is what strict=False asks for.
            if stored is None and not desired.owns.strict and "failed to create typed patch object" in error.message:
                write = replace(write, method="create", body=plan.with_version(write.body, {"resourceVersion": ""}))
                return write, self._send(desired.kind, desired.id, write)
            if stored is None or write.method != "apply":
                raise
            remedy = plan.after_rejection(self.owner.latest, desired, stored, write, error)
            if remedy is None:
                raise
        if remedy.method == "apply":
            return self._send_or_clear(desired, stored, remedy, replacer)
        # A webhook that changes an immutable field in every update makes all updates fail, and we would replace the
        # child for nothing. An empty patch fails in that case too, so try one first.
        if remedy.method == "delete":
            self.resource(desired.kind).patch(stored.key, {}, dry_run=True)
        self._check_valid(desired, stored)
        if remedy.method == "delete" and replacer:
            replacer.before_deletion(desired, stored)
        return remedy, self._send(desired.kind, desired.id, remedy)

    def _check_valid(self, desired: Desired, stored: Object) -> None:
        """Raise if the manifest is invalid even for a new object. Never delete a child that we cannot recreate."""
        try:
            self.resource(desired.kind).create(plan.dry_run_body(self.owner.latest, desired, stored), dry_run=True)
        except ApiError as error:
            if not plan.may_be_name_or_quota_clash(error):
                raise

    def _check_takeover(self, child: Object, relation: Relation) -> None:
        """Raise unless the owner may take `child`, judging by the server.

        Our cache may not show yet that the owner was deleted with ``--cascade=orphan``, and a new reference to it would
        get the child deleted. client-go's RecheckDeletionTimestamp makes the same live read.
        """
        live = self.owner.read_live()
        if live is None or (live.deletion_timestamp is not None and not self.owner.latest.is_deleted):
            raise Cancelled("the object has been deleted")
        if relation is Relation.RELOCATED:
            with suppress(ForbiddenError, ScopeError):
                if get_live(self.owner.resource(), ObjectKey.parse(child.annotations[marks.OWNER])) is None:
                    return
            raise OwnershipConflict(marks.explain_foreign_child(child, self.owner.latest))

    def _send(self, kind: tuple[str, str], child: ChildId, write: Write) -> Object | None:
        resource, manager = self.resource(kind), self._engine.name
        version = write.body["metadata"]["resourceVersion"]
        if write.method == "delete":
            stored = self._delete(resource, child, write.body)
        elif write.method == "create":
            stored = resource.create(write.body, field_manager=manager)
        elif write.method == "patch":
            stored = resource.patch(child.key, write.body, field_manager=manager)
        else:
            # An apply always rejects unknown fields. Field validation would only add a check for duplicate keys, which
            # we cannot have, and makes the server parse the body twice.
            stored = resource.apply(write.body, field_manager=manager, force=True, field_validation="Ignore")
        if write.method == "delete" or stored is None or stored.resource_version != version:
            self._report(child, write)
        return stored

    def _delete(self, resource: Resource, child: ChildId, body: Json) -> Object | None:
        uid, version = body["metadata"]["uid"], body["metadata"]["resourceVersion"]
        left = resource.delete(child.key, uid=uid, resource_version=version, propagation=body["propagation"])
        return left if left is not None and is_held(left) else None

    def _report(self, child: ChildId, write: Write) -> None:
        self.owner.log(logging.INFO, "%s %s (%s)", write.verb, child, write.cause)
        if write.method == "delete":
            message = f"deleted {child} ({write.cause})"
            self._attempt.recorder.event(self.owner.obj, "Normal", "ChildDeleted", message, log=False)

    def _count(self, child: ChildId, write: Write) -> None:
        if self.memory.fights.count(self.owner.latest, child, write):
            self.owner.warn("ChildKeepsChanging", fights.describe(child, write))


def _has_managers(child: Object | None) -> bool:
    """Whether `child` has managedFields. The server drops them if they would make the object too large."""
    return child is not None and "managedFields" in child.metadata
