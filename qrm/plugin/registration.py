"""`Registration`: decides when the plugin creates its socket, and when it asks the resource manager to register it.

A resource manager registers a plugin in one of two ways. Either the manager discovers the plugin's socket in a watched
directory, or the manager has its own socket in that directory and waits for a request from the plugin. Both kinds of
manager forget the plugin when they restart, and might delete all files in the directory.

This module only makes the decisions, and `qrm.plugin.server` carries them out. All times are monotonic seconds.
"""

import enum
import math
from pathlib import Path
from typing import NamedTuple, Self

from workqueue.rate_limiters import exponential_delay

FIRST_DELAY, LONGEST_DELAY = 1.0, 60.0  # seconds before the next attempt; the delay doubles after each failure
_LONGEST_ERROR = 500  # errors are truncated to this many characters, because they can include text from the manager


class FileId(NamedTuple):
    """Identifies a file, so that it can be distinguished from a later file at the same path."""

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
    """The next action that the plugin server should take."""

    WAIT = "wait"
    SERVE = "serve"
    """Close the old socket, if any, and then create and serve a new socket."""
    REGISTER = "register"
    """Connect to the manager's socket, and ask the manager to register the plugin."""


class Registration:
    """The state of the plugin's socket and of its registration with the resource manager."""

    def __init__(self) -> None:
        self.registered_at: float | None = None
        self.last_error = ""
        self._socket: FileId | None = None
        self._manager: FileId | None = None
        self._rejected = False
        self._retries = 0
        self._retry_at = -math.inf

    def next_step(self, now: float, socket: FileId | None, manager: FileId | None) -> Step:
        """Return the next action that the plugin server should take.

        `socket` identifies the plugin's socket file, and `manager` identifies the resource manager's socket file. Each
        is None if its file does not exist.
        """
        due = now >= self._retry_at
        if self._socket is None:
            return Step.SERVE if due else Step.WAIT
        if socket != self._socket:
            return Step.SERVE
        if manager != self._manager:
            self._manager, self._rejected = manager, False
            self._on_loss("" if manager else "the resource manager has removed its socket")
            return Step.REGISTER if manager else Step.WAIT
        if self._rejected and due:
            return Step.REGISTER if manager else Step.SERVE
        return Step.WAIT

    def before_listen(self) -> None:
        """Record that the plugin is about to create its socket in the resource manager's directory."""
        self._socket = self._manager = self.registered_at = None
        self._rejected = False

    def on_listen(self, socket: FileId | None) -> None:
        """Record that the plugin now listens on this socket file."""
        self._socket = socket

    def on_confirmation(self, now: float) -> None:
        """Record that the resource manager has registered the plugin."""
        self.registered_at = now
        self.last_error = ""
        self._rejected = False
        self._retries = 0

    def on_failure(self, now: float, error: str) -> None:
        """Record that the plugin could not create its socket, or that the resource manager did not register it."""
        self._on_loss(error[:_LONGEST_ERROR])
        self._rejected = True
        self._retry_at = now + exponential_delay(FIRST_DELAY, self._retries, LONGEST_DELAY)
        self._retries += 1

    def _on_loss(self, why: str) -> None:
        self.registered_at = None
        self.last_error = why
