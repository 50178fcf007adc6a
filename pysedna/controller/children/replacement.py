"""What it does to replace a child whose manifest changes an immutable field. Pure.

Replacing a child never deletes the data that it holds. Kinds whose deletion would do that are not replaced. A
StatefulSet is deleted with the policy Orphan, which keeps its claims whatever its retention policy says.
`handover` takes care of its pods.
"""

from __future__ import annotations

from decimal import Decimal
from typing import Literal, NamedTuple

from informers import Json, LabelSelector, Object
from informers.objects import JsonView, exact_quantity
from pysedna.controller.children.marks import ChildId
from pysedna.controller.children.retention import DATA

STATEFUL_SET = ("apps", "StatefulSet")
CLAIM = ("v1", "PersistentVolumeClaim")


class Replacement(NamedTuple):
    """The effect of replacing a child.

    :param outcome: "recreated" if it has no pods, and "blocked" if it is not replaced
    :param message: such as "its claims are kept, and its pods keep running"; empty for "recreated"
    """

    outcome: Literal["recreated", "pods adopted", "pods replaced", "blocked"]
    message: str = ""


def replacement(stored: Object, manifest: Json) -> Replacement:
    """Return what happens if `stored` has to be replaced by `manifest`."""
    kind, old = ChildId.of(stored)[:2], stored.to_dict().get("spec") or {}
    if kind in DATA:
        return Replacement("blocked", "deleting it would delete the data that it holds")
    if kind != STATEFUL_SET:
        has_pods = "template" in old
        return Replacement("pods replaced", "its pods are replaced") if has_pods else Replacement("recreated")
    pod_spec = {"subdomain": old.get("serviceName"), "volumes": [{"name": name} for name in _templates(old)]}
    if obstacle := misfit({"metadata": old["template"]["metadata"], "spec": pod_spec}, manifest["spec"]):
        return Replacement("pods replaced", f"its claims are kept, and its pods are replaced because {obstacle}")
    return Replacement("pods adopted", "its claims are kept, and its pods are adopted")


def misfit(pod: Json, spec: Json) -> str:
    """Return why a StatefulSet with this spec cannot use a pod of its predecessor; "" if it can.

    The StatefulSet controller repairs none of these: it fails to create a pod of the same name, leaves the pod under
    its old DNS name, or fails to add the volume.
    """
    if not LabelSelector.from_dict(spec.get("selector") or {}).matches(pod["metadata"].get("labels") or {}):
        return "the selector has changed"
    if (pod["spec"].get("subdomain") or "") != spec.get("serviceName", ""):
        return "serviceName has changed"
    added = _templates(spec).keys() - {volume["name"] for volume in pod["spec"].get("volumes", ())}
    return f"the volume {min(added)} is new" if added else ""


def shrinkage(old: Json, template: Json, claim: JsonView) -> str:
    """Return why a claim cannot follow its `template`, which replaces that in the `old` spec; "" if it can.

    A template may get smaller as long as no claim is larger. That takes back a size which the claims have refused.
    """
    name = template["metadata"]["name"]
    if size(template) < min(size(_templates(old).get(name, template)), size(claim)):
        return f"the volume {name} cannot shrink from {storage(claim)} to {storage(template)}"
    return ""


def storage(claim: JsonView) -> str:
    """Return the quantity that a claim or a claim template requests."""
    return str(claim.get("spec", {}).get("resources", {}).get("requests", {}).get("storage", 0))


def size(claim: JsonView) -> Decimal:
    """Return `storage` in bytes."""
    return exact_quantity(storage(claim))


def _templates(spec: Json) -> dict[str, Json]:
    return {each.get("metadata", {}).get("name", ""): each for each in spec.get("volumeClaimTemplates", ())}
