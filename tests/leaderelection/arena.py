"""Electors that compete for one lock on a fake clock."""

import random
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from leaderelection import Config, ElectionEvent, LeaderElector, Leadership
from tests.leaderelection.faulty_lock import FaultyLock
from tests.support.threads import Threads
from workqueue.testing import FakeClock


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

    def __init__(self, lock: FaultyLock, clock: FakeClock, threads: Threads) -> None:
        self.lock = lock
        self.threads = threads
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
            leadership.stop.wait()
            candidate.finish.wait()
            candidate.log.append("returned")

        options.setdefault("rng", random.Random(len(self.candidates)))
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
        """Let fake time pass in small steps until `reached`; gives how much it took, fails if it takes more.

        All threads finish what they can do before each step, however busy the machine is.
        """
        begun = self.clock.now()
        while True:
            self.threads.settle()
            passed = self.clock.now() - begun
            if reached():
                return passed
            assert passed <= within + 1e-9, f"not reached within {within} s"
            self.clock.advance(0.05)

    def let_pass(self, seconds: float) -> None:
        end = self.clock.now() + seconds
        self.until(lambda: self.clock.now() >= end - 1e-9, within=seconds + 1)
