"""What a Deployment needs: its new ReplicaSet, the replicas of the old ones, and its status. Pure functions.

They take and return plain dicts. A rolling update keeps the total at or below replicas + maxSurge, and the available
pods at or above replicas - maxUnavailable. Recreate starts new pods only when all old ones are gone.
"""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal

from informers.objects.timestamps import unix_time
from informers.objects.views import JsonView
from pysedna.controller import rfc3339, set_condition
from pysedna.localcluster.controllers.replica_set_plan import REPLICA_FAILURE

HASH_LABEL = "pod-template-hash"
REVISION = "deployment.kubernetes.io/revision"
DESIRED = "deployment.kubernetes.io/desired-replicas"
_PAUSED, _TIMED_OUT = "DeploymentPaused", "ProgressDeadlineExceeded"
_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"  # without vowels, so that no name becomes a word


@dataclass(frozen=True, slots=True)
class Scale:
    """Scale this ReplicaSet to `replicas`."""

    replica_set: JsonView
    replicas: int


@dataclass(frozen=True, slots=True)
class Rollout:
    """The next step of a Deployment.

    `create`: the new ReplicaSet to create, if it does not exist and may start. `new`: the new ReplicaSet if it exists.
    `remove`: old ReplicaSets beyond the revision history limit.
    """

    create: dict[str, Any] | None = None
    scale: tuple[Scale, ...] = ()
    revision: int = 0
    new: JsonView | None = None
    remove: tuple[JsonView, ...] = ()


@dataclass(frozen=True, slots=True)
class Bounds:
    """The limits of a rolling update, in pods."""

    surge: int
    unavailable: int


def template_hash(template: JsonView, collisions: int = 0) -> str:
    """A hash of ten characters of a pod template. The order of its fields does not matter."""
    text = json.dumps([template, collisions], sort_keys=True, separators=(",", ":"))
    number = int.from_bytes(hashlib.sha256(text.encode()).digest()[:8], "big")
    return "".join(_ALPHABET[number // len(_ALPHABET) ** place % len(_ALPHABET)] for place in range(10))


def find_new(deployment: JsonView, replica_sets: Sequence[JsonView]) -> JsonView | None:
    """The ReplicaSet with the Deployment's current template; the oldest one if there are several."""
    wanted = _bare(deployment["spec"]["template"])
    same = [
        replica_set
        for replica_set in replica_sets
        if _bare(replica_set["spec"]["template"]) == wanted and not _is_terminating(replica_set)
    ]
    return min(
        same,
        key=lambda replica_set: (replica_set["metadata"].get("creationTimestamp", ""), replica_set["metadata"]["name"]),
        default=None,
    )


def bounds(deployment: JsonView) -> Bounds:
    """maxSurge (rounded up) and maxUnavailable (rounded down). If both are 0, one pod may be unavailable."""
    spec = deployment["spec"]
    rolling = (spec.get("strategy") or {}).get("rollingUpdate") or {}
    replicas = int(spec.get("replicas", 1))
    surge = _share(rolling.get("maxSurge", "25%"), replicas, math.ceil)
    unavailable = _share(rolling.get("maxUnavailable", "25%"), replicas, math.floor)
    return Bounds(surge, min(unavailable, replicas) if surge or unavailable else 1)


def plan(deployment: JsonView, replica_sets: Sequence[JsonView], pods: Sequence[JsonView]) -> Rollout:
    """The next step for a Deployment that owns these ReplicaSets, whose pods are `pods`."""
    if _is_terminating(deployment):
        return Rollout()
    new = find_new(deployment, replica_sets)
    old = [replica_set for replica_set in replica_sets if replica_set is not new]
    revision = max((_revision(replica_set) for replica_set in old), default=0) + 1
    if new is not None:
        revision = max(revision, _revision(new))
    if deployment["spec"].get("paused"):
        known = revision if new is not None else 0
        return Rollout(scale=_scale_while_paused(deployment, new, old), revision=known, new=new)
    if _is_recreate(deployment):
        return _recreate(deployment, new, old, pods, revision)
    return _rolling(deployment, new, old, revision)


def _recreate(
    deployment: JsonView, new: JsonView | None, old: list[JsonView], pods: Sequence[JsonView], revision: int
) -> Rollout:
    down = tuple(Scale(replica_set, 0) for replica_set in old if _replicas(replica_set))
    if down:
        return Rollout(scale=down, revision=revision, new=new)
    uids = {replica_set["metadata"]["uid"] for replica_set in old}
    running = [pod for pod in pods if _controller(pod) in uids and not _is_finished(pod)]
    if running:
        return Rollout(revision=revision, new=new)
    wanted = int(deployment["spec"].get("replicas", 1))
    if new is None:
        return Rollout(create=new_replica_set(deployment, wanted, revision), revision=revision)
    scale = (Scale(new, wanted),) if _replicas(new) != wanted else ()
    return Rollout(scale=scale, revision=revision, new=new, remove=_history(deployment, new, old))


def _rolling(deployment: JsonView, new: JsonView | None, old: list[JsonView], revision: int) -> Rollout:
    wanted = int(deployment["spec"].get("replicas", 1))
    total = sum(map(_replicas, old)) + (_replicas(new) if new is not None else 0)
    room = max(0, wanted + bounds(deployment).surge - total)
    if new is None:
        return Rollout(create=new_replica_set(deployment, min(wanted, room), revision), revision=revision)
    have = _replicas(new)
    if have > wanted:
        return Rollout(scale=(Scale(new, wanted),), revision=revision, new=new)
    if have < wanted and room:
        return Rollout(scale=(Scale(new, min(wanted, have + room)),), revision=revision, new=new)
    down = _scale_down(deployment, new, old)
    return Rollout(scale=down, revision=revision, new=new, remove=() if down else _history(deployment, new, old))


def _scale_down(deployment: JsonView, new: JsonView, old: list[JsonView]) -> tuple[Scale, ...]:
    """Scale old ReplicaSets down as far as the available pods allow: unhealthy pods first, then the oldest."""
    wanted = int(deployment["spec"].get("replicas", 1))
    least = wanted - bounds(deployment).unavailable
    total = sum(map(_replicas, old)) + _replicas(new)
    spare = total - least - max(0, _replicas(new) - _available(new))
    after = {id(replica_set): _replicas(replica_set) for replica_set in old}
    by_age = sorted(old, key=lambda replica_set: replica_set["metadata"].get("creationTimestamp", ""))
    for replica_set in by_age:  # pods that are not available can always go
        cut = min(max(0, after[id(replica_set)] - _available(replica_set)), max(0, spare))
        after[id(replica_set)] -= cut
        spare -= cut
    spare = min(spare, sum(map(_available, old)) + _available(new) - least)
    for replica_set in by_age:
        cut = min(after[id(replica_set)], max(0, spare))
        after[id(replica_set)] -= cut
        spare -= cut
    return tuple(
        Scale(replica_set, after[id(replica_set)])
        for replica_set in by_age
        if after[id(replica_set)] != _replicas(replica_set)
    )


def _scale_while_paused(deployment: JsonView, new: JsonView | None, old: list[JsonView]) -> tuple[Scale, ...]:
    """Scale the one active ReplicaSet. A paused Deployment does not roll out a new template."""
    wanted = int(deployment["spec"].get("replicas", 1))
    active = [replica_set for replica_set in [*old, *([new] if new is not None else [])] if _replicas(replica_set)]
    if len(active) > 1:
        return ()
    target = active[0] if active else new
    return (Scale(target, wanted),) if target is not None and _replicas(target) != wanted else ()


def new_replica_set(deployment: JsonView, replicas: int, revision: int) -> dict[str, Any]:
    """A new ReplicaSet for the current template. The caller adds the owner reference."""
    spec, metadata = deployment["spec"], deployment["metadata"]
    collisions = int((deployment.get("status") or {}).get("collisionCount") or 0)
    digest = template_hash(spec["template"], collisions)
    template = spec["template"]
    described = template.get("metadata") or {}
    labels = {**(described.get("labels") or {}), HASH_LABEL: digest}
    selector = spec["selector"]
    kept = {k: v for k, v in (metadata.get("annotations") or {}).items() if not k.startswith("kubectl.kubernetes.io/")}
    fresh = {
        "replicas": replicas,
        "selector": {**selector, "matchLabels": {**(selector.get("matchLabels") or {}), HASH_LABEL: digest}},
        "template": {**template, "metadata": {**described, "labels": labels}},
    }
    if spec.get("minReadySeconds"):
        fresh["minReadySeconds"] = spec["minReadySeconds"]
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{metadata['name']}-{digest}",
            "namespace": metadata["namespace"],
            "labels": labels,
            "annotations": {**kept, REVISION: str(revision), DESIRED: str(spec.get("replicas", 1))},
        },
        "spec": fresh,
    }


def status(
    deployment: JsonView, replica_sets: Sequence[JsonView], now: float, *, new: JsonView | None
) -> tuple[dict[str, Any], float | None]:
    """The status, and the time at which to check the progress deadline (None: no need)."""
    spec, before = deployment["spec"], deployment.get("status") or {}
    wanted = int(spec.get("replicas", 1))
    replicas = sum(_count(replica_set, "replicas") for replica_set in replica_sets)
    available = sum(_count(replica_set, "availableReplicas") for replica_set in replica_sets)
    after: dict[str, Any] = {
        **before,
        "observedGeneration": deployment["metadata"].get("generation", 0),
        "replicas": replicas,
        "updatedReplicas": _count(new, "replicas") if new is not None else 0,
        "readyReplicas": sum(_count(replica_set, "readyReplicas") for replica_set in replica_sets),
        "availableReplicas": available,
        "unavailableReplicas": max(0, max(replicas, wanted) - available),
    }
    stamp = rfc3339(now)
    enough = available >= wanted - (0 if _is_recreate(deployment) else bounds(deployment).unavailable)
    conditions = _condition(
        before.get("conditions") or [],
        "Available",
        enough,
        "MinimumReplicasAvailable" if enough else "MinimumReplicasUnavailable",
        f"Deployment {'has' if enough else 'does not have'} minimum availability.",
        stamp,
        touch=False,
    )
    conditions, wake = _progress(deployment, before, after, conditions, new, now)
    others = [entry for entry in conditions if entry["type"] != REPLICA_FAILURE]
    newest_first = [*([new] if new is not None else []), *replica_sets]
    after["conditions"] = [*others, *_replica_failure(newest_first)]
    return after, wake


def _replica_failure(replica_sets: Sequence[JsonView]) -> list[dict[str, Any]]:
    """The first ReplicaSet's ReplicaFailure, as a condition of the Deployment."""
    for replica_set in replica_sets:
        for condition in (replica_set.get("status") or {}).get("conditions") or ():
            if condition.get("type") == REPLICA_FAILURE:
                return [{**condition, "lastUpdateTime": condition["lastTransitionTime"]}]
    return []


def is_complete(deployment: JsonView, status: JsonView) -> bool:
    """Whether all pods have the current template and are available, and no old one is left."""
    wanted = int(deployment["spec"].get("replicas", 1))
    return all(status.get(name, 0) == wanted for name in ("updatedReplicas", "replicas", "availableReplicas"))


def _progress(
    deployment: JsonView,
    before: JsonView,
    after: JsonView,
    conditions: list[dict[str, Any]],
    new: JsonView | None,
    now: float,
) -> tuple[list[dict[str, Any]], float | None]:
    stamp, name = rfc3339(now), deployment["metadata"]["name"]
    what = f'ReplicaSet "{new["metadata"]["name"]}"' if new is not None else f'Deployment "{name}"'
    present = next((entry for entry in conditions if entry["type"] == "Progressing"), None)
    if deployment["spec"].get("paused"):
        if present is None or present.get("reason") != _TIMED_OUT:
            text = "Deployment is paused"
            conditions = _condition(conditions, "Progressing", "Unknown", _PAUSED, text, stamp, touch=False)
        return conditions, None
    if is_complete(deployment, after) and new is not None:
        text = f"{what} has successfully progressed."
        return _condition(conditions, "Progressing", True, "NewReplicaSetAvailable", text, stamp, touch=False), None
    deadline = deployment["spec"].get("progressDeadlineSeconds")
    moved = any(
        after[field] > before.get(field, 0) for field in ("updatedReplicas", "readyReplicas", "availableReplicas")
    ) or (after["replicas"] - after["updatedReplicas"]) < (before.get("replicas", 0) - before.get("updatedReplicas", 0))
    if present is None or moved or present.get("reason") in ("NewReplicaSetAvailable", _PAUSED):
        first = present is None and new is not None
        reason = "NewReplicaSetCreated" if first else "ReplicaSetUpdated"
        text = f"Created new {what}" if first else f"{what} is progressing."
        found = _condition(conditions, "Progressing", True, reason, text, stamp, touch=True)
        return found, None if deadline is None else now + float(deadline)
    if deadline is None or present.get("status") == "False":
        return conditions, None
    due = unix_time(present.get("lastUpdateTime"), now) + float(deadline)
    if now < due:
        return conditions, due
    text = f"{what} has timed out progressing."
    return _condition(conditions, "Progressing", False, _TIMED_OUT, text, stamp, touch=True), None


def _condition(
    conditions: Sequence[JsonView],
    type: str,
    holds: bool | Literal["Unknown"],
    reason: str,
    message: str,
    stamp: str,
    *,
    touch: bool,
) -> list[dict[str, Any]]:
    """Set one condition. lastUpdateTime changes with its content, or always with `touch`."""
    before = next((entry for entry in conditions if entry.get("type") == type), {})
    same = (before.get("status"), before.get("reason"), before.get("message")) == (str(holds), reason, message)
    after = set_condition(conditions, type, holds, reason=reason, message=message, now=stamp)
    kept = before.get("lastUpdateTime") if same and not touch else None
    return [{**entry, "lastUpdateTime": kept or stamp} if entry["type"] == type else entry for entry in after]


def _history(deployment: JsonView, new: JsonView, old: list[JsonView]) -> tuple[JsonView, ...]:
    limit = deployment["spec"].get("revisionHistoryLimit")
    if limit is None:
        return ()
    idle = [
        replica_set
        for replica_set in old
        if not _replicas(replica_set) and not _count(replica_set, "replicas") and not _is_terminating(replica_set)
    ]
    idle = [
        replica_set
        for replica_set in idle
        if (replica_set.get("status") or {}).get("observedGeneration", 0) >= _generation(replica_set)
    ]
    return tuple(sorted(idle, key=_revision)[: max(0, len(idle) - int(limit))])


def _share(value: object, replicas: int, rounded: Any) -> int:
    if isinstance(value, str) and value.endswith("%"):
        return int(rounded(replicas * int(value[:-1]) / 100))
    return int(str(value))


def _bare(template: JsonView) -> JsonView:
    metadata = template.get("metadata") or {}
    labels = {name: value for name, value in (metadata.get("labels") or {}).items() if name != HASH_LABEL}
    return {**template, "metadata": {**metadata, "labels": labels}}


def _is_recreate(deployment: JsonView) -> bool:
    return bool((deployment["spec"].get("strategy") or {}).get("type") == "Recreate")


def _replicas(replica_set: JsonView) -> int:
    return int(replica_set["spec"].get("replicas", 1))


def _available(replica_set: JsonView) -> int:
    return min(_count(replica_set, "availableReplicas"), _replicas(replica_set))


def _count(replica_set: JsonView, name: str) -> int:
    return int((replica_set.get("status") or {}).get(name) or 0)


def _revision(replica_set: JsonView) -> int:
    text = (replica_set["metadata"].get("annotations") or {}).get(REVISION, "0")
    return int(text) if text.isdigit() else 0


def _generation(replica_set: JsonView) -> int:
    return int(replica_set["metadata"].get("generation") or 0)


def _is_terminating(obj: JsonView) -> bool:
    return obj["metadata"].get("deletionTimestamp") is not None


def _controller(obj: JsonView) -> str:
    owners = obj["metadata"].get("ownerReferences") or ()
    return next((str(owner["uid"]) for owner in owners if owner.get("controller")), "")


def _is_finished(pod: JsonView) -> bool:
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")
