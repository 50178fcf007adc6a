"""Runnables, and the groups in which a manager starts and stops their threads."""

import logging
import threading
from collections.abc import Callable
from typing import Protocol

from informers.redaction import redact_record
from pysedna.controller.errors import Cancelled, ManagerStopped
from workqueue.clock import Deadline

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)


class Runnable(Protocol):
    """A background job whose `run` blocks until `stop` is set.

    `run` may also return earlier. If it raises an exception, the manager stops.
    """

    def run(self, stop: threading.Event) -> None:
        """Do the work, on a thread of its own.

        :param stop: set when the manager stops. The method must then return within the manager's `graceful_timeout`
        """


def runnable_name(runnable: Runnable) -> str:
    """Return the name for logs and errors: the runnable's `name` attribute, or else its class name."""
    return str(getattr(runnable, "name", "") or type(runnable).__name__)


class RunnableGroup:
    """Runs each runnable on its own thread. Thread-safe.

    Runnables that were added before `start` are started by that call. Runnables added later start at once. When a
    runnable raises, `on_failure(name, error)` is called on the runnable's thread. `Cancelled` does not count as a
    failure while the group is stopping.
    """

    def __init__(self, name: str, on_failure: Callable[[str, BaseException], None]) -> None:
        self.name = name
        self.stop = threading.Event()
        self._on_failure = on_failure
        self._lock = threading.Lock()
        self._waiting: list[Runnable] | None = []  # None once the group has started
        self._threads: dict[threading.Thread, str] = {}

    def add(self, runnable: Runnable) -> None:
        """Add a runnable. Raises ManagerStopped if the group is stopping or has stopped."""
        with self._lock:
            if self.stop.is_set():
                raise ManagerStopped(f"cannot add {runnable_name(runnable)}: {self.name} is stopping")
            if self._waiting is None:
                self._launch(runnable)
            else:
                self._waiting.append(runnable)

    def start(self) -> None:
        """Start the runnables. Has no effect once the group is stopping."""
        with self._lock:
            if self.stop.is_set():
                return
            waiting, self._waiting = self._waiting or [], None
            for runnable in waiting:
                self._launch(runnable)

    def has_started(self) -> bool:
        """Return whether `start` has been called."""
        return self._waiting is None

    def request_stop(self) -> None:
        """Tell all runnables to stop, without waiting for them."""
        with self._lock:
            self.stop.set()

    def join(self, timeout: float | None = None) -> list[str]:
        """Wait up to `timeout` seconds for all runnables to end. Return the names of those that are still running.

        Call `request_stop` first.
        """
        deadline = Deadline(timeout)
        for thread in list(self._threads):
            thread.join(deadline.left())
        return [name for thread, name in list(self._threads.items()) if thread.is_alive()]

    def _launch(self, runnable: Runnable) -> None:
        name = runnable_name(runnable)
        for finished in [thread for thread in self._threads if thread.ident is not None and not thread.is_alive()]:
            del self._threads[finished]
        # Use a daemon thread, so that a runnable that ignores `stop` cannot keep the process from exiting.
        thread = threading.Thread(target=self._run, args=(runnable, name), name=f"{self.name}-{name}", daemon=True)
        self._threads[thread] = name
        thread.start()

    def _run(self, runnable: Runnable, name: str) -> None:
        try:
            runnable.run(self.stop)
        except BaseException as error:  # noqa: BLE001 - the manager must learn of any exception that ends a runnable
            if self.stop.is_set() and isinstance(error, Cancelled):
                return
            _log.exception("%s failed", name, extra={"runnable": name})
            self._on_failure(name, error)
