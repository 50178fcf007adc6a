"""Tracks and kills all processes that a container has started, including daemons and processes in other sessions."""

import ctypes
import os
import signal
from contextlib import suppress

_PR_SET_CHILD_SUBREAPER = 36


def adopt() -> None:
    """Make this process a subreaper, so that it becomes the parent of any descendant whose own parent exits."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def kill_all() -> None:
    """Kill all descendants and wait until they have ended.

    This function repeatedly kills the direct children of this process until none are left. That reaches all
    descendants, because `adopt` makes this process the parent of every orphaned descendant. Scanning the whole process
    tree would be too slow to catch a process that keeps forking and exiting.
    """
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
    while True:
        for child in _children_of("self"):
            with suppress(ProcessLookupError):
                os.kill(child, signal.SIGKILL)
        try:
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        except ChildProcessError:
            return
        # The children of the killed processes become children of this process. The next iteration kills them.
        signal.sigtimedwait([signal.SIGCHLD], 0.01)  # type: ignore[attr-defined,unused-ignore]  # Linux only


def memory_used() -> int:
    """Return the resident memory of all descendants in bytes. Shared memory is counted once for each process."""
    return _memory_below("self")


def _memory_below(pid: int | str) -> int:
    total = 0
    with suppress(OSError):  # a process may exit while we are reading its files in /proc
        for child in _children_of(pid):
            with open(f"/proc/{child}/statm") as file:
                total += int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
            total += _memory_below(child)
    return total


def _children_of(pid: int | str) -> list[int]:
    found = []
    for thread in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{thread}/children") as file:
            found += [int(child) for child in file.read().split()]
    return found
