"""Pure functions that decide what happens to the pods of a StatefulSet that is replaced.

The operator may be killed between deleting the StatefulSet and creating it again. The StatefulSet's owner (the
reconciled object) may be edited or deleted meanwhile. So before the deletion, we give each pod the label `HELD_FOR` and
an owner reference to the reconciled object. The label lets us find the pod later. The reference makes the garbage
collector delete the pod if the reconciled object is deleted.

Once the new StatefulSet exists, we delete each pod that it cannot use. When it has adopted the other pods, we remove
the label and the reference from them.
"""

from collections.abc import Iterable

from informers import Json, LabelSelector, Object
from pysedna.controller.children.kinds.stateful_set.claims import size, storage
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.pause import is_paused
from pysedna.controller.children.model.stateful_sets import ordinal_of, ordinals, templates
from pysedna.controller.children.model.tracking import Owner
from pysedna.controller.children.rules.plan import Write, deletion, other_references, preconditions
from pysedna.controller.children.rules.replacement import Replacement
from pysedna.controller.helpers.ownership import owner_reference


def replacement(stored: Object, manifest: Json) -> Replacement:
    """Return what happens to the pods and PersistentVolumeClaims if `stored` is replaced by `manifest`."""
    old = stored.to_dict()["spec"]
    pod_spec = {
        "subdomain": old.get("serviceName"),
        "volumes": [{"name": name, "persistentVolumeClaim": {"claimName": f"{name}-"}} for name in templates(old)],
    }
    claims = "its claims are kept"
    if dropped := templates(old).keys() - templates(manifest["spec"]).keys():
        claims += f", but new pods no longer mount those of the volume {min(dropped)}"
    smaller = [
        f"the volume {name} cannot shrink from {storage(was)} to {storage(template)}"
        for name, template in templates(manifest["spec"]).items()
        if size(template) < size(was := templates(old).get(name, template))
    ]
    in_vain = min(smaller, default="")
    if obstacle := misfit({"metadata": old["template"]["metadata"] | {"name": ""}, "spec": pod_spec}, manifest["spec"]):
        return Replacement(
            "pods replaced", f"{claims}, and its pods are replaced because {obstacle}", "Orphan", in_vain
        )
    return Replacement("pods adopted", f"{claims}, and its pods are adopted", "Orphan", in_vain)


def misfit(pod: Json, spec: Json) -> str:
    """Return why a new StatefulSet with this spec cannot use a pod of the old StatefulSet, or "" if it can.

    A pod can be incompatible in three ways, none of which the StatefulSet controller can repair. If the selector has
    changed, the controller does not adopt the pod, and fails to create another pod of the same name. If serviceName has
    changed, the controller leaves the pod under its old DNS name. If a claim template is new, the controller fails to
    add the volume to the pod.
    """
    if not LabelSelector.from_dict(spec.get("selector") or {}).matches(pod["metadata"].get("labels") or {}):
        return "the selector has changed"
    if (pod["spec"].get("subdomain") or "") != spec.get("serviceName", ""):
        return "serviceName has changed"
    name = pod["metadata"].get("name", "")
    mounted = {
        (each["name"], each.get("persistentVolumeClaim", {}).get("claimName"))
        for each in pod["spec"].get("volumes", ())
    }
    added = [volume for volume in templates(spec) if (volume, f"{volume}-{name}") not in mounted]
    return f"the volume {min(added)} is new" if added else ""


def check_numbers(fields: Json, path: str = "spec") -> None:
    """Raise ValueError if a number in the spec of a StatefulSet does not fit into 32 bits.

    In a server-side apply, the API server does not reject such a number, but drops its high bits. For example, 2**32
    becomes 0. If that happens to `replicas` or `ordinals.start`, Kubernetes may delete PersistentVolumeClaims. The pod
    template is not checked, because some of its fields have 64 bits.
    """
    for name, value in fields.items():
        if isinstance(value, dict) and name != "template":
            check_numbers(value, f"{path}.{name}")
        elif isinstance(value, int | float) and abs(value) >= 2**31:
            raise ValueError(f"{path}.{name} of a StatefulSet: expected a number from 0 to {2**31 - 1}, got {value}")


def replicas_to_adopt(name: str, spec: Json, pods: Iterable[Object]) -> int:
    """Return how many replicas a new StatefulSet needs so that it deletes none of the `pods` that it could adopt."""
    found = [ordinal for pod in pods if _is_free(pod) and (ordinal := ordinal_of(name, pod)) is not None]
    return max([0, *(ordinal + 1 - ordinals(spec).start for ordinal in found)])


def hold(owner: Owner, stateful_set: Object, pod: Object) -> Write | None:
    """Return the write that gives `pod` the label `HELD_FOR` and a reference to `owner`, before a replacement.

    Return None if `stateful_set` is not the pod's controller.
    """
    if pod.controller is None or pod.controller.uid != stateful_set.uid:
        return None
    return _hold(owner, stateful_set.name, pod)


def hold_misfit(owner: Owner, name: str, spec: Json, pod: Object) -> Write | None:
    """Return the write that marks an ownerless pod for later deletion, if the new StatefulSet cannot use the pod.

    The StatefulSet would adopt such a pod, but could not repair it. The write gives the pod the label `HELD_FOR` and a
    reference to `owner`. Once the StatefulSet exists, pods with this label are passed to `let_go`, which deletes them
    if they do not fit the StatefulSet's spec.
    """
    is_adoptable = _is_free(pod) and ordinal_of(name, pod) is not None
    is_due = is_adoptable and tracking.HELD_FOR not in pod.labels and misfit(pod.to_dict(), spec)
    return _hold(owner, name, pod) if is_due else None


def let_go(owner: Owner, spec: Json, pod: Object) -> Write | None:
    """Return the write that cleans up a pod of a replaced StatefulSet, once the new StatefulSet with `spec` exists.

    A pod that is incompatible with `spec` is deleted. A pod that the StatefulSet has adopted loses the label and the
    owner reference that `hold` added.
    """
    if pod.deletion_timestamp is not None:
        return None
    if obstacle := misfit(pod.to_dict(), spec):
        return None if is_paused(pod) else deletion(pod, f"its StatefulSet was replaced, and {obstacle}")
    body = _holding(pod, other_references(owner, pod), None)
    return Write("patch", body, "released", "its StatefulSet has adopted it") if pod.controller else None


def abandon(cause: str, pod: Object) -> Write | None:
    """Return the write that deletes a leftover pod of a replacement that will never be finished."""
    return None if pod.deletion_timestamp is not None or is_paused(pod) else deletion(pod, cause)


def _holding(pod: Object, references: list[Json], name: str | None) -> Json:
    return {"metadata": {"labels": {tracking.HELD_FOR: name}, "ownerReferences": references, **preconditions(pod)}}


def _hold(owner: Owner, name: str, pod: Object) -> Write:
    references = other_references(owner, pod)
    if owner.can_be_referenced(pod.namespace):
        references.append(owner_reference(owner.obj, controller=False, block_owner_deletion=False))
    return Write("patch", _holding(pod, references, name), "held", "its StatefulSet is about to be created again")


def _is_free(pod: Object) -> bool:
    """Return whether a StatefulSet would adopt `pod`, provided that the pod's name and labels match."""
    return pod.controller is None and not pod.deletion_timestamp
