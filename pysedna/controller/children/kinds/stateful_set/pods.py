"""What to write for the pods and PersistentVolumeClaims of a StatefulSet that is replaced. Pure.

A StatefulSet is deleted with the policy Orphan, which keeps its claims whatever its retention policy says.
"""

from __future__ import annotations

from decimal import Decimal

from informers import GroupVersionKind, Json, LabelSelector, Object
from informers.objects import JsonView, exact_quantity
from pysedna.controller.children import marks
from pysedna.controller.children.marks import Owner
from pysedna.controller.children.pause import is_paused
from pysedna.controller.children.plan import Write, deletion, other_references, preconditions
from pysedna.controller.children.replacement import Replacement
from pysedna.controller.helpers.ownership import owner_reference

CLAIM = GroupVersionKind("v1", "PersistentVolumeClaim")


def replacement(stored: Object, manifest: Json) -> Replacement:
    """Return what happens to the pods and claims if the StatefulSet `stored` is replaced by `manifest`."""
    old = stored.to_dict()["spec"]
    pod_spec = {"subdomain": old.get("serviceName"), "volumes": [{"name": name} for name in _templates(old)]}
    if obstacle := misfit({"metadata": old["template"]["metadata"], "spec": pod_spec}, manifest["spec"]):
        return Replacement(
            "pods replaced", f"its claims are kept, and its pods are replaced because {obstacle}", "Orphan"
        )
    return Replacement("pods adopted", "its claims are kept, and its pods are adopted", "Orphan")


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


def hold(owner: Owner, stateful_set: Object, pod: Object) -> Write | None:
    """Return the write that ties a pod to `owner` while its StatefulSet is replaced; None for another set's pod."""
    if pod.controller is None or pod.controller.uid != stateful_set.uid:
        return None
    references = other_references(owner, pod)
    if owner.can_be_referenced(pod.namespace):
        references.append(owner_reference(owner.obj, controller=False, block_owner_deletion=False))
    body = _holding(pod, references, stateful_set.name)
    return Write("patch", body, "held", "its StatefulSet is about to be replaced")


def let_go(owner: Owner, spec: Json, pod: Object) -> Write | None:
    """Return the deletion of a held pod that does not fit the `spec` of its StatefulSet, or else its release."""
    if pod.deletion_timestamp is not None:
        return None
    if obstacle := misfit(pod.to_dict(), spec):
        return None if is_paused(pod) else deletion(pod, f"its StatefulSet was replaced, and {obstacle}")
    body = _holding(pod, other_references(owner, pod), None)
    return Write("patch", body, "released", "its StatefulSet has adopted it") if pod.controller else None


def enlarge(quantity: str, claim: Object) -> Write:
    """Return the write that requests more storage for a claim."""
    body = {"metadata": preconditions(claim), "spec": {"resources": {"requests": {"storage": quantity}}}}
    return Write("patch", body, "enlarged", f"its template asks for {quantity}")


def _holding(pod: Object, references: list[Json], name: str | None) -> Json:
    return {"metadata": {"labels": {marks.HELD_FOR: name}, "ownerReferences": references, **preconditions(pod)}}


def _templates(spec: Json) -> dict[str, Json]:
    return {each.get("metadata", {}).get("name", ""): each for each in spec.get("volumeClaimTemplates", ())}
