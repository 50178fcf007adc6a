"""An elector that is given caches starts its worker only when the caches have caught up with the server."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from informers import (
    Client,
    ForbiddenError,
    ReflectorConfig,
    ServiceUnavailableError,
    SharedInformerFactory,
    SyncTimeout,
)
from leaderelection import Config, LeaderElector, MemoryLock, WorkerFailed
from leaderelection.caches import catch_up
from pysedna.testing import FakeClient
from tests.support.balancer import Balancer
from tests.support.waiting import TIMEOUT, eventually

SECRET = ("v1", "Secret")


@pytest.mark.parametrize("given", ["factory", "informer"])
def test_a_new_leader_sees_what_it_has_missed_while_all_its_connections_hung(cluster, namespace, tmp_path, given):
    config, seen, requests = ReflectorConfig(watch_timeout=3600), [], []
    with (
        Balancer(cluster.kubeconfig, tmp_path) as balancer,
        Client.from_kubeconfig(balancer.kubeconfig, on_request=requests.append) as client,
        SharedInformerFactory(client, namespace=namespace, reflector_config=config) as factory,
    ):
        informer = factory.informer(SECRET)
        eventually(lambda: informer.status().sources[0].connected_age is not None)
        client.raw("GET", "/version")  # leaves an idle connection
        balancer.hang()
        cluster.client.resource(SECRET).create({"metadata": {"namespace": namespace, "name": "missed"}})

        def work(leadership):
            seen.extend(secret.name for secret in informer.lister.list())

        caches = [factory if given == "factory" else informer]
        LeaderElector(MemoryLock(), "a", on_started_leading=work, caches=caches).run(threading.Event())
    assert seen == ["missed"]
    assert not [request for request in requests if "timed out" in request.error], "an old connection was used"


@pytest.fixture
def elector_with_error():
    """elector_with_error(error) -> an elector whose cache has synced, and now gets this error for each list."""
    client, lock = FakeClient(), MemoryLock()
    with SharedInformerFactory(client) as factory:
        factory.informer(SECRET).wait_for_sync(TIMEOUT)

        def make(error):
            client.fail_next("list", "Secret", error, times=1000)
            return lock, LeaderElector(lock, "a", on_started_leading=lambda _: pytest.fail("works"), caches=[factory])

        yield make


def test_a_leader_whose_cache_needs_a_repair_releases_the_lock(elector_with_error):
    lock, elector = elector_with_error(ForbiddenError("no permission"))
    with pytest.raises(WorkerFailed, match="no permission"):
        elector.run(threading.Event())
    assert lock.get(TIMEOUT).holder == ""


def test_a_leader_that_waits_for_its_caches_says_why_and_can_be_stopped(elector_with_error, caplog, monkeypatch):
    monkeypatch.setattr("leaderelection.caches._LOG_INTERVAL", 0.0)
    lock, elector = elector_with_error(ServiceUnavailableError("etcd is down"))
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(elector.run, stop)
        try:
            eventually(lambda: "still waiting for the caches to catch up: etcd is down" in caplog.text)
        finally:
            stop.set()
        running.result()
    assert lock.get(TIMEOUT).holder == ""


@pytest.mark.parametrize("wrong", [lambda factory: factory, lambda factory: [factory.informer(SECRET).lister]])
def test_something_other_than_a_list_of_caches_is_rejected_early(wrong):
    with pytest.raises(TypeError, match="caches"):
        LeaderElector(MemoryLock(), "a", on_started_leading=print, caches=wrong(SharedInformerFactory(FakeClient())))


@pytest.mark.parametrize("problem", ["etcd is down", "the informer was not started"])
def test_a_leader_whose_caches_keep_failing_releases_the_lock_after_two_lease_durations(request_time, problem):
    client, lock = FakeClient(), MemoryLock()
    factory = SharedInformerFactory(client)
    factory.informer(SECRET)
    client.fail_next("list", "Secret", ServiceUnavailableError(problem), times=1000)
    if problem == "etcd is down":
        factory.start()
    config = Config(3600, 3000, 1000)
    elector = LeaderElector(lock, "a", config, on_started_leading=lambda _: pytest.fail("works"), caches=[factory])
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(elector.run, threading.Event())
        eventually(lambda: request_time.advance(3600) or running.done())
    factory.stop()
    with pytest.raises(WorkerFailed, match=f"have not caught up within 7200 s: .*{problem}"):
        running.result()
    assert lock.get(TIMEOUT).holder == ""


def test_a_long_list_without_an_error_does_not_end_the_term():
    class LargeCache:
        waits = 0

        def catch_up(self):
            pass

        def wait_for_sync(self, timeout=None, *, fail_fast=False):
            self.waits += 1
            if self.waits < 5:
                raise SyncTimeout("not yet", "listing")

    assert catch_up([LargeCache()], threading.Event(), name="a", max_wait=0.0)
