"""Distinguishes fields that record past events, such as `status.lastUpgrade`, from fields that are out of date.

Controllers write such fields into the status of custom objects, into labels and into annotations. The names in this
module call such a field a *record*. This module does no I/O.

Suppose that one run creates an object with spec A and changes it to spec B, and another run creates the object with
spec B directly. Suppose further that a field ends up with different values in the two runs. If the change from A to B
did not affect the field, the controller has failed to update the field. If the change did affect the field, the field
may describe that change on purpose, but only the controller's author can know for sure.
"""

from functools import reduce
from typing import Any

from pysedna.testing.apiserver.builtin.kinds import BUILT_IN
from pysedna.testing.convergence import states
from pysedna.testing.convergence.scenario import StepRecord

type Path = tuple[str, ...]
"""A kind, followed by the keys that lead to a field. A status condition is identified by its type."""

_CONDITIONS = ("status", "conditions")
_SECTIONS = (("status",), _CONDITIONS, ("metadata", "labels"), ("metadata", "annotations"))
_OF_THE_PRESENT = (("status", "phase"), ("status", "state"), ("status", "observedGeneration"))


def without_records(
    expected: StepRecord, actual: StepRecord, records: set[Path], earlier: StepRecord | None = None
) -> states.State:
    """Return the cluster state of `actual`, without the differences from `expected` that only reflect past events.

    A field that describes a past event, such as `status.lastUpgrade`, gets its value from `expected`.

    :param records: the fields that are already known to describe past events.
    :param earlier: the result of an earlier step of the same run as `actual`. If it is given, a status field, label or
        annotation that has changed since that step may also be taken to describe a past event, and added to `records`.
    """
    desired, before = dict(expected.state or ()), dict((earlier and earlier.state) or ())

    def is_record(name: str, keys: Path, usual: Any, value: Any) -> bool:
        path = (desired[name]["kind"], *keys)
        if states.DELETED_UID in str(value) and (name in actual.kept or path[0] == "PersistentVolumeClaim"):
            return True  # the object has outlived its owner on purpose, and this field has the deleted owner's UID
        if any(path[: len(known)] == known for known in records):
            return True
        if not _may_be_record(desired[name], keys, usual):
            return False
        if keys[-1].lower().endswith("generation") and keys[-1] != "observedGeneration" and None not in (usual, value):
            return True
        if is_new := earlier is not None and value != reduce(_field, keys, before.get(name)):
            records.add(path)
        return is_new

    def align(name: str, usual: Any, value: Any, keys: Path = ()) -> Any:
        if value is not None and usual == value:
            return value
        first, second = (_as_dict(usual), _as_dict(value)) if keys in _SECTIONS else (usual, value)
        if not isinstance(first, dict) or not isinstance(second, dict):
            return usual if is_record(name, keys, usual, value) else value
        pairs = [(key, align(name, first.get(key), second.get(key), (*keys, key))) for key in sorted(first | second)]
        fields = {key: item for key, item in pairs if item is not None}
        return ([*fields.values()] if keys == _CONDITIONS else fields) or None

    return [
        (name, align(name, desired[name], content))
        if name in desired and name != states.EXTERNAL and "*" not in name and desired[name] != content
        else (name, content)
        for name, content in actual.state or ()
    ]


def _may_be_record(obj: Any, keys: Path, usual: Any) -> bool:
    if keys[:2] == _CONDITIONS and usual is not None and keys[3:] in ((), ("status",)):
        return False  # if an expected condition is missing or has another status, the difference is real
    if keys[0] == "status":
        return keys not in _OF_THE_PRESENT and (obj["apiVersion"], obj["kind"]) not in BUILT_IN
    return keys[:2] in _SECTIONS


def _as_dict(section: Any) -> Any:
    if not isinstance(section, list):
        return section or {}
    by_type = {str(states.value_at(each, ["type"])): each for each in section}
    return by_type if len(by_type) == len(section) else section


def _field(section: Any, key: str) -> Any:
    return states.value_at(_as_dict(section), [key])


def pattern(path: Path) -> str:
    """Return the `ignore` pattern for a field. A condition's type is left out, because patterns cannot express it."""
    return ".".join(path[:3] + path[4:] if path[1:3] == _CONDITIONS else path)
