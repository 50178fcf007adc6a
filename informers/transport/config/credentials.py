"""`Credentials`: reloads the client configuration regularly, and when requests fail.

The reload runs on a background thread, because a credential plugin may take up to a minute and a request must not
exceed its deadline. All requests that need the reload wait for the same thread. If they time out, the reload continues,
and later requests use its result.
"""

import logging
import threading
import time
from contextlib import suppress
from dataclasses import replace

from informers.errors import ConfigError, InformersError
from informers.transport.config.endpoint import Endpoint, EndpointSource
from informers.transport.urgency import is_urgent
from workqueue.fork import after_fork

_log = logging.getLogger(__name__)
_PAUSE = 5.0
"""The minimum number of seconds between two reloads that are caused by failures.

The pause applies after a reload that failed, and between two reloads for failed requests with the same type of error.
"""
_RELOAD_WAIT = 1.0
"""Seconds that a request waits for a scheduled configuration reload before it continues with the old configuration.

One second is enough to read configuration files. A credential plugin can take up to a minute to run, so a request might
stop waiting before the new credential is ready. That is usually harmless: the plugin is started up to a minute before
the old credential expires, so the request can use the old credential.
"""


class _Loading:
    def __init__(self) -> None:
        self.done = threading.Event()
        self.error: ConfigError | None = None


class Credentials:
    """Holds the current `Endpoint` of one client: the server, the connections and the credentials. Thread-safe.

    The constructor loads the configuration, and raises ConfigError if that fails.
    """

    def __init__(self, source: EndpointSource) -> None:
        self._source = source
        self._lock = threading.Lock()
        self._endpoint = source.load()
        self._running: _Loading | None = None
        self._not_before: dict[type[InformersError], float] = {}  # when each error type may next cause a reload
        self._logged = ""
        after_fork(self, Credentials._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()
        self._running = None  # the thread of a running reload does not exist in the child process

    @property
    def endpoint(self) -> Endpoint:
        """The endpoint that was loaded last."""
        return self._endpoint

    def current(self, timeout: float | None) -> Endpoint:
        """Return the endpoint, after reloading it if a reload is due.

        This method waits for the reload for at most `timeout` seconds, and never for more than 1 s. An urgent request,
        such as a Lease renewal, does not wait at all. If the reload fails or does not finish in time, this method
        returns the old endpoint, which might still work.
        """
        expires = self._endpoint.expires
        if expires is not None and time.monotonic() >= expires:
            max_wait = 0.0 if is_urgent() else _RELOAD_WAIT
            with suppress(ConfigError, TimeoutError):
                self._load(None, max_wait if timeout is None else min(timeout, max_wait))
        return self._endpoint

    def renew(self, failed: Endpoint, failure: InformersError, timeout: float | None) -> bool:
        """Reload the configuration after a failed request, and return whether the endpoint has changed.

        `failed` is the endpoint that the request used, and `failure` is its error. Each type of error causes at most
        one reload in 5 s, no matter how many requests fail.

        Raises ConfigError if the reload fails. Raises TimeoutError if the reload takes more than `timeout` seconds. The
        reload then continues in the background.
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
        # The official client's loader may raise any exception. Pass it on to the requests that wait for the reload.
        except Exception as error:  # noqa: BLE001 - reported to the waiting requests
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
            # Another thread may be about to send a request through the old pool, so the pool must stay usable.
            # `reset` discards the pool's existing connections, but leaves the pool open.
            before.pool.reset()
        loading.done.set()

    def _log(self, error: ConfigError | None) -> None:
        """Log the error of a reload, unless the previous reload failed with the same message."""
        message = "" if error is None else str(error)
        if message and message != self._logged:
            _log.warning("cannot reload the client configuration, using the old one: %s", message)
        self._logged = message

    def drop_idle_connections(self) -> None:
        """See `Pool.drop_idle`."""
        self._endpoint.pool.drop_idle()

    def close(self) -> None:
        """Close the connections."""
        self._endpoint.pool.close()
