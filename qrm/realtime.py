"""Keep this process responsive on a node that has run out of memory.

Before the kernel kills, it drops every page that it can read from disk again, including the code of this process. And
the process that needs the memory keeps running. The agent must raise the next priority before that one has used up what
the kill has freed, so it can wait neither for the disk nor for a processor.
"""

from __future__ import annotations

import contextlib
import ctypes
import logging
import os
import resource
import sys
from collections.abc import Iterator

from qrm.errors import QrmError

__all__ = ["enter_realtime", "normal_priority"]

_MCL_CURRENT, _MCL_FUTURE, _MCL_ONFAULT = 1, 2, 4
_log = logging.getLogger(__name__)
_libc = ctypes.CDLL(None, use_errno=True)


def enter_realtime() -> str:
    """Lock this process in memory, and give this thread and those that it starts the lowest real-time priority.

    Call it before other threads are started: one with a normal priority delays all others while it holds the GIL.
    Returns what was not possible, which is also logged; "" if everything was.
    """
    problems = []
    for step in (_lock_memory, _schedule_first):
        try:
            step()
        except QrmError as error:
            _log.warning("%s", error)
            problems.append(str(error))
    return "; ".join(problems)


@contextlib.contextmanager
def normal_priority() -> Iterator[None]:
    """Give a normal priority to the threads that the block starts, such as those that serve the network."""
    if sys.platform != "linux":
        raise QrmError("scheduling policies need Linux")
    before = os.sched_getscheduler(0), os.sched_getparam(0)
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    try:
        yield
    finally:
        os.sched_setscheduler(0, *before)


def _lock_memory() -> None:
    try:
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    except ValueError:  # with a limit, locking future memory could make allocations fail
        steps = [_MCL_CURRENT]
    else:  # future pages only when they are used: most of a thread's stack never is
        steps = [_MCL_CURRENT, _MCL_FUTURE | _MCL_ONFAULT]
    for flags in steps:
        if _libc.mlockall(flags) != 0:
            reason = os.strerror(ctypes.get_errno())
            raise QrmError(f"cannot lock this process in memory: {reason}; give it CAP_SYS_RESOURCE")


def _schedule_first() -> None:
    """A nice value would not do: it counts only among the processes of one cgroup."""
    if sys.platform != "linux":
        raise QrmError("scheduling policies need Linux")
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except OSError as error:
        raise QrmError(
            f"cannot get a real-time priority: {error.strerror}; this needs CAP_SYS_NICE, and cpu.rt_runtime_us above "
            "0 if the cgroup has that file"
        ) from error
