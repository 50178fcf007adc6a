"""Finds the operator's own CRDs among the variables of its module. These CRDs are installed before the operator starts.

A module may also define CRDs that a reconciler creates as children of a reconciled object. Such a CRD must not be
installed with the operator, for two reasons. First, the reconciler would find an existing CRD that the reconciled
object does not own, and would report a conflict. Second, uninstalling the operator would delete the CRD, and with it
all objects of that kind.
"""

from collections.abc import Mapping
from typing import Any

from informers import GroupVersionKind, Json, kind_of
from informers.kinds import CRD
from pysedna.controller.manager.manager import Manager
from pysedna.controller.reconciler.reconciler import ObjectReconciler


def own_crds(variables: Mapping[str, object], manager: Manager) -> list[Json]:
    """Return the CRDs in `variables`. A variable counts if it holds one CRD, or a list or tuple of nothing but CRDs.

    If a reconciler of `manager` has CRDs as children, the result is limited to the CRDs of reconciled kinds and the
    CRDs in the variable named `CRD`.
    """
    found = [crd for value in variables.values() for crd in crds_in(value)]
    reconcilers = [each.reconciler for each in manager.controllers() if isinstance(each.reconciler, ObjectReconciler)]
    if any(kind_of(child.kind) == CRD for reconciler in reconcilers for child in reconciler.owns):
        # Skip optional kinds, because their CRD may be a child that a reconciler creates later.
        kinds = [kind_of(each.kind) for each in manager.controllers() if not each.cache.options.optional]
        found = [crd for crd in found if any(defines(crd, kind) for kind in kinds)] + crds_in(variables.get("CRD"))
    return list({crd["metadata"]["name"]: crd for crd in found}.values())


def crds_in(value: object) -> list[Any]:
    """Return `value` as a list of CRDs, if it is a CRD or a list or tuple of only CRDs. Otherwise return []."""
    items = list(value) if isinstance(value, list | tuple) else [value]
    return items if all(isinstance(item, dict) and item.get("kind") == CRD.kind for item in items) else []


def defines(crd: Json, kind: GroupVersionKind) -> bool:
    """Return whether `crd` is the definition of `kind`."""
    return (crd["spec"]["group"], crd["spec"]["names"]["kind"]) == (kind.group, kind.kind)
