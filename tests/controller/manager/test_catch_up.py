"""A new leader acts only on caches that are at least as new as its election."""

import threading
from queue import SimpleQueue
from types import SimpleNamespace

import pytest

from informers import ForbiddenError, ObjectKey
from leaderelection import Config
from pysedna.controller import LeaderElection, Manager, RunnableFailed
from pysedna.testing import FakeClient
from tests.support.http import http_get
from tests.support.silence import Network
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock

CONFIG_MAP, SECRET, LEASE = ("v1", "ConfigMap"), ("v1", "Secret"), ("coordination.k8s.io/v1", "Lease")
CONFIG = Config(3600, 3000, 0.05)


class Standby:
    """A manager whose Lease is held by another process, with a ConfigMap and a Secret in two namespaces."""

    def __init__(self, **options):
        self.client = FakeClient()
        lease = {"metadata": {"namespace": "default", "name": "lock"}, "spec": {"holderIdentity": "old"}}
        self.client.resource(LEASE).create(lease)
        for kind in (CONFIG_MAP, SECRET):
            for namespace in "ab":
                self.client.resource(kind).create({"metadata": {"namespace": namespace, "name": "x"}})
        self.network = Network(self.client)
        election = LeaderElection("default/lock", CONFIG)
        self.manager = Manager(self.network.client, name="new", leader_election=election, **{"http": None, **options})

    def miss_a_change(self):
        informers = self.manager.informers.informers()
        eventually(lambda: self.network.watches == sum(len(each.status().sources) for each in informers))
        self.network.silence()
        for kind in (CONFIG_MAP, SECRET):
            for namespace in "ab":
                self.client.resource(kind).patch(f"{namespace}/x", {"metadata": {"labels": {"age": "new"}}})

    def forbid(self, kind, namespace=""):
        def check(request):
            if request.info.kind == kind[1] and request.namespace == namespace:
                raise ForbiddenError("no longer allowed")

        self.network.before_call = check

    def elect(self):
        self.client.resource(LEASE).patch("default/lock", {"spec": {"holderIdentity": ""}})
        eventually(self.manager.is_leader)


@pytest.mark.parametrize("reader", ["own kind", "owned kind", "undeclared cache", "runnable"])
def test_a_new_leader_sees_changes_that_its_silent_watches_missed(run, reader):
    standby, seen = Standby(namespaces=["a", "b"]), SimpleQueue()
    manager = standby.manager
    lister = manager.informers.informer(CONFIG_MAP if reader == "own kind" else SECRET).lister

    def read(*arguments):
        seen.put(lister.get("b/x").labels.get("age"))

    if reader == "runnable":
        manager.add(SimpleNamespace(run=read))
    else:
        manager.controller("maps", CONFIG_MAP, read, owns=[SECRET] if reader == "owned kind" else [])
    run(manager)
    standby.miss_a_change()
    standby.elect()
    assert seen.get(timeout=TIMEOUT) == "new"
    assert standby.network.dropped_idle_connections.is_set()


def test_a_namespace_that_has_become_forbidden_holds_back_only_its_own_objects(run):
    standby, seen = Standby(namespaces=["a", "b"]), SimpleQueue()
    controller = standby.manager.controller("maps", CONFIG_MAP, lambda key, context: seen.put(key))
    run(standby.manager)
    standby.miss_a_change()
    standby.forbid(CONFIG_MAP, "a")
    standby.elect()
    assert seen.get(timeout=TIMEOUT) == ObjectKey("b", "x")
    assert controller.caches[0].holds_back(ObjectKey("a", "x"))


def test_a_cache_that_cannot_catch_up_holds_back_only_the_controllers_that_use_it(run):
    standby, seen = Standby(), SimpleQueue()
    maps = standby.manager.controller("maps", CONFIG_MAP, lambda key, context: seen.put("maps"))
    standby.manager.controller("secrets", SECRET, lambda key, context: seen.put("secrets"))
    run(standby.manager)
    standby.miss_a_change()
    standby.forbid(CONFIG_MAP)
    standby.elect()
    assert [seen.get(timeout=TIMEOUT) for _ in "ab"] == ["secrets", "secrets"]
    assert not maps.is_ready()


def test_a_leader_that_cannot_update_any_cache_gives_up_the_lease(run):
    standby, seen = Standby(clock=(clock := FakeClock())), []
    standby.manager.controller("maps", CONFIG_MAP, lambda key, context: seen.append(key))
    running = run(standby.manager)
    standby.miss_a_change()
    standby.forbid(CONFIG_MAP)
    standby.elect()
    eventually(lambda: clock.advance(CONFIG.lease_duration) or not running.is_running())
    error = running.wait()
    assert isinstance(error, RunnableFailed)
    assert "older than the election: v1 ConfigMap: " in str(error)
    assert "no longer allowed" in str(error)
    assert standby.client.resource(LEASE).get("default/lock")["spec"]["holderIdentity"] == ""
    assert not seen


def test_a_list_that_hangs_is_logged_and_fails_readiness_until_it_arrives(run, caplog):
    standby = Standby(clock=(clock := FakeClock()), http="127.0.0.1:0")
    manager, answer, reconciled = standby.manager, threading.Event(), threading.Event()
    manager.controller("maps", CONFIG_MAP, lambda key, context: reconciled.set())
    run(manager)
    standby.miss_a_change()
    standby.network.before_call = lambda request: request.verb == "list" and answer.wait(TIMEOUT)
    standby.elect()
    assert http_get(f"http://{manager.http_address}/readyz")[0] == 200
    eventually(lambda: clock.advance(5) or "v1 ConfigMap: no answer from the server yet" in caplog.text)
    assert http_get(f"http://{manager.http_address}/readyz")[0] != 200
    assert not reconciled.is_set()
    answer.set()
    assert reconciled.wait(TIMEOUT)
    assert http_get(f"http://{manager.http_address}/readyz")[0] == 200
