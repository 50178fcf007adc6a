"""Turns functions of (object, context) into the reconcile of a `Controller`: see `Manager.reconciler`."""

from __future__ import annotations

import inspect
import re
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any

from informers import Client, ConflictError, Event, InformersError, MalformedObjectError, Object, ObjectKey, Reason
from informers.errors import describe_exception
from informers.objects.models import Kind, from_object, kind_of, to_json
from informers.objects.timestamps import rfc3339
from informers.redaction import redact
from pysedna.controller.arguments import expect
from pysedna.controller.custom_resource import CustomResource, Status
from pysedna.controller.errors import ControllerError, TerminalError
from pysedna.controller.operator import manifests, status
from pysedna.controller.operator.children import BY_OWNER, ChildSet, OwnedKind, write_checked
from pysedna.controller.operator.handover import Handover
from pysedna.controller.operator.loop_guard import LoopGuard
from pysedna.controller.operator.status import Failure, Json
from pysedna.controller.operator.strays import Strays
from pysedna.controller.reconcile.caches import get_live
from pysedna.controller.reconcile.context import Context
from pysedna.controller.reconcile.controller import Controller, ReconcileResult, reconcile_function
from pysedna.controller.reconcile.predicates import api_group
from pysedna.controller.reconcile.result import Result, Verdict, decide
from pysedna.controller.reconcile.shard import Shard
from pysedna.controller.reconcile.watches import Owns, Watch
from pysedna.controller.util.ownership import remove_finalizer
from workqueue import Clock

Function = Callable[[Any, Context], ReconcileResult]

_NAME = re.compile(r"[a-z0-9]([\w.-]{0,61}[a-z0-9])?", re.ASCII | re.IGNORECASE)  # a label value
_ORPHAN = "orphan"  # the finalizer of --cascade=orphan; the garbage collector removes it within moments
_MESSAGE_LIMIT = 1024
_STATUS_SECONDS = 5.0  # to write the status of a reconcile that has used up its time
_STALE_SECONDS = 0.25  # for the cache to show a newer status; its event usually ends the wait
_FINALIZED_LIMIT = 256  # deleted owners whose late children are still recognized
_LOADING = Result(requeue_after=0.1)


def default_name(kind: Kind, manager: str) -> str:
    """Return the name of a reconciler. A custom kind has one controller, but many programs watch a built-in one."""
    api_version, name = kind_of(kind)
    suffix = api_group(api_version) if is_custom(kind) else manager
    return re.sub(r"[^a-z0-9.]+", "-", f"{name}.{suffix}".lower())[:63].strip(".-")


class ObjectReconciler:
    """A `Reconciler` that decodes the object, calls a function, and writes what follows from it.

    `kind`, `owns` and `finalize` are kept as they were declared. Call `bind` before the first reconcile. `peers` are
    the reconcilers of the same manager, whose failures this one does not remove. With a `shard`, it caches only the
    children of the objects in that shard.
    """

    _controller: Controller

    def __init__(
        self,
        name: str,
        kind: Kind,
        function: Function,
        *,
        finalize: Function | None,
        owns: Sequence[Owns],
        clock: Clock,
        peers: Sequence[ObjectReconciler] = (),
        shard: Shard | None = None,
    ) -> None:
        if not _NAME.fullmatch(name):
            raise ValueError(f"name must be a label value (at most 63 letters, digits, '-', '_' or '.'), not {name!r}")
        if len({kind_of(child.kind) for child in owns}) < len(owns):
            raise ValueError("owns must name each kind only once")
        self.name, self.kind, self.owns = name, kind, owns
        self.function: Function = reconcile_function(function, "reconcile", "object")
        self.finalize: Function | None = finalize and reconcile_function(finalize, "finalize", "object")
        self.reports_status = is_custom(kind) and _has_status(kind)
        self._reported = status.REPORTED_FIELDS if self.reports_status else frozenset()
        self._replaced: dict[ObjectKey, str] = {}  # the version that a write of the status replaces, until its event
        self._peers = peers
        self._shard = shard
        self._handover: Handover | None = None
        self._failing: dict[ObjectKey, str] = {}  # the uids of the objects whose last reconcile failed
        self._owned: dict[Kind, OwnedKind] = {}
        self._finalized: deque[tuple[ObjectKey, Object]] = deque(maxlen=_FINALIZED_LIMIT)
        self._loop_guard = LoopGuard(clock)
        self._strays = Strays(name)
        self._missed_changes = False  # whether an object was changed or deleted while no reconciler ran
        self._orphaning: set[str] = set()  # the uids of the objects that are being deleted without their children

    def watches(self) -> list[Watch]:
        """Return a watch for each of `owns`, which sees only the children of this reconciler."""
        watches = []
        for child in self.owns:
            labels = f"{manifests.CONTROLLER}={self.name},{child.labels or ''}".rstrip(",")
            labels = labels if self._shard is None else self._shard.narrow(labels)
            options = child.keywords() | {"labels": labels, "managed_fields": True}
            watches.append(Watch(child.kind, manifests.owner_keys, [self._observe_child, *child.predicates], **options))
        return watches

    def bind(self, controller: Controller, client: Client) -> None:
        """Use the caches of `controller`: first that of `kind`, then those of `watches`."""
        self._controller = controller
        for child, cache in zip(self.owns, controller.caches[1:], strict=False):
            cache.informer.add_index(BY_OWNER, manifests.owner_uids)
            self._owned[kind_of(child.kind)] = OwnedKind(cache, child.update)
        if self._shard is not None and self.owns:
            self._handover = Handover(self._shard, controller, self.owns, client)

    def observe(self, event: Event) -> bool:
        """Note what the cache may no longer show when the object is reconciled. A predicate that passes every event."""
        obj = event.object
        deleting = obj.deletion_timestamp is not None
        if event.new is None:
            self._failing.pop(obj.key, None)
            self._orphaning.discard(obj.uid)
            self._loop_guard.reset(obj)
        elif deleting and _ORPHAN in obj.finalizers:
            self._orphaning.add(obj.uid)
        if event.reason is Reason.INITIAL and self.owns:
            self._missed_changes |= deleting or _status(obj).get("observedGeneration") not in (None, obj.generation)
        if self._handover is not None:
            self._handover.observe_owner(event)
        return True

    def _observe_child(self, event: Event) -> bool:
        if self._handover is not None:
            self._handover.observe_child(event)
        return self._strays.observe(event)

    def is_news(self, event: Event) -> bool:
        """Drop the changes of a status that would start an endless loop.

        Those are our own write, whose message may have a time in it, and another reconciler's answer to our failure.
        """
        old, new = event.old, event.new
        if old is None:
            return True
        if new is None or self._replaced.get(old.key) == old.resource_version:
            self._replaced.pop(old.key, None)
        elif not (self._reported and status.only_replaces_failure(_status(old), _status(new))):
            return True
        return new is None or _without_status(old) != _without_status(new)

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """See `Reconciler`."""
        cache = self._controller.caches[0]
        obj = cache.informer.lister.get(key)
        if obj is not None and (cache.options.metadata_only or cache.informer.transform):
            obj = get_live(context.client.resource(kind_of(self.kind)), key)  # the status must be written back whole
        self._delete_late_children(key, obj, context)
        if obj is None or not self._is_in_shard(obj):
            self._failing.pop(key, None)
            return None if self._handover is None or self._handover.send_on(key, context) else _LOADING
        if delay := self._loop_guard.delay(obj):
            return Result(requeue_after=delay)
        if self._missed_changes:
            self._strays.search(context.client, (owned.cache for owned in self._owned.values()))
        children = context.child_set = self._children(obj, context)
        deleting = obj.deletion_timestamp is not None
        if deleting and children.finalizer not in obj.finalizers:
            self._failing.pop(key, None)
            return None
        if deleting and children.is_loading():
            return _LOADING
        if self._handover is not None and not self._handover.fetch(obj, context):
            return _LOADING
        try:
            return self._run(obj, children, context)
        finally:
            self._count_changes(obj, children.changed, context)

    def _is_in_shard(self, obj: Object) -> bool:
        return self._shard is None or self._shard.has(obj)

    def _children(self, owner: Object, context: Context) -> ChildSet:
        return ChildSet(owner, self.name, self._owned, context.client, context.seen_secrets, self._strays, self._shard)

    def _count_changes(self, obj: Object, changed: Object | None, context: Context) -> None:
        if changed is None or obj.key not in self._controller.caches[0].informer.lister:
            self._loop_guard.reset(obj)
        elif self._loop_guard.count(obj):
            message = (
                f"{changed.kind} {changed.key} changes in every reconcile, so reconciles are slowed down. If it has a "
                "random value or the time in it, use Owns(..., update=False). If not, another controller may change it"
            )
            context.log.warning("%s", message)
            context.recorder.event(obj, "Warning", "ChildKeepsChanging", message)

    def _run(self, obj: Object, children: ChildSet, context: Context) -> Result | None:
        deleting, model = obj.deletion_timestamp is not None, None
        try:
            if not deleting and self.finalize is not None:
                self._decode(obj)  # `finalize` could not be called for an object that has never been valid
                children.add_finalizer()
            function, result = self.finalize if deleting else self.function, None
            if function is not None:
                model = self._decode(children.owner)
                result = self._call(function, model, context)
            if not deleting:
                children.prune()
            elif result is None or result.requeue_after is None:
                orphaning = _ORPHAN in obj.finalizers or obj.uid in self._orphaning
                if not orphaning and children.delete_unreferenced():
                    self._finalized.append((obj.key, obj))
                self._release(children, context)
                return None
            self._failing.pop(obj.key, None)
            self._write_status(children.owner, model, None, context)
        except Exception as error:
            self._report(children.owner, model, error, context)
            raise
        return result

    def _delete_late_children(self, key: ObjectKey, current: Object | None, context: Context) -> None:
        """Delete children that have appeared since their owner was finalized, as after a write that timed out.

        Only owners that this process has finalized count: any other may be about to be restored from a backup.
        """
        for owner_key, owner in self._finalized.copy():  # other workers append to it
            if owner_key == key and (current is None or current.uid != owner.uid):
                self._children(owner, context).delete_unreferenced()

    def _decode(self, obj: Object) -> Any:
        try:
            return from_object(obj, self.kind) if isinstance(self.kind, type) else obj.to_dict()
        except MalformedObjectError as error:
            # Without the repr of the object: its version would change the message with each write.
            raise UndecodableObject(str(error).replace(repr(obj), f"cannot decode {obj.key}")) from None

    def _call(self, function: Function, model: object, context: Context) -> Result | None:
        result: object = function(model, context)
        if inspect.isawaitable(result):
            result = self._controller.wait_for(result, context)
        expect(isinstance(result, Result | None), "the return value", "a Result or None", type(result))
        return result if isinstance(result, Result) else None

    def _release(self, children: ChildSet, context: Context) -> None:
        resource, obj = context.client.resource(kind_of(self.kind)), children.owner

        def write(current: Object | None) -> None:
            if current is not None and current.uid == obj.uid:
                remove_finalizer(resource, current, children.finalizer)

        write_checked(resource, obj.key, obj, write)

    def _report(self, obj: Object, model: object, error: Exception, context: Context) -> None:
        stale = isinstance(error, ConflictError) and not error.has_cause("FieldManagerConflict")
        if stale or decide(error).verdict is Verdict.ABANDONED:
            return
        context.seen_secrets.add(kind_of(self.kind), obj)
        failure = _failure(obj, error, context.seen_secrets.values())
        context.recorder.event(obj, "Warning", *failure)
        if "conditions" in self._reported:
            self._failing[obj.key] = obj.uid
        for changes in (None,) if model is None else (model, None):  # the function's status may be what is wrong
            try:
                self._write_status(obj, changes, failure, context)
                return
            except (InformersError, TypeError) as refusal:
                if changes is None and isinstance(error, TerminalError):
                    raise  # otherwise there would be no further attempt
                context.log.warning("cannot write the status: %s", redact(str(refusal), context.seen_secrets.values()))

    def _write_status(self, obj: Object, model: object, failure: Failure | None, context: Context) -> None:
        wanted = stored = _status(obj)
        if model is not None:
            wanted = status.with_changes(stored, _status(self._decode(obj)), _status(model))
        resource = context.client_for(_STATUS_SECONDS).resource(kind_of(self.kind))
        if "status" not in resource.info().subresources:
            if wanted != stored:
                raise TerminalError(f"cannot write the status: {obj.kind} has no status subresource")
            return
        now = rfc3339(time.time())
        peer_fails = any(peer._failing.get(obj.key) == obj.uid for peer in self._peers)
        wanted = status.with_report(
            wanted, stored, failure, fields=self._reported, generation=obj.generation, now=now, keep_failure=peer_fails
        )
        if wanted == stored:
            return

        def write(current: Object | None) -> None:
            if current is None or current.uid != obj.uid or not self._is_in_shard(current):
                return
            if current is not obj and _status(current) != stored:  # another client has written it: decide again
                self._controller.enqueue(obj.key, after=_STALE_SECONDS)
                return
            body, written = current.to_dict() | {"status": wanted}, current
            self._replaced[obj.key] = current.resource_version
            try:
                written = resource.replace(body, subresource="status", field_manager=self.name)
            finally:
                if written.resource_version == current.resource_version:
                    self._replaced.pop(obj.key, None)
            self._reported -= wanted.keys() - _status(written).keys()  # the schema lacks them

        write_checked(resource, obj.key, obj, write)


class UndecodableObject(TerminalError):
    """An object does not match the class of its kind."""


def _failure(obj: Object, error: Exception, secrets: set[str]) -> Failure:
    reason = status.RECONCILE_FAILED if obj.deletion_timestamp is None else status.FINALIZE_FAILED
    message = redact(str(error) if isinstance(error, ControllerError) else describe_exception(error), secrets)
    message = message.encode(errors="backslashreplace").decode()  # JSON cannot carry a lone surrogate
    return Failure(status.DECODE_FAILED if isinstance(error, UndecodableObject) else reason, message[:_MESSAGE_LIMIT])


def is_custom(kind: Kind) -> bool:
    """Whether a kind is a custom resource, judging by its class or its API group."""
    if isinstance(kind, type) and issubclass(kind, CustomResource):
        return True
    group = api_group(kind_of(kind).api_version)
    return "." in group and not group.endswith(".k8s.io")


def _has_status(kind: Kind) -> bool:
    return not isinstance(kind, type) or "status" in inspect.signature(kind).parameters


def _status(model: object) -> Json:
    if isinstance(model, CustomResource) and isinstance(part := getattr(model, "status", None), Status):
        return to_json(part)  # saves converting the spec, which may be large
    return to_json(model).get("status") or {}


def _without_status(obj: Object) -> Json:
    data = obj.to_dict()
    return data | {"status": None, "metadata": data["metadata"] | {"resourceVersion": None, "managedFields": None}}
