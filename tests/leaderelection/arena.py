"""Electors that compete for one lock on a fake clock."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from leaderelection import Config, ElectionEvent, LeaderElector, Leadership, MemoryLock
from workqueue.testing import FakeClock

LONG = 20.0


@dataclass
class Candidate:
    """An elector on a thread, with a worker that a test steers."""

    elector: LeaderElector
    clock: FakeClock
    stop: threading.Event
    started: threading.Event = field(default_factory=threading.Event)
    finish: threading.Event = field(default_factory=threading.Event)
    ended: threading.Event = field(default_factory=threading.Event)
    log: list[str] = field(default_factory=list)
    events: list[ElectionEvent] = field(default_factory=list)
    leadership: Leadership | None = None
    error: BaseException | None = None
    thread: threading.Thread | None = None

    def start(self) -> Candidate:
        self.ended.clear()
        self.thread = threading.Thread(target=self._run, name="test elector", daemon=True)
        self.thread.start()
        return self

    def _run(self) -> None:
        try:
            self.elector.run(self.stop)
        except BaseException as error:  # noqa: BLE001 - handed to the test
            self.error = error
        finally:
            self.ended.set()

    def alive(self) -> bool:
        return not self.ended.is_set()

    def events_of(self, type_: str) -> list[ElectionEvent]:
        return [event for event in self.events if event.type == type_]


class Arena:
    """Makes candidates for one lock and one fake clock, and lets time pass for them."""

    def __init__(self, lock: MemoryLock, clock: FakeClock) -> None:
        self.lock = lock
        self.clock = clock
        self.candidates: list[Candidate] = []

    def candidate(
        self,
        identity: str,
        config: Config = Config(),  # noqa: B008 - immutable
        *,
        work: Callable[[Candidate, Leadership], None] | None = None,
        **options: Any,
    ) -> Candidate:
        """By default its worker runs until it is told to stop and `finish` is set (which it is from the beginning)."""

        def started(leadership: Leadership) -> None:
            candidate.leadership = leadership
            candidate.log.append("started")
            candidate.started.set()
            if work is not None:
                work(candidate, leadership)
                return
            leadership.stop.wait(LONG)
            candidate.finish.wait(LONG)
            candidate.log.append("returned")

        elector = LeaderElector(
            options.pop("lock", self.lock),
            identity,
            config,
            on_started_leading=started,
            on_stopped_leading=lambda: candidate.log.append("stopped"),
            on_event=lambda event: candidate.events.append(event),
            clock=self.clock,
            **options,
        )
        candidate = Candidate(elector, self.clock, threading.Event())
        candidate.finish.set()
        self.candidates.append(candidate)
        return candidate

    def until(self, reached: Callable[[], bool], *, within: float) -> float:
        """Let fake time pass in small steps until `reached`; gives how much it took, fails if it takes more."""
        begun = self.clock.now()
        real = threading.Event()
        while not reached():
            passed = self.clock.now() - begun
            assert passed <= within + 1e-9, f"not reached within {within} s"
            # All threads act before time goes on, however busy the machine is. One that was told to stop may have to
            # wake up first, which cannot be told from outside, so it gets a tenth of a second.
            for attempt in range(20_000):
                if reached():
                    return passed
                real.wait(0.0005)
                if self.someone_is_leaving():
                    if attempt >= 200:
                        break
                elif self.clock.sleepers() >= self.expected_sleepers() and not self.someone_is_starting():
                    break
            self.clock.advance(0.05)
        return self.clock.now() - begun

    def expected_sleepers(self) -> float:
        """Of each live candidate one thread sleeps, or two if it leads. No time passes until its worker has started."""
        alive = [candidate for candidate in self.candidates if candidate.thread is not None and candidate.alive()]
        return sum(
            (2 if candidate.started.is_set() else math.inf) if candidate.elector.is_leader() else 1
            for candidate in alive
        )

    def someone_is_starting(self) -> bool:
        """Whether a candidate leads, and its worker only needs the processor to start."""
        return any(
            candidate.alive() and candidate.elector.is_leader() and not candidate.started.is_set()
            for candidate in self.candidates
        )

    def someone_is_leaving(self) -> bool:
        """Whether a candidate was told to stop, or has lost its term, and only needs the processor to end."""
        return any(
            candidate.alive()
            and candidate.finish.is_set()
            and (candidate.stop.is_set() or (candidate.leadership and candidate.leadership.stop.is_set()))
            for candidate in self.candidates
        )

    def let_pass(self, seconds: float) -> None:
        end = self.clock.now() + seconds
        self.until(lambda: self.clock.now() >= end - 1e-9, within=seconds + 1)
