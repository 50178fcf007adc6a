"""`Member`: the thread that connects to one member cluster with one version of its Secret, and probes the cluster."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable

from informers import InformersError, Object
from informers.redaction import redact_record
from informers.support import describe_exception
from pysedna.controller.clusters import health
from pysedna.controller.clusters.connection import Connection
from pysedna.controller.loop.seen_secrets import SECRET, SeenSecrets

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)
_POLL_SECONDS = 0.01, 0.5  # the first and the longest time between two looks at caches that are not ready


class Member:
    """Keeps a connection until `stop` is called. The constructor starts the thread. Thread-safe.

    :param connect: returns a new connection for the Secret, without sending a request. It may call user code
    :param on_change: called on the member's thread when the member becomes available or unavailable
    """

    def __init__(self, secret: Object, connect: Callable[[Object], Connection], on_change: Callable[[], None]) -> None:
        self.secret, self._connect, self._on_change = secret, connect, on_change
        self.state: Connection | str | None = None
        """The connection if the member is available, the reason if it is unavailable, or None while it is pending."""
        self._connection: Connection | None = None
        self._is_stopped = self._is_hurried = False
        self._wake = threading.Event()
        self.thread = threading.Thread(target=self._run, name=f"cluster {secret.key}", daemon=True)
        self.thread.start()

    def longest_wait(self) -> float:
        """See `Connection.longest_wait`."""
        return 0.0 if (connection := self._connection) is None else connection.longest_wait()

    def hurry(self, is_hurried: bool) -> None:
        """Probe more often, or return to the usual interval."""
        if is_hurried != self._is_hurried:
            self._is_hurried = is_hurried
            self._wake.set()

    def stop(self) -> None:
        """Close the connection and end the thread, without waiting. This releases the reconciles that wait for it."""
        self._is_stopped = True
        self._wake.set()
        if (connection := self._connection) is not None:
            connection.close()

    def _run(self) -> None:
        while not self._is_stopped:
            try:
                self._connection = self._connect(self.secret)
                self._follow(self._connection)
            except Exception as error:  # noqa: BLE001 - `connect` is user code, and no member may stop the manager
                self._give_up(self._describe(error))
            finally:
                self._disconnect()
            self._sleep_until(time.monotonic() + (health.PAUSE if self.state is None else health.RETRY))

    def _disconnect(self) -> None:
        if (connection := self._connection) is not None:
            connection.close()
            connection.join()
            self._connection = None

    def _follow(self, connection: Connection) -> None:
        """Probe the server and look at the caches until the member is stopped. Raise if a probe fails."""
        if self._is_stopped:  # `stop` may have missed this connection
            return
        timeout = health.probe_timeout(connection.probe(health.CONNECT_TIMEOUT))
        connection.start_caches()
        probed_at, (poll, longest_poll) = time.monotonic(), _POLL_SECONDS
        while not self._is_stopped:
            if problem := connection.problem():
                self._set_state(problem)
            elif connection.is_ready():
                self._set_state(connection)
            due = probed_at + (health.HURRIED_INTERVAL if self._is_hurried else health.INTERVAL) - time.monotonic()
            if due > 0:
                self._wait(due if self.state is connection else min(due, poll := min(poll * 1.5, longest_poll)))
            else:
                connection.own_writes.prune()
                connection.probe(timeout)
                probed_at = time.monotonic()

    def _give_up(self, reason: str) -> None:
        """Handle a failed connection. If the member was available, it stays pending until the next connection."""
        if isinstance(self.state, Connection) and not self._is_stopped:
            _log.info("cluster %s: connecting again: %s", self.secret.key, reason)
            self.state = None
        else:
            self._set_state(reason)

    def _set_state(self, state: Connection | str) -> None:
        if self._is_stopped or state == self.state:
            return
        self.state = state
        if isinstance(state, str):
            _log.warning("cluster %s: unavailable: %s", self.secret.key, state)
        else:
            _log.info("cluster %s: connected to %s", self.secret.key, state.server)
        self._on_change()

    def _describe(self, error: Exception) -> str:
        if isinstance(error, InformersError):  # the library's own messages quote no credentials
            return health.reason_of(error)
        seen = SeenSecrets()
        seen.add(SECRET, self.secret)
        return seen.redact(describe_exception(error))

    def _sleep_until(self, moment: float) -> None:
        while not self._is_stopped and (left := moment - time.monotonic()) > 0:
            self._wait(left)

    def _wait(self, seconds: float) -> None:
        """Wait for at most `seconds`. `hurry` and `stop` end the wait early."""
        self._wake.wait(seconds)
        self._wake.clear()
