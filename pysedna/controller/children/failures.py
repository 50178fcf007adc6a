"""`WriteFailures`: the one way in which the writes of children fail.

Every write and every deletion of a child is sent through `WriteFailures.send`. If one fails, the others go on. The
failure is collected, and that write gets a backoff of its own, see `retries`.

Who retries a failed write depends on who gets the failure:

- With ``check=False``, the function gets it as a value. The write waits for its own backoff, and the reconcile is
  requeued for that time.
- Otherwise `escalate` raises it. The controller then retries the whole reconcile, so the write's own backoff ends.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from pysedna.controller.children.owner import OwnerHandle
from pysedna.controller.children.retries import FailedWrite, Request, Retries
from pysedna.controller.loop.request_pool import Task


class _Pending(NamedTuple):
    write: FailedWrite
    delay: float  # seconds until the write is sent again
    error: Exception | None  # None if this reconcile has not sent the write


class WriteFailures:
    """The failed writes of one reconcile."""

    def __init__(self, owner: OwnerHandle, retries: Retries) -> None:
        self.are_handled = False
        """Whether the function's last call of `Context.apply_children` has asked for failures as values."""
        self._owner, self._retries = owner, retries
        self._pending: dict[Request, _Pending] = {}

    @property
    def errors(self) -> list[Exception]:
        """The errors that this reconcile has received and not raised."""
        return [each.error for each in self._pending.values() if each.error is not None]

    @property
    def delays(self) -> list[float]:
        """For each failed write that was not escalated, the seconds until the write is due again."""
        return [each.delay for each in self._pending.values()]

    def send(self, writes: Mapping[Request, Task]) -> dict[Request, FailedWrite]:
        """Send independent writes, except those that wait for their backoff. Return the writes that are not done."""
        errors = self._retries.send(owner := self._owner.latest, writes, self._owner.attempt.run_all)
        failed = {request: write for request in writes if (write := self._retries.failed_write(owner, request))}
        for request, write in failed.items():
            self._pending[request] = _Pending(write, self._retries.delay(owner, request), errors.get(request))
        return failed

    def escalate(self, failed: Collection[FailedWrite]) -> None:
        """Raise the first error of these writes, if there is one, and leave their retry to the controller."""
        requests = [request for request, each in self._pending.items() if each.write in failed] if failed else []
        for request in requests:
            self._retries.end_backoff(request)
        if escalated := [self._pending.pop(request) for request in requests]:
            raise escalated[0].write.error
