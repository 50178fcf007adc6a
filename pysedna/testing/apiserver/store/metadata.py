"""The rules for object metadata: what the server sets, what clients may change, and when the generation increases.

This module stores `managedFields` as given. The callers of the store compute these entries with
`pysedna.testing.apiserver.registry.managed_fields`.
"""

from typing import Any

import msgspec

from informers import ApiError, BadRequestError, Json, ObjectKey
from informers.objects import rfc3339
from pysedna.testing.apiserver.store.failures import FieldError, conflict, invalid, parse_version, version_conflict
from pysedna.testing.apiserver.store.types import ResourceType, Stored

_IMMUTABLE = ("name", "namespace", "uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds")
_SUBRESOURCES = {"status": ("status",), "approval": ("status",), "finalize": ("spec",), "binding": ("spec", "status")}
_GENERATED_NAME_BASE = 58  # 63 minus five random characters


def for_create(resource: ResourceType, obj: Json, namespace: str) -> Json:
    """Return a copy of a new object, with its metadata checked and its namespace set.

    If the object has only a generateName, the caller must still generate the name.
    """
    metadata = _metadata(obj)
    _check_namespace(resource, metadata, namespace)
    if metadata.get("resourceVersion") not in (None, "", "0"):
        raise ApiError("resourceVersion should not be set on objects to be created")
    for field in ("selfLink", "deletionTimestamp", "deletionGracePeriodSeconds", "resourceVersion", "generation"):
        metadata.pop(field, None)
    if not metadata.get("name") and not metadata.get("generateName"):
        problem = FieldError.required("metadata.name", "name or generateName is required")
        raise invalid(resource.group, resource.kind, "", [problem])
    if resource.namespaced:
        metadata["namespace"] = namespace
    else:
        metadata.pop("namespace", None)
    if resource.generation:
        metadata["generation"] = 1
    created = {"apiVersion": resource.api_version, "kind": resource.kind, **obj, "metadata": metadata}
    if "status" in resource.subresources and not resource.status_at_creation:
        created.pop("status", None)
    return created


def set_identity(obj: Json, *, name: str, uid: str, now: float) -> Json:
    """Return a new object with its final name, uid and creation time."""
    metadata = {**obj["metadata"], "name": name, "uid": uid, "creationTimestamp": rfc3339(now)}
    return {**obj, "metadata": metadata}


def generate_name(prefix: str, suffix: str) -> str:
    return prefix[:_GENERATED_NAME_BASE] + suffix


def for_update(resource: ResourceType, key: ObjectKey, old: Stored, obj: Json, subresource: str | None) -> Json:
    """Return the object that results from updating `old` with `obj`.

    This function checks the preconditions (uid and resourceVersion). It ignores changes to fields that the request may
    not write, such as `spec` in an update of the status subresource.
    """
    metadata = _metadata(obj)
    _check_namespace(resource, metadata, key.namespace)
    if not metadata.get("name"):
        text = f"the name of the object ({key.name} based on URL) was undeterminable: name must be provided"
        raise BadRequestError(text)
    if metadata["name"] != key.name:
        raise BadRequestError(
            f"the name of the object ({metadata['name']}) does not match the name on the URL ({key.name})"
        )
    _check_preconditions(resource, old, metadata)
    if subresource is not None:
        updated = _subresource(old.object, obj, subresource)
        if subresource == "status" and resource.status_metadata:
            updated["metadata"] = _next_metadata(resource, old.object["metadata"], metadata)
            for field in resource.status_keeps:
                _keep(updated["metadata"], old.object["metadata"], field)
        else:
            updated["metadata"] = dict(updated["metadata"])
            _keep(updated["metadata"], metadata, "managedFields")
        return updated
    metadata = _next_metadata(resource, old.object["metadata"], metadata)
    updated = {"apiVersion": resource.api_version, "kind": resource.kind, **obj, "metadata": metadata}
    if "status" in resource.subresources:
        _keep(updated, old.object, "status")
    return updated


def with_generation(resource: ResourceType, old: Json, new: Json) -> Json:
    """Return `new` with its generation, which increases if anything except metadata and status has changed."""
    if not resource.generation:
        return new
    ignored = dict.fromkeys({"apiVersion", "metadata"} | ({"status"} & resource.subresources))
    moved = not same({**old, **ignored}, {**new, **ignored})
    if field := resource.generation_metadata:
        moved = moved or old["metadata"].get(field) != new["metadata"].get(field)
    generation = (old["metadata"].get("generation") or 0) + moved
    return {**new, "metadata": {**new["metadata"], "generation": generation}}


def with_version(obj: Json, version: int) -> Json:
    """Return the object as it is stored: with its resourceVersion set, and with apiVersion and kind as first fields."""
    metadata = {**obj["metadata"], "resourceVersion": str(version)}
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], **obj, "metadata": metadata}


def same(old: Any, new: Any) -> bool:
    """Return whether two JSON values are equal.

    Python treats True and 1 as equal, so values that are equal in Python are also compared as JSON text.
    """
    if old != new:
        return False
    return msgspec.json.encode(old, order="sorted") == msgspec.json.encode(new, order="sorted")


def is_unchanged(old: Json, new: Json) -> bool:
    """Return whether two objects are equal, apart from the times in `managedFields`."""
    rest = {"metadata": None}
    return {**old, **rest} == {**new, **rest} and same(_without_times(old), _without_times(new))


def _without_times(obj: Json) -> Json:
    entries = obj["metadata"].get("managedFields")
    if not entries:
        return obj
    timeless = [{**entry, "time": None} for entry in entries]
    return {**obj, "metadata": {**obj["metadata"], "managedFields": timeless}}


def _metadata(obj: Json) -> dict[str, Any]:
    metadata = obj.get("metadata")
    if metadata is not None and not isinstance(metadata, dict):
        raise BadRequestError("metadata must be an object")
    return {name: value for name, value in (metadata or {}).items() if value is not None}


def _check_namespace(resource: ResourceType, metadata: Json, namespace: str) -> None:
    given = metadata.get("namespace", "") if resource.namespaced else ""
    if given and given != namespace:
        text = "the namespace of the provided object does not match the namespace sent on the request"
        raise BadRequestError(text)


def _check_preconditions(resource: ResourceType, old: Stored, metadata: Json) -> None:
    name, current = old.key.name, old.object["metadata"]
    uid = metadata.get("uid") or current["uid"]
    if uid != current["uid"]:
        text = f"Precondition failed: UID in precondition: {uid}, UID in object meta: {current['uid']}"
        raise conflict(resource, name, text)
    version = parse_version(metadata.get("resourceVersion"))
    if not version:
        if resource.unconditional_update:
            return
        problem = FieldError.invalid("metadata.resourceVersion", 0, "must be specified for an update")
        raise invalid(resource.group, resource.plural, name, [problem])
    if version != old.version:
        raise version_conflict(resource, name)


def _next_metadata(resource: ResourceType, old: Json, new: Json) -> Json:
    """Return the metadata for an update; fields that only the server may set are taken from `old`."""
    for field in ("selfLink", "generation", "resourceVersion"):
        new.pop(field, None)
    kept = {field: old[field] for field in (*_IMMUTABLE, "generation", "resourceVersion") if field in old}
    for field in ("deletionTimestamp", "deletionGracePeriodSeconds"):
        if new.pop(field, None) not in (None, old.get(field)):
            problem = FieldError(f"metadata.{field}", "Invalid value: field is immutable")
            raise invalid(resource.group, resource.kind, old["name"], [problem])
    if "deletionTimestamp" in old:
        added = sorted(set(new.get("finalizers") or []) - set(old.get("finalizers") or []))
        if added:
            listed = ", ".join(f'"{finalizer}"' for finalizer in added)
            text = "no new finalizers can be added if the object is being deleted, "
            text += f"found new finalizers []string{{{listed}}}"
            problem = FieldError.forbidden("metadata.finalizers", text)
            raise invalid(resource.group, resource.kind, old["name"], [problem])
    if not new.get("finalizers"):
        new.pop("finalizers", None)
    return {**new, **kept}


def _subresource(old: Json, new: Json, subresource: str) -> Json:
    """Return `old`, with the fields that belong to the subresource taken from `new`."""
    updated = dict(old)
    for child in _SUBRESOURCES[subresource]:
        _keep(updated, new, child)
    return updated


def _keep(target: Json, source: Json, child: str) -> None:
    if child in source:
        target[child] = source[child]
    else:
        target.pop(child, None)
