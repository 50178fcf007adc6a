"""Keep this process responsive on a node that has run out of memory.

Right after an OOM kill, the agent must raise the `oom_score_adj` of the containers that should be killed next. It has
little time, because the process that caused the shortage keeps allocating, and soon uses up the freed memory.

Two things could delay the agent. It might have to wait for a CPU. It might also have to read its own code from disk,
because the kernel drops such pages from memory before it resorts to a kill. This module prevents both delays.
"""

import contextlib
import ctypes
import logging
import os
import resource
import sys
import threading
from collections import deque
from collections.abc import Iterator
from pathlib import Path

from qrm.errors import QrmError

_MCL_CURRENT, _MCL_FUTURE, _MCL_ONFAULT = 1, 2, 4
_SCHED_RR, _SCHED_BATCH = 2, 3
_log = logging.getLogger(__name__)
_libc = ctypes.CDLL(None, use_errno=True)


def enter_realtime() -> str:
    """Lock this process in memory, and give the calling thread the lowest real-time priority.

    Threads that the calling thread starts later inherit the priority, so call this function before starting any thread.
    A thread with a normal priority could be preempted while it holds the GIL, and would block the real-time threads.

    Return a description of the steps that failed, or "" if all steps succeeded. Failures are also logged.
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
    """Give a normal priority to threads that are started inside the `with` block, such as network server threads."""
    if sys.platform != "linux":
        raise QrmError("scheduling policies need Linux")
    before = os.sched_getscheduler(0), os.sched_getparam(0)
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    try:
        yield
    finally:
        os.sched_setscheduler(0, *before)


class RealtimeBudget:
    """Suspends the real-time priority while the real-time threads together use more than half of a processor.

    Tenants control how much work the agent has: they change pods, start processes and cause kills. Without this limit
    on CPU use, tenants could make the agent take a whole processor away from the pods and the kubelet.

    :param window: the seconds over which the processor use is averaged
    """

    def __init__(self, window: float = 10.0) -> None:
        self._window = window
        self._exceeded = False
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="qrm-budget", daemon=True)

    def start(self) -> None:
        """Start measuring the CPU use. Do nothing unless `enter_realtime` has raised the calling thread's priority."""
        if _policy(0) == _SCHED_RR:
            self._thread.start()

    def stop(self) -> None:
        """Stop measuring, and leave the priorities as they are."""
        self._stopping.set()
        if self._thread.is_alive():
            self._thread.join()

    def problem(self) -> str:
        """Return the reason why the real-time priority is suspended, or "" if it is not suspended."""
        return "no real-time priority while the agent uses more than half of a processor" if self._exceeded else ""

    def _run(self) -> None:
        before = _processor_seconds()
        samples = deque([0.0], maxlen=10)
        while not self._stopping.wait(self._window / 10):
            now = _processor_seconds()
            samples.append(sum(used - before.get(thread, 0.0) for thread, used in now.items()))
            before, exceeded = now, sum(samples) > self._window / 2
            if exceeded != self._exceeded:
                self._exceeded = exceeded
                _log.warning("%s", self.problem() or "the agent has its real-time priority again")
            for thread in now:
                _set_policy(thread, _SCHED_BATCH if exceeded else _SCHED_RR)


def _processor_seconds() -> dict[int, float]:
    """Return {thread ID: processor time} for the threads that `RealtimeBudget` limits, except the calling thread.

    These are the threads with the policy SCHED_RR or SCHED_BATCH. `RealtimeBudget` switches threads to SCHED_BATCH
    while their real-time priority is suspended. SCHED_BATCH is used so that the suspended threads can be distinguished
    from threads that never had a real-time priority.
    """
    found = {}
    for thread in map(int, os.listdir("/proc/self/task")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if thread != threading.get_native_id() and _policy(thread) in (_SCHED_RR, _SCHED_BATCH):
                fields = Path(f"/proc/self/task/{thread}/stat").read_bytes().rpartition(b")")[2].split()
                found[thread] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return found


def _policy(thread: int) -> int:
    policy: int = _libc.sched_getscheduler(thread)  # -1 if the thread has ended
    return policy


def _set_policy(thread: int, policy: int) -> None:
    """Set the scheduling policy of a thread. Failures are ignored, because they mean that the thread has ended."""
    if _policy(thread) != policy:
        _libc.sched_setscheduler(thread, policy, ctypes.byref(ctypes.c_int(policy == _SCHED_RR)))


def _lock_memory() -> None:
    try:
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    except ValueError:  # the limit on locked memory remains; lock only existing pages, or later allocations could fail
        steps = [_MCL_CURRENT]
    else:  # lock future pages only once they are used, because most of a thread's stack is never used
        steps = [_MCL_CURRENT, _MCL_FUTURE | _MCL_ONFAULT]
    for flags in steps:
        if _libc.mlockall(flags) != 0:
            reason = os.strerror(ctypes.get_errno())
            raise QrmError(f"cannot lock this process in memory: {reason}; give it CAP_SYS_RESOURCE")


def _schedule_first() -> None:
    """Give the calling thread the lowest real-time priority.

    A nice value would not be enough, because it only ranks processes within the same cgroup.
    """
    if sys.platform != "linux":
        raise QrmError("scheduling policies need Linux")
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except OSError as error:
        raise QrmError(
            f"cannot get a real-time priority: {error.strerror}; this needs CAP_SYS_NICE, and cpu.rt_runtime_us above "
            "0 if the cgroup has that file"
        ) from error
