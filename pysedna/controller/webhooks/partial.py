"""Converts partial objects, which lack required fields and so cannot be passed to a conversion function. No I/O.

The API server sends a partial object in one situation: a client has applied an object with server-side apply, and now
applies it in another API version. To find out which fields to delete, the server removes from the object all fields
that the client applied earlier, even required ones. It sends the rest of the object to the conversion webhook (see
``Updater.prune`` in structured-merge-diff).
"""

from typing import Any

from informers import Json
from pysedna.crds.definition import without_descriptions

_HEADER = ("apiVersion", "kind", "metadata")


def convert_partial(obj: Json, source: Json, target: Json) -> Json | None:
    """Convert an object that lacks required fields, by keeping its metadata and the fields that both schemas have.

    Returns None if the object has all required fields. Also returns None if a field outside the status has a value
    that cannot be copied to the schema `target`. Status fields may be lost, because the controller writes them again.
    """
    if not _lacks_required(obj, source):
        return None
    fields = {name: value for name, value in obj.items() if name not in _HEADER}
    lost: list[str] = []
    common = _common(fields, without_descriptions(source), without_descriptions(target), "", lost)
    if any(path.split(".")[1] != "status" for path in lost):
        return None
    return {"metadata": obj.get("metadata", {}), **common}


def _lacks_required(value: Any, schema: Json) -> bool:
    if isinstance(value, list):
        return any(_lacks_required(item, schema.get("items", {})) for item in value)
    if not isinstance(value, dict):
        return False
    if any(value.get(name) is None and not _field(schema, name).get("nullable") for name in schema.get("required", ())):
        return True
    return any(_lacks_required(item, _field(schema, name)) for name, item in value.items())


def _common(fields: Json, source: Json, target: Json, path: str, lost: list[str]) -> Json:
    """Return the fields that mean the same in the schemas `source` and `target`.

    If a field that is not returned has a value, its path is appended to the list `lost`.
    """
    result = {}
    for name, value in fields.items():
        old, new = _field(source, name), _field(target, name)
        if old == new:
            result[name] = value
        elif isinstance(value, dict) and "properties" in old:
            if inner := _common(value, old, new, f"{path}.{name}", lost):
                result[name] = inner
        elif value not in (None, [], {}, old.get("default")):
            lost.append(f"{path}.{name}")
    return result


def _field(schema: Json, name: str) -> Json:
    field: Json = schema.get("properties", {}).get(name) or schema.get("additionalProperties", {})
    return field
