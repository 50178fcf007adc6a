"""`Trace`: knows how far a run has come, records what happens, and decides whether a fault is injected there."""

from collections.abc import Hashable, Iterator
from contextlib import contextmanager

from informers import ConflictError, InformersError, NotFoundError
from pysedna.controller import Cancelled, TemporaryError, TerminalError
from pysedna.testing.convergence.process import Actor, user_line
from pysedna.testing.convergence.scenario import MISTAKES, Fault, Raised, ScenarioRun, StepRecord, Violation

_WRITES = 2000  # a reconcile that sends more writes than this is taken for an endless loop


class Trace:
    """The position in a run. What happens there is recorded in `run`."""

    def __init__(self, run: ScenarioRun) -> None:
        self.run = run
        self.step = self.writes = 0  # the numbers of the current step, and of its last write
        self.place = ""  # a description of the last write, or of the last changes by the cluster's own controllers
        self.controller: Actor | None = None  # the controller that is currently reconciling
        # The heading for the current reconcile in the failure report. It is left out if the reconcile does nothing.
        self._heading = ""
        self._most_writes = 0

    @property
    def record(self) -> StepRecord:
        """The record of the current step."""
        return self.run.step_records[-1]

    @property
    def is_last_step(self) -> bool:
        """Whether no step follows the current one."""
        return self.step == len(self.run.scenario.steps)

    def begin_step(self, title: str) -> None:
        """Go on to the next step of the scenario."""
        self.step, self.writes, self.place = self.step + 1, 0, ""
        self.run.step_records.append(StepRecord(f"Step {self.step} ({title})"))

    @contextmanager
    def reconciling(self, controller: Actor, key: Hashable) -> Iterator[None]:
        """Attribute the lines and the writes of a block to one reconcile."""
        action = "reconciles" if self.run.scenario.has_manager else "takes the key"
        self.controller, self._heading = controller, f"{controller.name} {action} {key}"
        self._most_writes = self.writes + _WRITES
        self.run.cost += 1
        self.run.turns[controller.name] += 1
        yield
        self.controller, self._heading = None, ""

    def line(self, line: str) -> None:
        """Add a line to the report of the current step."""
        lines = self.record.lines
        if self._heading:
            lines.append(self._heading)
            self._heading = ""
        lines.append(f"  {line}" if self.controller else line)

    def inject(self, name: str, target: object = "", *, extended: bool = False, place: str = "") -> bool:
        """Record that a fault is possible at this point, and return whether this run injects it."""
        fault = Fault(name, self.step, str(target), extended)
        happens = fault in self.run.faults and fault not in self.run.possible
        self.run.possible.setdefault(fault, place or (self.place if isinstance(target, int) else fault.target))
        if happens:
            self.line(f"FAULT: {fault.describe()}")
        return happens

    def extents(self) -> tuple[bool, ...]:
        """Return the possible values of `Fault.extended`. A fault can only last through the next step if one exists."""
        return (False,) if self.is_last_step else (False, True)

    def announce(self, controller: Actor, write: str) -> int:
        """Record a write by the current reconcile, and return the number of the write within the step."""
        self.writes += 1
        self.place = f"{write}  ({user_line(controller)})"
        if self.writes > self._most_writes:
            raise Violation(f"the controller does not converge: one reconcile keeps writing: {self.place}")
        self.record.trace.add(self.place)
        self.line(f"write {self.writes}: {self.place}")
        return self.writes

    def note_logged(self, error: BaseException, logger: str) -> None:
        """Record an exception that has been logged, unless it is part of normal operation."""
        if not isinstance(error, TemporaryError | TerminalError | Cancelled | NotFoundError | ConflictError):
            self.note(error, in_informer=logger.startswith("informers."))

    def note(self, error: BaseException, *, in_informer: bool = False) -> None:
        """Record an exception for the report.

        In a run with faults, only programming errors are recorded. Any other exception may be the result of a request
        or call that a fault caused to fail. A hand-written worker has no exceptions that mean "expected", so it
        may log any exception but a programming error.
        """
        is_mistake = isinstance(error, MISTAKES) and not isinstance(error, InformersError)
        if is_mistake or (not self.run.faults and (in_informer or self.run.scenario.has_manager)):
            raised = Raised(self.step, error, loses_events=is_mistake and in_informer)
            self.run.exceptions.setdefault(user_line(self.controller, error), raised)
