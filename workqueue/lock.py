"""`Lock`: a lock that Ctrl-C cannot leave held.

Python 3.14 may run a signal handler after ``with lock:`` has acquired the lock, but before the block has begun. If the
handler raises KeyboardInterrupt, nothing releases the lock. Python 3.15 does not have this gap.
"""

import sys
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

__all__ = ["Lock"]

if TYPE_CHECKING or sys.version_info >= (3, 15):
    from threading import Lock
else:

    class Lock(type(threading.RLock())):
        """A lock that must not be acquired twice. It is an RLock only because an RLock knows which thread holds it."""

        __slots__ = ()

        def __enter__(self) -> None:
            try:
                self.acquire()
            except BaseException:
                with suppress(RuntimeError):  # the interrupt came while this thread was still waiting for the lock
                    self.release()
                raise
