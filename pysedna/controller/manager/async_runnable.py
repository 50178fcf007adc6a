"""`AsyncRunnable`: lets an async function that was passed to `Manager.add` take the place of a `Runnable`."""

import logging
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, wait
from typing import Any

from leaderelection import NotLeading
from leaderelection.clock import WAKE_INTERVAL
from pysedna.controller.loop.runtime import Runtime
from pysedna.controller.manager.election import Campaign

_log = logging.getLogger(__name__)


class AsyncRunnable:
    """Runs an async function on the manager's event loop. The runnable's thread only waits for the function.

    :param campaign: the election that the function depends on, or None if the function runs on every replica
    """

    def __init__(
        self, name: str, function: Callable[[], Awaitable[object]], runtime: Runtime, campaign: Campaign | None
    ) -> None:
        self.name = name
        self._function, self._runtime, self._campaign = function, runtime, campaign

    def run(self, stop: threading.Event) -> None:
        """Run the function, cancel it when `stop` is set, and return when its cleanup and its threads have ended."""
        from asyncio import CancelledError  # imported lazily: few controllers need asyncio

        from pysedna.controller.loop.event_loop import thread_calls

        calls: set[Future[Any]] = set()

        async def work() -> None:
            thread_calls.set(calls)
            if not stop.is_set() and self._may_act():  # the term might have ended while the event loop was blocked
                await self._function()

        ended: Future[BaseException | None] = Future()
        cancel = self._runtime.loop().start(work, ended.set_result)
        while not ended.done() and not stop.wait(WAKE_INTERVAL):
            pass
        cancel()
        self._cancel_again_after_a_loss(ended, cancel)
        error = ended.result()
        if stop.is_set():  # otherwise an error must be reported at once
            wait(calls.copy())
        if isinstance(error, CancelledError):
            host = self._runtime.host
            if not stop.is_set() and not (host is not None and host.is_ending()):
                raise RuntimeError(f"{self.name} has awaited something that was cancelled") from error
        elif error is not None and (self._may_act() or not _is_not_leading(error)):
            raise error

    def _may_act(self) -> bool:
        return self._campaign is None or self._campaign.elector.is_leader()

    def _cancel_again_after_a_loss(self, ended: Future[BaseException | None], cancel: Callable[[], None]) -> None:
        """Repeat the cancellation once the next leader can have started, because a cleanup may hang."""
        if self._campaign is None:
            return
        while not wait([ended], max(self._campaign.elector.config.margin(), WAKE_INTERVAL)).done:
            if self._campaign.leadership.lost:
                _log.error("%s still runs after the lease was lost; cancelling it again", self.name)
                cancel()


def _is_not_leading(error: BaseException) -> bool:
    """Return whether `error` only says that the term has ended. A TaskGroup wraps the errors of its tasks."""
    return isinstance(error, NotLeading) or (isinstance(error, ExceptionGroup) and error.split(NotLeading)[1] is None)
