"""`Coverage`: what a call of `assert_converges` that has passed has tried, and what it has not."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field

SUMMARY = re.compile(r"^assert_converges passed .*(?:\n  .*)*", re.MULTILINE)
"""Finds a printed `Coverage`."""
_NAMED = 8


class ConvergenceWarning(UserWarning):
    """`assert_converges` has passed, but has not reached a part of the controller, or has met a known trap."""


@dataclass
class Coverage:
    """What `assert_converges` has tried. `str` gives a summary of a few lines.

    :param runs: all runs, with and without faults
    :param faults: the runs with faults, by the name of the fault
    :param fields: the fields that were edited, such as "spec.replicas"
    :param refused: by field, the error for a value that was not accepted. Only the way back from it was checked.
        If the example itself fails, its error is under "the example" instead
    :param fields_left_out: those for which no value was found, or the budget did not suffice
    :param faults_left_out: the number of runs for which the budget did not suffice
    """

    runs: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    fields: list[str] = field(default_factory=list)
    refused: dict[str, str] = field(default_factory=dict)
    fields_left_out: list[str] = field(default_factory=list)
    faults_left_out: int = 0

    def __str__(self) -> str:
        lines = [f"assert_converges passed {self.runs} runs, {self.faults.total()} of them with faults"]
        if self.faults:
            lines.append("faults: " + ", ".join(f"{name} {count}" for name, count in self.faults.most_common()))
        if self.fields:
            lines.append(f"edited: {_some(self.fields)}")
        lines += [f"refused: {name}: {error}" for name, error in [*self.refused.items()][:_NAMED]]
        if self.fields_left_out:
            lines.append(f"not edited: {_some(self.fields_left_out)}")
        if self.faults_left_out:
            lines.append(f"not played: {self.faults_left_out} runs with faults; pass a larger `budget` to play them")
        return "\n  ".join(lines)


def _some(names: Collection[str]) -> str:
    more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
    return ", ".join([*names][:_NAMED]) + more
