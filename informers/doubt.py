"""`Doubt`: after one timeout, a client stops trusting all its connections.

If an API server hangs behind a load balancer, the connections to that server stay open, and new connections lead to a
healthy server. A client cannot see which of its connections lead to the hung server, and testing each of them would
cost one timeout per connection. So after the first timeout, the client drops its idle connections, and its reflectors
resume their watches. Other requests in flight are not aborted, because they might merely be slow.

client-go needs no such rule, because it sends all requests over one HTTP/2 connection, which it tests with pings.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable

from workqueue.clock import Clock, MonotonicClock
from workqueue.fork import after_fork

_PAUSE = 10.0
"""Seconds after a reconnection during which further timeouts are ignored.

Many requests can time out although the connections work, for example because an admission webhook is slow. Without the
pause, each of these timeouts would replace all connections.
"""


class Doubt:
    """Replaces the connections of one client after a timeout. Thread-safe.

    :param drop_idle_connections: makes the client open new connections for its next requests
    :param clock: measures the pause between two reconnections; for tests
    """

    def __init__(self, drop_idle_connections: Callable[[], None] = lambda: None, clock: Clock | None = None) -> None:
        self._drop_idle_connections = drop_idle_connections
        self._clock = clock or MonotonicClock()
        self._lock = threading.Lock()
        self._listeners: set[Callable[[], None]] = set()
        self._not_before = -math.inf
        after_fork(self, Doubt._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()
        self._listeners = set()  # the reflectors of the parent process do not run in the child

    def add_listener(self, resume_watch: Callable[[], None]) -> None:
        """Call `resume_watch` whenever the connections are replaced. The function must not block."""
        with self._lock:
            self._listeners.add(resume_watch)

    def remove_listener(self, resume_watch: Callable[[], None]) -> None:
        """Undo `add_listener`. Idempotent."""
        with self._lock:
            self._listeners.discard(resume_watch)

    def on_timeout(self) -> None:
        """Report that a request or a watch has timed out."""
        with self._lock:
            now = self._clock.now()
            if now < self._not_before:
                return
            self._not_before = now + _PAUSE
            listeners = [*self._listeners]
        self._drop_idle_connections()  # first, so that no watch is resumed on one of the old connections
        for resume_watch in listeners:
            resume_watch()
