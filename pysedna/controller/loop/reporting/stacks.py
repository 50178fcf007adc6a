"""Finds out where a reconcile is, or where it has failed, in a form that starts in the user's code.

The library's own frames come first in every stack, and are always the same. They are left out, unless the stack has no
other frames: the library itself is then the place to look at.
"""

import gc
import inspect
import sys
import traceback
from collections.abc import Iterator
from itertools import dropwhile
from types import FrameType, TracebackType

_LIBRARY = ("pysedna.controller.", "informers.", "workqueue.", "leaderelection.")


def from_user_code(first: TracebackType | None) -> TracebackType | None:
    """Return the part of a traceback that starts in the user's code."""
    entry = first
    while entry is not None and not _is_users(entry.tb_frame):
        entry = entry.tb_next
    return entry or first


def format_stack(thread: int, awaitable: object = None) -> str:
    """Return the current stack of another thread, formatted like a traceback.

    :param awaitable: a coroutine on the event loop that `thread` runs. While the coroutine is suspended, the result
        shows what the coroutine awaits. A coroutine that is not suspended blocks the event loop, and the result shows
        the blocking call
    """
    is_suspended = inspect.iscoroutine(awaitable) and inspect.getcoroutinestate(awaitable) == inspect.CORO_SUSPENDED
    frames = [*_awaited_frames(awaitable)] if is_suspended else _thread_frames(thread)
    shown = [*dropwhile(lambda frame: not _is_users(frame), frames)] or frames
    return "".join(traceback.StackSummary.extract((frame, frame.f_lineno) for frame in shown).format()).rstrip()


def _thread_frames(thread: int) -> list[FrameType]:
    innermost = sys._current_frames().get(thread)
    return [frame for frame, _ in traceback.walk_stack(innermost)][::-1] if innermost else []


def _awaited_frames(awaitable: object) -> Iterator[FrameType]:
    while True:
        if inspect.iscoroutine(awaitable):
            frame, awaitable = awaitable.cr_frame, awaitable.cr_await
        # `async for` and `asynccontextmanager` await one step of a generator. No attribute of that step leads to the
        # generator, so ask the garbage collector.
        elif generator := next(filter(inspect.isasyncgen, gc.get_referents(awaitable)), None):
            frame, awaitable = generator.ag_frame, generator.ag_await
        else:
            return
        if frame is not None:
            yield frame


def _is_users(frame: FrameType) -> bool:
    module = str(frame.f_globals.get("__name__"))
    return not module.startswith(_LIBRARY) and module.partition(".")[0] not in sys.stdlib_module_names
