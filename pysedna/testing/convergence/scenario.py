"""What goes into a run, and what comes out of it."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING, Any, NamedTuple

from pysedna.testing.permissions import AccessLog

if TYPE_CHECKING:
    from informers.objects.models import Kind
    from pysedna.controller import Manager
    from pysedna.testing.convergence.states import State
    from pysedna.testing.fake_client import FakeClient

FAULTS = {
    "crash": "the controller crashes after write {}",
    "overtake": "write {} overtakes the others of its wave, and the controller crashes",
    "refused": "the server refuses write {}",
    "lost-response": "write {} is applied, but its response is lost and its event is late",
    "conflict": "somebody else changes the object just before write {}",
    "down": "the controller is down",
    "lag": "the cache of {} lags",
    "recreate": "{} is deleted and created again",
    "delete-child": "somebody deletes {}",
    "edit-child": "somebody edits {}",
    "old-leader": "the leader stalls while it sends write {}, and another replica takes over",
}


class Fault(NamedTuple):
    """A fault in a step. `target` is the number of a write in that step, a kind or an object.

    A fault that is `extended` lasts through the next step too.
    """

    name: str
    step: int
    target: str = ""
    extended: bool = False

    @classmethod
    def parse(cls, text: str) -> Fault:
        """The inverse of `str`. Raises ValueError."""
        match = re.fullmatch(r"([a-z-]+):(\d+)(\+?)(?::(.+))?", text)
        if match is None or match[1] not in FAULTS:
            raise ValueError(f"replay: expected a fault from a report, such as 'crash:1:2', not {text!r}")
        return cls(match[1], int(match[2]), match[4] or "", bool(match[3]))

    def __str__(self) -> str:
        return f"{self.name}:{self.step}{'+' * self.extended}:{self.target}".rstrip(":")

    def describe(self) -> str:
        """Return the fault in words."""
        return FAULTS[self.name].format(self.target) + " until after the next step" * self.extended


@dataclass(frozen=True)
class Scenario:
    """The arguments of `assert_converges` that all runs share."""

    setup: Callable[[Manager], object]
    steps: Sequence[Callable[[FakeClient], object] | timedelta]
    objects: Sequence[object]
    kinds: Sequence[Kind | Mapping[str, Any]]
    invariant: Callable[[FakeClient], object] | None
    external: Callable[[], object] | None
    reset: Callable[[], object] | None
    ignore: Sequence[str]
    quiet: float
    accesses: AccessLog = field(default_factory=AccessLog)
    """What the controllers have requested in any run."""


@dataclass
class Chapter:
    """The record of one step. Step 0 is the start of the controller."""

    title: str
    lines: list[str] = field(default_factory=list)
    inputs: list[str] = field(default_factory=list)
    """The changes that the step itself made."""
    state: State | None = None
    """None if the controller did not get to rest before the next step."""


@dataclass
class Run:
    """The record of one run. A `violation` has ended it in its last chapter."""

    faults: Sequence[Fault]
    external: State
    """The outside system before the run."""
    chapters: list[Chapter] = field(default_factory=list)
    possible: list[Fault] = field(default_factory=list)
    violation: Violation | None = None
    used_random: bool = False


class Violation(BaseException):
    """Ends a run that has broken a rule. Not an `Exception`, so that it passes through the controller."""
