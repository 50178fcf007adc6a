"""What to apply for a child, whose child a stored object is, and whether it is up to date. Pure.

Values cannot tell whether a child is up to date, because the server and its webhooks rewrite them (``0.5`` becomes
``500m``). Two other facts can, and both are stored in the child, so they outlast a restart. A digest shows whether the
manifest has changed since it was applied. The managedFields show whether another client changed or removed one of
its fields since, because the server then takes that field from our field manager.
"""

from __future__ import annotations

import base64
import copy
import hashlib
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from informers import Object, ObjectKey
from informers.key import as_key
from pysedna.controller.util.ownership import owner_reference

Json = dict[str, Any]

CONTROLLER = "pysedna.io/controller"  # the label that the caches select, and an annotation
OWNER = "pysedna.io/owner"  # an annotation, because a key does not fit into a label
OWNER_UID = "pysedna.io/owner-uid"  # an annotation, and a label by which a shard finds the children of an object
DIGEST = "pysedna.io/digest"
_MARKS = {"labels": (CONTROLLER, OWNER_UID), "annotations": (CONTROLLER, OWNER, OWNER_UID)}


def manifest_of(child: Json, owner: Object, controller: str, *, namespaced: bool) -> Json:
    """Return `child` with its name, namespace, owner and digest, and without the fields that the server sets."""
    child = _without_nulls(child)
    given = child.get("metadata") or {}
    if given.get("generateName") and not given.get("name"):
        raise ValueError(f"a child {child['kind']} needs a metadata.name: one with generateName cannot be found again")
    annotations = {**(given.get("annotations") or {}), OWNER: str(owner.key), OWNER_UID: owner.uid}
    annotations[CONTROLLER] = controller
    annotations.pop(DIGEST, None)  # a child may be built from its stored state
    metadata: Json = {
        "name": given.get("name") or owner.name,
        "labels": {**(given.get("labels") or {}), CONTROLLER: controller, OWNER_UID: owner.uid},
        "annotations": annotations,
    }
    if namespaced:
        metadata["namespace"] = given.get("namespace") or owner.namespace
        if not metadata["namespace"]:
            raise ValueError(f"a child {child['kind']} needs a metadata.namespace: {owner.kind} {owner.key} has none")
    if given.get("finalizers"):
        metadata["finalizers"] = given["finalizers"]
    if can_reference(owner, metadata.get("namespace", "")):
        others = [other for other in given.get("ownerReferences") or () if other.get("uid") != owner.uid]
        metadata["ownerReferences"] = [*others, owner_reference(owner)]
    manifest = {name: value for name, value in child.items() if name != "status"} | {"metadata": metadata}
    public = manifest
    if _is_secret(manifest):
        # The server does not store stringData, so it could neither notice an edit nor remove a key.
        manifest["data"] = _stored_data(manifest.get("data", {}), manifest.pop("stringData", {}))
        public = {**manifest, "data": sorted(manifest["data"])}  # a digest of the values would let readers guess them
    annotations[DIGEST] = hashlib.sha256(msgspec.json.encode(public, order="sorted")).hexdigest()[:32]
    return manifest


def with_shard_labels(manifest: Json, owner: Object, keys: Iterable[str]) -> Json:
    """Return `manifest` with the values of `owner` for these labels. The digest is kept: a move needs no apply."""
    labels = manifest["metadata"]["labels"] | {key: owner.labels.get(key) for key in keys}
    return manifest | {"metadata": manifest["metadata"] | {"labels": _without_nulls(labels)}}


def finalizer_of(controller: str) -> str:
    """Return the finalizer of the reconciler with this name."""
    return f"pysedna.io/{controller}"


def can_reference(owner: Object, namespace: str) -> bool:
    """Whether an object in `namespace`, which is "" at cluster scope, can have an owner reference to `owner`."""
    return owner.namespace in ("", namespace)


def owner_keys(child: Object) -> list[ObjectKey]:
    """Return the key of the owner that `child` names, if any."""
    try:
        return [as_key(child.annotations[OWNER])]
    except (KeyError, ValueError):
        return []


def owner_uids(child: Object) -> list[str]:
    """Return the uid of the owner of `child`, if any. A controller reference overrides the annotation."""
    controller = child.controller
    uid = controller.uid if controller is not None else child.annotations.get(OWNER_UID)
    return [uid] if uid else []


def controller_of(child: Object) -> str | None:
    """Return the name of the reconciler that has marked `child`; None if there is none, or a mark was edited."""
    name = child.labels.get(CONTROLLER)
    return name if name == child.annotations.get(CONTROLLER) else None


def is_copy(child: Object, controller: str) -> bool:
    """Whether `child` has the marks of `controller` only because they were copied with the rest of a child."""
    return child.controller is None and applied_fields(child, controller) is None


def applied_fields(child: Object, controller: str) -> Mapping[str, Any] | None:
    """Return the fields that `controller` has applied and still manages, as FieldsV1; None if there are none."""
    return _applied_fields(child.metadata, controller)


def _applied_fields(metadata: Mapping[str, Any], controller: str) -> Mapping[str, Any] | None:
    for entry in metadata.get("managedFields") or ():
        if _is_apply_of(entry, controller):
            return entry.get("fieldsV1") or None
    return None


def is_up_to_date(child: Object, manifest: Json, controller: str) -> bool:
    """Whether applying `manifest` would leave `child` as it is. False if that is not certain."""
    stored = child.to_dict() | {"apiVersion": manifest["apiVersion"], "kind": manifest["kind"]}
    if not _was_applied(stored, manifest, controller):
        return False
    if _is_secret(manifest) and not manifest["data"].items() <= (stored.get("data") or {}).items():
        return False
    return _is_intact(manifest, _applied_fields(stored["metadata"], controller), stored)


def missing_marks(child: Object, manifest: Json) -> Json:
    """Return a merge patch for the metadata of `child` that restores its labels and owner; empty if it has them."""
    wanted, stored = manifest["metadata"], child.metadata
    patch: Json = {}
    for field, names in _MARKS.items():
        present = stored.get(field) or {}
        if missing := {name: wanted[field][name] for name in names if present.get(name) != wanted[field][name]}:
            patch[field] = missing
    if child.controller is None and "ownerReferences" in wanted:
        ours = wanted["ownerReferences"][-1]
        others = [other for other in stored.get("ownerReferences") or () if other["uid"] != ours["uid"]]
        patch["ownerReferences"] = [*others, ours]
    return patch


def claim_replacements(child: Object, manifest: Json, controller: str) -> list[Json] | None:
    """Return managedFields in which `controller` has what others put in place of its fields; None if there is nothing.

    To the server, an edit of a port's number removes our port and adds another. An apply would keep both, which may be
    invalid, as are ``value`` and ``valueFrom`` together. But it removes what we manage and do not name.
    """
    stored = child.to_dict()
    if not _was_applied(stored, manifest, controller):
        return None
    entries: list[Json] = copy.deepcopy(stored["metadata"]["managedFields"])
    ours = next(entry for entry in entries if _is_apply_of(entry, controller))
    content = {name: value for name, value in manifest.items() if name not in ("apiVersion", "kind", "metadata")}
    for entry in entries:
        if entry is not ours and not entry.get("subresource"):
            _claim(content, ours["fieldsV1"], entry.get("fieldsV1", {}), stored)
    return entries if entries != stored["metadata"]["managedFields"] else None


def _claim(applied: Any, ours: Json, theirs: Json, stored: Any) -> None:
    """Move the additions of another manager to `ours`, in each map or list that has lost a part of `applied`."""
    if isinstance(applied, dict) and isinstance(stored, dict):
        lost = any(name not in stored and f"f:{name}" not in ours for name, value in applied.items() if value != [])
    elif isinstance(applied, list) and isinstance(stored, list):
        lost = sum(_part(applied, member) is not None for member in ours) < len(applied)
    else:
        return
    for member in theirs.keys() - {".", "f:metadata"}:
        if (part := _part(applied, member)) is not None:
            below = ours.get(member, {})
            _claim(part, below, theirs[member], _part(stored, member))
            if below:
                ours[member] = below
        elif lost:
            ours[member] = theirs.pop(member)


def _is_apply_of(entry: Mapping[str, Any], controller: str) -> bool:
    return (entry.get("manager"), entry.get("operation")) == (controller, "Apply") and not entry.get("subresource")


def _was_applied(stored: Json, manifest: Json, controller: str) -> bool:
    digest, metadata = manifest["metadata"]["annotations"][DIGEST], stored["metadata"]
    return (metadata.get("annotations") or {}).get(DIGEST) == digest and bool(_applied_fields(metadata, controller))


def _without_nulls(value: Any) -> Any:
    """None means "not set", as in a model. An applied null would take the field from its manager and reset it."""
    if isinstance(value, dict):
        return {name: _without_nulls(item) for name, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


def _stored_data(data: Json, texts: Json) -> dict[str, str]:
    """Return the data and stringData of a Secret as the server stores them: in base64 without line breaks."""
    for name, value in (*data.items(), *texts.items()):
        if not isinstance(value, str):
            raise TypeError(f"the value of {name!r} in a Secret must be a string, not {type(value).__name__}")
    encoded = {name: base64.b64encode(text.encode()).decode() for name, text in texts.items()}
    return {name: "".join(value.splitlines()) for name, value in data.items()} | encoded


def _is_secret(manifest: Json) -> bool:
    return (manifest["apiVersion"], manifest["kind"]) == ("v1", "Secret")


def _is_intact(applied: Any, fields: Mapping[str, Any] | None, stored: Any) -> bool:
    """Whether each part of `applied` is still among our `fields`, or else has the `stored` value."""
    if applied == stored:
        return True
    if fields is None:
        return bool(applied == [] and not stored)  # nobody manages an empty list
    if isinstance(applied, dict):
        present = stored if isinstance(stored, dict) else {}
        return all(_is_intact(value, fields.get(f"f:{name}"), present.get(name)) for name, value in applied.items())
    if isinstance(applied, list) and fields:  # an atomic list has no fields of its own
        members = [member for member in fields if member != "."]
        return len(members) == len(applied) and all(
            member.startswith("v:") or _is_item_intact(applied, member, fields[member], stored) for member in members
        )
    return True


def _is_item_intact(applied: list[Json], member: str, fields: Mapping[str, Any], stored: list[Json] | None) -> bool:
    """Like `_is_intact`, for the item of a list that `member` names, such as ``k:{"port":80,"protocol":"TCP"}``."""
    item = _part(applied, member)
    return item is not None and _is_intact(item, fields, _part(stored or [], member))


def _part(value: Json | list[Any], member: str) -> Any:
    """Return the field or item of `value` that a member of FieldsV1 names, or None."""
    prefix, _, text = member.partition(":")
    if isinstance(value, dict):
        return value.get(text) if prefix == "f" else None
    if prefix not in ("k", "v"):
        return None
    key = msgspec.json.decode(text)
    if prefix == "v":
        return key if key in value else None
    # A manifest may omit a part of the key that has a default.
    matches = [item for item in value if all(item.get(name, part) == part for name, part in key.items())]
    return max(matches, key=lambda item: len(item.keys() & key.keys()), default=None)
