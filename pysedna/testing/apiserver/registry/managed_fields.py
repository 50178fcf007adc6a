"""Maintains `metadata.managedFields` of stored objects, using the rules in `pysedna.testing.apiserver.apply`."""

import logging
from collections.abc import Collection
from typing import Any

from informers import BadRequestError, ConflictError, InternalError, Json
from pysedna.testing.apiserver.apply import client_side, ownership
from pysedna.testing.apiserver.apply.fields import SchemaError
from pysedna.testing.apiserver.apply.managers import ManagedFields, Managers, encode, read
from pysedna.testing.apiserver.apply.ownership import ConflictsError, Writer
from pysedna.testing.apiserver.builtin.schemas import schema_of
from pysedna.testing.apiserver.store.types import ResourceType

__all__ = ["Writer", "server_side_apply", "update_managed_fields", "with_managers"]

logger = logging.getLogger(__name__)

_FIELD = "managedFields"


def update_managed_fields(resource: ResourceType, old: Json | None, new: Json, writer: Writer) -> Json:
    """Return `new` with its `managedFields` updated for a create (`old` is None), replace or patch.

    `new` must already have its default values filled in. If `old` exists but has no entries in `managedFields`, no
    entry is added. For such an object, tracking of field managers begins with the first server-side apply. If the
    field managers cannot be computed, `managedFields` stays as it was, and no error is raised.
    """
    before = None if old is None else old["metadata"].get(_FIELD)
    entries = before
    try:
        managers = _initial_managers(resource, before, new, writer)
        if managers or old is None:
            live = None if old is None else _written_part(resource, old, writer)
            managers = ownership.update(
                schema_of(resource), live, _written_part(resource, new, writer), managers, writer
            )
        entries = _entries(managers, before)
    except SchemaError:
        pass  # the object is invalid, which validation will report later
    except Exception:
        logger.exception("cannot determine the managers of an object", extra={"resource": resource.qualified})
    return with_managers(new, entries)


def with_managers(obj: Json, entries: list[Json] | None) -> Json:
    """Return the object with `managedFields` set to `entries`, or without `managedFields` if there are no entries."""
    metadata = _without(obj["metadata"], (_FIELD,))
    if entries:
        metadata[_FIELD] = entries
    return {**obj, "metadata": metadata}


def server_side_apply(resource: ResourceType, old: Json | None, config: Json, writer: Writer, *, force: bool) -> Json:
    """Return the object that results from a server-side apply of `config`, before defaults are added.

    `old` is the existing object, or None if there is none.

    :raises ConflictError: the apply would change fields of other managers, and `force` is not set
    :raises BadRequestError: the configuration is of another kind
    :raises InternalError: the configuration does not conform to the schema of the kind
    """
    found, expected = (config.get("apiVersion"), config.get("kind")), (resource.api_version, resource.kind)
    if found != expected:
        text = f"invalid object type: {found[0]}, Kind={found[1]}: expected {expected[0]}, Kind={expected[1]}"
        raise BadRequestError(text)
    metadata = config.get("metadata") or {}
    if metadata.get(_FIELD) is not None:
        raise BadRequestError("metadata.managedFields must be nil")
    config = {**config, "metadata": metadata}
    live = None if old is None else _written_part(resource, old, writer)
    managers = read(None if old is None else old["metadata"].get(_FIELD))
    part = _written_part(resource, config, writer)
    try:
        new, managers = ownership.apply(schema_of(resource), live, part, managers, writer, force=force)
    except ConflictsError as error:
        raise ConflictError(str(error), details={"causes": error.causes}) from error
    except SchemaError as error:
        name = f"{metadata.get('namespace', '')}/{metadata.get('name', '')}"
        kind = f"{resource.group}/{resource.version}, Kind={resource.kind}"
        text = f"failed to create typed patch object ({name}; {kind}): {error}"
        raise InternalError(text) from error
    result = with_managers(_with_other_part(resource, old, new, writer), encode(managers))
    return client_side.annotate(result, config) if writer.manager == client_side.KUBECTL else result


def _initial_managers(resource: ResourceType, before: Any, new: Json, writer: Writer) -> Managers:
    """Return the field managers to which the caller then adds the fields that a write has changed.

    The result normally comes from `before`, which is the `managedFields` of the stored object. A client can override
    these entries by setting `managedFields` in the object that it sends (`new`). For built-in kinds, sending an empty
    list removes all field managers.
    """
    given = new["metadata"].get(_FIELD)
    if given is None or writer.subresource or given == before:
        return read(before)
    if given in ([], [{}]):
        return {} if resource.schema is None else read(before)
    try:
        return read(given)
    except ValueError:
        return read(before)  # like the real API server, ignore invalid managedFields from a client


def _entries(managers: Managers, before: Any) -> list[Json] | None:
    if isinstance(before, ManagedFields) and managers is before.managers:
        return before
    return encode(managers)


# Parts of an object


def _reset_fields(resource: ResourceType, writer: Writer) -> tuple[Collection[str], Collection[str]]:
    """Return the top-level fields and the metadata fields that a write cannot change.

    The result depends on whether the write goes to the status subresource.
    """
    if writer.subresource != "status":
        return (("status",) if "status" in resource.subresources else ()), (_FIELD,)
    if not resource.status_metadata:
        return ("spec", "metadata"), ()
    return ("spec",), (_FIELD, *resource.status_keeps)


def _written_part(resource: ResourceType, obj: Json, writer: Writer) -> Json:
    fields, metadata = _reset_fields(resource, writer)
    part = _without(obj, fields)
    if "metadata" in part:
        part["metadata"] = _without(part["metadata"], metadata)
    return part


def _without(fields: Json, names: Collection[str]) -> Json:
    result = dict(fields)
    for name in names:
        result.pop(name, None)
    return result


def _with_other_part(resource: ResourceType, old: Json | None, part: Json, writer: Writer) -> Json:
    """Return a whole object by combining `part` with the fields that the write cannot change, taken from `old`.

    `part` holds the fields that the write can change, with their new values.
    """
    if old is None:
        return part
    fields, metadata = _reset_fields(resource, writer)
    result = {**{name: value for name, value in old.items() if name in fields}, **part}
    kept = {name: value for name, value in old["metadata"].items() if name in metadata}
    return {**result, "metadata": {**result["metadata"], **kept}}
