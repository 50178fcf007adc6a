"""`Members`: follows the Secrets of the member clusters, and gives reconciles access to the members."""

from __future__ import annotations

import base64
import logging
import threading
import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Protocol
from weakref import WeakSet

from informers import Client, ConfigError, Object, ObjectKey
from informers.objects import as_key
from pysedna.controller.clusters import health
from pysedna.controller.clusters.connection import Connection, Settings
from pysedna.controller.clusters.member import Member
from pysedna.controller.errors import ClusterNotFound, ClusterUnavailable
from pysedna.controller.loop.attempt import Attempt, Clusters, Origin
from pysedna.controller.loop.caches import Cache
from pysedna.controller.loop.result import ClusterPending
from workqueue.clock import Deadline

_log = logging.getLogger(__name__)
_TICK = 0.25  # seconds between two checks for an election, and for requests that hang
_TIDY_SECONDS = 10.0  # how often deleted objects are forgotten
_JOIN_SECONDS = 0.25  # how long a stop waits for the threads of all members


def from_secret(secret: Object) -> Client:
    """Return a client for the kubeconfig under the key ``kubeconfig`` of a Secret."""
    data = secret.get("data") or {}
    if "kubeconfig" not in data:
        raise ConfigError(f"the Secret has no key 'kubeconfig' (found: {', '.join(sorted(data)) or 'none'})")
    return Client.from_kubeconfig_text(base64.b64decode(data["kubeconfig"]))


class Phase(Protocol):
    """How far the manager has come."""

    has_begun: bool
    """False in the test tools that reconcile without running the manager."""

    def was_elected(self) -> bool:
        """Return whether the controllers that need leadership have been started."""

    def is_stopping(self) -> bool:
        """Return whether the manager only waits for its last reconciles."""


class Members:
    """Keeps a `Member` for each cached Secret. It is a runnable that outlasts the manager's reconciles. Thread-safe.

    The leader connects to all members. A standby connects only to those that a controller of every replica asks for,
    and connects anew when it is elected, because its caches may be older than the previous leader's last writes.

    :param secrets: the cache of the members' Secrets
    :param connect: returns a new client for a Secret
    """

    name = "clusters"

    def __init__(self, secrets: Cache, connect: Callable[[Object], Client], settings: Settings, phase: Phase) -> None:
        self.secrets, self._connect, self._settings, self._phase = secrets, connect, settings, phase
        self.stand_ins: Mapping[ObjectKey, Client] = {}
        self._lock = threading.RLock()
        self._members: dict[ObjectKey, Member] = {}
        self._threads = WeakSet[threading.Thread]()  # also those of the members that have been stopped
        self._users: dict[Origin, set[ObjectKey]] = {}  # the members that each object's last reconcile has asked for
        self._is_closed = self._is_leader = False
        secrets.informer.add_event_handler(on_event=lambda event: self._on_secret(event.object.key))

    def enter(self, key: ObjectKey, attempt: Attempt) -> Attempt:
        """Return `attempt` as seen in a member, without blocking. See `Context.cluster`."""
        if key.namespace not in (namespaces := self.secrets.informer.namespaces):
            raise ValueError(f"secret: expected the key of a Secret in {' or '.join(namespaces)}, got {str(key)!r}")
        if (origin := attempt.origin) is None:  # a task has no status to protect, and nothing would queue it again
            return self._enter(key, attempt, ClusterUnavailable)
        with self._lock:  # so that a later change of the member finds the object among its users
            self._users[origin] = attempt.asked_for
            attempt.asked_for.add(key)
            if key not in attempt.members:
                attempt.members[key] = self._enter(key, attempt, ClusterPending)
            return attempt.members[key]

    def _enter(self, key: ObjectKey, attempt: Attempt, when_pending: type[Exception]) -> Attempt:
        if not self.secrets.informer.is_current(key.namespace):
            raise when_pending(f"cluster {key}: the Secrets are still being listed")
        if not self.secrets.has(key):
            raise ClusterNotFound(f"cluster {key}: no Secret of this name has the label {self.secrets.label_selector}")
        if not self._phase.has_begun:
            if key not in self.stand_ins:
                raise ClusterUnavailable(f"cluster {key}: clusters= has no stand-in for this member")
            return attempt.elsewhere(self.stand_ins[key], (), None)
        state = member.state if (member := self._update(key, is_needed=True)) else None
        if state is None:
            raise when_pending(f"cluster {key}: connecting")
        if isinstance(state, str):
            raise ClusterUnavailable(f"cluster {key}: {state}")
        client = state.client(when_closed=when_pending)
        if attempt.origin is None:
            return attempt.elsewhere(client, state.caches, None)
        inside = attempt.elsewhere(client, state.caches, partial(state.own_writes.record, attempt.origin.key))
        if not state.own_writes.are_shown(attempt.origin.key):
            for cache in state.caches:  # read from the server instead of waiting for the caches
                inside.reader.invalidate(cache.kind, None)
        return inside

    def availability(self) -> dict[ObjectKey, bool]:
        """Return whether each member that this replica connects to is available."""
        return {key: isinstance(member.state, Connection) for key, member in self._members.copy().items()}

    def run(self, stop: threading.Event) -> None:
        """Supervise the members until `stop` is set. See `Runnable`."""
        tidied_at, namespaces = time.monotonic(), self.secrets.informer.namespaces
        known: object = None
        try:
            while not stop.wait(_TICK):
                current = [*filter(self.secrets.informer.is_current, namespaces)]
                if (situation := (self._phase.was_elected(), current)) != known:
                    known = situation
                    self._update_all(current)
                self._release_workers()
                if time.monotonic() > tidied_at + _TIDY_SECONDS:
                    self._forget_deleted_users()
                    tidied_at = time.monotonic()
        finally:
            self._close()

    def _on_secret(self, key: ObjectKey) -> None:
        if not self._phase.has_begun or self._update(key) is None:
            self._queue_users(key)

    def _update_all(self, namespaces: list[str]) -> None:
        """Connect after an election, and queue the objects that were put off until the Secrets had been listed."""
        for namespace in namespaces:
            for secret in self.secrets.informer.lister.list(namespace=namespace):
                self._update(secret.key)
        with self._lock:
            waiting = {key for asked in self._users.values() for key in asked}
        self._queue_users(*waiting)

    def _update(self, key: ObjectKey, *, is_needed: bool = False) -> Member | None:
        """Start, replace or stop the member of a Secret, and return the member. `is_needed` connects a standby too."""
        with self._lock:
            if not self._is_leader and self._phase.was_elected():
                self._is_leader = True
                self._stop_members()
            secret = self.secrets.get(key) if self.secrets.informer.has_synced(key.namespace) else None
            if (old := self._members.get(key)) is not None:
                if secret is not None and (secret is old.secret or secret.get("data") == old.secret.get("data")):
                    return old
                self._members.pop(key).stop()
                _log.info("cluster %s: the Secret %s", key, "is gone" if secret is None else "has changed")
            if secret is None or self._is_closed or not (self._is_leader or is_needed or old):
                return None
            on_change = partial(self._queue_users, key)
            member = self._members[key] = Member(secret, self._new_connection, on_change)
            self._threads.add(member.thread)
            return member

    def _new_connection(self, secret: Object) -> Connection:
        stand_in = self.stand_ins.get(secret.key)
        client = self._connect(secret) if stand_in is None else stand_in
        if not isinstance(client, Client):
            raise TypeError(f"connect must return a Client, not {type(client).__name__}")
        return Connection(secret.key, client, self._settings, is_borrowed=stand_in is not None)

    def _queue_users(self, *keys: ObjectKey) -> None:
        with self._lock:
            users = [origin for origin, asked in self._users.items() if not asked.isdisjoint(keys)]
        for origin in users:
            origin.queue.add(origin.key)

    def _release_workers(self) -> None:
        """Free the workers whose requests wait for a member that hangs.

        Members often hang together, for example when a network is split. If only the member of the slow request were
        probed, each released worker would run into the next member. So one slow request hurries the probes of all.
        During a shutdown, there is no time for a probe, and the slow request is given up.
        """
        members = [*self._members.copy().values()]
        slow = [member for member in members if member.longest_wait() > health.SLOW_REQUEST]
        for member in members:
            member.hurry(bool(slow))
        if self._phase.is_stopping():
            for member in slow:
                member.stop()

    def _forget_deleted_users(self) -> None:
        """Forget the keys without an object, except for those whose reconcile has been put off."""
        with self._lock:
            self._users = {
                origin: asked
                for origin, asked in self._users.items()
                if origin.exists(origin.key) or any(map(self._is_pending, asked))
            }

    def _is_pending(self, key: ObjectKey) -> bool:
        member = self._members.get(key)
        return not self.secrets.informer.is_current(key.namespace) if member is None else member.state is None

    def _stop_members(self) -> None:
        for member in self._members.values():
            member.stop()
        self._members = {}

    def _close(self) -> None:
        with self._lock:
            self._is_closed = True
            self._stop_members()
            threads = [*self._threads]
        deadline = Deadline(_JOIN_SECONDS)  # a lookup of a host name, or the user's `connect`, cannot be interrupted
        for thread in threads:
            thread.join(deadline.left())


def use_stand_ins(clusters: Clusters | None, stand_ins: Mapping[str, Client] | None) -> None:
    """Give the members of a manager test doubles, by the "namespace/name" of their Secrets.

    Raises ValueError if the manager has no member clusters.
    """
    if not stand_ins:
        return
    if not isinstance(clusters, Members):
        raise ValueError("clusters: setup does not call manager.clusters")
    clusters.stand_ins = {as_key(key): client for key, client in stand_ins.items()}
    namespaces = clusters.secrets.informer.namespaces
    if strays := [key for key in clusters.stand_ins if key.namespace not in namespaces]:
        raise ValueError(f"clusters: expected keys such as '{namespaces[0]}/{strays[0].name}', got {str(strays[0])!r}")
