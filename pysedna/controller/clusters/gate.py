"""`Gate`: keeps the threads of many members from all running at once.

When a gateway restarts, the watches of all members fail at the same moment. Each thread that waits for the GIL wakes up
every few milliseconds. Hundreds of such threads leave almost no CPU time for their work, or for renewing the Lease.

A fixed number of concurrent requests cannot replace the gate. Members that never answer would use that number up,
unless a request lost its place after a while. But then a hub that is too slow keeps admitting more requests. The row
"gateway restarts" of ``benchmarks/hub.py`` measures this situation.
"""

import threading
import time

_CROWDED = 0.003  # seconds between two threads
_YIELD = 0.0001


class Gate:
    """Lets threads through in single file, and the more slowly the more threads are running. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._passed_at = 0.0

    def pass_through(self) -> None:
        """Return at once, unless threads come in quick succession. Waiting for the lock costs no CPU time."""
        with self._lock:
            if time.monotonic() - self._passed_at < _CROWDED:
                time.sleep(_YIELD)  # to get the GIL back, this thread has to queue behind all that are running
            self._passed_at = time.monotonic()
