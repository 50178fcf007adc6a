"""What a ReplicaSet needs: how many pods to create, which ones to delete, and its status. Pure functions.

They take and return plain dicts. Pods are deleted in the order that Kubernetes uses.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from informers.objects.views import JsonView
from pysedna.controller import rfc3339, set_condition
from pysedna.localcluster.controllers.pods import is_pod_active, rank_for_deletion, ready_since

REPLICA_FAILURE = "ReplicaFailure"


@dataclass(frozen=True, slots=True)
class ReplicaSetPlan:
    """The next step for a ReplicaSet.

    `create`: the number of pods to create. `delete`: the pods to delete. `wake`: when to plan again, in wall-clock
    seconds, or None if only an event can change the plan.
    """

    create: int
    delete: tuple[JsonView, ...]
    status: dict[str, Any]
    wake: float | None


def plan(replica_set: JsonView, pods: Sequence[JsonView], now: float) -> ReplicaSetPlan:
    """The next step for a ReplicaSet that owns these pods. One that is being deleted only gets a status."""
    spec = replica_set["spec"]
    active = [pod for pod in pods if is_pod_active(pod)]
    wanted = int(spec.get("replicas", 1))
    status, wake = _status(replica_set, active, now)
    if replica_set["metadata"].get("deletionTimestamp") is not None:
        return ReplicaSetPlan(0, (), status, None)
    surplus = max(0, len(active) - wanted)
    delete = rank_for_deletion(active, now=now)[:surplus]
    return ReplicaSetPlan(max(0, wanted - len(active)), tuple(delete), status, wake)


def conditions(status: JsonView, failure: tuple[str, str] | None, now: float) -> list[dict[str, Any]]:
    """The conditions after a run that failed with this reason and message, or succeeded (None).

    While pods keep failing, the first message stays, as in Kubernetes. If each new message were written, the event of
    that write would start the next attempt at once, and the back-off would have no effect.
    """
    before = [dict(entry) for entry in status.get("conditions") or ()]
    others = [entry for entry in before if entry.get("type") != REPLICA_FAILURE]
    if failure is None:
        return others
    if len(others) < len(before):
        return before
    reason, message = failure
    return set_condition(before, REPLICA_FAILURE, True, reason=reason, message=message, now=rfc3339(now))


def _status(replica_set: JsonView, active: Sequence[JsonView], now: float) -> tuple[dict[str, Any], float | None]:
    spec = replica_set["spec"]
    labels = ((spec.get("template") or {}).get("metadata") or {}).get("labels") or {}
    minimum = float(spec.get("minReadySeconds") or 0)
    since = [at for pod in active if (at := ready_since(pod, now)) is not None]
    waiting = [at + minimum for at in since if at + minimum > now]
    labelled = [pod for pod in active if labels.items() <= (pod["metadata"].get("labels") or {}).items()]
    status = {
        **(replica_set.get("status") or {}),
        "replicas": len(active),
        "fullyLabeledReplicas": len(labelled),
        "readyReplicas": len(since),
        "availableReplicas": len(since) - len(waiting),
        "observedGeneration": replica_set["metadata"].get("generation", 0),
    }
    return status, min(waiting, default=None)
