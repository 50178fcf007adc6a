"""What goes into a run, and what comes out of it."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from informers import ObjectLike
from pysedna.testing.permissions import AccessLog

if TYPE_CHECKING:
    from informers import Json, Kind
    from pysedna.controller import Manager
    from pysedna.controller.loop.runtime import Values
    from pysedna.testing.convergence.states import State
    from pysedna.testing.fake.client import FakeClient

FAULTS = {
    "crash": "the controller crashes after write {}",
    "overtake": "write {} overtakes the others of its wave, and the controller crashes",
    "refused": "the server refuses write {}",
    "lost-response": "write {} is applied, but its response is lost and its event is late",
    "late-write": "write {} times out and is delayed",
    "conflict": "another client changes the object just before write {}",
    "other-writer": "another client adds a condition just before write {}",
    "down": "the controller is down",
    "lag": "the cache of {} lags",
    "relist": "the watch of {} misses its events",
    "orphan": "the deletion orphans the children",
    "foreground": "the deletion is in the foreground",
    "overlap": "the next step comes before move {} of the cluster",
    "recreate": "{} is deleted and created again",
    "delete-child": "a user deletes {}",
    "edit-child": "a user edits {}",
    "old-leader": "the leader stalls while it sends write {}, and another replica takes over",
    "restore": "all objects are restored from a backup, without uids, owner references and status",
}
Step = Callable[["FakeClient"], object]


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
        lasts = self.extended and self.name != "overlap"
        return FAULTS[self.name].format(self.target) + " until after the next step" * lasts


@dataclass(frozen=True)
class Scenario:
    """Steps, and the arguments of `assert_converges` that all runs share."""

    setup: Callable[[Manager], object]
    steps: Sequence[Step | timedelta] = ()
    objects: Sequence[ObjectLike] = ()
    kinds: Sequence[Kind | ObjectLike] = ()
    others: Sequence[Step] = ()
    workloads: bool = True
    invariant: Step | None = None
    external: Callable[[], object] | None = None
    reset: Callable[[], object] | None = None
    services: Sequence[object] = ()
    ignore: Sequence[str] = ()
    quiet: float = 0.0
    lifespans: Values | None = None
    name: str = ""
    """Only a generated scenario has one. Its runs end when they have come to rest after their faults."""
    idles: bool = False
    """Whether `quiet` seconds pass between the steps."""
    tolerated: tuple[type[Exception], ...] = ()
    """Further errors with which a controller may refuse a spec."""
    accesses: AccessLog = field(default_factory=AccessLog)
    """What the controllers have requested in any run."""


@dataclass
class StepRecord:
    """The record of one step. Step 0 is the start of the controller. Objects are named by their titles."""

    title: str
    lines: list[str] = field(default_factory=list)
    inputs: list[str] = field(default_factory=list)
    """The changes that the step itself made."""
    trace: set[str] = field(default_factory=set)
    """The writes of the controllers, and what the cluster has created and deleted."""
    versions: list[Json] = field(default_factory=list)
    deleted: list[str] = field(default_factory=list)
    """By a controller."""
    is_restored: bool = False
    is_orphaned: bool = False
    """Whether the fault "orphan" has happened. Like a restore, it ends the run."""

    state: State | None = None
    """None if the controller did not get to rest before the next step. Otherwise the following fields are set too."""
    errors: list[Exception] = field(default_factory=list)
    kept: set[str] = field(default_factory=set)
    """What is meant to stay when it is no longer needed."""
    shared: set[str] = field(default_factory=set)
    """What a controller has left after the last deletion, but does not seem to have made for one owner."""
    written_once: set[str] = field(default_factory=set)
    ready: set[str] = field(default_factory=set)
    unready: dict[str, str] = field(default_factory=dict)
    """With the reason."""
    stale: set[tuple[str, str]] = field(default_factory=set)
    """Pods, each with a ConfigMap or Secret that has changed since it started."""
    blocking: dict[str, bool] = field(default_factory=dict)
    """The pods that block a StatefulSet, and whether they are unschedulable."""


class Raised(NamedTuple):
    """An exception of the user's code. `loses_events` marks a mistake in a mapping, predicate, index or handler."""

    step: int
    error: BaseException
    loses_events: bool


@dataclass
class ScenarioRun:
    """The record of one run. A `violation` has ended it in its last step."""

    scenario: Scenario
    faults: Sequence[Fault]
    external: State
    """The outside system before the run."""
    step_records: list[StepRecord] = field(default_factory=list)
    possible: dict[Fault, str] = field(default_factory=dict)
    """With the place of each, in words that are the same in other steps and scenarios."""
    violation: Violation | None = None
    exceptions: dict[str, Raised] = field(default_factory=dict)
    """By the line of code, the first exception that was raised or logged there, unless a fault explains it."""
    has_failed_step: bool = False
    used_random: bool = False
    cost: int = 0
    """Changes and reconciles."""


class Violation(BaseException):
    """Ends a run that has broken a rule. Not an `Exception`, so that it passes through the controller."""
