"""Managers that elect one of them: who acts, who takes over, and what a lost lease means."""

import threading
from collections.abc import Callable
from queue import SimpleQueue
from types import SimpleNamespace
from typing import Any

import pytest

from informers import ConnectionRefused, ObjectKey
from leaderelection import Config, ElectionConfigError, fenced_update
from leaderelection.fencing import FENCING_ANNOTATION
from pysedna.controller import Context, EventRecorder, LeaderElection, LeadershipLost, Manager, NotLeading
from pysedna.controller.manager.election import Campaign, new_identity
from pysedna.testing import FakeClient
from tests.support.cluster import Cluster
from tests.support.http import http_get
from tests.support.managers import RunManager
from tests.support.threads import SettlingClock, Threads
from tests.support.waiting import TIMEOUT, eventually

CONFIG_MAP = ("v1", "ConfigMap")
LEASE = ("coordination.k8s.io/v1", "Lease")
PATIENT = Config(60, 40, 0.2)  # nobody loses the lease because the machine is busy


class Signs:
    """Runnables and reconciles of one manager, and the signs that they give."""

    def __init__(self) -> None:
        self.led, self.unled, self.reconciled = threading.Event(), threading.Event(), threading.Event()

    def runnable(self, sign: threading.Event) -> Any:
        class Telling:
            name = "telling"

            def run(self, stop: threading.Event) -> None:
                sign.set()
                stop.wait()

        return Telling()


@pytest.fixture
def make(cluster: Cluster, namespace: str) -> Callable[..., tuple[Manager, Signs]]:
    # Released, so that the first manager leads at once.
    cluster.client.resource(LEASE).create({"metadata": {"name": "lock", "namespace": namespace}})

    def make(identity: str, config: Config = PATIENT, **options: Any) -> tuple[Manager, Signs]:
        election = LeaderElection(ObjectKey(namespace, "lock"), config, identity)
        options = {"http": None, "namespaces": [namespace], **options}
        manager = Manager(cluster.client, name=identity, leader_election=election, **options)
        signs = Signs()
        manager.add(signs.runnable(signs.led))
        manager.add(signs.runnable(signs.unled), needs_leadership=False)
        manager.controller("maps", CONFIG_MAP, lambda key, context: signs.reconciled.set())
        return manager, signs

    return make


@pytest.fixture
def one_object(cluster: Cluster, namespace: str) -> None:
    cluster.client.resource(CONFIG_MAP).create({"metadata": {"name": "one", "namespace": namespace}})


def holder(cluster: Any, namespace: str) -> str:
    return cluster.client.resource(LEASE).get(f"{namespace}/lock")["spec"].get("holderIdentity") or ""


def renewed(cluster: Any, namespace: str) -> str:
    time: str = cluster.client.resource(LEASE).get(f"{namespace}/lock")["spec"]["renewTime"]
    return time


@pytest.mark.usefixtures("one_object")
def test_one_replica_leads_and_the_other_takes_over_when_it_stops(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    first, signs = make("first")
    running = run(first)
    assert signs.reconciled.wait(TIMEOUT)
    second, others = make("second")
    run(second)
    assert others.unled.wait(TIMEOUT)
    assert first.is_leader()
    assert not second.is_leader()
    assert not others.led.is_set()
    assert running.stop() is None
    assert others.reconciled.wait(TIMEOUT)
    assert holder(cluster, namespace) == "second"


@pytest.mark.usefixtures("one_object")
def test_a_controller_that_needs_no_leadership_runs_on_every_replica(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    first, signs = make("first")
    run(first)
    assert signs.led.wait(TIMEOUT)
    second, others = make("second")
    wrote = threading.Event()

    def reconcile(key: ObjectKey, context: Context) -> None:
        context.client.resource(CONFIG_MAP).patch(key, {"data": {"seen": "true"}})
        wrote.set()

    second.controller("everywhere", CONFIG_MAP, reconcile, needs_leadership=False)
    run(second)
    assert wrote.wait(TIMEOUT)
    assert not second.is_leader()
    assert not others.reconciled.is_set()


@pytest.mark.usefixtures("one_object")
def test_the_lease_is_renewed_while_a_worker_finishes(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    first, _ = make("first")
    begun, release = threading.Event(), threading.Event()

    def slow(key: ObjectKey, context: Context) -> None:
        begun.set()
        release.wait(TIMEOUT)
        context.client.resource(CONFIG_MAP).get(key)  # still allowed: it still leads

    first.controller("slow", CONFIG_MAP, slow)
    running = run(first)
    assert begun.wait(TIMEOUT)
    second, others = make("second")
    run(second)
    assert others.unled.wait(TIMEOUT)
    running.request_stop()
    for _ in range(5):
        before = renewed(cluster, namespace)
        eventually(lambda before=before: renewed(cluster, namespace) > before)
    assert not others.led.is_set()
    assert holder(cluster, namespace) == "first"
    release.set()
    assert running.wait() is None
    assert others.led.wait(TIMEOUT)


def test_a_standby_that_is_stopped_does_not_become_leader(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager
) -> None:
    first, signs = make("first")
    leading = run(first)
    assert signs.led.wait(TIMEOUT)
    second, others = make("second")
    standby = run(second)
    assert others.unled.wait(TIMEOUT)
    assert standby.stop() is None
    assert not others.led.is_set()
    assert leading.stop() is None


@pytest.mark.usefixtures("one_object", "patient_shutdown")
def test_a_lost_lease_ends_the_manager_without_waiting_and_its_runs_may_not_act(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    manager, _ = make("first")
    begun, lost, release = threading.Event(), threading.Event(), threading.Event()
    seen: list[BaseException] = []

    def slow(key: ObjectKey, context: Context) -> None:
        begun.set()
        release.wait(TIMEOUT)
        try:
            context.client.resource(CONFIG_MAP).delete(key)
        except NotLeading as error:
            seen.append(error)
            raise
        finally:
            lost.set()

    manager.controller("slow", CONFIG_MAP, slow)
    running = run(manager)
    assert begun.wait(TIMEOUT)
    leases = cluster.client.resource(LEASE)
    leases.patch(f"{namespace}/lock", {"spec": {"holderIdentity": "thief", "leaseDurationSeconds": 60}})
    error = running.wait()
    assert isinstance(error, LeadershipLost)
    assert str(error) == f"first lost the lease {namespace}/lock: 'thief' holds the lock; thief leads now"
    assert not lost.is_set()
    release.set()
    assert lost.wait(TIMEOUT)
    assert len(seen) == 1
    assert holder(cluster, namespace) == "thief"
    assert cluster.client.resource(CONFIG_MAP).get(f"{namespace}/one").name == "one"


@pytest.mark.usefixtures("one_object")
def test_the_lease_of_a_worker_that_hangs_is_not_given_back(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    manager, _ = make("first", graceful_timeout=0.1)
    begun, release = threading.Event(), threading.Event()
    manager.controller("stuck", CONFIG_MAP, lambda key, context: begun.set() or (release.wait(TIMEOUT) and None))
    running = run(manager)
    assert begun.wait(TIMEOUT)
    running.stop()
    assert holder(cluster, namespace) == "first"
    release.set()


@pytest.mark.usefixtures("patient_shutdown")
def test_lease_events_record_who_led_and_why_leadership_ended(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    def told() -> list[tuple[str, str]]:
        lease = cluster.client.resource(LEASE).get(f"{namespace}/lock")
        events = cluster.client.resource("v1", "Event").list(namespace=namespace)
        mine = [event for event in events if event["involvedObject"].get("uid") == lease.uid]
        assert {event["reason"] for event in mine} <= {"LeaderElection"}
        return sorted((event["type"], event["message"]) for event in mine)

    first, signs = make("first")
    running = run(first)
    assert signs.led.wait(TIMEOUT)
    assert running.stop() is None
    assert told() == [("Normal", "first became leader"), ("Normal", "first stopped leading")]
    second, signs = make("second")
    running = run(second)
    assert signs.led.wait(TIMEOUT)
    thief = {"spec": {"holderIdentity": "thief", "leaseDurationSeconds": 60}}
    cluster.client.resource(LEASE).patch(f"{namespace}/lock", thief)
    assert isinstance(running.wait(), LeadershipLost)
    eventually(lambda: ("Warning", "second lost the lease: 'thief' holds the lock") in told())


def test_a_lease_that_could_not_be_renewed_is_reported_with_the_deadline_and_the_last_error(
    monkeypatch: pytest.MonkeyPatch, own_threads: Threads
) -> None:
    client = FakeClient({"apiVersion": LEASE[0], "kind": LEASE[1], "metadata": {"namespace": "a", "name": "lock"}})
    failures: SimpleQueue[BaseException] = SimpleQueue()
    leaders: Any = SimpleNamespace(
        start=lambda: client.fail_next("*", "Lease", ConnectionRefused("connection refused"), times=1000),
        request_stop=lambda: None,
        join=lambda: None,
    )
    events: list[Any] = []
    settings, clock = LeaderElection("a/lock", Config(2, 1, 0.1), "first"), SettlingClock(own_threads)
    monkeypatch.setattr("leaderelection.elector.BootClock", lambda: clock)
    campaign = Campaign(settings, client, leaders, on_failure=failures.put, recorder=EventRecorder("x", events.append))
    campaign.start()
    for _ in range(2):
        clock.advance(0.5)
    error = failures.get(timeout=TIMEOUT)
    campaign.cancel(TIMEOUT)
    assert str(error) == (
        "first lost the lease a/lock: the lease was not renewed within 1 s (renew_deadline); "
        "last error: connection refused; the current leader is unknown"
    )
    assert [event.message for event in events] == ["first became leader"]  # nothing that the server would not get


def test_while_the_api_server_is_down_a_standby_keeps_running_and_keeps_its_caches(run: RunManager) -> None:
    held = {"holderIdentity": "other", "leaseDurationSeconds": 60}
    lease = {"apiVersion": LEASE[0], "kind": LEASE[1], "metadata": {"namespace": "a", "name": "lock"}, "spec": held}
    client = FakeClient(lease, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "a", "name": "one"}})
    manager = Manager(client, name="x", http=None, leader_election=LeaderElection("a/lock", PATIENT, "standby"))
    cache = manager.informers.informer(CONFIG_MAP)
    running = run(manager)
    eventually(lambda: manager.leader()[0] == "other")
    client.fail_next("*", "*", ConnectionRefused("connection refused"), times=100_000)
    client.drop_watches()
    eventually(lambda: cache.status().last_error)

    def failed_attempts() -> float:
        name = "leader_election_failed_attempts_total"
        return sum(
            sample.value for metric in manager.registry.collect() for sample in metric.samples if sample.name == name
        )

    eventually(lambda: failed_attempts() >= 3)
    assert running.is_running()
    assert [obj.name for obj in cache.lister.list()] == ["one"]


@pytest.mark.usefixtures("patient_shutdown")
def test_a_lost_lease_is_not_reported_as_expiring_while_workers_are_still_running(
    caplog: pytest.LogCaptureFixture,
) -> None:
    client = FakeClient({"apiVersion": LEASE[0], "kind": LEASE[1], "metadata": {"namespace": "a", "name": "lock"}})
    failures: SimpleQueue[BaseException] = SimpleQueue()
    thief = {"spec": {"holderIdentity": "thief", "leaseDurationSeconds": 60}}
    returned = threading.Event()
    leaders: Any = SimpleNamespace(
        start=lambda: client.resource(LEASE).patch("a/lock", thief),
        request_stop=lambda: None,
        join=lambda: returned.wait(TIMEOUT),
    )
    settings, recorder = LeaderElection("a/lock", PATIENT, "first"), EventRecorder("x", lambda event: None)
    campaign = Campaign(settings, client, leaders, on_failure=failures.put, recorder=recorder)
    campaign.start()
    assert str(failures.get(timeout=TIMEOUT)).endswith("thief leads now")
    campaign.cancel(TIMEOUT)
    returned.set()
    assert "did not return" in caplog.text
    assert "will expire" not in caplog.text


def test_a_manager_gives_its_term_to_fenced_writes(
    make: Callable[..., tuple[Manager, Signs]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    manager, _ = make("first")
    with pytest.raises(NotLeading):
        _ = manager.leadership
    written = threading.Event()

    def reconcile(key: ObjectKey, context: Context) -> None:
        fenced_update(manager.leadership, context.client.resource(CONFIG_MAP), key, lambda draft: None)
        written.set()

    manager.controller("fenced", CONFIG_MAP, reconcile)
    cluster.client.resource(CONFIG_MAP).create({"metadata": {"name": "one", "namespace": namespace}})
    run(manager)
    assert written.wait(TIMEOUT)
    stored = cluster.client.resource(CONFIG_MAP).get(f"{namespace}/one")
    assert stored.annotations[FENCING_ANNOTATION] == str(manager.leadership.token.resource_version)


def test_health_and_metrics_report_the_election(make: Callable[..., tuple[Manager, Signs]], run: RunManager) -> None:
    manager, signs = make("first", http="127.0.0.1:0")
    run(manager)
    assert signs.led.wait(TIMEOUT)
    status, text = http_get(f"http://{manager.http_address}/healthz?verbose")
    assert status == 200
    assert "[+]leader-election ok" in text
    assert 'leader_election_master_status{name="lock"} 1.0' in http_get(f"http://{manager.http_address}/metrics")[1]


def test_an_unsafe_configuration_is_refused_when_the_manager_is_created(
    make: Callable[..., tuple[Manager, Signs]],
) -> None:
    with pytest.raises(ElectionConfigError):
        make("first", Config(lease_duration=1, renew_deadline=2, retry_period=0.1))


def test_generated_identities_differ() -> None:
    assert len({new_identity() for _ in range(100)}) == 100


def test_a_replica_is_not_ready_until_the_namespace_of_its_lease_exists(
    run: RunManager, cluster: Cluster, namespace: str
) -> None:
    def readiness() -> tuple[int, str]:
        return http_get(f"http://{eventually(lambda: manager.http_address)}/readyz")

    election = LeaderElection(ObjectKey(f"{namespace}-late", "lock"), PATIENT)
    manager = Manager(cluster.client, name="early", namespaces=[namespace], leader_election=election)
    manager.controller("maps", CONFIG_MAP, lambda key, context: None)
    run(manager)
    eventually(lambda: f'"{namespace}-late" not found' in readiness()[1])
    assert readiness()[0] == 500
    cluster.client.resource("v1", "Namespace").create({"metadata": {"name": f"{namespace}-late"}})
    eventually(lambda: readiness()[0] == 200)
    assert not manager.is_leader()  # it waits for a lease duration, like a standby
