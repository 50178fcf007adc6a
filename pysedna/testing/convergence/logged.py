"""Intercepts the log of a run. This reveals exceptions that the library or the user's code catches and only logs."""

import logging
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from unittest import mock


@contextmanager
def intercepted(note: Callable[[BaseException, str], None], *, silent: bool) -> Iterator[None]:
    """Call `note` for each exception that is logged as a warning or an error, even if logging is disabled.

    Other threads that are already running, such as those of a test fixture, do not belong to the run and log as usual.

    :param note: receives the exception and the name of the logger.
    :param silent: whether to drop all log records. Otherwise, the errors that are logged in hundreds of runs would make
        the failure report hard to find.
    """
    is_enabled, handle = logging.Logger.isEnabledFor, logging.Logger.handle
    unrelated = set(threading.enumerate()) - {threading.current_thread()}

    def is_wanted(logger: logging.Logger, level: int) -> bool:
        if threading.current_thread() in unrelated:
            return is_enabled(logger, level)
        return level >= logging.WARNING or (not silent and is_enabled(logger, level))

    def inspect(logger: logging.Logger, record: logging.LogRecord) -> None:
        if threading.current_thread() in unrelated:
            handle(logger, record)
            return
        error = record.exc_info[1] if record.exc_info else sys.exception()
        if error is not None and record.levelno >= logging.WARNING:
            note(error, record.name)
        if not silent and is_enabled(logger, record.levelno):
            handle(logger, record)

    with mock.patch.multiple(logging.Logger, isEnabledFor=is_wanted, handle=inspect):
        yield
