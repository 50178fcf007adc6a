"""`slow_start_batch`: do the same thing many times, but not if it fails.

A namespace without quota refuses every new pod. Instead of sending hundreds of requests to learn that, the first batch
is small, and the next ones grow as long as all requests succeed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from workqueue import parallelize

THREADS = 16


def slow_start_batch(count: int, fn: Callable[[], object], *, initial: int = 1) -> tuple[int, Exception | None]:
    """Call `fn` `count` times, in batches that begin with `initial` calls and double; blocks until all have returned.

    The calls of a batch run at the same time, on up to 16 threads. If some of them raise, no further batch starts.
    Returns the number of successful calls, and the first exception or None. Raises ValueError if `initial` is below 1.
    """
    if initial < 1:
        raise ValueError(f"initial must be at least 1, not {initial}")
    succeeded, size = 0, initial
    while succeeded < count:
        size = min(size, count - succeeded)
        failures = _call(fn, size)
        succeeded += size - len(failures)
        if failures:
            return succeeded, failures[0]
        size *= 2
    return succeeded, None


def _call(fn: Callable[[], object], times: int) -> Sequence[Exception]:
    """Call `fn` that many times and return its exceptions. A single call needs no thread."""
    try:
        if times == 1:
            fn()
        else:
            parallelize(min(times, THREADS), times, lambda _: fn())
    except ExceptionGroup as group:
        return [group] if times == 1 else group.exceptions
    except Exception as error:  # noqa: BLE001 - the caller gets it
        return [error]
    return ()
