"""Connects a manager to leader election: starts its controllers when it is elected, and checks that it may still act.

The elector runs on its own thread. The manager holds the lease until its workers have stopped, or until the lease is
lost, which ends the manager. Both are recorded as Kubernetes events of the Lease. In a sharded election every replica
has such a term, in which its members run, and the leaders start on one of them.
"""

from __future__ import annotations

import logging
import os
import socket
import threading
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Literal

import leaderelection
from informers import KeyLike
from informers.objects import as_key
from informers.record import EventRecorder
from informers.support import checked
from leaderelection import NotLeading
from leaderelection.lock import check_lease_key
from leaderelection.metrics import ElectorMetricsProvider
from leaderelection.shards import SHARDED
from pysedna.controller.errors import LeadershipLost
from pysedna.controller.manager.runnables import RunnableGroup

if TYPE_CHECKING:
    from informers import Client

_log = logging.getLogger(__name__)
# The manager waits for its workers before it cancels the election; those that still run will not return soon.
_WORKER_TIMEOUT = 0.5
_LOOKUP_TIMEOUT = 0.25  # to name the next leader; the process should exit soon


@checked
@dataclass(frozen=True, slots=True)
class LeaderElection:
    """The leader election settings of a manager.

    :param lock: the Lease, as a key or "namespace/name"
    :param config: the durations of the election
    :param identity: the unique name of this process; None generates one from host name, process ID and random digits,
        so that a restarted process is not mistaken for its predecessor
    :param sharded: every replica works, on its share of the keys; runnables that need leadership still run on one.
        Controllers must not share memory between keys then. Replicas with and without it take turns on one Lease
    """

    lock: KeyLike
    config: leaderelection.Config = field(default_factory=lambda: leaderelection.Config())
    identity: str | None = None
    sharded: bool = False

    def __post_init__(self) -> None:
        try:
            key = as_key(self.lock)
        except ValueError as error:
            raise ValueError(f"lock: {error}") from None
        check_lease_key(key, "lock")
        if self.identity == "":
            raise ValueError('identity: expected the name of this replica, or None to generate one, got ""')


def new_identity() -> str:
    """Return a new identity: host name, process ID and eight random hexadecimal digits."""
    return f"{socket.gethostname()}_{os.getpid()}_{uuid.uuid4().hex[:8]}"


class Campaign:
    """The election of one manager, from `start` to `cancel`.

    `on_elected` is called before the leaders start. `on_failure` is called once, with LeadershipLost or the error that
    ended the elector. `recorder` records the events of the Lease. If the election is sharded, `members` start when this
    replica has joined, `on_assigned` gets its buckets, and the leaders wait for `take_lead`.
    """

    def __init__(
        self,
        settings: LeaderElection,
        client: Client,
        leaders: RunnableGroup,
        *,
        members: RunnableGroup | None = None,
        on_assigned: Callable[[leaderelection.Assignment], None] = lambda assignment: None,
        on_elected: Callable[[], None] = lambda: None,
        on_failure: Callable[[BaseException], None],
        recorder: EventRecorder,
        metrics: ElectorMetricsProvider | None = None,
    ) -> None:
        self._lease = leaderelection.LeaseLock(client, settings.lock)
        self.identity = settings.identity or new_identity()
        self._leaders, self._members = leaders, members or leaders
        self._sharded = settings.sharded
        self._has_led = False
        self._on_elected = on_elected
        self._on_failure = on_failure
        self._recorder = recorder
        self._lock = threading.Lock()
        self._closed = False
        self._cancel = threading.Event()
        self._leadership: leaderelection.Leadership | None = None
        shard_elector = partial(leaderelection.ShardElector, on_assigned=on_assigned)
        self.elector: leaderelection.LeaderElector = (shard_elector if self._sharded else leaderelection.LeaderElector)(
            self._lease,
            self.identity,
            settings.config,
            on_started_leading=self._lead,
            worker_timeout=_WORKER_TIMEOUT,
            name=str(settings.lock).partition("/")[2],  # controller-runtime labels its metrics with this name
            metrics=metrics,
        )
        self._thread = threading.Thread(target=self._run, name="election", daemon=True)

    def start(self) -> None:
        """Start to compete for the lease."""
        self._thread.start()

    @property
    def leadership(self) -> leaderelection.Leadership:
        """The term in which this manager leads or has led. Raises NotLeading before it was elected."""
        if self._leadership is None or not self._has_led:
            raise NotLeading("this manager is not the leader")
        return self._leadership

    def guard(self) -> None:
        """Raise NotLeading unless this manager holds the lease, or its share of it, at this moment."""
        (self._leadership or self.leadership).guard()

    def take_lead(self) -> None:
        """Start the leaders, unless that has been done."""
        if not self._has_led:
            self._has_led = True
            self._on_elected()
            self._record(self.leadership, "Normal", "became leader")
            self._leaders.start()

    def close(self) -> None:
        """Stop competing for the lease when the manager begins to stop. A lease that is held is kept until `cancel`."""
        with self._lock:
            self._closed = True
            if self._leadership is None:
                self._cancel.set()

    def cancel(self, timeout: float | None) -> None:
        """Release the lease if the workers have returned, and wait up to `timeout` seconds for the elector to end."""
        self._cancel.set()
        if self._thread.ident is not None:
            self._thread.join(timeout)

    def _run(self) -> None:
        try:
            self.elector.run(self._cancel)
        except leaderelection.WorkerStuck as error:
            if self._leadership is None or not self._leadership.lost:
                _log.error("not releasing the lease, it will expire: %s", error)
        except Exception as error:  # noqa: BLE001 - whatever ends the elector ends the manager
            self._on_failure(error)

    def _lead(self, leadership: leaderelection.Leadership) -> None:
        with self._lock:
            if self._closed:
                return
            self._leadership = leadership
        if self._sharded:
            self._members.start()
        else:
            self.take_lead()
        leadership.stop.wait()
        if not self._cancel.is_set():
            self._members.request_stop()
            self._leaders.request_stop()
            self._report_loss(leadership)
        # The lease must not be released while workers are still running; the elector does so when this returns.
        self._members.join()
        self._leaders.join()
        if self._has_led and not leadership.lost:
            self._record(leadership, "Normal", "stopped leading")

    def _report_loss(self, leadership: leaderelection.Leadership) -> None:
        try:
            lease = self._lease.get(_LOOKUP_TIMEOUT)
        except Exception as error:  # noqa: BLE001 - the manager must end in any case
            _log.debug("could not look up the next leader: %s", error)
            now = "the current leader is unknown"
        else:
            holder = "" if lease is None else lease.holder
            now = f"{holder} leads now" if holder not in ("", self.identity) else "no other process leads yet"
            if holder == SHARDED:
                now = "the other replicas take over"
            # Otherwise the API server would not get the event either, and the process should not wait for it.
            self._record(leadership, "Warning", f"lost the lease: {leadership.lost}")
        self._on_failure(LeadershipLost(f"{self.identity} lost the {self._lease}: {leadership.lost}; {now}"))

    def _record(self, leadership: leaderelection.Leadership, type_: Literal["Normal", "Warning"], what: str) -> None:
        key, uid = self._lease.key, leadership.token.lease_uid
        metadata = {"namespace": key.namespace, "name": key.name, "uid": uid}
        lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata}
        self._recorder.event(lease, type_, "LeaderElection", f"{self.identity} {what}")
