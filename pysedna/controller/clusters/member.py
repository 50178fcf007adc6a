"""`Member`: connects to one member cluster with one version of its Secret, and probes the cluster."""

import logging
import math
import threading
import time
from collections.abc import Callable

from informers import InformersError, Object
from informers.redaction import redact_record
from informers.support import describe_exception
from pysedna.controller.clusters import health
from pysedna.controller.clusters.connection import Connection
from pysedna.controller.clusters.health import Reason
from pysedna.controller.errors import ControllerError
from pysedna.controller.loop.seen_secrets import SECRET, SeenSecrets
from pysedna.public_errors import public_message

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)
_POLL_SECONDS = 0.01, 0.5  # the first and the longest time between two looks at caches that are not ready
_CONNECT_HANGS = Reason("connect", "the function connect does not return")


class Member:
    """The state of a member cluster. Its owner calls `run` on a new thread whenever it is the member's turn to connect.

    Thread-safe.

    :param connect: returns a new connection for the Secret, or None if the Secret is no member. It may call user code
    :param on_change: called when the member becomes available or unavailable, or turns out to be no member
    """

    def __init__(
        self, secret: Object, connect: Callable[[Object], Connection | None], on_change: Callable[[Member], None]
    ) -> None:
        self.secret, self._connect, self._on_change = secret, connect, on_change
        self.state: Connection | Reason | None = None
        """The connection if the member is available, the reason if it is unavailable, or None while it is pending."""
        self.connection: Connection | None = None
        """The open connection, even if it is not ready or its caches fail."""
        self.server = ""
        """The address of the server, or "" until `connect` has returned a client."""
        self._retry = health.RETRY
        self._lock = threading.Lock()
        self._deadline, self._waits_for = math.inf, _CONNECT_HANGS  # see `check_deadline`
        self._is_stopped = self._is_hurried = False
        self._wake = threading.Event()

    def next_pause(self) -> float:
        """Return the seconds until the next attempt. Call this method once after each `run`."""
        if self.state is None:  # the member was available until now
            return health.PAUSE
        pause, self._retry = self._retry, min(2 * self._retry, health.LONGEST_RETRY)
        return pause

    def check_deadline(self, now: float) -> None:
        """Make the member unavailable if it has been connecting for too long. Its thread may be stuck, and goes on."""
        if now > self._deadline and not isinstance(self.state, Connection):
            self._set_state(self._waits_for)

    def hurry(self) -> None:
        """Send the next probe sooner."""
        if not self._is_hurried:
            self._is_hurried = True
            self._wake.set()

    def stop(self) -> None:
        """Close the connection and end `run`, without waiting. This releases the reconciles that wait for it."""
        self._is_stopped = True
        self._wake.set()
        if (connection := self.connection) is not None:
            connection.close()

    def run(self) -> None:
        """Connect, and return when the connection has failed or the member is stopped."""
        self._deadline, self._waits_for = min(self._deadline, time.monotonic() + health.PATIENCE), _CONNECT_HANGS
        try:
            self.connection = self._connect(self.secret)
            if self.connection is None:
                self._on_change(self)
                return
            self.server = self.connection.server
            self._follow(self.connection)
        except BaseException as error:  # noqa: BLE001 - `connect` is user code, which may even call `sys.exit`
            self._give_up(self._describe(error))
        finally:
            self._disconnect()

    def _disconnect(self) -> None:
        if (connection := self.connection) is not None:
            connection.close()
            connection.join()
            self.connection = None

    def _follow(self, connection: Connection) -> None:
        """Probe the server and look at the caches until the member is stopped. Raise if a probe fails."""
        if self._is_stopped:  # `stop` may have missed this connection
            return
        self._waits_for = health.NO_ANSWER
        connection.probe(health.CONNECT_TIMEOUT, doubts_login=True)
        connection.add_caches()
        connection.informers.start()
        probed_at, (poll, longest_poll) = time.monotonic(), _POLL_SECONDS
        while not self._is_stopped:
            is_ready = self._look_at_caches(connection, probed_at)
            due = probed_at + (health.HURRIED_INTERVAL if self._is_hurried else health.INTERVAL) - time.monotonic()
            if due > 0:
                self._wake.wait(due if is_ready else min(due, poll := min(poll * 1.5, longest_poll)))
                self._wake.clear()
            else:
                connection.own_writes.prune()
                connection.probe(health.PROBE_TIMEOUT, doubts_login=not is_ready)
                probed_at, self._is_hurried = time.monotonic(), False

    def _look_at_caches(self, connection: Connection, probed_at: float) -> bool:
        """Update the state, and return whether the caches are ready."""
        if (problem := connection.problem()) is None:
            if not (kind := connection.unready_kind()):
                self._deadline, self._retry = probed_at + health.PATIENCE, health.RETRY
                self._set_state(connection)
                return True
            self._waits_for = Reason("list", f"the list of {kind} has not ended after {health.PATIENCE:g} seconds")
        if problem is not None or time.monotonic() > self._deadline:
            self._set_state(problem or self._waits_for)
        return False

    def _give_up(self, reason: Reason) -> None:
        """Handle a failed connection. If the member was available, it stays pending until the next connection."""
        self._waits_for = reason
        if isinstance(self.state, Connection) and not self._is_stopped:
            _log.info("cluster %s: connecting again: %s", self.secret.key, reason.text)
            self.state = None
        else:
            self._set_state(reason)

    def _set_state(self, state: Connection | Reason) -> None:
        with self._lock:
            old = self.state
            if isinstance(state, Reason):
                self._deadline = math.inf
                if isinstance(old, Reason) and old.cause == state.cause:
                    return
            if self._is_stopped or state is old:
                return
            self.state = state
        if isinstance(state, Reason):
            _log.warning("cluster %s: unavailable: %s", self.secret.key, state.for_the_log or state.text)
        else:
            _log.info("cluster %s: connected to %s", self.secret.key, state.server)
        self._on_change(self)

    def _describe(self, error: BaseException) -> Reason:
        if isinstance(error, InformersError):  # the library's own messages quote no credentials
            return health.reason_of(error)
        seen = SeenSecrets()
        seen.add(SECRET, self.secret)
        text = public_message(error, ControllerError)
        return Reason("connect", seen.redact(text), for_the_log=seen.redact(describe_exception(error)))
