"""A manager's life against an API server over HTTP: what is called when, and how it ends."""

import logging
import os
import re
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable
from typing import Any

import pytest

from informers import Client, ObjectKey
from pysedna.controller import (
    AddressUnavailable,
    Context,
    DuplicateName,
    Manager,
    ManagerStopped,
    Result,
    RunnableFailed,
    ShutdownTimeout,
)
from pysedna.testing import FakeClient
from pysedna.testing.cluster import LocalCluster
from tests.support.cluster import Cluster
from tests.support.http import http_get
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT, eventually

CONFIG_MAP = ("v1", "ConfigMap")


def config_map(name: str, **data: str) -> dict[str, Any]:
    return {"metadata": {"name": name}, "data": data}


class Blocking:
    """A runnable that says when it runs and when it was told to stop."""

    def __init__(self, name: str = "blocking", on_stop: Callable[[], None] = lambda: None) -> None:
        self.name = name
        self.running = threading.Event()
        self.stopped = threading.Event()
        self._on_stop = on_stop

    def run(self, stop: threading.Event) -> None:
        self.running.set()
        stop.wait()
        self._on_stop()
        self.stopped.set()


@pytest.fixture
def make(cluster: Cluster, namespace: str) -> Callable[..., Manager]:
    def make(**options: Any) -> Manager:
        return Manager(cluster.client, **{"name": "m", "namespaces": [namespace], "http": None, **options})

    return make


@pytest.fixture
def create(cluster: Cluster, namespace: str) -> Callable[..., Any]:
    def create(name: str, **data: str) -> Any:
        body = config_map(name, **data)
        body["metadata"]["namespace"] = namespace
        return cluster.client.resource(CONFIG_MAP).create(body)

    return create


def test_no_reconcile_runs_before_the_cache_holds_all_first_objects(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager
) -> None:
    for number in range(20):
        create(f"c{number}")
    manager = make()
    seen: list[int] = []
    done = threading.Event()
    lister = manager.informers.informer(CONFIG_MAP).lister

    def reconcile(key: ObjectKey, context: Context) -> None:
        if not seen:
            seen.append(len(lister.list()))
            done.set()

    manager.controller("maps", CONFIG_MAP, reconcile)
    run(manager)
    assert done.wait(TIMEOUT)
    assert seen == [20]


def test_initial_objects_are_queued_at_low_priority_and_changes_at_normal(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager, cluster: Cluster
) -> None:
    first = create("first")
    priorities: dict[str, int] = {}
    seen = {name: threading.Event() for name in ("first", "later")}

    def reconcile(key: ObjectKey, context: Context) -> None:
        priorities.setdefault(key.name, context.priority)
        seen[key.name].set()

    manager = make()
    manager.controller("maps", CONFIG_MAP, reconcile)
    run(manager)
    assert seen["first"].wait(TIMEOUT)
    create("later")
    assert seen["later"].wait(TIMEOUT)
    assert priorities == {"first": -100, "later": 0}
    assert first.name == "first"


def test_an_object_does_not_wait_for_the_backlog_of_another_namespace(run: RunManager) -> None:
    order: list[str] = []
    proceed = threading.Event()

    def reconcile(key: ObjectKey, context: Context) -> None:
        proceed.wait(TIMEOUT)
        order.append(key.namespace)

    manager = Manager(FakeClient(), name="m", http=None)
    controller = manager.controller("maps", CONFIG_MAP, reconcile, workers=1)
    run(manager)
    for key in [*(f"busy/{number}" for number in range(50)), "quiet/a"]:
        controller.enqueue(key)
    proceed.set()
    eventually(lambda: len(order) == 51)
    assert order.index("quiet") <= 2


def test_a_child_leads_to_its_owner(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    from pysedna.controller import owner_reference

    keys: list[ObjectKey] = []
    manager = make()
    manager.controller("maps", CONFIG_MAP, lambda key, context: keys.append(key), owns=[("v1", "Secret")])
    owner = create("owner")
    run(manager)
    eventually(lambda: ObjectKey(namespace, "owner") in keys)
    keys.clear()
    metadata = {"name": "child", "namespace": namespace, "ownerReferences": [owner_reference(owner)]}
    cluster.client.resource("v1", "Secret").create({"metadata": metadata})
    eventually(lambda: keys == [ObjectKey(namespace, "owner")])


def test_a_cluster_scoped_owner_is_found_too(cluster: Cluster, run: RunManager, namespace: str) -> None:
    from pysedna.controller import owner_reference

    keys: list[ObjectKey] = []
    manager = Manager(cluster.client, name="m", http=None)
    manager.controller("nodes", ("v1", "Node"), lambda key, context: keys.append(key), owns=[CONFIG_MAP])
    node = cluster.client.resource("v1", "Node").create({"metadata": {"name": f"n-{namespace}"}, "spec": {}})
    run(manager)
    eventually(lambda: node.key in keys)
    keys.clear()
    metadata = {"name": "child", "namespace": namespace, "ownerReferences": [owner_reference(node)]}
    cluster.client.resource(CONFIG_MAP).create({"metadata": metadata})
    eventually(lambda: node.key in keys)  # other tests may have left nodes in the cluster


def test_a_runnable_added_to_a_running_manager_starts_at_once(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager
) -> None:
    manager, keys, late = make(), [], Blocking()
    early = Blocking("early")
    manager.add(early)
    run(manager)
    assert early.running.wait(TIMEOUT)
    create("one")
    manager.add(late)
    manager.controller("late", CONFIG_MAP, lambda key, context: keys.append(key.name))
    assert late.running.wait(TIMEOUT)
    eventually(lambda: "one" in keys)


def test_a_running_reconcile_is_waited_for_and_nothing_new_begins(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager
) -> None:
    begun, release, finished = threading.Event(), threading.Event(), []

    def reconcile(key: ObjectKey, context: Context) -> None:
        begun.set()
        release.wait(TIMEOUT)
        assert context.stop.is_set()
        finished.append(key.name)

    create("a")
    create("b")
    manager = make()
    manager.controller("maps", CONFIG_MAP, reconcile)
    running = run(manager)
    assert begun.wait(TIMEOUT)
    running.request_stop()
    assert running.is_running()
    manager._lifecycle.leaders.stop.wait(TIMEOUT)
    release.set()
    assert running.wait() is None
    assert len(finished) == 1


@pytest.mark.parametrize("seconds", [0.0, 0.2])
def test_runnables_that_outlast_the_grace_period_are_named(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager, seconds: float
) -> None:
    begun, release = threading.Event(), threading.Event()

    def reconcile(key: ObjectKey, context: Context) -> None:
        begun.set()
        release.wait(TIMEOUT)

    create("a")
    manager = make(graceful_timeout=seconds)
    manager.controller("maps", CONFIG_MAP, reconcile)
    running = run(manager)
    assert begun.wait(TIMEOUT)
    error = running.stop()
    release.set()
    assert isinstance(error, ShutdownTimeout)
    assert error.names == ("maps",)


def test_a_negative_graceful_time_waits_for_ever(make: Callable[..., Manager], run: RunManager) -> None:
    release = threading.Event()
    slow = Blocking("slow", on_stop=lambda: release.wait(TIMEOUT) and None)
    manager = make(graceful_timeout=-1)
    manager.add(slow)
    running = run(manager)
    assert slow.running.wait(TIMEOUT)
    running.request_stop()
    with pytest.raises(AssertionError, match="still runs"):
        running.wait(0.5)
    release.set()
    assert running.wait() is None


def test_a_runnable_that_raises_stops_everything_else(make: Callable[..., Manager], run: RunManager) -> None:
    class Raising:
        name = "raising"

        def run(self, stop: threading.Event) -> None:
            raise OSError("disk full")

    other, unled = Blocking(), Blocking("unled")
    manager = make()
    manager.add(other)
    manager.add(unled, needs_leadership=False)
    manager.add(Raising())
    error = run(manager).wait()
    assert isinstance(error, RunnableFailed)
    assert str(error) == "raising failed: OSError: disk full"
    assert isinstance(error.__cause__, OSError)
    assert other.stopped.is_set() or not other.running.is_set()
    assert unled.stopped.is_set()


def test_a_reconcile_that_wants_to_end_the_process_ends_the_manager(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager
) -> None:
    def reconcile(key: ObjectKey, context: Context) -> None:
        raise SystemExit(3)

    create("a")
    manager = make()
    manager.controller("maps", CONFIG_MAP, reconcile)
    error = run(manager).wait()
    assert isinstance(error, RunnableFailed)
    assert isinstance(error.__cause__, SystemExit)


@pytest.mark.usefixtures("patient_shutdown")
def test_the_manager_stops_other_runnables_before_workers_while_caches_and_health_still_serve(
    cluster: Cluster, namespace: str, run: RunManager
) -> None:
    manager = Manager(cluster.client, name="m", namespaces=[namespace])
    order: list[tuple[str, bool, int]] = []
    informer = manager.informers.informer(CONFIG_MAP)

    def note(name: str) -> None:
        status, _ = http_get(f"http://{manager.http_address}/healthz")
        order.append((name, informer.status().state == "stopped", status))

    unled, led = Blocking("unled", lambda: note("others")), Blocking("led", lambda: note("leaders"))
    manager.add(led)
    manager.add(unled, needs_leadership=False)
    running = run(manager)
    assert led.running.wait(TIMEOUT)
    assert unled.running.wait(TIMEOUT)
    assert running.stop() is None
    assert order == [("others", False, 200), ("leaders", False, 200)]
    assert manager.http_address is None
    assert informer.status().state == "stopped"


@pytest.mark.usefixtures("patient_shutdown")
def test_nothing_is_left_running(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager, living_threads: Callable[[], list[str]]
) -> None:
    create("a")
    done = threading.Event()
    manager = make(http="127.0.0.1:0")
    manager.controller("maps", CONFIG_MAP, lambda key, context: done.set(), workers=3)
    running = run(manager)
    assert done.wait(TIMEOUT)
    assert running.stop() is None
    assert living_threads() == []


def test_a_stopped_manager_cannot_be_run_or_extended(make: Callable[..., Manager], run: RunManager) -> None:
    manager = make()
    running = run(manager)
    running.stop()
    with pytest.raises(ManagerStopped):
        manager.run(threading.Event())
    with pytest.raises(ManagerStopped):
        manager.add(Blocking())
    with pytest.raises(ManagerStopped):
        manager.controller("late", CONFIG_MAP, lambda key, context: None)


def test_a_stop_that_is_set_before_the_start_stops_it(make: Callable[..., Manager], run: RunManager) -> None:
    stop = threading.Event()
    stop.set()
    manager, never = make(), Blocking()
    manager.add(never)
    manager.run(stop)
    assert not never.running.is_set()


def test_two_controllers_of_one_name_are_refused(make: Callable[..., Manager]) -> None:
    manager = make()
    manager.controller("maps", CONFIG_MAP, lambda key, context: None)
    with pytest.raises(DuplicateName, match="maps"):
        manager.controller("maps", CONFIG_MAP, lambda key, context: None)


@pytest.mark.parametrize("options", [{"workers": 0}, {"timeout": 0}])
def test_invalid_options_are_refused(make: Callable[..., Manager], options: dict) -> None:
    with pytest.raises(ValueError, match=next(iter(options)).rstrip("s")):
        make().controller("maps", CONFIG_MAP, lambda key, context: None, **options)


def test_an_address_in_use_ends_the_start(make: Callable[..., Manager], run: RunManager) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        error = run(make(http=f"127.0.0.1:{taken.getsockname()[1]}")).wait()
    assert isinstance(error, AddressUnavailable)


def test_the_manager_is_ready_when_caches_have_synced_and_metrics_count_reconciles(
    make: Callable[..., Manager], create: Callable[..., Any], run: RunManager
) -> None:
    create("a")
    manager = make(http="127.0.0.1:0")
    manager.controller("maps", CONFIG_MAP, lambda key, context: Result(requeue_after=1000))
    run(manager)
    eventually(lambda: manager.http_address)
    eventually(lambda: http_get(f"http://{manager.http_address}/readyz")[0] == 200)
    wanted = 'controller_runtime_reconcile_total{controller="maps",result="requeue_after"} 1.0'
    eventually(lambda: wanted in http_get(f"http://{manager.http_address}/metrics")[1])
    metrics = http_get(f"http://{manager.http_address}/metrics")[1]
    assert 'workqueue_depth{controller="maps",name="maps"} 0.0' in metrics
    assert "informer_objects{name=" in metrics


def test_an_unreachable_server_is_named_and_makes_it_not_ready(
    run: RunManager, caplog: pytest.LogCaptureFixture, reserved_port: int
) -> None:
    address = f"http://127.0.0.1:{reserved_port}"
    caplog.set_level(logging.WARNING)
    with Client.from_url(address) as client:
        manager = Manager(client, name="lonely")
        manager.controller("maps", CONFIG_MAP, lambda key, context: None)
        running = run(manager)
        url = f"http://{eventually(lambda: manager.http_address)}"
        eventually(lambda: "refused" in http_get(f"{url}/readyz")[1])
        status, text = http_get(f"{url}/readyz")
        assert status == 500
        assert address in text
        assert http_get(f"{url}/healthz")[0] == 200
        eventually(lambda: re.search(f"is waiting for caches.*{address}.*refused", caplog.text))
        assert running.stop() is None


def test_caches_that_wait_for_one_reason_are_named_together_and_name_the_address_once(
    run: RunManager, caplog: pytest.LogCaptureFixture, reserved_port: int
) -> None:
    address = f"http://127.0.0.1:{reserved_port}"
    with Client.from_url(address) as client:
        manager = Manager(client, name="lonely")
        manager.controller("maps", CONFIG_MAP, lambda key, context: None, owns=[("apps/v1", "Deployment")])
        running = run(manager)
        url = f"http://{eventually(lambda: manager.http_address)}"
        said = f"v1 ConfigMap, apps/v1 Deployment: {address}: connection refused\n"
        eventually(lambda: f"caches failed: {said}" in http_get(f"{url}/readyz")[1])
        eventually(lambda: f"v1 ConfigMap: {address}: connection refused" in caplog.messages)
        assert running.stop() is None


@pytest.mark.slow
def test_the_manager_is_not_ready_during_an_outage_and_resumes_afterwards(run: RunManager, reserved_port: int) -> None:
    first = LocalCluster(controllers=False, port=reserved_port)
    first.start()
    address = first.address
    seen: list[ObjectKey] = []
    with Client.from_url(address) as client:
        manager = Manager(client, name="m")
        manager.controller("maps", CONFIG_MAP, lambda key, context: seen.append(key))
        running = run(manager)
        url = f"http://{eventually(lambda: manager.http_address)}/readyz"
        eventually(lambda: http_get(url)[0] == 200)
        first.stop()
        eventually(lambda: address in http_get(url)[1])
        assert http_get(url)[0] == 500
        with LocalCluster(controllers=False, port=reserved_port) as second:
            body = {"metadata": {"name": "here", "namespace": "default"}}
            second.client.resource(CONFIG_MAP).create(body)
            eventually(lambda: ObjectKey("default", "here") in seen)
            eventually(lambda: http_get(url)[0] == 200)
            assert running.stop() is None


PROGRAM = """
import sys, threading
from informers import Client
from pysedna.controller import Manager

manager = Manager(Client.from_kubeconfig(sys.argv[1]), name="m", http=None)

class Ready:
    def run(self, stop):
        print("running", flush=True)
        stop.wait()
        print("stopping", flush=True)

manager.add(Ready())
manager.run()
print("ended", flush=True)
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_it_in_the_main_thread(cluster: Cluster, number: int) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", PROGRAM, cluster.kubeconfig], stdout=subprocess.PIPE, text=True, env={**os.environ}
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "running\n"
        process.send_signal(number)
        assert process.stdout.read() == "stopping\nended\n"
        assert process.wait(TIMEOUT) == 0


AT_WORK = """
import sys
from informers import Client
from pysedna.controller import Manager

manager = Manager(Client.from_kubeconfig(sys.argv[1]), name="m", http=None)

def reconcile(key, context):
    if key.name == "default":
        print("begun", flush=True)
        context.stop.wait()
        context.client.resource("v1", "Namespace").patch(key, {"metadata": {"annotations": {"finished": sys.argv[2]}}})

manager.controller("namespaces", ("v1", "Namespace"), reconcile)
manager.run()
"""


def test_a_reconcile_that_runs_when_the_signal_comes_can_finish_its_writes(cluster: Cluster, namespace: str) -> None:
    command = [sys.executable, "-c", AT_WORK, cluster.kubeconfig, namespace]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "begun\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait(TIMEOUT) == 0
    assert cluster.client.resource("v1", "Namespace").get("default").annotations["finished"] == namespace
