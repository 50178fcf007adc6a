"""`Worker`: runs the user's worker function of one queue for one key at a time, and observes what becomes of the key.

A `Manager` reports the result of each reconcile. A hand-written worker catches its exceptions, so its result has to be
read from what it does with its queue, and from the exception that it is handling during these calls.
"""

import asyncio
import inspect
import sys
import threading
import traceback
from collections.abc import Callable, Hashable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from informers import GroupVersionKind, InformersError
from informers.support import describe_exception
from pysedna.testing.convergence.connection import Connection
from pysedna.testing.convergence.scenario import MISTAKES, Violation
from workqueue import AsyncWorkQueue, GetTimeout, WorkQueue

type Queue = WorkQueue[Any] | AsyncWorkQueue[Any]

_ADDS = ("add", "add_after", "add_rate_limited")
_OBSERVED = (*_ADDS, "forget", "num_requeues", "done")


class Retry(Exception):
    """Stands for the failure of a worker that has called ``add_rate_limited``, but has shown no exception."""


class _EndOfTurn(BaseException):
    """Ends a worker that asks for its next key. It is not an `Exception`, so that the worker does not catch it."""


@dataclass
class _Turn:
    """What a worker has done with one key."""

    key: Hashable
    taker: object = None  # the task or thread that has taken the key
    has_other_takers: bool = False
    is_retried: bool = False
    error: Exception | None = None


class Worker:
    """A queue of a controller from parts, with the function that processes its keys.

    The simulation treats a worker like a `Controller`, so it has the attributes `name`, `kind` and `reconciler`.

    :param run: calls a worker function, and awaits its result if the function is async
    :param line: adds a line to the report
    """

    reconciler = None

    def __init__(
        self,
        queue: Queue,
        kind: GroupVersionKind | None,
        connection: Connection,
        run: Callable[[Callable[[], object]], object],
        line: Callable[[str], None],
    ) -> None:
        self.queue, self.kind, self.name = queue, kind, "the worker"
        self.function: Callable[[], object] | None = None
        self.adds = 0
        """How often a key was added to the queue."""
        self._connection, self._run, self._line = connection, run, line
        self._turn: _Turn | None = None
        self._errors: dict[Hashable, Exception] = {}  # the error of each key whose last turn has failed
        self._limited: dict[Hashable, None] = {}  # the keys that were passed to `add_rate_limited`
        self._given_up: list[Hashable] = []  # the keys that have run out of retries while a cache was lagging
        self._observe_queue()

    def _observe_queue(self) -> None:
        """Wrap the methods of the queue, so that we see the worker's calls.

        The simulation takes each key with `take` before the worker runs. So the worker's ``get`` returns that key.
        """
        getters: dict[str, Callable[..., object]] = {
            "get": self._hand_out,
            "get_batch": lambda limit, timeout=None: [self._hand_out(timeout)],
        }
        if isinstance(self.queue, AsyncWorkQueue):
            getters = {name: partial(_call_async, getter) for name, getter in getters.items()}
        observed = {name: partial(self._observe, name, getattr(self.queue, name)) for name in _OBSERVED}
        vars(self.queue).update(getters | observed)

    def _hand_out(self, timeout: float | None = None) -> Hashable:
        if (turn := self._turn) is not None and turn.taker is None:
            turn.taker = _caller()
            return turn.key
        if timeout == 0:
            raise GetTimeout("no further key is ready")
        if turn is None:
            raise ValueError("Parts: only the worker that build returns may take keys from its queue")
        turn.has_other_takers |= turn.taker is not _caller()
        raise _EndOfTurn

    def _observe(self, name: str, method: Callable[..., Any], /, item: Hashable, *more: Any, **options: Any) -> Any:
        self.adds += name in _ADDS
        if name == "add_rate_limited":
            self._limited[item] = None
        if (turn := self._turn) is not None and item == turn.key:
            turn.error = _exception_at_hand() or turn.error
            turn.is_retried |= name == "add_rate_limited" or (name in _ADDS and turn.error is not None)
        return method(item, *more, **options)

    def tick(self) -> None:
        """Once no cache lags, queue the keys again that the worker has given up on because of a lagging cache."""
        while self._given_up and not self._connection.lag:
            self._line(f"the key {self._given_up[0]} gets another try, because its retries have met a lagging cache")
            self.queue.add(self._given_up.pop(0))

    def take(self) -> Hashable:
        """Take a key that is ready from the queue, and return it. The worker function gets it in `process`."""
        if isinstance(self.queue, WorkQueue):
            key: Hashable = WorkQueue.get(self.queue, 0)
        else:
            try:
                AsyncWorkQueue.get(self.queue, 0).send(None)
            except StopIteration as finished:  # `get` does not yield while a key is ready
                key = finished.value
        return key

    def process(self, key: Hashable) -> Exception | None:
        """Let the worker function process the result of `take`. Return the error with which the key fails, if any."""
        if self.function is None:
            raise ValueError(
                f"Parts: the key {key} was added to a queue that has no worker. Use the queue that build gets, or "
                "return a dict from each queue to its worker"
            )
        turn = self._turn = _Turn(key)
        self._connection.failure = None
        try:
            with suppress(_EndOfTurn):
                self._run(self.function)
        except Exception as error:
            raise Violation(f"{self.name} dies, because it does not catch {describe_exception(error)}") from error
        finally:
            self._turn = None
        if turn.has_other_takers:
            raise ValueError("Parts: build must return one worker for each queue, and not a pool that starts several")
        if turn.taker is None or self.queue.shutting_down:
            raise ValueError(f"Parts: {self.name} must take a key from its queue, and must not shut that queue down")
        if self.queue.ready_since(key) is not None:
            raise Violation(f"{self.name} has not called done for the key {key}, so the queue never returns it again")
        return self._judge(turn)

    def _judge(self, turn: _Turn) -> Exception | None:
        """Return the error of a turn, unless the worker has dealt with that error."""
        error, earlier = turn.error or self._connection.failure, self._errors.pop(turn.key, None)
        if turn.is_retried:
            error = error or Retry(f"the key {turn.key} returns to the queue again and again")
        if error is None:
            return None
        fate = "returns to the queue" if turn.is_retried else "is not queued again"
        self._line(f"the key {fate}" + ("" if isinstance(error, Retry) else f" after {describe_exception(error)}"))
        if earlier is not None and not turn.is_retried and self._connection.lag:
            self._given_up.append(turn.key)
        # A worker may ignore an error on purpose, such as the NotFoundError of a deletion. But if the same error has
        # caused a retry before, the worker has given up. And with an exception of its own, it has rejected the spec.
        if turn.is_retried or type(error) is type(earlier) or not isinstance(error, (InformersError, *MISTAKES)):
            self._errors[turn.key] = error
        return self._errors.get(turn.key)

    def check_forgotten(self) -> None:
        """Raise Violation if the rate limiter still counts the failures of a key that has succeeded since."""
        for key in self._limited:
            if key not in self._errors and self.queue.num_requeues(key):
                raise Violation(
                    f"the queue still counts the failures of the key {key}, so its retries come later and later: "
                    f"{self.name} has to call forget after a success"
                )


def _caller() -> object:
    with suppress(RuntimeError):  # no event loop is running
        return asyncio.current_task()
    return threading.current_thread()


def _exception_at_hand() -> Exception | None:
    """Return the exception that the worker is handling, or that it passes around like an error in Go."""
    if isinstance(handled := sys.exception(), Exception):
        return handled
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        if frame.f_code is Worker.process.__code__:
            break
        if errors := [value for value in frame.f_locals.values() if isinstance(value, Exception)]:
            return errors[0]
    return None


async def _call_async(function: Callable[..., object], /, *arguments: Any, **options: Any) -> object:
    return function(*arguments, **options)
