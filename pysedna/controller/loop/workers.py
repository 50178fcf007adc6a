"""`Workers`: the threads of a controller, which take keys from its queue.

A worker that waits for a slow member cluster would be missing for all other objects. So a spare worker takes its place
for as long as it waits, as Go replaces a thread that is blocked in a system call. A controller with a single worker
gets no spare, because its function may rely on never running twice at once.
"""

import itertools
import threading
from contextlib import suppress

from informers import ObjectKey
from pysedna.controller.loop.processor import Processor
from workqueue import ShutDown, WorkQueue

_MOST_SPARES = 256


class Workers:
    """Runs `processor` on `count` threads, until `queue` is shut down. Call the methods from one thread."""

    def __init__(
        self, name: str, count: int, queue: WorkQueue[ObjectKey], processor: Processor, stop: threading.Event
    ) -> None:
        self._name, self._count, self._queue, self._processor, self._stop = name, count, queue, processor, stop
        self.fatal: BaseException | None = None
        """An exception that has ended a worker, such as SystemExit."""
        self._lock = threading.Lock()
        self._threads: set[threading.Thread] = set()
        self._numbers = itertools.count()

    def start(self) -> None:
        """Start the usual workers."""
        for _ in range(self._count):
            self._add()

    def add_spares(self) -> None:
        """Replace the workers that wait for a slow member cluster. Called periodically."""
        with suppress(RuntimeError):  # the process may have no more threads, and then has to do without spares
            for _ in range(self._wanted() - len(self._threads)):
                self._add()

    def join(self) -> None:
        """Wait for all workers. Shut the queue down first."""
        with self._lock:
            threads = [*self._threads]
        for thread in threads:
            thread.join()

    def _wanted(self) -> int:
        if (clusters := self._processor.runtime.clusters) is None or self._count == 1:
            return self._count
        held = {origin.key for origin in clusters.held() if origin.queue is self._queue}
        return self._count + min(len(held), _MOST_SPARES)

    def _add(self) -> None:
        # Use a daemon thread. The manager reports a reconcile that hangs, and the process must still be able to exit.
        thread = threading.Thread(target=self._work, name=f"{self._name}-worker-{next(self._numbers)}", daemon=True)
        with self._lock:
            thread.start()
            self._threads.add(thread)

    def _work(self) -> None:
        while not self._retires():
            try:
                key = self._queue.get()
            except ShutDown:
                return
            try:
                if not self._stop.is_set():  # a queue that is shutting down still hands out the keys that were ready
                    self._processor.process(key, self._stop)
            except BaseException as error:  # noqa: BLE001 - the controller raises even SystemExit again, and ends
                self.fatal = error
                return
            finally:
                self._queue.done(key)

    def _retires(self) -> bool:
        """If there are too many workers, remove the calling one and return True."""
        if len(self._threads) <= self._count:
            return False
        with self._lock:
            if is_surplus := len(self._threads) > self._wanted():
                self._threads.remove(threading.current_thread())
        return is_surplus
