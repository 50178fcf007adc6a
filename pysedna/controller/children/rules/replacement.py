"""Describes what happens if we replace a child in order to change an immutable field. This module does no I/O.

To replace a child means to delete it and create it again. That must never delete data, so kinds that hold data, such as
PersistentVolumeClaims, are not replaced.
"""

from typing import Literal, NamedTuple

from informers import Object
from pysedna.controller.children.model.tracking import ChildId
from pysedna.controller.children.rules.retention import DATA


class Replacement(NamedTuple):
    """The effect of replacing a child.

    :param outcome: what happens to the child's pods. It is "recreated" if the child has no pods, and "blocked" if the
        child must not be replaced
    :param message: describes the effect to the user, such as "its pods are replaced"; empty for "recreated"
    :param propagation: the policy with which the old child is deleted
    :param in_vain: the reason why a replacement would not achieve the change, or "" if it would. If there is a reason,
        the error about the immutable field does not recommend ``replace=True``
    """

    outcome: Literal["recreated", "pods adopted", "pods replaced", "blocked"]
    message: str = ""
    propagation: Literal["Background", "Foreground", "Orphan"] = "Background"
    in_vain: str = ""


def replacement(stored: Object) -> Replacement:
    """Return what happens if `stored` is deleted and created again, for a kind without special `KindRules`."""
    if ChildId.of(stored).group_kind in DATA:
        return Replacement("blocked", "deleting it would delete the data that it holds")
    if "template" in (stored.get("spec") or {}):  # the new workload must not start before the old pods are gone
        return Replacement("pods replaced", "its pods are replaced", "Foreground")
    return Replacement("recreated")
