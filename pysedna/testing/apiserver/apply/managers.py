"""Reads and writes `metadata.managedFields`, the list of an object's field managers."""

from collections.abc import Mapping
from typing import Any, NamedTuple

import msgspec

from informers import Json
from pysedna.testing.apiserver.apply.fields import Fields, check_value, union

_MAX_UPDATERS = 10
_OLDEST = "ancient-changes"


class Identity(NamedTuple):
    """Identifies a field manager.

    `version` is the API version of the write. It is empty if the operation is Apply, because a field manager has only
    one Apply entry, whichever API version it uses.
    """

    manager: str
    operation: str
    subresource: str
    version: str


class ManagedFieldsEntry(NamedTuple):
    """The fields that a manager owns, with the API version and the time of the manager's write."""

    fields: Fields
    version: str
    time: str | None


type Managers = Mapping[Identity, ManagedFieldsEntry]


class ManagedFields(list[Json]):
    """A `metadata.managedFields` list that also keeps its parsed form, `managers`. It must not be modified."""

    managers: Managers

    def __deepcopy__(self, memo: dict[int, Any]) -> list[Json]:
        """Return a deep copy as an ordinary list, without `managers`, because the caller might modify the copy.

        In the original, the same dict can appear in several places. In the copy, every dict is a separate object.
        """
        copied: list[Json] = msgspec.json.decode(msgspec.json.encode(self))
        return copied


def read(entries: Any) -> Managers:
    """Return the managers in `metadata.managedFields`. Raises `ValueError` for an invalid entry."""
    if isinstance(entries, ManagedFields):
        return entries.managers
    found = {}
    for entry in entries or ():
        operation, version = entry.get("operation"), entry.get("apiVersion")
        if operation not in ("Apply", "Update") or not version or entry.get("fieldsType") != "FieldsV1":
            raise ValueError("managedFields: an entry needs an operation, apiVersion and fieldsType FieldsV1")
        identity = Identity(
            entry.get("manager", ""), operation, entry.get("subresource", ""), "" if operation == "Apply" else version
        )
        found[identity] = ManagedFieldsEntry(check_value(entry.get("fieldsV1") or {}), version, entry.get("time"))
    return found


def encode(managers: Managers) -> ManagedFields:
    """Return `metadata.managedFields` in the API server's order: Apply entries first, then by time and name."""
    ordered = sorted(managers.items(), key=_order)
    result = ManagedFields(_encode_entry(identity, entry) for identity, entry in ordered)
    result.managers = managers
    return result


def _order(item: tuple[Identity, ManagedFieldsEntry]) -> tuple[str, ...]:
    identity, entry = item
    return identity.operation, entry.time or "", identity.manager, entry.version, identity.subresource


def _encode_entry(identity: Identity, entry: ManagedFieldsEntry) -> Json:
    result: Json = {"manager": identity.manager, "operation": identity.operation, "apiVersion": entry.version}
    if entry.time:
        result["time"] = entry.time
    result |= {"fieldsType": "FieldsV1", "fieldsV1": entry.fields}
    if identity.subresource:
        result["subresource"] = identity.subresource
    return result


def cap_managers(managers: Managers) -> Managers:
    """Return the field managers, with the number of Update entries limited to ten.

    If there are more, the oldest entries are merged into a field manager named "ancient-changes".
    """
    updaters = [identity for identity in managers if identity.operation == "Update"]
    excess = len(updaters) - _MAX_UPDATERS
    if excess <= 0:
        return managers
    result = dict(managers)
    first: dict[str, Identity] = {}
    for identity in sorted(updaters, key=lambda updater: (managers[updater].time or "", updater)):
        if excess <= 0:
            break
        version = identity.version
        if version not in first:
            first[version] = identity
            continue
        oldest = Identity(_OLDEST, "Update", "", version)
        if oldest not in result:
            result[oldest] = result.pop(first[version])
        entry = result.pop(identity)
        result[oldest] = entry._replace(fields=union(entry.fields, result[oldest].fields))
        excess -= 1
    return result
