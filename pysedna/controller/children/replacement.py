"""What it does to replace a child whose manifest changes an immutable field. Pure.

Replacing a child never deletes the data that it holds. Kinds whose deletion would do that are not replaced.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from informers import Object
from pysedna.controller.children.retention import DATA
from pysedna.controller.children.tracking import ChildId


class Replacement(NamedTuple):
    """The effect of replacing a child.

    :param outcome: "recreated" if it has no pods, and "blocked" if it is not replaced
    :param message: such as "its claims are kept, and its pods keep running"; empty for "recreated"
    :param propagation: the policy with which the old child is deleted
    :param in_vain: why a replacement would not help, so that the error does not recommend ``replace=True``
    """

    outcome: Literal["recreated", "pods adopted", "pods replaced", "blocked"]
    message: str = ""
    propagation: Literal["Background", "Foreground", "Orphan"] = "Background"
    in_vain: str = ""


def replacement(stored: Object) -> Replacement:
    """Return what happens if a child of an ordinary kind has to be replaced."""
    if ChildId.of(stored)[:2] in DATA:
        return Replacement("blocked", "deleting it would delete the data that it holds")
    if "template" in (stored.get("spec") or {}):  # the new workload must not start before the old pods are gone
        return Replacement("pods replaced", "its pods are replaced", "Foreground")
    return Replacement("recreated")
