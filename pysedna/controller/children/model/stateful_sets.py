"""How Kubernetes reads a StatefulSet. Pruning, replacing and `pysedna diff` all take these rules from here.

The rules follow the StatefulSet controller of kube-controller-manager. This module does no I/O. What *we* do with a
StatefulSet is in the package `kinds.stateful_set`.
"""

from collections.abc import Iterable
from typing import Literal

from informers import GroupVersionKind, Json, Object
from informers.objects import JsonView

STATEFUL_SET = GroupVersionKind("apps/v1", "StatefulSet")
RETENTION_POLICY = "persistentVolumeClaimRetentionPolicy"


def templates(spec: JsonView) -> dict[str, Json]:
    """Return the claim templates in the spec of a StatefulSet, by name."""
    return {each.get("metadata", {}).get("name", ""): each for each in spec.get("volumeClaimTemplates", ())}


def deletes_claims(spec: JsonView, when: Literal["whenDeleted", "whenScaled"] = "whenDeleted") -> bool:
    """Return whether the retention policy deletes the claims with the StatefulSet, or in a scale-down."""
    return bool(spec.get(RETENTION_POLICY, {}).get(when) == "Delete")


def ordinals(spec: JsonView) -> range:
    """Return the ordinals of the pods that a StatefulSet with this spec should have.

    A user may ask for two billion replicas, so do not iterate over the result.
    """
    start = int(spec.get("ordinals", {}).get("start", 0))
    return range(start, start + spec.get("replicas", 1))


def partition(spec: JsonView) -> int:
    """Return how many pods a rolling update leaves at their old revision, counted from the first of the `ordinals`."""
    return int(spec.get("updateStrategy", {}).get("rollingUpdate", {}).get("partition") or 0)


def pod_name(name: str, ordinal: int) -> str:
    """Return the name of a pod of the StatefulSet `name`."""
    return f"{name}-{ordinal}"


def ordinal_of(name: str, pod: Object) -> int | None:
    """Return the ordinal of `pod`, or None if no pod of the StatefulSet `name` can have the name of `pod`."""
    prefix, _, ordinal = pod.name.rpartition("-")
    return int(ordinal) if prefix == name and ordinal.isdecimal() else None


def by_ordinal(prefix: str, objects: Iterable[Object]) -> dict[int, Object]:
    """Return the pods or claims that are named PREFIX-ORDINAL, in ascending order of their ordinals."""
    found = {
        ordinal: obj
        for obj in objects
        if (ordinal := ordinal_of(prefix, obj)) is not None and obj.name == pod_name(prefix, ordinal)  # not "db-01"
    }
    return {ordinal: found[ordinal] for ordinal in sorted(found)}


def revision_of(pod: Object) -> str:
    """Return the revision from which a pod was created, in the form of the StatefulSet's ``updateRevision``, or ""."""
    return str(pod.labels.get("controller-revision-hash", ""))
