"""`WriteFailures`: the single place that handles failed writes of children.

Every write and every deletion of a child is sent through `WriteFailures`. If one write fails, the other writes are
still sent. The failure is collected, and the failed write gets a backoff of its own, see `retries`.

If the reconcile function has called `Context.apply_children` with ``check=False``, it receives the failures as values.
Otherwise the method `WriteFailures.escalate` raises the error of the first failed write. How a write is retried depends
on how the reconcile ends:

- If the reconcile returns, the write waits for its own backoff. The owner is reconciled again when that backoff ends.
- If the reconcile raises, the controller retries the whole reconcile with the controller's backoff. The writes that
  made `escalate` raise should be sent in that retry, so we cancel their own backoffs.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from pysedna.controller.children.model.failed_write import FailedWrite, Request
from pysedna.controller.children.requests.owner import OwnerHandle
from pysedna.controller.children.state.retries import Retries
from pysedna.controller.loop.client.request_pool import Task


class _Pending(NamedTuple):
    write: FailedWrite
    delay: float  # seconds until the write is sent again
    error: Exception | None  # None if this reconcile has not sent the write, or has already raised the write's error


class WriteFailures:
    """The failed writes of one reconcile."""

    def __init__(self, owner: OwnerHandle, retries: Retries) -> None:
        self._owner, self._retries = owner, retries
        self._pending: dict[Request, _Pending] = {}
        self._escalated: list[Request] = []

    @property
    def errors(self) -> list[Exception]:
        """The errors of the writes that failed in this reconcile, except for those that were passed to `escalate`."""
        return [each.error for each in self._pending.values() if each.error is not None]

    @property
    def delays(self) -> list[float]:
        """For each failed write, the seconds until the write is due again."""
        return [each.delay for each in self._pending.values()]

    def send_and_collect(self, writes: Mapping[Request, Task]) -> dict[Request, FailedWrite]:
        """Send independent writes, skipping any that are in backoff. Return the writes that failed or were skipped."""
        errors = self._retries.send_unless_in_backoff(owner := self._owner.latest, writes, self._owner.attempt.run_all)
        failed = {request: write for request in writes if (write := self._retries.failed_write(owner, request))}
        for request, write in failed.items():
            self._pending[request] = _Pending(write, self._retries.delay(owner, request), errors.get(request))
        return failed

    def escalate(self, failed: Collection[FailedWrite]) -> None:
        """Raise the error of the first write in `failed`, if there is one."""
        wanted = set(map(id, failed))
        if failed and (requests := [request for request, each in self._pending.items() if id(each.write) in wanted]):
            self._escalated += requests
            self._pending |= {request: self._pending[request]._replace(error=None) for request in requests}
            raise self._pending[requests[0]].write.error.with_traceback(None)

    def has_escalated(self, error: BaseException) -> bool:
        """Return whether `error` comes from a failed write of a child, and was raised by `escalate`."""
        return any(self._pending[request].write.error is error for request in self._escalated)

    def leave_to_controller(self) -> None:
        """End the backoff of the writes that were passed to `escalate`.

        Call this method if the reconcile has raised. The controller then retries the reconcile with its own backoff.
        """
        for request in self._escalated:
            self._retries.end_backoff(request)
