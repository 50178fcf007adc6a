"""Deletes objects, either immediately or after their finalizers are removed and their grace period has ended.

The rules are the same as in the API server's generic registry. The store does not delete dependents. That is the task
of a garbage collector. The finalizers `orphan` and `foregroundDeletion` tell the collector the propagation policy.
"""

from dataclasses import replace

from informers import Json
from informers.objects import rfc3339, unix_time
from pysedna.testing.apiserver.store.failures import FieldError, conflict, invalid
from pysedna.testing.apiserver.store.history import Table
from pysedna.testing.apiserver.store.types import DeleteOptions, Stored

ORPHAN = "orphan"
FOREGROUND = "foregroundDeletion"
_DEFAULT_GRACE = 30
# For compatibility with its first versions, Kubernetes orphans the pods of these kinds unless a request says otherwise.
_ORPHANING = ("jobs.batch", "replicationcontrollers")


def check(table: Table, old: Stored, options: DeleteOptions) -> None:
    """Raise an error if an option is invalid or a precondition does not hold."""
    if options.propagation not in (None, "", "Background", "Foreground", "Orphan"):
        supported = ["Foreground", "Background", "Orphan", "nil"]
        problem = FieldError.unsupported("propagationPolicy", options.propagation, supported)
        raise invalid("meta.k8s.io", "DeleteOptions", "", [problem])
    uid = old.object["metadata"]["uid"]
    if options.uid and options.uid != uid:
        text = (
            f"the UID in the precondition ({options.uid}) does not match the UID in record ({uid}). "
            "The object might have been deleted and then recreated"
        )
        raise conflict(table.resource, old.key.name, text, word=table.resource.kind)
    if options.resource_version and options.resource_version != str(old.version):
        text = (
            f"the ResourceVersion in the precondition ({options.resource_version}) does not match the ResourceVersion "
            f"in record ({old.version}). The object might have been modified"
        )
        raise conflict(table.resource, old.key.name, text, word=table.resource.kind)


def with_default_policy(table: Table, old: Json, options: DeleteOptions) -> DeleteOptions:
    """Return the options with the policy of the kind, unless the request or a finalizer names a policy."""
    has_policy = options.propagation or FOREGROUND in (old["metadata"].get("finalizers") or ())
    return (
        options if has_policy or table.resource.qualified not in _ORPHANING else replace(options, propagation="Orphan")
    )


def mark(table: Table, old: Json, options: DeleteOptions, now: float) -> Json | None:
    """Return the object marked for deletion, or None if it can be removed immediately.

    The result is never None for a pod. A pod always gets a deletionTimestamp first, even if nothing delays its removal.
    Call `is_finished` to find out whether the returned object can be removed.
    """
    metadata = dict(old["metadata"])
    finalizers = _finalizers(metadata.get("finalizers") or [], options.propagation)
    grace = _grace(table, old, options)
    held = bool(finalizers) or _has_other_holds(table, old)
    if not held and not table.resource.graceful:
        return None
    if finalizers:
        metadata["finalizers"] = finalizers
    else:
        metadata.pop("finalizers", None)
    if "deletionTimestamp" not in metadata:
        metadata["deletionTimestamp"] = rfc3339(now + grace)
        metadata["deletionGracePeriodSeconds"] = grace
        if metadata.get("generation"):
            metadata["generation"] += 1
        deleting = table.hooks.deleting
        old = deleting(old) if deleting is not None else old
    elif grace < metadata.get("deletionGracePeriodSeconds", 0):
        # The object is already being deleted, and this request asks for a shorter grace period. Count the shorter
        # period from the time of the first delete request. (A request for a longer period has no effect.)
        asked = unix_time(metadata["deletionTimestamp"], now) - metadata["deletionGracePeriodSeconds"]
        metadata["deletionTimestamp"] = rfc3339(asked + grace)
        metadata["deletionGracePeriodSeconds"] = grace
    return {**old, "metadata": metadata}


def is_finished(table: Table, new: Json) -> bool:
    """Return whether the object is marked for deletion and nothing delays its removal any longer."""
    metadata = new["metadata"]
    waiting = "deletionTimestamp" not in metadata or metadata.get("deletionGracePeriodSeconds", 0) != 0
    return not waiting and not metadata.get("finalizers") and not _has_other_holds(table, new)


def _finalizers(finalizers: list[str], propagation: str | None) -> list[str]:
    if not propagation:
        return finalizers
    desired = {"Orphan": [ORPHAN], "Foreground": [FOREGROUND]}.get(propagation, [])
    kept = [finalizer for finalizer in finalizers if finalizer not in (ORPHAN, FOREGROUND) or finalizer in desired]
    return kept + [finalizer for finalizer in desired if finalizer not in kept]


def _grace(table: Table, old: Json, options: DeleteOptions) -> int:
    """Return the grace period in seconds: 0 unless the object is a scheduled pod that has not finished."""
    if not table.resource.graceful:
        return 0
    spec, metadata = old.get("spec") or {}, old["metadata"]
    if not spec.get("nodeName") or (old.get("status") or {}).get("phase") in ("Failed", "Succeeded"):
        return 0
    grace = options.grace_period
    if grace is None:
        current = metadata.get("deletionGracePeriodSeconds")
        grace = current if current is not None else spec.get("terminationGracePeriodSeconds", _DEFAULT_GRACE)
    return 1 if grace < 0 else int(grace)


def _has_other_holds(table: Table, obj: Json) -> bool:
    pending = table.hooks.pending
    return pending is not None and pending(obj)
