"""Take-over right after a release: candidates watch the Lease, and only poll it where they cannot."""

import random
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from informers import Client, ObjectKey
from informers.errors import ForbiddenError, ServiceUnavailableError, TooManyRequestsError
from leaderelection import Changes, Config, LeaderElector, LeaseLock, Record, Version
from pysedna.testing import ControlPlane, FakeClient
from tests.leaderelection.arena import Arena
from tests.leaderelection.faulty_lock import FaultyLock
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

LEASE = ("coordination.k8s.io/v1", "Lease")
KEY = ObjectKey("default", "election")
LONG = 20.0
# Attempts are at least 45 s apart, so a test that waits for 20 s sees only what the watch brings about.
RARE = Config(90, 80, 45)


class Candidate:
    """An elector on a thread, which leads until it is stopped."""

    def __init__(self, client: Client, identity: str, config: Config = RARE, key: ObjectKey = KEY) -> None:
        self.stop, self.started, self.waiting = threading.Event(), threading.Event(), threading.Event()
        self.elector = LeaderElector(
            LeaseLock(client, key),
            identity,
            config,
            on_started_leading=self.lead,
            on_new_leader=lambda holder: self.waiting.set(),
            rng=random.Random(1),
        )
        self.thread = threading.Thread(target=self.elector.run, args=(self.stop,), name=f"candidate {identity}")
        self.thread.start()

    def lead(self, leadership: Any) -> None:
        self.started.set()
        leadership.stop.wait()

    def end(self) -> None:
        self.stop.set()
        self.thread.join(LONG)
        assert not self.thread.is_alive()


@pytest.fixture
def candidate() -> Iterator[Callable[..., Candidate]]:
    made: list[Candidate] = []

    def make(*args: Any, **options: Any) -> Candidate:
        made.append(Candidate(*args, **options))
        return made[-1]

    yield make
    for watcher in made:
        watcher.end()


def watches(client: FakeClient) -> int:
    return sum(action.verb == "watch" for action in client.actions)


def test_a_released_lease_is_acquired_without_waiting_for_the_next_attempt(
    cluster: Cluster, namespace: str, candidate: Callable[..., Candidate]
) -> None:
    key = ObjectKey(namespace, "election")
    LeaseLock(cluster.client, key).create(Record(), LONG)
    first = candidate(cluster.client, "a", key=key)
    assert first.started.wait(LONG)
    second = candidate(cluster.client, "b", key=key)
    assert second.waiting.wait(LONG)
    first.end()
    assert second.started.wait(LONG)


def test_a_leader_has_no_watch_and_each_candidate_one(candidate: Callable[..., Candidate]) -> None:
    client = FakeClient()
    LeaseLock(client, KEY).create(Record(), LONG)
    often = Config(60, 40, 0.05)
    leader = candidate(client, "a", often)
    assert leader.started.wait(LONG)
    candidate(client, "b", often)
    eventually(lambda: watches(client) == 1)
    reads = len(client.actions)
    eventually(lambda: len(client.actions) > reads + 20)
    assert watches(client) == 1


def test_where_the_watch_is_forbidden_the_lease_is_polled(candidate: Callable[..., Candidate]) -> None:
    client = FakeClient()
    LeaseLock(client, KEY).create(Record(), LONG)
    client.fail_next("watch", "Lease", ForbiddenError("cannot watch"), times=1000)
    often = Config(60, 40, 0.05)
    first = candidate(client, "a", often)
    assert first.started.wait(LONG)
    second = candidate(client, "b", often)
    eventually(lambda: watches(client) == 1)
    reads = len(client.actions)
    eventually(lambda: len(client.actions) > reads + 20)
    assert watches(client) == 1  # it is not tried again
    first.end()
    assert second.started.wait(LONG)


def test_a_watch_is_not_tried_again_before_a_throttling_server_allows_it(candidate: Callable[..., Candidate]) -> None:
    client = FakeClient()
    LeaseLock(client, KEY).create(Record("other", 60, 1, 1, 1), LONG)
    client.fail_next("watch", "Lease", TooManyRequestsError("slow down", retry_after=600))
    candidate(client, "b", Config(60, 40, 0.05))
    eventually(lambda: watches(client) == 1)
    reads = len(client.actions)
    eventually(lambda: len(client.actions) > reads + 20)
    assert watches(client) == 1


def test_a_watch_that_fails_or_ends_is_opened_again_by_the_next_attempt(candidate: Callable[..., Candidate]) -> None:
    client = FakeClient()
    LeaseLock(client, KEY).create(Record("other", 60, 1, 1, 1), LONG)
    client.fail_next("watch", "Lease", ServiceUnavailableError("starting"))
    candidate(client, "b", Config(60, 40, 0.05))
    eventually(lambda: watches(client) == 2)
    client.drop_watches()
    eventually(lambda: watches(client) == 3)
    client.compact()  # the version from which it continues is always a recent one
    client.drop_watches()
    eventually(lambda: watches(client) >= 4)


def test_a_lock_that_raises_instead_of_a_watch_is_polled(arena: Arena) -> None:
    class Unwatchable(FaultyLock):
        def watch(self, version: Version) -> Changes:
            raise OSError("no more sockets")

    lock = Unwatchable()
    lock.write(Record("other", 15, 1, 1, 1))
    one = arena.candidate("b", lock=lock).start()
    arena.until(one.started.is_set, within=Config().max_failover())


def test_a_server_that_rejects_the_attempts_is_not_asked_for_a_watch_as_well(
    candidate: Callable[..., Candidate],
) -> None:
    client = FakeClient()
    LeaseLock(client, KEY).create(Record("other", 60, 1, 1, 1), LONG)
    elector = candidate(client, "b", Config(60, 40, 0.05)).elector
    eventually(lambda: watches(client) == 1)
    client.fail_next("get", "Lease", ServiceUnavailableError("overloaded"), times=1000)
    eventually(lambda: elector.failed_attempts > 0)
    client.drop_watches()
    failed = elector.failed_attempts
    eventually(lambda: elector.failed_attempts > failed + 3)
    assert watches(client) == 1


def test_a_candidate_that_stops_leaves_no_thread(
    embedded_cluster: Cluster, living_threads: Callable[[], list[str]]
) -> None:
    key = ObjectKey("default", "watched")
    lock = LeaseLock(embedded_cluster.client, key)
    lock.create(Record("other", 60, 1, 1, 1), LONG)
    stop = threading.Event()
    elector = LeaderElector(lock, "b", RARE, on_started_leading=lambda _: None, on_new_leader=lambda holder: stop.set())
    elector.run(stop)
    assert living_threads() == []


@pytest.mark.kube
def test_the_permission_to_watch_one_lease_is_enough(control_plane: ControlPlane) -> None:
    rules = [
        {
            "apiGroups": ["coordination.k8s.io"],
            "resources": ["leases"],
            "resourceNames": ["watched"],
            "verbs": ["get", "watch"],
        }
    ]
    user = control_plane.add_user("watcher", rules=rules)
    stored = LeaseLock(control_plane.client, "default/watched").create(Record("other", 60, 1, 1, 1), LONG)
    changes = LeaseLock(user.client, "default/watched").watch(stored.version)
    control_plane.client.resource(LEASE).patch("default/watched", {"spec": {"holderIdentity": ""}})
    assert next(iter(changes)).holder == ""
    changes.close()
