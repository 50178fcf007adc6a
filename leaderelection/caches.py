"""`catch_up`: makes a new leader wait until its caches are up to date.

While a process waits to become the leader, its watches can stall without an error. A leader that acted on such caches
would miss work, or undo what the previous leader did.
"""

import logging
import threading
from collections.abc import Sequence
from typing import Protocol

from informers import SyncTimeout
from leaderelection.clock import WAKE_INTERVAL
from workqueue.clock import Deadline

_log = logging.getLogger(__name__)
_LOG_INTERVAL = 5.0  # seconds between the warnings of a leader that is still waiting


class Cache(Protocol):
    """Something that a leader reads, such as a `SharedInformerFactory` or a `SharedInformer`."""

    def catch_up(self) -> None:
        """Start to make the cache at least as new as the server is now. Does not block."""

    def wait_for_sync(self, timeout: float | None = None, *, fail_fast: bool = False) -> None:
        """Wait until the cache has caught up; see `SharedInformer.wait_for_sync`.

        :param timeout: seconds to wait in total; None for no limit
        :param fail_fast: raise `SyncError` if an error occurs that someone has to fix
        :raises SyncTimeout: the time ran out
        """


def catch_up(caches: Sequence[Cache], stop: threading.Event, *, name: str, max_wait: float) -> bool:
    """Bring the caches up to date. Return False if `stop` is set before they are up to date.

    :param name: the name of the elector, for the log
    :param max_wait: seconds after which any error of a cache ends the wait, so that another process can take over. A
        cache without an error gets as long as it needs, because a large list would be just as slow in that process
    :raises SyncError: a cache was stopped, or has an error that someone has to fix, such as a missing permission
    :raises SyncTimeout: a cache has another error after `max_wait` seconds
    """
    for cache in caches:
        cache.catch_up()
    behind, patience, next_warning = [*caches], Deadline(max_wait), Deadline(_LOG_INTERVAL)
    while behind:
        try:
            behind[0].wait_for_sync(WAKE_INTERVAL, fail_fast=True)
        except SyncTimeout as error:
            if stop.is_set():
                return False
            if error.is_failing and patience.left() == 0:
                message = f"the caches have not caught up within {max_wait:g} s: {error.reason}"
                raise SyncTimeout(message, error.reason, is_failing=True) from None
            if next_warning.left() == 0:
                next_warning = Deadline(_LOG_INTERVAL)
                _log.warning("%s: elected, but still waiting for the caches to catch up: %s", name, error.reason)
        else:
            del behind[0]
    return True
