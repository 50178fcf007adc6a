"""The scale subresource: converts between an object and its `autoscaling/v1` Scale."""

from typing import Any

from informers import Json, LabelSelector
from pysedna.testing.apiserver.registry.kinds import Kind, Scale
from pysedna.testing.apiserver.store import FieldError, invalid

_BUILT_IN = Scale("spec.replicas", "status.replicas", "")
_COPIED = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")


def from_object(kind: Kind, obj: Json) -> Json:
    """Return the Scale of an object."""
    paths = _paths(kind)
    status: Json = {"replicas": _value(obj, paths.status) or 0}
    selector = _value(obj, paths.selector)
    if kind.custom is None:
        selector = obj["spec"].get("selector")
        if kind.resource.kind == "ReplicationController":
            selector = {"matchLabels": selector}
        selector = str(LabelSelector.from_dict(selector))
    if selector:
        status["selector"] = selector
    metadata = {name: obj["metadata"][name] for name in _COPIED if name in obj["metadata"]}
    replicas = _value(obj, paths.spec)
    spec = {"replicas": replicas} if replicas else {}
    return {"kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": metadata, "spec": spec, "status": status}


def set_replicas(kind: Kind, obj: Json, scale: Json) -> Json:
    """Return the object with the replica count of a Scale.

    The Scale's resourceVersion is copied to the object, so that it becomes the precondition of the update. Raises a 422
    error if the replica count is invalid.
    """
    name = obj["metadata"]["name"]
    replicas = (scale.get("spec") or {}).get("replicas", 0)
    if isinstance(replicas, bool) or not isinstance(replicas, int) or replicas < 0:
        problem = FieldError.invalid("spec.replicas", replicas, "must be greater than or equal to 0")
        raise invalid("autoscaling", "Scale", name, [problem])
    given = scale.get("metadata") or {}
    version = given.get("resourceVersion") or obj["metadata"]["resourceVersion"]
    metadata = {**obj["metadata"], "resourceVersion": version, "name": given.get("name")}
    changed = _set_value(obj, _paths(kind).spec.split("."), replicas)
    return {**changed, "apiVersion": kind.api_version, "metadata": metadata}


def _paths(kind: Kind) -> Scale:
    custom = kind.custom
    return custom.scale if custom is not None and custom.scale is not None else _BUILT_IN


def _value(obj: Any, path: str) -> Any:
    for step in path.split(".") if path else ():
        obj = obj.get(step) if isinstance(obj, dict) else None
    return obj if path else None


def _set_value(obj: Json, path: list[str], value: object) -> Json:
    first, *rest = path
    return {**obj, first: _set_value(obj.get(first) or {}, rest, value) if rest else value}
