"""Pure functions that plan how to resize the PersistentVolumeClaims of a StatefulSet to the sizes in its manifest.

The claim templates of a StatefulSet are immutable, but a claim can grow. So we leave the size in the stored template
unchanged, and enlarge each claim. If a replica is added later, its claim starts at the size in the stored template, and
we enlarge the claim once it is bound.
"""

import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal

from informers import GroupVersionKind, Json, Object
from informers.objects import JsonView, exact_quantity
from pysedna.controller.children.model.desired import Desired
from pysedna.controller.children.model.inherited import is_same_apart_from_marks
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.stateful_sets import templates
from pysedna.controller.children.model.tracking import REQUESTED_SIZE, Owner
from pysedna.controller.children.rules.plan import Write, preconditions
from pysedna.controller.children.rules.rejections import InvalidChange
from pysedna.controller.errors import TemporaryError

CLAIM = GroupVersionKind("v1", "PersistentVolumeClaim")
_LARGEST = 2**63  # bytes, which is 8Ei. Converting a size such as 1e999999999 to an integer would take hours
_MARKED = ("labels", "annotations")
_RESIZE_ERRORS = ("ControllerResizeError", "NodeResizeError")


def normalize_sizes(manifest: Json) -> None:
    """Convert each volume size to the form that the server stores, so that 1.5Gi and 1536Mi give the same digest."""
    for template in templates(manifest.get("spec", {})).values():
        if (count := math.ceil(size(template))) > 0:
            base, suffixes = (1024, "Ki Mi Gi Ti Pi Ei") if storage(template).endswith("i") else (1000, "k M G T P E")
            unit = ""
            for suffix in suffixes.split():
                if count % base:
                    break
                count, unit = count // base, suffix
            template["spec"]["resources"]["requests"]["storage"] = f"{count}{unit}"


def check_sizes(child: Desired) -> None:
    """Raise InvalidChange for a size that is not a positive quantity. The server's error would not name the size."""
    for name, template in templates(child.manifest.get("spec", {})).items():
        if size(template) <= 0:
            raise InvalidChange(f"{child.id}: the volume {name} needs a size such as 20Gi, not {storage(template)!r}")


def with_stored_sizes(child: Desired, stored: Object) -> Desired:
    """Return `child` with the sizes of the claim templates in `stored`, so that the server accepts the update.

    Only a size that is larger than the stored size is replaced. A smaller size stays in the manifest, so that the
    server rejects the attempt to shrink the volume. However, the stored size may be larger only because admission
    control has raised it. In that case, `plan.after_rejection` retries with the stored size, and the update succeeds.
    """
    spec, present = child.manifest.get("spec", {}), templates(stored["spec"])

    def with_stored_size(template: Json) -> Json:
        old = present.get(template.get("metadata", {}).get("name", ""), template)
        if size(template) <= size(old):
            return template
        resources = template["spec"]["resources"]
        requests = resources["requests"] | {"storage": storage(old)}
        return template | {"spec": template["spec"] | {"resources": resources | {"requests": requests}}}

    desired = spec.get("volumeClaimTemplates", [])
    if (kept := [*map(with_stored_size, desired)]) == desired:
        return child
    return replace(child, manifest=child.manifest | {"spec": spec | {"volumeClaimTemplates": kept}})


def with_stored_marks(child: Desired, stored: Object) -> Desired:
    """Return `child` with the metadata of the stored claim templates, if only the marks of deployment tools differ.

    Which marks a template loses depends on the owner's metadata, see `inherited`. That metadata can change, but the
    template is immutable.
    """
    spec, present = child.manifest.get("spec", {}), templates(stored["spec"])

    def with_stored_metadata(template: Json) -> Json:
        new = template.get("metadata", {})
        old = present.get(new.get("name", ""), template).get("metadata", {})
        if not is_same_apart_from_marks(new, old):
            return template
        rest = {name: value for name, value in new.items() if name not in _MARKED}
        return template | {"metadata": rest | {part: dict(old[part]) for part in _MARKED if old.get(part)}}

    desired = spec.get("volumeClaimTemplates", [])
    if (kept := [*map(with_stored_metadata, desired)]) == desired:
        return child
    return replace(child, manifest=child.manifest | {"spec": spec | {"volumeClaimTemplates": kept}})


def check_not_shrunk(owner: Owner, template: JsonView, claims: Sequence[Object]) -> None:
    """Raise InvalidChange if the manifest tries to shrink claims that we have enlarged.

    `template` is a claim template of the current manifest. The error is raised only if an earlier manifest of `owner`
    made us enlarge all `claims` to more than the size in `template`. A claim that is larger for any other reason causes
    no error. There is also no error while the actual capacity of some claim is below the size in `template`. This lets
    the user lower a requested size that the storage has not provided yet.
    """
    if claims and all(
        _requested(owner, each) > size(template) and not _lacks_capacity(each, template) for each in claims
    ):
        raise shrinkage(claims[0], template)


def shrinkage(claim: Object, template: JsonView) -> InvalidChange:
    """Return the error for a manifest that asks for a smaller size than `claim` has."""
    change = f"from {storage(claim)} to {storage(template)}"
    return InvalidChange(f"{CLAIM.kind} {claim.key} cannot shrink {change}: undo the change")


def resize(owner: Owner, template: JsonView, claim: Object) -> Write | None:
    """Return the write that makes `claim` request the size of `template`.

    Return None if the claim needs no resize, or cannot be resized yet.

    :raises TemporaryError: the claim needs a resize, but has the annotation pysedna.io/paused
    """
    # The user may lower a size that we have requested but that the storage has not provided yet. Kubernetes allows
    # this, so pass the lower size on to the claim.
    takes_back = _requested(owner, claim) > size(template) and _lacks_capacity(claim, template)
    if size(claim) >= size(template) and not takes_back:
        return None
    if is_paused(claim):
        raise TemporaryError(f"{CLAIM.kind} {claim.key} cannot grow, because it is paused")
    if claim.get("status", {}).get("phase") != "Bound":
        return None  # the server rejects a resize until the claim is bound
    metadata = {"annotations": {REQUESTED_SIZE: f"{storage(template)} {owner.obj.uid}"}, **preconditions(claim)}
    body = {"metadata": metadata, "spec": {"resources": {"requests": {"storage": storage(template)}}}}
    return Write("patch", body, "resized", f"its template asks for {storage(template)}")


def pending_resize(claim: Object, template: JsonView) -> str:
    """Describe what the resize of `claim` is waiting for, or return "" if the claim has the size of `template`.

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


def release(stateful_set: Object, pod_name: str | None, cause: str, claim: Object) -> Write | None:
    """Return the write that keeps `claim` from being deleted with `stateful_set` or with the pod `pod_name`."""
    references = claim.to_dict()["metadata"].get("ownerReferences") or []
    kept = [
        each
        for each in references
        if each["uid"] != stateful_set.uid and (each["kind"], each["name"]) != ("Pod", pod_name)
    ]
    if kept == references:
        return None
    body = {"metadata": {"ownerReferences": kept, **preconditions(claim)}}
    return Write("patch", body, "released", cause)


def storage(claim: JsonView) -> str:
    """Return the quantity that a claim or a claim template requests."""
    return str(claim.get("spec", {}).get("resources", {}).get("requests", {}).get("storage", 0))


def size(claim: JsonView) -> Decimal:
    """Return the size in bytes that a claim or a claim template requests, or 0 if the size is invalid."""
    with suppress(ValueError):
        if 0 < (quantity := exact_quantity(storage(claim))) <= _LARGEST:
            return quantity
    return Decimal(0)


def _lacks_capacity(claim: Object, template: JsonView) -> bool:
    capacity = claim.get("status", {}).get("capacity", {}).get("storage")
    return capacity is not None and exact_quantity(capacity) < size(template)


def _requested(owner: Owner, claim: Object) -> Decimal:
    """Return the size in bytes that `resize` last requested for `claim` on behalf of `owner`, or 0.

    The claim's spec might have a larger size, because admission control can round the request up.
    """
    quantity, _, uid = claim.annotations.get(REQUESTED_SIZE, "").partition(" ")
    with suppress(ValueError):
        return exact_quantity(quantity if uid == owner.obj.uid else 0)
    return Decimal(0)
