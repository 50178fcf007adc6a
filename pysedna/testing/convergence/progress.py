"""Shows that a long call of `assert_converges` is at work, and how much of its budget it has used."""

import sys
import time
from collections.abc import Callable
from contextvars import ContextVar

_FIRST, _INTERVAL = 5.0, 15.0  # seconds

OUTPUT: ContextVar[Callable[[str], None]] = ContextVar("output", default=lambda line: print(line, file=sys.stderr))
"""The function that shows a line. Our plugin for pytest replaces it, because pytest hides what a test prints."""


class Progress:
    """Prints a line after a few seconds, and then at intervals."""

    def __init__(self, budget: float, clock: Callable[[], float] = time.monotonic) -> None:
        self._budget, self._clock = budget, clock
        self._start = clock()
        self._due = _FIRST

    def update(self, runs: int, spent: int) -> None:
        """Print a line if one is due. `spent` is the used part of the budget."""
        if (seconds := self._clock() - self._start) >= self._due:
            self._due = seconds + _INTERVAL
            share = f"{min(spent / self._budget, 1):.0%} of budget={self._budget:.0f}"
            OUTPUT.get()(f"assert_converges: {runs} runs in {seconds:.0f} s have used {share}")
