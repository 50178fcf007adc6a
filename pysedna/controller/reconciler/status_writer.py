"""Stores what a reconcile has changed in the status of its object, on top of what others have written meanwhile."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

import msgspec

from informers import Client, ConflictError, InvalidError, Json, NotFoundError, Object, RequestError, Resource
from informers.objects import rfc3339
from pysedna.controller.errors import TerminalError
from pysedna.controller.helpers.changes import content_of, merge_patch, rebase, with_changes
from pysedna.controller.loop.caches import get_live
from pysedna.controller.loop.own_versions import OwnVersions
from pysedna.controller.reconciler import status
from pysedna.controller.reconciler.status import Report

_log = logging.getLogger(__name__)
# After this many conflicts we patch without a resourceVersion, so that a busy object still gets its status.
_CHECKED_WRITES = 4


Reporter = Callable[[], Report]
"""Asked again after a conflict, because another reconciler of the object may have changed its verdict."""


class Change(NamedTuple):
    """A status before and after a function has changed it. Both have the defaults of the model."""

    old: Json
    new: Json


@dataclass(slots=True)
class Draft:
    """The status of an object during one reconcile.

    :param obj: as the function got it
    :param current: the latest state of the object that is known
    :param base: the status that the function has started from, or last saved
    :param before: `base` as the model sees it
    """

    obj: Object
    current: Object
    base: Json
    before: Json

    def change(self, after: Json) -> Change:
        """Return the change that leads to `after`, the status of the model."""
        new = with_changes(self.base, self.before, after)
        return Change(new if after == self.before else with_changes(self.base, self.before, self.before), new)


class _OnlyStatus(msgspec.Struct, gc=False):
    status: Any = None


_decode_status = msgspec.json.Decoder(_OnlyStatus).decode  # skips the spec, which may be large


def status_of(obj: Object) -> Json:
    """Return a copy of the status; empty if there is none."""
    return _decode_status(obj.raw).status or {}


def is_temporary(error: Exception) -> bool:
    """Whether the same status may be accepted later."""
    return isinstance(error, RequestError) and error.retriable


class StatusWriter:
    """Writes the statuses for one reconciler. `fields` are those of `status.REPORTED_FIELDS` that it reports."""

    def __init__(self, name: str, fields: Collection[str], versions: OwnVersions, *, custom: bool) -> None:
        self.fields = frozenset(fields)
        """Loses the fields that the schema turns out not to allow."""
        self._name, self._custom = name, custom
        self._versions = versions

    def write(self, draft: Draft, change: Change, report: Reporter | None, client: Client) -> None:
        """Store `change` and `report`. If the schema refuses the report, the change is stored without it."""
        resource = client.resource(draft.obj.api_version, draft.obj.kind)
        fields = self.fields
        try:
            self._write(resource, draft, change, report, fields)
        except InvalidError as error:
            if missing := _required_but_empty(error, draft.before, change.new):
                self.write(draft, Change(change.old, change.new | missing), report, client)
            elif not fields:
                raise
            elif not (
                status.VERDICTS in fields and self._write_without_verdicts(resource, draft, change, report, error)
            ):
                self._write_without_report(resource, draft, change, error)

    def _write_without_verdicts(
        self, resource: Resource, draft: Draft, change: Change, report: Reporter | None, error: InvalidError
    ) -> bool:
        """Retry without our own conditions, but still date those of the function. Return whether it worked."""
        if report is None or status.CONDITIONS not in _refused(error):
            return False
        try:
            self._write(resource, draft, change, report, self.fields - {status.VERDICTS})
        except InvalidError:
            return False
        self._give_up({status.VERDICTS}, error)
        return True

    def _give_up(self, fields: set[str], reason: object) -> None:
        if fields := fields & self.fields:
            self.fields -= fields
            _log.warning("%s does not write %s, which the schema refuses: %s", self._name, " or ".join(fields), reason)

    def write_once(self, resource: Resource, current: Object, before: Json, after: Json) -> Object:
        """Store what has changed in the model of `current`, if that is still the latest version. Return the object."""
        stored = status_of(current)
        fields, now = self.fields - {status.GENERATION}, rfc3339(time.time())
        changed = with_changes(stored, before, after)
        desired = status.with_report(changed, stored, None, fields=fields, generation=current.generation, now=now)
        if before == after or desired == stored:
            return current
        patch = {"metadata": {"resourceVersion": current.resource_version}, "status": merge_patch(stored, desired)}
        subresource = "status" if "status" in resource.info().subresources else None
        return resource.patch(current.key, patch, subresource=subresource, field_manager=self._name)

    def _write_without_report(self, resource: Resource, draft: Draft, change: Change, error: InvalidError) -> None:
        # The error may also name a required field that the function has not set yet. `_give_up` ignores those.
        refused = _refused(error)
        if change.old != change.new:
            self._write(resource, draft, change, None, ())
        # The function changed nothing, so only our own conditions were rejected. Keep dating those of the function.
        elif status.CONDITIONS in refused:
            refused = refused - {status.CONDITIONS} | {status.VERDICTS}
        self._give_up(refused, error)

    def _write(
        self, resource: Resource, draft: Draft, change: Change, report: Reporter | None, fields: Collection[str]
    ) -> None:
        subresource = "status" if "status" in resource.info().subresources else None
        if subresource is None and not self._custom:
            if change.old != change.new:
                raise TerminalError(f"cannot write the status: {draft.obj.kind} has none")
            return
        for attempt in range(_CHECKED_WRITES + 1):
            current = draft.current
            stored = status_of(current)
            latest = report and report()
            desired = _desired(draft, stored, change, latest, fields, has_subresource=subresource is not None)
            if desired == stored:
                return
            version = {"resourceVersion": current.resource_version} if attempt < _CHECKED_WRITES else {}
            patch = {"metadata": {"uid": current.uid, **version}} | merge_patch({"status": stored}, {"status": desired})
            send = partial(resource.patch, current.key, patch, subresource=subresource, field_manager=self._name)
            try:
                draft.current = self._versions.write(current, send) if version else send()
                self._drop_pruned_fields(desired, draft.current)
                _log_readiness(current, stored, desired)
                if status.is_ours(status.ready_of(desired)):
                    self._withdraw_unrecognizable(resource, draft)
                return
            except (ConflictError, NotFoundError):
                live = get_live(resource, current.key)
                if live is None or live.uid != current.uid:
                    return
                if not version:
                    raise
            draft.current = live

    def _withdraw_unrecognizable(self, resource: Resource, draft: Draft) -> None:
        """We recognize our Ready by its reason. If the CRD prunes that, we could never update it again: remove it."""
        stored = status_of(draft.current)
        if (ready := status.ready_of(stored)) is not None and "reason" not in ready:
            self._give_up({status.VERDICTS}, "conditions have no field reason")
            others = [condition for condition in stored[status.CONDITIONS] if condition is not ready]
            self._write(resource, draft, Change(stored, stored | {status.CONDITIONS: others}), None, ())

    def _drop_pruned_fields(self, desired: Json, written: Object) -> None:
        stored = written.get("status") or {}
        # The server silently drops fields that the CRD does not declare. Stop sending them, or the status would always
        # look changed and every reconcile would write it.
        self.fields -= desired.keys() - stored.keys()
        if status.CONDITION_GENERATION in self.fields and status.CONDITIONS in self.fields:
            sent, kept = (_has_generation(each.get(status.CONDITIONS)) for each in (desired, stored))
            if sent and not kept:
                self.fields -= {status.CONDITION_GENERATION}


def _desired(
    draft: Draft, stored: Json, change: Change, report: Report | None, fields: Collection[str], *, has_subresource: bool
) -> Json:
    changed = change.new if stored == draft.base else rebase(change.old, change.new, stored)
    # Without a report the reconcile has not finished, so observedGeneration must not advance yet.
    fields = {*fields} - ({status.GENERATION} if report is None else set())
    dated = partial(status.with_report, changed, stored, report, now=rfc3339(time.time()))
    if has_subresource:
        return dated(fields=fields, generation=draft.obj.generation)
    # Without the status subresource, every status write increments the generation. A generation in our conditions would
    # force writes that outdate the conditions of other writers, so leave it out.
    fields -= {status.CONDITION_GENERATION}
    # The spec has changed during the reconcile. Report the generation that the function has seen.
    if content_of(draft.current) != content_of(draft.obj):
        return dated(fields=fields, generation=draft.obj.generation)
    # If we have to write, that write creates the next generation, so report that one.
    desired = dated(fields=fields, generation=draft.current.generation)
    return desired if desired == stored else dated(fields=fields, generation=draft.current.generation + 1)


def _log_readiness(obj: Object, old: Json, new: Json) -> None:
    """Log a change of the condition Ready, so that the log shows what a rollout waits for, and when it ends."""
    before, after = (
        [ready.get(field, "") for field in ("status", "reason", "message")] if ready else None
        for ready in map(status.ready_of, (old, new))
    )
    if after is not None and after != before:
        _log.info("%s %s: Ready=%s (%s)", obj.kind, obj.key, after[0], after[2] or after[1])


def _refused(error: InvalidError) -> set[str]:
    return {cause.get("field", "").removeprefix("status.").partition("[")[0] for cause in error.causes}


def _required_but_empty(error: InvalidError, model: Json, sent: Json) -> Json:
    """Return the empty lists and maps of `model` that the schema requires. They are not sent otherwise."""
    causes = [cause for cause in error.causes if cause.get("reason") == "FieldValueRequired"]
    names = {cause.get("field", "").removeprefix("status.") for cause in causes}
    return {name: model[name] for name in names - sent.keys() if model.get(name) in ([], {})}


def _has_generation(conditions: object) -> bool:
    return isinstance(conditions, Collection) and any(
        isinstance(c, Mapping) and status.GENERATION in c for c in conditions
    )
