"""`Journal`: the log of one history, and the problems that make the history wrong."""

import logging
import time
import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from informers import InformersError
from leaderelection import ElectionError
from pysedna.controller import ControllerError


class Journal:
    """All threads of a history may write to its journal."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.warnings: list[str] = []
        self.problems: list[str] = []
        self._start = time.monotonic()

    def log(self, actor: str, text: str) -> None:
        self.lines.append(f"{time.monotonic() - self._start:7.3f} {actor:10} {text}")

    def report(self, problem: str) -> None:
        """Record something that makes this history wrong, however it goes on."""
        self.log("WRONG", problem)
        self.problems.append(problem)

    @contextmanager
    def recording(self) -> Iterator[None]:
        """Copy the library's log into the journal, and report an exception that ends the block."""
        logging.getLogger("pysedna").setLevel(logging.INFO)
        logging.getLogger("informers.record").setLevel(logging.INFO)
        logging.root.addHandler(handler := _LogHandler(self))
        try:
            yield
        except Exception:  # noqa: BLE001 - reported with the seed and the log
            self.report(f"the test has failed: {traceback.format_exc()}")
        finally:
            logging.root.removeHandler(handler)


class _LogHandler(logging.Handler):
    """Copies the library's log to that of a history. An exception that no fault explains makes the history wrong."""

    def __init__(self, journal: Journal) -> None:
        super().__init__()
        self._journal = journal

    def emit(self, record: logging.LogRecord) -> None:
        if record.threadName == "preview":  # the dry runs of a diff would look like real writes
            return
        self._journal.log(record.levelname, record.getMessage())
        if record.levelno == logging.WARNING:
            self._journal.warnings.append(record.getMessage())
        error = record.exc_info[1] if record.exc_info else None
        if error is not None and not isinstance(error, InformersError | ControllerError | ElectionError):
            self._journal.report(f"unexpected exception: {''.join(traceback.format_exception(error))}")
