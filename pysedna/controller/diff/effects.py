"""What a change means for pods and data. Pure."""

from __future__ import annotations

import enum
from collections.abc import Iterator

from informers import Json, Object
from pysedna.controller.children.kinds import rules_for
from pysedna.controller.children.marks import ChildId
from pysedna.controller.children.replacement import Replacement
from pysedna.controller.children.retention import DATA, runs_pods
from pysedna.controller.diff.recording import RecordedObject

JOB = ("batch", "Job")
_ROLLING = ("DaemonSet", "Deployment", "StatefulSet")


class Effect(enum.StrEnum):
    """A consequence of a change that people want to know beforehand."""

    RESTART = "pods restart"
    STOP = "pods stop"
    KEEP = "pods keep running"
    RUN = "Job runs"
    RUN_AGAIN = "Job runs again"
    DELETE_DATA = "data is deleted"
    KEEP_CLAIMS = "claims are kept"


HARMLESS = (Effect.KEEP, Effect.KEEP_CLAIMS)


def effects(child: ChildId, entry: RecordedObject) -> Iterator[Effect]:
    """Yield the effects of the change in `entry`."""
    if child[:2] == JOB and entry.is_new and entry.after is not None:
        yield Effect.RUN if entry.before is None else Effect.RUN_AGAIN
    elif entry.before is None:
        return
    elif entry.is_deleted and (child[:2] in DATA or (child[:2] == ("", "Secret") and entry.after is None)):
        yield Effect.DELETE_DATA
    elif runs_pods(child) and child.group != "batch":
        old, new = entry.before["spec"], (entry.after or {}).get("spec", {})
        yield from _of_deletion(entry, old, new) if entry.is_deleted else _of_update(child.kind, old, new)


def _of_update(kind: str, old: Json, new: Json) -> Iterator[Effect]:
    if kind in _ROLLING and _rolls(old, new):
        yield Effect.RESTART
    if kind == "Pod" and [each["image"] for each in old["containers"]] != [each["image"] for each in new["containers"]]:
        yield Effect.RESTART
    if new.get("replicas", 0) < old.get("replicas", 0):
        yield Effect.STOP
        if _deletes_claims(new, "whenScaled"):
            yield Effect.DELETE_DATA


def _of_deletion(entry: RecordedObject, old: Json, new: Json) -> Iterator[Effect]:
    is_orphaning = entry.propagation == "Orphan"
    if is_orphaning and (entry.after is None or replacement_of(entry).outcome == "pods adopted"):
        yield from [*_of_update("StatefulSet", old, new or old)] or [Effect.KEEP]
    elif old.get("replicas") != 0:
        yield Effect.RESTART if new else Effect.STOP
    if old.get("volumeClaimTemplates"):
        if not is_orphaning and _deletes_claims(old, "whenDeleted"):
            yield Effect.DELETE_DATA
        elif not new or Effect.DELETE_DATA not in _of_update("StatefulSet", old, new):
            yield Effect.KEEP_CLAIMS


def replacement_of(entry: RecordedObject) -> Replacement:
    """Return what it does to replace the stored object of `entry`."""
    stored = Object.from_dict(entry.before or {})
    return rules_for(*ChildId.of(stored)[:2]).replacement(stored, entry.after or {})


def _rolls(old: Json, new: Json) -> bool:
    """Whether the controller of a workload replaces running pods for the new spec."""

    def is_held(spec: Json) -> bool:
        return bool(spec.get("paused")) or spec.get("updateStrategy", {}).get("type") == "OnDelete"

    has_pods = old.get("replicas") != 0 and new.get("replicas") != 0
    return has_pods and old["template"] != new["template"] and not is_held(new)


def _deletes_claims(spec: Json, when: str) -> bool:
    policy = spec.get("persistentVolumeClaimRetentionPolicy", {})
    return bool(spec.get("volumeClaimTemplates")) and policy.get(when) == "Delete"
