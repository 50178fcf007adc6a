"""Batches that grow as long as nothing fails."""

from __future__ import annotations

import threading

import pytest

from pysedna.localcluster.controllers.pods import slow_start_batch


@pytest.mark.parametrize(
    ("count", "initial", "first_failure", "calls", "succeeded"),
    [
        (0, 1, None, 0, 0),
        (10, 1, None, 10, 10),
        (10, 1, 1, 1, 0),
        (10, 1, 2, 3, 1),
        (10, 1, 5, 7, 4),
        (10, 4, 2, 4, 1),
        (3, 8, None, 3, 3),
    ],
)
def test_no_batch_starts_after_a_failure(
    count: int, initial: int, first_failure: int | None, calls: int, succeeded: int
) -> None:
    lock, called = threading.Lock(), []

    def create() -> None:
        with lock:
            called.append(1)
            number = len(called)
        if first_failure is not None and number >= first_failure:
            raise OSError("quota exceeded")

    done, error = slow_start_batch(count, create, initial=initial)
    assert (done, len(called)) == (succeeded, calls)
    assert (error is None) == (first_failure is None)


def test_the_calls_of_a_batch_run_at_the_same_time() -> None:
    four = threading.Barrier(4, timeout=20)
    assert slow_start_batch(4, four.wait, initial=4) == (4, None)


def test_a_batch_needs_at_least_one_call() -> None:
    with pytest.raises(ValueError, match="initial must be at least 1, not 0"):
        slow_start_batch(3, lambda: None, initial=0)
