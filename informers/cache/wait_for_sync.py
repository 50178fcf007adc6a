"""`wait_for_sync`: waits until several informers have synced, and reports which have not, and why."""

import copy
import logging
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from informers.errors import SyncError, SyncTimeout, Timeout
from informers.support.arguments import checked
from workqueue.clock import Clock, Deadline

_log = logging.getLogger(__name__)

LOG_INTERVAL = 10.0
"""Seconds between log messages while waiting for a cache to sync."""
_TURN = 0.25  # seconds for which one informer is awaited before the other informers are checked for errors


class Syncing(Protocol):
    """Something that syncs and can be waited for, such as an informer or the `Registration` of a handler."""

    name: str

    def has_synced(self) -> bool: ...
    def wait_for_sync(self, timeout: float | None = None, *, fail_fast: bool = False) -> None: ...


@checked
def wait_for_sync(*informers: Syncing, timeout: float | None = None, fail_fast: bool = False) -> None:
    """Wait until all informers have synced, like client-go's ``WaitForCacheSync``.

    Every ten seconds, the informers that have not synced yet are logged.

    :param informers: informers, or registrations of handlers
    :param timeout: seconds to wait in total; None for no limit
    :param fail_fast: stop waiting if an error occurs that someone has to fix; see `SharedInformer.wait_for_sync`
    :raises SyncError: an informer has not synced. The message names each such informer and the reason. The error is a
        `SyncTimeout` if the timeout was the only cause.
    """
    deadline, since_warning = Deadline(timeout), 0.0
    missing: Sequence[Syncing] = informers
    while True:
        left = deadline.left()
        failures = _wait_for_all(missing, _TURN if left is None else min(left, _TURN), fail_fast=fail_fast)
        missing = [informer for informer, _ in failures]
        if not failures:
            return
        if any(not isinstance(error, SyncTimeout) for _, error in failures) or (left is not None and left <= _TURN):
            raise _combine_errors([error for _, error in failures], missing, timeout)
        if (since_warning := since_warning + _TURN) >= LOG_INTERVAL:
            since_warning = 0.0
            reasons = by_reason((informer.name, error.reason) for informer, error in failures)
            _log.warning("still waiting for caches to sync: %s", reasons)


def by_reason(failures: Iterable[tuple[str, str]]) -> str:
    """Format (name, reason) pairs, grouped by reason: ``a, b: connection refused; c: not found``."""
    names: dict[str, list[str]] = {}
    for name, reason in failures:
        names.setdefault(reason, []).append(name)
    return "; ".join(f"{', '.join(group)}: {reason}" for reason, group in names.items())


def _wait_for_all(informers: Sequence[Syncing], timeout: float, *, fail_fast: bool) -> list[tuple[Syncing, SyncError]]:
    """Wait up to `timeout` seconds in total for all informers. Return each unsynced informer with its error."""
    deadline = Deadline(timeout)
    failures: list[tuple[Syncing, SyncError]] = []
    for informer in informers:
        try:
            informer.wait_for_sync(deadline.left(), fail_fast=fail_fast)
        except SyncError as error:
            if isinstance(error, SyncTimeout):
                failures.append((informer, copy.copy(error)))  # the traceback would form a cycle with `failures`
            else:
                failures.append((informer, error))
                # The error is not a timeout, so this informer will never sync and the whole wait has failed. Do not
                # wait for the remaining informers, but only check whether they have synced.
                deadline = Deadline(0.0)
    return failures


def _combine_errors(failures: Sequence[SyncError], informers: Sequence[Syncing], timeout: float | None) -> SyncError:
    if len(failures) == 1 and not isinstance(failures[0], SyncTimeout):
        return failures[0]
    kind = SyncTimeout if all(isinstance(error, SyncTimeout) for error in failures) else SyncError
    outcome = f"did not sync within {timeout:g} s" if kind is SyncTimeout else "has not synced yet"
    texts = [
        f"{informer.name} {outcome}: {error.reason}" if isinstance(error, SyncTimeout) else str(error)
        for informer, error in zip(informers, failures, strict=True)
    ]
    reasons = "; ".join(error.reason for error in failures if error.reason)
    return kind("; ".join(texts), reasons, is_failing=any(error.is_failing for error in failures))


class ChangeSignal:
    """Lets threads wait until a predicate is true. Calling `notify` costs almost nothing while no thread waits."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._condition = threading.Condition()
        self._waiters = 0

    def notify(self) -> None:
        """Make waiting threads check their predicates again. Call this after changing the state that they check."""
        # `_waiters` is read without the lock, so this method can miss a thread that is just starting to wait. That is
        # safe. The thread checks its predicate only after it has incremented `_waiters`, so it sees the state that our
        # caller has already changed.
        if self._waiters:
            with self._condition:
                self._condition.notify_all()

    def wait(self, done: Callable[[], bool], timeout: float | None) -> None:
        """Wait until `done()` returns True, or raise `Timeout` after `timeout` seconds.

        `done` may raise an exception to end the wait.
        """
        deadline = Deadline(timeout, self._clock)
        with self._condition:
            self._waiters += 1
            try:
                while not done():
                    left = deadline.left()
                    if left == 0:
                        raise Timeout(f"timed out after {timeout:g} s")
                    self._clock.wait(self._condition, left)
            finally:
                self._waiters -= 1
