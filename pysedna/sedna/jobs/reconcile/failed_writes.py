"""Remembers which writes for a job have failed and when each may be tried again.

A write that failed waits for 1 s, and twice as long after each further failure, up to a minute. Events do not shorten
that wait: they run the job, and the run skips the writes that still wait. So the number of attempts depends on time
alone, however many events arrive, even if our own writes cause them. A new generation of the job has no failures yet
and is tried at once.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import TypeAlias

from informers import Object, ObjectKey
from informers.kinds import GroupVersionKind
from pysedna.sedna.jobs.children.problems import SERVER_ERROR, Problem
from pysedna.sedna.jobs.reconcile.actions import Action, key_of
from workqueue import Clock

FIRST_DELAY = 1.0
MAX_DELAY = 60.0

Write: TypeAlias = tuple[str, GroupVersionKind, str]
"""What is done, and the kind and name of the object that it is done to."""

STATUS: Write = ("Status", ("", ""), "")
"""The write of the job's own status."""


def write_of(action: Action) -> Write:
    """The write that an action makes; the same for each attempt at it."""
    return type(action).__name__, action.kind, key_of(action).name


@dataclass(frozen=True, slots=True)
class _Failure:
    """The write waits for `delay` seconds, until the clock says `due`.

    `tried` is the time of the last attempt. `problem`: what the status says about it.
    """

    delay: float
    due: float
    tried: float
    problem: Problem | None


_NONE = _Failure(0.0, -math.inf, -math.inf, None)


class FailedWrites:
    """The writes that have failed for one generation of a job."""

    def __init__(self, version: tuple[str, int], clock: Clock) -> None:
        self.version = version
        self.clock = clock
        self._failures: dict[Write, _Failure] = {}

    def may_try(self, write: Write) -> bool:
        """Whether this write has not failed, or has waited long enough."""
        return self._last(write).due <= self.clock.now()

    def due(self, actions: Iterable[Action]) -> list[Action]:
        """The actions that may be tried now; those that have failed most often or most recently come last."""

        def order(action: Action) -> tuple[float, float]:
            last = self._last(write_of(action))
            return last.delay, last.tried

        return sorted((action for action in actions if self.may_try(write_of(action))), key=order)

    def failed(
        self, problems: Mapping[Write, Problem | None], *, slow: bool = False, untried: Iterable[Write] = ()
    ) -> None:
        """Record the failed writes of one run, with what the status may say about them.

        Writes that fail together are retried together. `slow`: the last one took long, and the `untried` ones wait as
        long as that one. If they time out too, the wait goes on growing, so that many workers do not keep a thread busy
        by timing out one after the other.

        A server error is reported when the next attempt fails too, or at once if the attempt was slow. A message that
        differs from the last one only in words with digits (a request id, a time, a count) is not new, and the last
        one stays.
        """
        now = due = self.clock.now()
        delay = 0.0
        for write, problem in problems.items():
            last = self._last(write)
            delay = min(max(2 * last.delay, FIRST_DELAY), MAX_DELAY)
            due = now + delay
            if _gist(last.problem) == _gist(problem):
                problem = last.problem
            elif problem is not None and problem.reason == SERVER_ERROR and last.delay == 0.0 and not slow:
                problem = None
            self._failures[write] = _Failure(delay, due, now, problem)
        for write in untried:
            last = self._last(write)
            self._failures[write] = replace(last, delay=max(last.delay, delay), due=due)

    def succeeded(self, write: Write) -> None:
        """The write was made."""
        self._failures.pop(write, None)

    def retry_after(self, writes: Iterable[Write]) -> float | None:
        """Seconds until the first of these writes may be retried; None if none of them has failed."""
        due = [self._failures[write].due for write in writes if write in self._failures]
        return max(0.0, min(due) - self.clock.now()) if due else None

    def problems(self, writes: Iterable[Write]) -> list[Problem]:
        """What the status says about the failed ones among these writes."""
        failures = [self._failures[write] for write in writes if write in self._failures]
        return [failure.problem for failure in failures if failure.problem is not None]

    def _last(self, write: Write) -> _Failure:
        return self._failures.get(write, _NONE)


class FailureMemory:
    """The failed writes of one controller's jobs, kept for as long as a job exists.

    Safe for several threads as long as no two work on one job at once.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._jobs: dict[ObjectKey, FailedWrites] = {}

    def of(self, job: Object) -> FailedWrites:
        """The failed writes of this generation of the job."""
        version = (job.uid, job.generation)
        known = self._jobs.get(job.key)
        if known is None or known.version != version:
            known = self._jobs[job.key] = FailedWrites(version, self._clock)
        return known

    def gone(self, key: ObjectKey) -> None:
        """The job does not exist any more."""
        self._jobs.pop(key, None)


def _gist(problem: Problem | None) -> tuple[str, list[str]] | None:
    """The reason and the words without digits. A server may quote a whole spec, so this takes linear time."""
    if problem is None:
        return None
    return problem.reason, [word for word in problem.message.split() if not re.search(r"\d", word)]
