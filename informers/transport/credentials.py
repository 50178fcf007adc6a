"""`Credentials`: reloads the client configuration regularly, and when requests fail.

A background thread does so for all requests that wait for it: a plugin may take up to a minute, but a request must not
exceed its deadline. If the waiting requests time out, loading continues for later ones.
"""

from __future__ import annotations

import logging
import threading
import time
from contextlib import suppress
from dataclasses import replace

from informers.errors import ConfigError, InformersError
from informers.transport.config import Endpoint, EndpointSource
from informers.transport.urgency import is_urgent
from workqueue.fork import after_fork

_log = logging.getLogger(__name__)
_PAUSE = 5.0
"""Seconds before the configuration is loaded again after loading failed or did not solve the problem."""
_RELOAD_WAIT = 1.0
"""Seconds that a request waits for a configuration that is due. Files load at once; a plugin may take a minute, but it
runs that long before its credential expires.
"""


class _Loading:
    def __init__(self) -> None:
        self.done = threading.Event()
        self.error: ConfigError | None = None


class Credentials:
    """The current endpoint of one client. Thread-safe. The constructor loads the configuration; raises ConfigError."""

    def __init__(self, source: EndpointSource) -> None:
        self._source = source
        self._lock = threading.Lock()
        self._endpoint = source.load()
        self._running: _Loading | None = None
        self._not_before: dict[type[InformersError], float] = {}  # by kind of failure
        self._logged = ""
        after_fork(self, Credentials._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()
        self._running = None  # its thread is gone

    @property
    def endpoint(self) -> Endpoint:
        """The endpoint that was loaded last."""
        return self._endpoint

    def current(self, timeout: float | None) -> Endpoint:
        """Return the endpoint, reloaded if it is due. Blocks for at most `timeout` seconds, and at most 1 s.

        If loading fails or takes longer, the old endpoint is returned, which may still work. An urgent request does not
        wait at all.
        """
        expires = self._endpoint.expires
        if expires is not None and time.monotonic() >= expires:
            max_wait = 0.0 if is_urgent() else _RELOAD_WAIT
            with suppress(ConfigError, TimeoutError):
                self._load(None, max_wait if timeout is None else min(timeout, max_wait))
        return self._endpoint

    def renew(self, failed: Endpoint, failure: InformersError, timeout: float | None) -> bool:
        """Reload the endpoint because a request to `failed` ended with `failure`. Return whether the endpoint has
        changed.

        Reloads at most once in 5 s per type of failure, no matter how many requests fail. Waits for at most `timeout`
        seconds. Raises ConfigError if loading fails, and TimeoutError if it takes longer (it then continues in the
        background).
        """
        if failed.expires is None:
            return False
        if not self._endpoint.differs_from(failed):
            self._load(failure, timeout)
        return self._endpoint.differs_from(failed)

    def _load(self, failure: InformersError | None, timeout: float | None) -> None:
        with self._lock:
            loading = self._running
            if loading is None:
                if failure is not None and time.monotonic() < self._not_before.get(type(failure), 0.0):
                    return
                loading = self._running = _Loading()
                threading.Thread(
                    target=self._run, args=(loading, failure), name="informers-credentials", daemon=True
                ).start()
        if not loading.done.wait(timeout):
            raise TimeoutError("loading the configuration takes longer than the timeout of the request")
        if loading.error is not None:
            raise loading.error

    def _run(self, loading: _Loading, failure: InformersError | None) -> None:
        before = self._endpoint
        try:
            endpoint = self._source.load(before, failure)
        except ConfigError as error:
            loading.error = error
        except Exception as error:  # noqa: BLE001 - waiting requests need any error of the official loader
            loading.error = ConfigError(f"loading the configuration failed: {type(error).__name__}: {error}")
        again = time.monotonic() + _PAUSE
        if loading.error is not None:
            endpoint = replace(before, expires=again)
        self._log(loading.error)
        with self._lock:
            self._running = None
            self._endpoint = endpoint
            if failure is not None:
                self._not_before[type(failure)] = again
        if endpoint.pool is not before.pool:
            _log.info("the client configuration has changed; new connections use the new address and certificates")
            before.pool.reset()  # not closed: another thread may be about to send a request
        loading.done.set()

    def _log(self, error: ConfigError | None) -> None:
        """Log an error once, not each time that loading is retried."""
        message = "" if error is None else str(error)
        if message and message != self._logged:
            _log.warning("cannot reload the client configuration, using the old one: %s", message)
        self._logged = message

    def close(self) -> None:
        """Close the connections."""
        self._endpoint.pool.close()
