"""Computes which field manager owns which fields after a write, and the object that results from an apply.

The rules are the same as in the real API server, except that one of its bugs is not reproduced: here, scaling a
workload to its current size does not take `replicas` away from the manager that owns it.
"""

from collections.abc import Iterable
from functools import partial, reduce
from typing import NamedTuple

import msgspec

from informers import Json
from pysedna.testing.apiserver.apply import client_side
from pysedna.testing.apiserver.apply.fields import (
    FIELD,
    Fields,
    Path,
    applied_fields,
    compare,
    difference,
    fields_of,
    format_path,
    intersection,
    paths,
    union,
    with_declared_parents,
)
from pysedna.testing.apiserver.apply.managers import Identity, ManagedFieldsEntry, Managers, cap_managers
from pysedna.testing.apiserver.apply.merging import merge, remove_fields
from pysedna.testing.apiserver.apply.schema import Schema

_NEVER_OWNED = "name namespace creationTimestamp selfLink uid clusterName generation managedFields resourceVersion"
_UNOWNED: Fields = {
    "f:apiVersion": FIELD,
    "f:kind": FIELD,
    "f:metadata": {".": FIELD} | {f"f:{name}": FIELD for name in _NEVER_OWNED.split()},
}
BEFORE_FIRST_APPLY = "before-first-apply"


class Writer(NamedTuple):
    """Describes a write: its field manager, the subresource that it writes to, and its time."""

    manager: str
    subresource: str
    now: str


class Conflict(NamedTuple):
    """A field that an apply would change, and its owner."""

    owner: Identity
    path: Path

    @property
    def message(self) -> str:
        """The conflict message, which names the owner in the same words as the API server."""
        owner = self.owner
        subresource = f' with subresource "{owner.subresource}"' if owner.subresource else ""
        version = f" using {owner.version}" if owner.operation == "Update" else ""
        return f"conflict with {msgspec.json.encode(owner.manager).decode()}{subresource}{version}"


class ConflictsError(Exception):
    """An apply would change fields that other managers own. `causes` holds the causes for the response's `Status`."""

    def __init__(self, conflicts: Iterable[Conflict]) -> None:
        found = [(conflict.message, format_path(conflict.path)) for conflict in sorted(conflicts)]
        self.causes = [
            {"reason": "FieldManagerConflict", "message": message, "field": field} for message, field in found
        ]
        if len(found) == 1:
            super().__init__("Apply failed with 1 conflict: " + ": ".join(found[0]))
            return
        lines: list[str] = []
        for message in dict.fromkeys(message for message, _ in found):
            lines.append(message.replace("conflict", "conflicts", 1) + ":")
            lines += [f"- {field}" for owner, field in found if owner == message]
        super().__init__(f"Apply failed with {len(found)} conflicts: " + "\n".join(lines))


def update(schema: Schema, live: Json | None, new: Json, managers: Managers, writer: Writer) -> Managers:
    """Return the field managers of an object after a create (`live` is None), replace or patch.

    The field manager of the write, `writer`, becomes the owner of the fields that the write changes. All other field
    managers lose these fields.
    """
    changed, removed = compare(schema, _empty(schema, new) if live is None else live, new)
    if not changed and not removed:
        return managers
    mine = difference(changed, _UNOWNED)
    scaled = writer.subresource == "scale"
    if scaled and all(difference(entry.fields, changed) is entry.fields for entry in managers.values()):
        mine = {}  # a write to the scale subresource does not take ownership of a field that had no owner
    result = _release(managers, changed, removed)
    if mine:
        version = new["apiVersion"]
        identity = Identity(writer.manager, "Update", writer.subresource, version)
        before = result.get(identity)
        fields = mine if before is None else union(before.fields, mine)
        result[identity] = ManagedFieldsEntry(fields, version, None if scaled else writer.now)
    return cap_managers(result)


def _empty(schema: Schema, obj: Json) -> Json:
    return {**schema.empty, "apiVersion": obj["apiVersion"], "kind": obj["kind"]}


def _release(managers: Managers, changed: Fields, removed: Fields) -> dict[Identity, ManagedFieldsEntry]:
    """Return the field managers after taking the `changed` and `removed` fields away from each of them.

    A field manager that is left with no fields is dropped.
    """
    result = {}
    for identity, entry in managers.items():
        kept = difference(difference(entry.fields, changed), removed)
        if kept:
            result[identity] = entry if kept is entry.fields else entry._replace(fields=kept)
    return result


def apply(
    schema: Schema, live: Json | None, config: Json, managers: Managers, writer: Writer, *, force: bool
) -> tuple[Json, Managers]:
    """Apply `config` to `live`, and return the resulting object and its field managers.

    Afterwards, the field manager `writer` owns exactly the fields in `config`. If `config` omits a field that `writer`
    applied earlier, the field is removed from the object, unless another field manager owns it.

    Raises `ConflictsError` if the apply changes fields of other managers and `force` is not set. Raises `SchemaError`
    if `config` violates the schema.
    """
    if live is not None and not managers:
        managers = update(schema, None, live, {}, writer._replace(manager=BEFORE_FIRST_APPLY))
    identity = Identity(writer.manager, "Apply", writer.subresource, "")
    before = managers.get(identity)
    mine = applied_fields(schema, config)
    others = {other: entry for other, entry in managers.items() if other != identity}
    old = _empty(schema, config) if live is None else live
    new: Json = merge(schema, old, config)
    if before is not None:
        owned = reduce(union, (entry.fields for entry in others.values()), mine)
        new = _prune(schema, new, before.fields, owned)
    changed, removed = compare(schema, old, new)
    if not force:
        _check_conflicts(schema, live, others, changed, writer)
    result = _release(others, changed, removed)
    mine = difference(mine, _UNOWNED)
    if mine:
        time = writer.now if old != new else before.time if before is not None else None
        result[identity] = ManagedFieldsEntry(mine, config["apiVersion"], time)
    return new, result


def _prune(schema: Schema, new: Json, before: Fields, owned: Fields) -> Json:
    """Return `new` without the fields that a field manager no longer applies and that nobody else owns.

    :param before: the fields of that field manager's previous apply
    :param owned: the fields of its current apply, together with the fields of all other field managers
    """
    named = partial(with_declared_parents, schema)
    present, before = named(fields_of(schema, new)), named(before)

    def left_without(fields: Fields) -> Fields:
        return named(fields_of(schema, remove_fields(schema, new, fields) or {}))

    # Kubernetes removes the earlier fields, puts back what has an owner, and then what it should not have removed.
    left = left_without(difference(present, union(left_without(before), named(owned))))
    result: Json = remove_fields(schema, new, intersection(difference(present, left), before))
    return result


def _check_conflicts(schema: Schema, live: Json | None, others: Managers, changed: Fields, writer: Writer) -> None:
    conflicts = [
        Conflict(other, path) for other, entry in others.items() for path in paths(intersection(entry.fields, changed))
    ]
    if conflicts and live is not None and writer.manager == client_side.KUBECTL:
        migrated = set(paths(client_side.unchanged_fields(schema, live)))
        conflicts = [conflict for conflict in conflicts if conflict.path not in migrated]
    if conflicts:
        raise ConflictsError(conflicts)
