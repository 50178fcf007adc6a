"""`retry_on_conflict`: repeats a read-modify-write cycle if another client has changed the object in between."""

import inspect
import json
import random
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any, overload

from informers.errors import ConflictError
from informers.support.arguments import checked
from informers.support.terms import Terms, current_terms
from workqueue.clock import Clock, Deadline, MonotonicClock, validate_delay


@overload
def retry_on_conflict[T](
    fn: Callable[[], Awaitable[T]],
    *,
    attempts: int = 5,
    delay: float = 0.01,
    factor: float = 2.0,
    clock: Clock | None = None,
) -> Coroutine[Any, Any, T]: ...
@overload
def retry_on_conflict[T](
    fn: Callable[[], T], *, attempts: int = 5, delay: float = 0.01, factor: float = 2.0, clock: Clock | None = None
) -> T: ...
@checked
def retry_on_conflict(
    fn: Callable[[], object | Awaitable[object]],
    *,
    attempts: int = 5,
    delay: float = 0.01,
    factor: float = 2.0,
    clock: Clock | None = None,
) -> Any:
    """Call `fn` until it raises no conflict, and return its result, like client-go's ``retry.RetryOnConflict``.

    A conflict is a `ConflictError`, or the ``ApiException`` that the official Kubernetes client raises for the same
    response. An AlreadyExists error has the same HTTP status as a conflict (409). It is not retried, because another
    attempt would fail in the same way.

    If `fn` is async or returns an awaitable, this function returns a coroutine: ``await retry_on_conflict(write)``.
    The delays then do not block the event loop.

    If this process is a leader, and its term ends in the meantime, `fn` is not called again.

    :param fn: a function that reads the object, changes it and writes it. It must read the object again in each call
    :param attempts: the maximum number of calls to `fn`
    :param delay: the seconds to wait before the second call; up to 50% jitter is added
    :param factor: the factor by which the delay grows with each further call
    :param clock: measures the delays; real time by default
    :raises ConflictError: the last attempt also had a conflict. If `fn` reported that conflict as an ``ApiException``,
        the ``ApiException`` is raised instead
    :raises ValueError: `attempts` is below 1, or `delay` or `factor` is negative
    """
    if attempts < 1:
        raise ValueError(f"attempts must be at least 1, not {attempts}")
    validate_delay(delay, "delay")
    validate_delay(factor, "factor")
    delays = (delay * factor**retry * random.uniform(1.0, 1.5) for retry in range(attempts - 1))
    clock, terms = clock or MonotonicClock(), current_terms()
    while True:
        try:
            result = fn()
        except Exception as error:
            _sleep(_delay_after(error, delays), clock)
            if terms.any_has_ended():
                raise
        else:
            return _retry_async(result, fn, delays, clock, terms) if inspect.isawaitable(result) else result


async def _retry_async[T](
    first: Awaitable[T], fn: Callable[[], Any], delays: Iterator[float], clock: Clock, terms: Terms
) -> T:
    pending: Awaitable[T] | None = first
    while True:
        try:
            return await (fn() if pending is None else pending)
        except Exception as error:
            await _sleep_async(_delay_after(error, delays), clock)
            if terms.any_has_ended():
                raise
        pending = None


def _delay_after(error: Exception, delays: Iterator[float]) -> float:
    """Return the seconds until the next attempt. Raises `error` if it is not a conflict, or if no attempt is left."""
    if not _is_conflict(error) or (seconds := next(delays, None)) is None:
        raise error
    return seconds


def _is_conflict(error: Any) -> bool:
    """Return whether `error` is a conflict, like apimachinery's ``errors.IsConflict``.

    The official client is an optional dependency, so this function recognizes ``ApiException`` by its class name.
    """
    if isinstance(error, ConflictError):
        return True
    if not any(cls.__name__ == "ApiException" for cls in type(error).__mro__) or error.status != 409:
        return False
    try:
        return bool(json.loads(error.body)["reason"] != "AlreadyExists")
    except KeyError, TypeError, ValueError:  # if the body gives no reason, any 409 counts as a conflict
        return True


def _sleep(seconds: float, clock: Clock) -> None:
    deadline, never_notified = Deadline(seconds, clock), threading.Condition()
    with never_notified:
        while left := deadline.left():
            clock.wait(never_notified, left)


async def _sleep_async(seconds: float, clock: Clock) -> None:
    import asyncio  # imported late, because most users never need asyncio, which is slow to import

    await clock.wait_async(asyncio.Event(), seconds)
