"""`Registration`: decides when the plugin creates its socket, and when it asks the resource manager to register it.

A manager registers a plugin in one of two ways. It finds the socket in the directory that it watches, or, if it has its
own socket in that directory, it waits for the plugin's request. Both forget the plugin when they restart, and may empty
their directory. This is the pure part of `qrm.plugin.server`; all times are monotonic seconds.
"""

from __future__ import annotations

import enum
import math
from pathlib import Path
from typing import NamedTuple, Self

from workqueue.rate_limiters import exponential_delay

FIRST_DELAY, LONGEST_DELAY = 1.0, 60.0  # before the next attempt, doubled after each failure
_LONGEST_ERROR = 500  # characters; part of it comes from the manager


class FileId(NamedTuple):
    """Distinguishes a file from a later one at the same path."""

    device: int
    inode: int
    modified: int

    @classmethod
    def of(cls, path: Path) -> Self | None:
        """Return the ID of a file, or None if it does not exist."""
        try:
            stat = path.stat()
        except OSError:
            return None
        return cls(stat.st_dev, stat.st_ino, stat.st_mtime_ns)


class Step(enum.Enum):
    """What to do now."""

    WAIT = "wait"
    SERVE = "serve"
    """Create the socket and serve it, after closing the old one."""
    REGISTER = "register"
    """Ask the manager at its socket to register the plugin."""


class Registration:
    """What is known about the plugin's socket and the manager."""

    def __init__(self) -> None:
        self.registered_at: float | None = None
        self.last_error = ""
        self._socket: FileId | None = None
        self._manager: FileId | None = None
        self._refused = False
        self._retries = 0
        self._retry_at = -math.inf

    def next_step(self, now: float, socket: FileId | None, manager: FileId | None) -> Step:
        """Return what to do, given the files at the paths of the plugin's and of the manager's socket."""
        due = now >= self._retry_at
        if self._socket is None:
            return Step.SERVE if due else Step.WAIT
        if socket != self._socket:
            return Step.SERVE
        if manager != self._manager:
            self._manager, self._refused = manager, False
            self._on_loss("" if manager else "the resource manager has removed its socket")
            return Step.REGISTER if manager else Step.WAIT
        if self._refused and due:
            return Step.REGISTER if manager else Step.SERVE
        return Step.WAIT

    def before_listen(self) -> None:
        """Note that the plugin is about to create its socket, where the manager will find it."""
        self._socket = self._manager = self.registered_at = None
        self._refused = False

    def on_listen(self, socket: FileId | None) -> None:
        """Note that the plugin serves this socket."""
        self._socket = socket

    def on_confirmation(self, now: float) -> None:
        """Note that the manager registered the plugin."""
        self.registered_at = now
        self.last_error = ""
        self._refused = False
        self._retries = 0

    def on_failure(self, now: float, error: str) -> None:
        """Note that the plugin could not create its socket, or that the manager did not register it."""
        self._on_loss(error[:_LONGEST_ERROR])
        self._refused = True
        self._retry_at = now + exponential_delay(FIRST_DELAY, self._retries, LONGEST_DELAY)
        self._retries += 1

    def _on_loss(self, why: str) -> None:
        self.registered_at = None
        self.last_error = why
