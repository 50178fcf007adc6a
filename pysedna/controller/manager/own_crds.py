"""Which of the CRDs in the variables of a module are the operator's own, to be installed before it starts.

A module may also hold CRDs that a reconciler applies as children. If we installed those, the reconciler would refuse
them as foreign, and uninstalling the operator would delete them with all their objects.
"""

from collections.abc import Mapping
from typing import Any

from informers import GroupVersionKind, Json, kind_of
from informers.kinds import CRD
from pysedna.controller.manager.manager import Manager
from pysedna.controller.reconciler.reconciler import ObjectReconciler


def own_crds(variables: Mapping[str, object], manager: Manager) -> list[Json]:
    """Return the CRDs of those variables that hold one CRD, or a list or tuple of nothing but CRDs.

    If a reconciler of `manager` owns CRDs, only the variable `CRD` and the CRDs of reconciled kinds count.
    """
    found = [crd for value in variables.values() for crd in crds_in(value)]
    reconcilers = [each.reconciler for each in manager.controllers() if isinstance(each.reconciler, ObjectReconciler)]
    if any(kind_of(child.kind) == CRD for reconciler in reconcilers for child in reconciler.owns):
        # A controller of an optional kind may be waiting for a CRD that is a child.
        kinds = [kind_of(each.kind) for each in manager.controllers() if not each.cache.options.optional]
        found = [crd for crd in found if any(defines(crd, kind) for kind in kinds)] + crds_in(variables.get("CRD"))
    return list({crd["metadata"]["name"]: crd for crd in found}.values())


def crds_in(value: object) -> list[Any]:
    """Return the CRDs in the value of a variable, or none if it has anything else too."""
    items = list(value) if isinstance(value, list | tuple) else [value]
    return items if all(isinstance(item, dict) and item.get("kind") == CRD.kind for item in items) else []


def defines(crd: Json, kind: GroupVersionKind) -> bool:
    """Whether `crd` is the definition of `kind`."""
    return (crd["spec"]["group"], crd["spec"]["names"]["kind"]) == (kind.group, kind.kind)
