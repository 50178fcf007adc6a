"""Leader election for processes that share a Kubernetes Lease.

`LeaderElector` runs a worker while its process is the leader; `Config` holds the durations and computes what they
guarantee; `LeaseLock` stores the record in the same format as client-go. The rules are in `leaderelection.core`, which
does no I/O and starts no threads.
"""

from __future__ import annotations

from leaderelection.clock import BootClock
from leaderelection.config import Config
from leaderelection.core import FencingToken, Record, Version
from leaderelection.elector import LeaderElector
from leaderelection.errors import (
    AlreadyRunning,
    ElectionConfigError,
    ElectionError,
    FailureReason,
    LockConflict,
    LockError,
    NotLeading,
    NotRenewed,
    Superseded,
    WorkerFailed,
    WorkerStuck,
)
from leaderelection.fencing import FENCING_ANNOTATION, fenced_update
from leaderelection.leadership import ElectionEvent, ElectionEventType, Leadership
from leaderelection.lock import Changes, LeaseLock, Lock, MemoryLock, WatchableLock
from workqueue.clock import Clock

__all__ = [
    "AlreadyRunning",
    "BootClock",
    "Changes",
    "Clock",
    "Config",
    "ElectionConfigError",
    "ElectionError",
    "ElectionEvent",
    "ElectionEventType",
    "FENCING_ANNOTATION",
    "FailureReason",
    "FencingToken",
    "LeaderElector",
    "Leadership",
    "LeaseLock",
    "Lock",
    "LockConflict",
    "LockError",
    "MemoryLock",
    "NotLeading",
    "NotRenewed",
    "Record",
    "Superseded",
    "Version",
    "WatchableLock",
    "WorkerFailed",
    "WorkerStuck",
    "fenced_update",
]
