"""The order in which children are written and deleted. This module does no I/O.

Children are grouped into waves by their kind, much as Helm and Flux sort objects by kind. The children of one wave do
not depend on each other, so they are written concurrently.
"""

import enum
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from informers.objects import is_custom_group
from pysedna.controller.children.model.tracking import ChildId

CRD = ("apiextensions.k8s.io", "CustomResourceDefinition")


class Wave(enum.IntEnum):
    """A group of kinds that are written concurrently. Waves with lower values are written first and deleted last."""

    DEFINITIONS = 0
    NEEDS = 1  # objects that pods need, such as ConfigMaps; the default for built-in kinds
    BINDINGS = 2  # RBAC rejects a binding to a role that does not exist yet
    WORKLOADS = 3  # workloads and custom objects
    WEBHOOKS = 4  # last, because a webhook would intercept the earlier writes before its server is running


_KINDS = {
    Wave.DEFINITIONS: "CustomResourceDefinition Namespace",
    Wave.BINDINGS: "ClusterRoleBinding RoleBinding",
    Wave.WORKLOADS: "CronJob DaemonSet Deployment Job Pod ReplicaSet ReplicationController StatefulSet",
    Wave.WEBHOOKS: "APIService MutatingAdmissionPolicy MutatingAdmissionPolicyBinding MutatingWebhookConfiguration "
    "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration",
}
_WAVES = {kind: wave for wave, kinds in _KINDS.items() for kind in kinds.split()}


def defined_kind(crd: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return the group and the kind that a CRD defines, or None if its spec lacks them."""
    spec = crd.get("spec") or {}
    group, kind = spec.get("group"), (spec.get("names") or {}).get("kind")
    return (group, kind) if group and kind else None


def wave_of(child: ChildId) -> Wave:
    """Return the wave of a child, which determines the child's place in the order of writes and deletions."""
    return Wave.WORKLOADS if is_custom_group(child.group) else _WAVES.get(child.kind, Wave.NEEDS)


def waves[T](items: Iterable[T], id_of: Callable[[T], ChildId], *, deleting: bool = False) -> list[list[T]]:
    """Split `items` into lists whose items can be handled concurrently, in the order for writing or for `deleting`.

    Each list is called a wave. Within a wave, the items keep their order.

    To save a round trip, role bindings are normally written in the same wave as the workloads. That is safe because a
    container takes longer to start than the binding takes to be written, and because most workloads restart a failed
    pod. A Job or a Pod may get only one attempt to run. So if `items` contains a Job or a Pod, the role bindings are
    written before the workloads.
    """
    grouped: dict[Wave, list[T]] = {}
    for item in items:
        grouped.setdefault(wave_of(id_of(item)), []).append(item)
    if Wave.BINDINGS in grouped and not deleting:
        workloads = grouped.get(Wave.WORKLOADS, [])
        if not any(id_of(item).kind in ("Job", "Pod") for item in workloads):
            grouped[Wave.WORKLOADS] = grouped.pop(Wave.BINDINGS) + workloads
    return [grouped[wave] for wave in sorted(grouped, reverse=deleting)]
