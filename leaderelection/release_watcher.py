"""`ReleaseWatcher`: tells a candidate at once when the leader releases the lock.

The watcher makes no decisions. When it reports a release, the candidate immediately schedules an ordinary attempt to
acquire the lock, which starts by reading the lock again. If the lock cannot be watched, the candidate notices the
release at its next regular attempt.
"""

import logging
import threading
from collections.abc import Callable

from leaderelection.core import Record, Version
from leaderelection.errors import FailureReason, LockError
from leaderelection.lock import Changes, Lock, WatchableLock
from leaderelection.reporter import describe

_log = logging.getLogger(__name__)


class ReleaseWatcher:
    """Watches a lock on its own thread, with one connection, from the first `follow` until `close`.

    :param on_change: called with the lock's new contents after each change, on the watcher's thread
    """

    def __init__(self, lock: Lock, name: str, on_change: Callable[[Record], None]) -> None:
        self._lock = lock if isinstance(lock, WatchableLock) else None
        self._name = name
        self._on_change = on_change
        self._changes: Changes | None = None
        self._thread: threading.Thread | None = None
        self._closed = threading.Event()

    def follow(self, version: Version) -> None:
        """Watch for changes after `version`, unless the lock is being watched already. Does not block.

        If the watch has failed, the next call of this method starts a new watch, provided that the server's Retry-After
        time has passed. If the server answered that watching is forbidden, no further watch is started.
        """
        if self._lock is None or (self._thread is not None and self._thread.is_alive()):
            return
        self._closed.clear()
        try:
            self._changes = self._lock.watch(version)
            thread = threading.Thread(
                target=self._run, args=(self._changes,), name=f"watcher {self._name}", daemon=True
            )
            thread.start()
        except Exception as error:  # noqa: BLE001 - without a watch, the elector still polls the lock
            _log.debug("%s: cannot watch: %s", self._name, describe(error))
        else:
            self._thread = thread

    def close(self) -> None:
        """Stop watching. Does not block."""
        self._closed.set()
        if self._changes is not None:
            self._changes.close()

    def join(self) -> None:
        """Wait until the thread has ended. Call `close` first."""
        if self._thread is not None:
            self._thread.join()

    def _run(self, changes: Changes) -> None:
        try:
            for record in changes:
                self._on_change(record)
        except Exception as error:  # noqa: BLE001 - without a watch, the elector still polls the lock
            if self._closed.is_set():
                return
            if isinstance(error, LockError) and error.reason is FailureReason.FORBIDDEN:
                self._lock = None
                _log.info("%s: polling for a release, because watching is forbidden: %s", self._name, error)
            else:
                _log.debug("%s: the watch failed: %s", self._name, describe(error))
            if isinstance(error, LockError):
                # The server may have asked us to wait (Retry-After) before the next watch. The method `follow` starts
                # no new watch while this thread is alive, so keeping the thread alive enforces that wait.
                self._closed.wait(error.retry_after)
