"""`Reporter`: reports an elector's activity through callbacks, metrics and log messages."""

import logging
from collections.abc import Callable
from functools import partial

from leaderelection.errors import FailureReason, LockConflict, LockError
from leaderelection.leadership import ElectionEvent, ElectionEventType
from leaderelection.metrics import ElectorMetrics, ElectorMetricsProvider
from workqueue.arguments import not_coroutine

_log = logging.getLogger(__name__)


class Reporter:
    """Calls the callbacks and the metrics of one elector.

    If a callback or a metric raises an exception, the exception is only logged, so that the leader keeps leading.
    """

    def __init__(
        self,
        name: str,
        identity: str,
        *,
        on_event: Callable[[ElectionEvent], None] | None,
        on_new_leader: Callable[[str], None] | None,
        metrics: ElectorMetricsProvider | None,
    ) -> None:
        self._name = name
        self._identity = identity
        self._on_event = on_event
        self._on_new_leader = on_new_leader
        self._metrics = None if metrics is None else metrics.elector(name)

    def call(self, callback: Callable[[], object] | None) -> None:
        """Call `callback`, if there is one."""
        if callback is None:
            return
        try:
            not_coroutine(callback(), "the callback")
        except Exception:  # noqa: BLE001 - the leader must keep leading even if a callback fails
            _log.exception("%s: a callback raised an exception", self._name)

    def measure(self, report: Callable[[ElectorMetrics], None]) -> None:
        """Call `report` with the metrics, if there are any."""
        if self._metrics is not None:
            self.call(partial(report, self._metrics))

    def event(self, type_: ElectionEventType, term: int, message: str, reason: FailureReason | None = None) -> None:
        """Report an event."""
        if self._on_event is not None:
            self.call(partial(self._on_event, ElectionEvent(type_, self._identity, term, message, reason)))

    def new_leader(self, holder: str, term: int) -> None:
        """Report who leads."""
        _log.info("%s: %s is the leader of term %s", self._name, holder, term)
        if self._on_new_leader is not None:
            self.call(partial(self._on_new_leader, holder))
        self.event(ElectionEventType.NEW_LEADER, term, f"{holder} became leader")

    def lost(self, term: int, why: str) -> None:
        """Report that this process lost the lease."""
        _log.warning("%s: %s lost the lease of term %s: %s", self._name, self._identity, term, why)
        self.event(ElectionEventType.LOST, term, why)

    def attempt_failed(self, error: Exception) -> None:
        """Report a failed attempt to acquire or renew the lease."""
        if isinstance(error, LockConflict):
            _log.info("%s: another candidate wrote the lock first: %s", self._name, error)
        else:
            _log.warning("%s: could not acquire or renew the lease: %s", self._name, describe(error))
        reason = error.reason if isinstance(error, LockError) else FailureReason.OTHER
        self.measure(lambda metrics: metrics.attempt_failed(reason))
        self.event(ElectionEventType.ATTEMPT_FAILED, -1, describe(error), reason)


def describe(error: Exception) -> str:
    """Return the error's message, prefixed with the name of its type unless the error is a `LockError`."""
    return str(error) if isinstance(error, LockError) else f"{type(error).__name__}: {error}"
