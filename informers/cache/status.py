"""`InformerStatus` and `ReflectorStatus`: immutable snapshots for health checks, messages and metrics."""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Protocol

from informers.cache.failure import Failure
from informers.cache.handlers import HandlerStatistics
from informers.key import ObjectKey
from informers.list_watch import WatchStream


@dataclass(frozen=True, slots=True)
class ReflectorStatus:
    """A snapshot of a reflector's status. Ages are in seconds, and are None for things that have not happened yet.

    `state` is "new", "listing", "streaming" (receiving the list on a watch), "watching", "waiting" (before a retry)
    or "stopped". `connected_age` is the time since the current watch was opened, or None if no watch is open.

    `lag` is the time since the server last confirmed that the reflector's objects are up to date. A list, an event, a
    bookmark, and the start or normal end of a watch all count as confirmation. The answer to a ping does not. With a
    healthy API server, the lag stays below the duration of a watch, which is at most 10 minutes by default. The lag
    keeps growing while the server is silent or unreachable.

    `failing_age` is how long requests have been failing, or None if the last request succeeded. `failure` is the type
    of the current failure, such as "refused", "connection", "forbidden" or "not found" (the kind is not served). It is
    "" if there is no failure.

    `unreadable` counts the list items and events that could not be decoded. `last_unreadable` describes the most recent
    decoding failure. `unreadable_namespaces` has the namespaces of these objects, and "" for an object whose namespace
    is unknown or that has none.
    """

    source: str
    state: str
    resource_version: str
    listed: bool
    last_error: str
    failing_age: float | None
    failure: str
    connected_age: float | None
    lag: float | None
    lists: int
    watches: int
    snapshots: int
    events: int
    failures: int
    sink_errors: int
    unreadable: int
    last_unreadable: str
    unreadable_namespaces: frozenset[str]
    watch_list: bool


@dataclass(frozen=True, slots=True)
class InformerStatus:
    """A snapshot of an informer's status.

    `sources` has the status of each of the informer's reflectors. `state` is "new", "stopped", or the worst state among
    the reflectors (see `ReflectorStatus.state`), where "waiting" counts as the worst. `lag` is the highest lag among
    the reflectors, or None until every reflector has completed a list. `last_error` describes the current failures, or
    is "" if there are none. `time_travel` counts the watch events that were dropped because they were not newer than
    the cached object.

    `unreadable` counts items and events that could not be decoded or whose transform failed, and `last_unreadable`
    describes the most recent of these failures. `unreadable_namespaces` says in which namespaces the cache may
    therefore lack objects (see `ReflectorStatus`). `index_errors` counts the exceptions of each index function, and
    `last_index_error` describes the most recent exception. `unfinished` names the threads that were still running when
    `SharedInformer.stop` timed out.
    """

    name: str
    state: str
    synced: bool
    objects: int
    queued: int
    last_error: str
    lag: float | None
    time_travel: int
    unreadable: int
    last_unreadable: str
    unreadable_namespaces: frozenset[str]
    internal_errors: int
    index_errors: Mapping[str, int]
    last_index_error: str
    sources: tuple[ReflectorStatus, ...]
    handlers: tuple[HandlerStatistics, ...]
    unfinished: tuple[str, ...]


class InformerMetricsProvider(Protocol):
    """The interface of a metrics exporter. An informer registers with the exporter when the informer is created."""

    def informer(self, status: Callable[[], InformerStatus]) -> None:
        """Report an informer until the `state` of its status is "stopped".

        :param status: the informer's bound method that returns its status. Keep only a weak reference to the method,
            because a strong reference would prevent the informer from being freed.
        """


_REPEAT_LOG = 60.0
_WARN_AFTER = 5.0  # seconds of failures after which even an ordinary failure, such as a lost connection, is a warning


class ReflectorCounters:
    """The counters and last errors of a reflector.

    The thread that sends the reflector's requests writes the values, and other threads may read them.
    """

    def __init__(self, name: str, log: logging.Logger) -> None:
        self.counts = dict.fromkeys(("lists", "watches", "events", "failures", "sink_errors", "unreadable"), 0)
        self.last_unreadable = ""
        self._unreadable_namespaces: frozenset[str] = frozenset()
        self.last_error = ""
        self.failing_since: float | None = None
        self._name = name
        self._log = log
        self._logged = ("", 0.0)
        self._has_warned = False  # whether the log says that the cache may be stale

    def record_unreadable(self, key: ObjectKey | None) -> None:
        """Record a list item that could not be decoded. `key` is the item's key, or None if the key is unreadable."""
        self.counts["unreadable"] += 1
        self.last_unreadable = f"{key or 'an item with an unreadable key'} in a list"
        self._unreadable_namespaces |= {key.namespace if key else ""}

    def unreadable_with(self, stream: WatchStream | None) -> tuple[int, str]:
        """Return how many items and events could not be decoded, and a description of the last one.

        The result includes the events of `stream`, the watch that is currently open.
        """
        if stream is None:
            return self.counts["unreadable"], self.last_unreadable
        return self.counts["unreadable"] + stream.unreadable, stream.last_unreadable or self.last_unreadable

    def unreadable_namespaces_with(self, stream: WatchStream | None) -> frozenset[str]:
        """Return the namespaces of the objects that could not be decoded, including those of the open watch."""
        if stream is None or not stream.unreadable:
            return self._unreadable_namespaces
        keys = [*stream.unreadable_keys]  # copy the keys first, because the thread that reads the watch adds to them
        return self._unreadable_namespaces | ({key.namespace for key in keys} or {""})

    def record_stream(self, stream: WatchStream) -> None:
        """Add a finished watch's count of undecodable events to the reflector's totals."""
        self.counts["unreadable"], self.last_unreadable = self.unreadable_with(stream)
        self._unreadable_namespaces = self.unreadable_namespaces_with(stream)

    def record_sink_error(self, what: str, error: Exception) -> None:
        """Record and log an exception raised by the sink (the store or queue that the reflector fills)."""
        self.counts["sink_errors"] += 1
        self._log.error("%s: the sink raised an exception for %s", self._name, what, exc_info=error)

    def record_failure(self, now: float, failure: Failure, *, has_cache: bool) -> None:
        """Record and log a failed request. The same message is logged at most once per minute.

        :param has_cache: whether a list has succeeded earlier
        """
        self.counts["failures"] += 1
        self.last_error = message = failure.message
        if self.failing_since is None:
            self.failing_since = now
        level = logging.WARNING if now - self.failing_since >= _WARN_AFTER else failure.log_level
        if has_cache and level == logging.WARNING:
            message += "; the cache may be stale"
            self._has_warned = True
        last_message, at = self._logged
        if message == last_message and now - at < _REPEAT_LOG:
            level = logging.DEBUG
        else:
            self._logged = (message, now)
        self._log.log(level, "%s: %s", self._name, message)

    def record_watching(self) -> None:
        """Record that the cache is complete and its watch is open. If a warning has said otherwise, log that."""
        self.failing_since = None
        if self._has_warned:
            self._has_warned, self._logged = False, ("", 0.0)
            self._log.info("%s: the cache is up to date again", self._name)
