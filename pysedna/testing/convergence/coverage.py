"""The summary of what a successful call of `assert_converges` has tested, and what it has left out."""

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field

SUMMARY = re.compile(r"^assert_converges passed .*(?:\n  .*)*", re.MULTILINE)
"""Matches the printed form of a `Coverage` in captured output."""
_NAMED = 8


class ConvergenceWarning(UserWarning):
    """Warns that `assert_converges` passed, but did not reach a part of the controller or found a known pitfall."""


@dataclass
class Coverage:
    """What `assert_converges` has tested. Call `str` on the object for a short summary.

    :param runs: the total number of runs, with and without faults.
    :param faults: the number of runs with faults, by the name of the fault.
    :param fields: the fields that were edited, such as "spec.replicas".
    :param rejected: the error message for each field whose generated value was rejected. For a rejected value,
        `assert_converges` only checks that the controller recovers when the edit is reverted. If the object that was
        passed to `assert_converges` is rejected even without an edit, that error has the key "the example".
    :param fields_left_out: the fields that were not edited, either because no alternative value was found or because
        `assert_converges` had reached its work limit (the `budget` argument).
    :param faults_left_out: the number of runs with faults that were not played because that work limit was reached.
    :param unchecked_rules: the CEL rules and patterns of CRDs that only a real API server would have checked.
    """

    runs: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    fields: list[str] = field(default_factory=list)
    rejected: dict[str, str] = field(default_factory=dict)
    fields_left_out: list[str] = field(default_factory=list)
    faults_left_out: int = 0
    unchecked_rules: set[str] = field(default_factory=set)

    def __str__(self) -> str:
        lines = [f"assert_converges passed {self.runs} runs, {self.faults.total()} of them with faults"]
        if self.faults:
            lines.append("faults: " + ", ".join(f"{name} {count}" for name, count in self.faults.most_common()))
        if self.fields:
            lines.append(f"edited: {_some(self.fields)}")
        lines += [f"rejected: {name}: {error}" for name, error in [*self.rejected.items()][:_NAMED]]
        if self.fields_left_out:
            lines.append(f"not edited: {_some(self.fields_left_out)}")
        if self.faults_left_out:
            lines.append(f"not played: {self.faults_left_out} runs with faults; pass a larger `budget` to play them")
        if self.unchecked_rules:
            lines.append(f"rules not checked: {_some([*map(repr, sorted(self.unchecked_rules))])}")
        return "\n  ".join(lines)


def _some(names: Collection[str]) -> str:
    more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
    return ", ".join([*names][:_NAMED]) + more
