"""`Members`: follows the Secrets of the member clusters, and gives reconciles access to the members."""

import logging
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Protocol
from weakref import WeakSet

from informers import Client, Object, ObjectKey
from pysedna.controller.clusters import health
from pysedna.controller.clusters.connection import Connection, Settings
from pysedna.controller.clusters.health import Reason
from pysedna.controller.clusters.member import Member
from pysedna.controller.clusters.requests import not_yet
from pysedna.controller.clusters.turns import Turns
from pysedna.controller.clusters.users import Users
from pysedna.controller.errors import ClusterNotFound, ClusterUnavailable
from pysedna.controller.loop.attempt import Attempt, Origin
from pysedna.controller.loop.watching.caches import Cache
from workqueue.clock import Deadline

_log = logging.getLogger(__name__)
_SUPERVISE_SECONDS = 0.25  # between two checks for an election, for retries, and for requests that hang
_TIDY_SECONDS = 10.0  # how often deleted objects and removed servers are forgotten
_JOIN_SECONDS = 0.25  # how long a stop waits for the threads of all members

type Connect = Callable[[Object], Client | None]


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
    :param connect: returns a new client for a Secret, or None if the Secret is no member
    """

    name = "clusters"

    def __init__(self, secrets: Cache, connect: Connect, settings: Settings, phase: Phase) -> None:
        self.secrets, self._connect, self._settings, self._phase = secrets, connect, settings, phase
        self.stand_ins: Mapping[ObjectKey, Client] = {}
        """Clients that take the place of `connect`."""
        self.without_manager: dict[ObjectKey, Connection] = {}
        """The connections that reconciles use if the manager does not run."""
        self._lock = threading.RLock()
        self._members: dict[ObjectKey, Member] = {}
        self._declined: dict[ObjectKey, str] = {}  # the resourceVersions of the Secrets that are no members
        self._turns = Turns[Member]()
        self._users = Users(self._turns.__len__)
        self._threads = WeakSet[threading.Thread]()  # also those of the members that have been stopped
        self._in_use: Sequence[Connection] = ()  # those that had requests in flight at the last look
        self._is_closed = self._is_leader = False
        secrets.informer.add_event_handler(on_event=lambda event: self._on_secret(event.object.key))

    # For reconciles

    def enter(self, key: ObjectKey, attempt: Attempt) -> Attempt:
        """Return `attempt` as seen in a member, without blocking. See `Context.cluster`."""
        if not (key.namespace and self.secrets.covers(key)):
            where = " or ".join(self.secrets.informer.namespaces) or "a namespace"
            raise ValueError(f"secret: expected the key of a Secret in {where}, got {str(key)!r}")
        if (origin := attempt.origin) is None:
            return self._connection(key, None).enter(attempt)
        if key not in attempt.members:
            self._users.add(key, origin, attempt)
            connection = self._connection(key, origin)
            if _is_busy(connection, origin):
                self._users.put_off(key, origin)
                raise not_yet(origin, f"cluster {key}: earlier requests are still waiting")
            attempt.members.setdefault(key, connection.enter(attempt))  # another thread of the reconcile may be faster
        return attempt.members[key]

    def _connection(self, key: ObjectKey, origin: Origin | None) -> Connection:
        if not self.secrets.informer.is_current(key.namespace):
            raise not_yet(origin, f"cluster {key}: the Secrets are still being listed")
        if (secret := self.secrets.peek(key)) is None:
            raise ClusterNotFound(f"cluster {key}: no Secret of this name has the label {self.secrets.label_selector}")
        if not self._phase.has_begun:
            if key not in self.without_manager:
                raise ClusterUnavailable(f"cluster {key}: clusters= has no stand-in for this member")
            return self.without_manager[key]
        if (member := self._members.get(key)) is None or member.secret is not secret or self._is_newly_elected():
            member = self._update(key, is_needed=True)
        if member is None and key in self._declined:
            raise ClusterNotFound(f"cluster {key}: connect has returned None, so this Secret is no member")
        if member is None or (state := member.state) is None:
            raise not_yet(origin, f"cluster {key}: connecting")
        if isinstance(state, Reason):
            raise ClusterUnavailable(f"cluster {key}: {state.text}")
        return state

    def held(self) -> list[Origin]:
        """See `Clusters.held`."""
        return [
            origin for each in self._in_use for origin in each.requests.older_than(health.HELD) if origin is not None
        ]

    def availability(self) -> dict[ObjectKey, bool]:
        """Return whether each member is available. A Secret that may still turn out to be no member is left out."""
        known = [member for member in self._members.copy().values() if member.server or member.state is not None]
        return {member.secret.key: isinstance(member.state, Connection) for member in known}

    # Following the Secrets

    def _on_secret(self, key: ObjectKey) -> None:
        if not self._phase.has_begun or self._update(key) is None:
            self._users.queue(key)

    def _update_all(self, namespaces: Iterable[str | None]) -> None:
        """Connect after an election, and queue the objects that were put off until the Secrets had been listed."""
        for namespace in namespaces:
            for secret in self.secrets.informer.lister.list(namespace=namespace):
                self._update(secret.key)
        self._users.queue()

    def _is_newly_elected(self) -> bool:
        return not self._is_leader and self._phase.was_elected()

    def _update(self, key: ObjectKey, *, is_needed: bool = False) -> Member | None:
        """Add, replace or stop the member of a Secret, and return the member. `is_needed` connects a standby too."""
        with self._lock:
            if self._is_newly_elected():
                self._stop_members()
                self._is_leader = True
            secret = self.secrets.get(key) if self.secrets.informer.has_synced(key.namespace) else None
            if secret is not None and self._declined.get(key) == secret.resource_version:
                return None
            was_known = self._declined.pop(key, None) is not None or key in self._members
            if (old := self._members.get(key)) is not None:
                if secret is not None and (secret is old.secret or secret.get("data") == old.secret.get("data")):
                    old.secret = secret
                    return old
                self._stop(self._members.pop(key))
                _log.info("cluster %s: the Secret %s", key, "is gone" if secret is None else "has changed")
            if secret is None or self._is_closed or not (self._is_leader or is_needed or was_known):
                return None
            member = Member(secret, self._new_connection, self._on_change)
            self._members[key] = member
            self._turns.add(member)
        self._begin_attempts()
        return member

    def _new_connection(self, secret: Object) -> Connection | None:
        stand_in = self.stand_ins.get(secret.key)
        if (client := self._connect(secret) if stand_in is None else stand_in) is None:
            with self._lock:
                if (member := self._members.get(secret.key)) is not None and member.secret is secret:
                    del self._members[secret.key]
                    self._turns.remove(member)
                    self._declined[secret.key] = secret.resource_version
            return None
        if not isinstance(client, Client):
            raise TypeError(f"connect must return a Client or None, not {type(client).__name__}")
        return self.connection_with(secret.key, client)

    def connection_with(self, key: ObjectKey, client: Client) -> Connection:
        """Return a connection that has sent no request yet."""
        return Connection(key, client, self._settings, is_borrowed=key in self.stand_ins, users=self._users)

    def _on_change(self, member: Member) -> None:
        self._users.queue(member.secret.key)
        with self._lock:
            self._turns.end_turn(member)
        self._begin_attempts()

    # Turns

    def _begin_attempts(self) -> None:
        """Let the members connect whose turn has come."""
        with self._lock:
            admitted = self._turns.admit(now := time.monotonic())
        for member in admitted:  # a start can take long, and reconciles need the lock meanwhile
            name = f"cluster {member.secret.key}"
            thread = threading.Thread(target=self._attempt, args=[member], name=name, daemon=True)
            try:
                thread.start()
            except RuntimeError as error:
                _log.warning("%s: cannot connect yet: %s", name, error)
                with self._lock:
                    self._turns.end_attempt(member, now + health.RETRY)
            else:
                with self._lock:
                    self._threads.add(thread)

    def _attempt(self, member: Member) -> None:
        try:
            member.run()
        finally:
            with self._lock:
                self._turns.end_attempt(member, time.monotonic() + member.next_pause())
            self._begin_attempts()

    def _stop(self, member: Member) -> None:
        member.stop()
        self._turns.remove(member)

    def _stop_members(self) -> None:
        members, self._members = self._members, {}
        for member in members.values():
            self._stop(member)

    # Supervision

    def run(self, stop: threading.Event) -> None:
        """Supervise the members until `stop` is set. See `Runnable`."""
        informer, known = self.secrets.informer, object()
        tidy_at = 0.0
        try:
            while not stop.wait(_SUPERVISE_SECONDS):
                current = [namespace for namespace in informer.namespaces or [None] if informer.is_current(namespace)]
                if (situation := (self._phase.was_elected(), current)) != known:
                    known = situation
                    self._update_all(current)
                members, now = [*self._members.copy().values()], time.monotonic()
                with self._lock:
                    self._turns.advance(now)
                self._begin_attempts()
                for member in members:
                    member.check_deadline(now)
                self._release_workers(members)
                if now > tidy_at:
                    self._users.forget_deleted(self._is_pending)
                    self._settings.request_counter.keep_only(member.server for member in members)
                    tidy_at = now + _TIDY_SECONDS
        finally:
            self._close()

    def _release_workers(self, members: Sequence[Member]) -> None:
        """Look after the requests that wait for a member.

        A slow request hurries the probes of its member, because a failed probe aborts the request. During a shutdown,
        there is no time for a probe, and a slow request is given up.
        """
        self._in_use = [each for member in members if (each := member.connection) and each.requests.older_than(0.0)]
        slow = {each for each in self._in_use if each.requests.older_than(health.SLOW_REQUEST)}
        for member in members:
            if member.connection in slow and self._phase.is_stopping():
                member.stop()
            elif member.connection in slow:
                member.hurry()
        self._users.resume(self._is_still_busy)

    def _is_still_busy(self, key: ObjectKey, origin: Origin) -> bool:
        member = self._members.get(key)
        return member is not None and (connection := member.connection) is not None and _is_busy(connection, origin)

    def _is_pending(self, key: ObjectKey) -> bool:
        member = self._members.get(key)
        return not self.secrets.informer.is_current(key.namespace) if member is None else member.state is None

    def _close(self) -> None:
        with self._lock:
            self._is_closed, self._in_use = True, ()
            self._stop_members()
            threads = [*self._threads]
        deadline = Deadline(_JOIN_SECONDS)  # a lookup of a host name, or the user's `connect`, cannot be interrupted
        for thread in threads:
            thread.join(deadline.left())


def _is_busy(connection: Connection, origin: Origin) -> bool:
    """Return whether a member holds as many workers of a controller as the controller usually has."""
    held = connection.requests.older_than(health.HELD)
    return len({each.key for each in held if each is not None and each.queue is origin.queue}) >= origin.workers
