"""Makes a new leader wait until its caches are up to date, and reports caches that stay behind.

The watches of a standby replica may have stalled for minutes. If the replica acted on such stale caches, it would undo
what the previous leader did. So after an election every cache catches up (`SharedInformer.catch_up`), and each
controller waits for its own caches, as it does at startup.
"""

import logging
import threading
from collections.abc import Callable, Iterable

from informers import SharedInformer
from informers.cache import LOG_INTERVAL, by_reason
from pysedna.controller.errors import ControllerError
from pysedna.controller.loop.controller import poll_until
from pysedna.controller.manager.runnables import Runnable, runnable_name
from workqueue import Clock

_log = logging.getLogger(__name__)
_OVERDUE = 5.0  # seconds until the first warning

type Informers = Callable[[], Iterable[SharedInformer]]


class CatchUpMonitor:
    """A background job on the leader that ends once the caches have caught up with the server after the election.

    The monitor raises if, after `max_wait` seconds, a cache has an error and no controller can work. The manager then
    stops and releases the Lease, so that another replica, whose caches may work, can take over.

    :param can_work: returns whether any controller of the leader has the caches that it needs
    """

    name = "catch-up"

    def __init__(self, informers: Informers, *, can_work: Callable[[], bool], max_wait: float, clock: Clock) -> None:
        self._informers = informers
        self._can_work = can_work
        self._max_wait = max_wait
        self._clock = clock
        self._overdue = False

    def run(self, stop: threading.Event) -> None:
        """See `Runnable.run`."""
        elected = self._clock.now()
        next_warning = _OVERDUE
        while behind := [informer for informer in self._informers() if not informer.is_current()]:
            waited = self._clock.now() - elected
            if waited >= self._max_wait and any(each.status().last_error for each in behind) and not self._can_work():
                raise ControllerError(f"giving up the lease after {waited:.0f} s: {_describe(behind)}")
            # Skip caches that have never synced, because the manager already warns about them.
            if waited >= next_warning and (synced := [informer for informer in behind if informer.has_synced()]):
                self._overdue, next_warning = True, waited + LOG_INTERVAL
                _log.warning("elected %.0f s ago, but %s", waited, _describe(synced))
            if stop.wait(0.1):
                return

    def check(self) -> None:
        """Raise if a cache takes unusually long to catch up.

        This is a readiness check. An ordinary change of leader does not make it fail.
        """
        if self._overdue and (behind := [informer for informer in self._informers() if not informer.is_current()]):
            raise ControllerError(_describe(behind))


class WhenCurrent:
    """Wraps a runnable, and starts it only when all caches have synced and have caught up since the election."""

    def __init__(self, runnable: Runnable, informers: Informers) -> None:
        self.name = runnable_name(runnable)
        self._runnable = runnable
        self._informers = informers

    def run(self, stop: threading.Event) -> None:
        """See `Runnable.run`."""
        if poll_until(lambda: all(informer.is_current() for informer in self._informers()), stop):
            self._runnable.run(stop)


def _describe(informers: Iterable[SharedInformer]) -> str:
    reasons = by_reason((each.name, each.status().last_error or "no answer from the server yet") for each in informers)
    return f"these caches may be older than the election: {reasons}"
