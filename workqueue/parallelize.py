"""`parallelize`: process a known number of independent pieces of work on several threads."""

import threading
from collections.abc import Callable

from workqueue.arguments import checked, not_coroutine


@checked
def parallelize(
    workers: int,
    pieces: int,
    fn: Callable[[int], object],
    *,
    chunk_size: int = 1,
    stop: threading.Event | None = None,
) -> None:
    """Call `fn(piece)` once for each piece in `range(pieces)`, on up to `workers` threads. Blocks until all are done.

    If a piece fails, the others are still processed. No further piece is started once `stop` is set.

    Follows client-go's `workqueue.ParallelizeUntil`.

    :param workers: the largest number of threads
    :param pieces: the number of calls
    :param fn: called from several threads at once; its result is ignored
    :param chunk_size: how many consecutive pieces a thread takes at a time
    :param stop: an event that you can set to skip the remaining pieces
    :raises BaseExceptionGroup: the exceptions of the failed pieces, in the order of the pieces
    :raises ValueError: `workers` or `chunk_size` is below 1, or `pieces` is negative
    """
    for name, value, least in (("workers", workers, 1), ("pieces", pieces, 0), ("chunk_size", chunk_size, 1)):
        if value < least:
            raise ValueError(f"{name} must be at least {least}, not {value!r}")
    chunks = iter(range(0, pieces, chunk_size))
    failures: dict[int, BaseException] = {}
    lock = threading.Lock()
    given_up = threading.Event()

    def stopped() -> bool:
        return given_up.is_set() or (stop is not None and stop.is_set())

    def work() -> None:
        while not stopped():
            with lock:
                first = next(chunks, None)
            if first is None:
                return
            for piece in range(first, min(first + chunk_size, pieces)):
                if stopped():
                    return
                try:
                    not_coroutine(fn(piece), "fn")
                except BaseException as error:  # noqa: BLE001  # the caller gets all failures in one exception group
                    failures[piece] = error

    count = min(workers, -(-pieces // chunk_size))
    threads = [threading.Thread(target=work, name=f"parallelize-{index}", daemon=True) for index in range(count)]
    started: list[threading.Thread] = []
    try:
        for thread in threads:
            thread.start()
            started.append(thread)
        for thread in started:
            thread.join()
    except BaseException:  # the caller was interrupted, so stop the threads and wait for them before re-raising
        given_up.set()
        for thread in started:
            thread.join()
        raise
    if failures:
        raise BaseExceptionGroup(
            f"{len(failures)} of {pieces} pieces failed", [failures[piece] for piece in sorted(failures)]
        )
