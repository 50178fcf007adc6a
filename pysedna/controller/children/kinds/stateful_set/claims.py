"""How the PersistentVolumeClaims of a StatefulSet follow the sizes in its manifest. Pure.

The claim templates of a StatefulSet are immutable, but a claim can grow. So we leave the size in the stored template as
it is, and enlarge each claim. The claim of a replica that is added later starts at the stored size, and is enlarged
once it is bound.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from decimal import Decimal

from informers import GroupVersionKind, Json, Object
from informers.objects import JsonView, exact_quantity
from pysedna.controller.children import fields
from pysedna.controller.children.desired import Desired
from pysedna.controller.children.pause import is_paused
from pysedna.controller.children.plan import Write, preconditions
from pysedna.controller.errors import TemporaryError

CLAIM = GroupVersionKind("v1", "PersistentVolumeClaim")
_REQUEST = ("f:spec", "f:resources", "f:requests", "f:storage")
_RESIZE_ERRORS = ("ControllerResizeError", "NodeResizeError")


def templates(spec: JsonView) -> dict[str, Json]:
    """Return the claim templates in the spec of a StatefulSet, by name."""
    return {each.get("metadata", {}).get("name", ""): each for each in spec.get("volumeClaimTemplates", ())}


def check_sizes(child: Desired) -> None:
    """Raise TemporaryError for a size that is not a positive quantity. The server's error would not name the size."""
    for name, template in templates(child.manifest.get("spec", {})).items():
        if size(template) <= 0:
            raise TemporaryError(f"{child.id}: the volume {name} needs a size such as 20Gi, not {storage(template)!r}")


def with_stored_sizes(child: Desired, stored: Object) -> Desired:
    """Return `child` with the sizes that the claim templates of `stored` have, so that the server accepts it.

    An invalid size is left as it is. With ``replace=True``, so is a smaller size: the replacement then corrects the
    template, provided that no claim is larger.
    """
    spec, present = child.manifest.get("spec", {}), templates(stored["spec"])

    def with_stored_size(template: Json) -> Json:
        old = present.get(template.get("metadata", {}).get("name", ""), template)
        if size(template) <= 0 or size(template) == size(old) or (size(template) < size(old) and child.owns.replace):
            return template
        resources = template["spec"]["resources"]
        requests = resources["requests"] | {"storage": storage(old)}
        return template | {"spec": template["spec"] | {"resources": resources | {"requests": requests}}}

    desired = spec.get("volumeClaimTemplates", [])
    if (kept := [*map(with_stored_size, desired)]) == desired:
        return child
    return replace(child, manifest=child.manifest | {"spec": spec | {"volumeClaimTemplates": kept}})


def check_not_shrunk(claim: Object, template: JsonView, stored_template: JsonView, manager: str) -> None:
    """Raise TemporaryError if `template` asks for less than `claim` has got from an earlier manifest.

    A claim that someone else has enlarged may stay larger than its template. And as long as a resize has not succeeded,
    Kubernetes accepts a smaller request, see `resize`.
    """
    is_ours = _is_enlarged_by(claim, manager)
    is_too_large = size(claim) > size(template) and (is_ours or size(template) < size(stored_template))
    if is_too_large and not (is_ours and _lacks_capacity(claim, template)):
        change = f"from {storage(claim)} to {storage(template)}"
        raise TemporaryError(f"{CLAIM.kind} {claim.key} cannot shrink {change}: undo the change")


def resize(template: JsonView, manager: str, claim: Object) -> Write | None:
    """Return the write that makes `claim` request the size of `template`; None if none is needed or possible yet.

    :raises TemporaryError: the claim is paused
    """
    takes_back = size(claim) > size(template) and _is_enlarged_by(claim, manager) and _lacks_capacity(claim, template)
    if size(claim) >= size(template) and not takes_back:
        return None
    if is_paused(claim):
        raise TemporaryError(f"{CLAIM.kind} {claim.key} cannot grow, because it is paused")
    if claim.get("status", {}).get("phase") != "Bound":
        return None  # the server rejects a resize until then
    body = {"metadata": preconditions(claim), "spec": {"resources": {"requests": {"storage": storage(template)}}}}
    return Write("patch", body, "resized", f"its template asks for {storage(template)}")


def pending_resize(claim: Object, template: JsonView) -> str:
    """Return what a claim that has requested the size of `template` waits for; "" if the claim has that size.

    :raises TemporaryError: the storage driver reports that the resize has failed
    """
    if not _lacks_capacity(claim, template):
        return ""
    conditions = {each["type"]: each for each in claim["status"].get("conditions", ()) if each["status"] == "True"}
    for failure in (conditions[name] for name in _RESIZE_ERRORS if name in conditions):
        reason = failure.get("message") or failure["type"]
        raise TemporaryError(f"{CLAIM.kind} {claim.key} has failed to grow to {storage(template)}: {reason}")
    waiting = f"the {CLAIM.kind} {claim.name} is being resized to {storage(template)}"
    if "FileSystemResizePending" in conditions:
        return f"{waiting}; if its driver cannot resize a mounted volume, restart the pod"
    return waiting


def release(stateful_set: Object, pod_name: str | None, claim: Object) -> Write | None:
    """Return the write that keeps `claim` from being deleted with its StatefulSet, or with the pod of this name."""
    references = claim.to_dict()["metadata"].get("ownerReferences") or []
    kept = [
        each
        for each in references
        if each["uid"] != stateful_set.uid and (each["kind"], each["name"]) != ("Pod", pod_name)
    ]
    if kept == references:
        return None
    body = {"metadata": {"ownerReferences": kept, **preconditions(claim)}}
    return Write("patch", body, "released", "its StatefulSet is about to be replaced")


def storage(claim: JsonView) -> str:
    """Return the quantity that a claim or a claim template requests."""
    return str(claim.get("spec", {}).get("resources", {}).get("requests", {}).get("storage", 0))


def size(claim: JsonView) -> Decimal:
    """Return `storage` in bytes; 0 if it is not a quantity."""
    with suppress(ValueError):
        return exact_quantity(storage(claim))
    return Decimal(0)


def _lacks_capacity(claim: Object, template: JsonView) -> bool:
    capacity = claim.get("status", {}).get("capacity", {}).get("storage")
    return capacity is not None and exact_quantity(capacity) < size(template)


def _is_enlarged_by(claim: Object, manager: str) -> bool:
    return fields.is_set_by(claim.to_dict(), _REQUEST, manager)
