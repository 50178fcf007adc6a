"""The order in which children are written and deleted. Pure.

The children of a wave do not depend on each other, so they are written side by side. Helm and Flux sort by kind too.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from pysedna.controller.children.tracking import ChildId

T = TypeVar("T")

CRD = ("apiextensions.k8s.io", "CustomResourceDefinition")


class Wave(enum.IntEnum):
    """A group of kinds. Lower ones are written first and deleted last."""

    DEFINITIONS = 0
    NEEDS = 1  # of pods
    BINDINGS = 2  # RBAC refuses a binding to a role that does not exist yet
    WORKLOADS = 3  # and custom objects
    WEBHOOKS = 4  # they would intercept the writes above before their server runs


_KINDS = {
    Wave.DEFINITIONS: "CustomResourceDefinition Namespace",
    Wave.BINDINGS: "ClusterRoleBinding RoleBinding",
    Wave.WORKLOADS: "CronJob DaemonSet Deployment Job Pod ReplicaSet ReplicationController StatefulSet",
    Wave.WEBHOOKS: "APIService MutatingAdmissionPolicy MutatingAdmissionPolicyBinding MutatingWebhookConfiguration "
    "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration",
}
_WAVES = {kind: wave for wave, kinds in _KINDS.items() for kind in kinds.split()}


def is_custom_group(group: str) -> bool:
    """Whether an API group is not one of those that Kubernetes reserves."""
    return "." in group and not group.endswith(".k8s.io")


def defined_kind(crd: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return the group and the kind that a CRD defines; None if it does not say."""
    spec = crd.get("spec") or {}
    group, kind = spec.get("group"), (spec.get("names") or {}).get("kind")
    return (group, kind) if group and kind else None


def wave_of(child: ChildId) -> Wave:
    """Return the wave of a child."""
    return Wave.WORKLOADS if is_custom_group(child.group) else _WAVES.get(child.kind, Wave.NEEDS)


def waves(items: Iterable[T], id_of: Callable[[T], ChildId], *, deleting: bool = False) -> list[list[T]]:
    """Group `items` into waves, in the order of writing or of `deleting`. Each keeps the order of `items`.

    Bindings are written together with workloads that restart their pods, which saves a round trip: no container starts
    that fast. A Job or a Pod may have only one try, so it waits for them.
    """
    grouped: dict[Wave, list[T]] = {}
    for item in items:
        grouped.setdefault(wave_of(id_of(item)), []).append(item)
    if Wave.BINDINGS in grouped and not deleting:
        workloads = grouped.get(Wave.WORKLOADS, [])
        if not any(id_of(item).kind in ("Job", "Pod") for item in workloads):
            grouped[Wave.WORKLOADS] = grouped.pop(Wave.BINDINGS) + workloads
    return [grouped[wave] for wave in sorted(grouped, reverse=deleting)]
