"""Ctrl-C while the main thread uses a queue."""

import gc
import itertools
import sys
from typing import Any

from tests.workqueue.background import Background
from workqueue import WorkQueue


def process_until_interrupted(queue: WorkQueue[str], calls: int) -> bool:
    """Process an item, with an interrupt after `calls` calls of C functions. Return False if there were fewer calls.

    Python runs signal handlers when a C function returns, so a real interrupt can occur at each of these places. From
    Python 3.15 on, the `__enter__` of a ``with`` statement is an exception.
    """
    returns = itertools.count(1)

    def interrupt(frame: object, event: str, function: Any) -> None:
        is_protected = event == "c_return" and function.__name__ == "__enter__" and sys.version_info >= (3, 15)
        if event == "c_return" and not is_protected and next(returns) == calls:
            raise KeyboardInterrupt

    try:
        gc.disable()  # a finalizer would swallow the interrupt
        sys.setprofile(interrupt)
        queue.add("item")
        queue.done(queue.get())
    except KeyboardInterrupt:
        return True
    finally:
        sys.setprofile(None)
        gc.enable()
    return False


def test_a_queue_can_be_shut_down_after_an_interrupt(background: Background) -> None:
    calls = 1
    while process_until_interrupted(queue := WorkQueue[str](), calls):
        background.start(queue.shut_down)()
        calls += 1
    assert calls > 1
