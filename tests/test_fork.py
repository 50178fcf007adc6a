"""A forked child works on its own, or says that it cannot, and never disturbs its parent."""

import multiprocessing
import os
import pickle
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, contextmanager
from operator import itemgetter
from queue import SimpleQueue

import pytest

from informers import Client, ConnectionReset, InformerInherited, SharedInformerFactory, SyncError
from leaderelection import LeaderElector, LeaseLock, NotLeading
from pysedna.controller import Manager, errors
from pysedna.controller.manager.signals import on_signals
from pysedna.testing.cluster import LocalCluster
from tests.support.ports import reserve_port
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
FORK = multiprocessing.get_context("fork")
KIND = ("v1", "ConfigMap")


def named(name):
    return {"metadata": {"name": name, "namespace": "default"}}


@pytest.fixture
def cluster(reserved_port):
    with LocalCluster(controllers=False, port=reserved_port) as cluster:
        cluster.client.resource(KIND).create(named("a"))
        yield cluster


@contextmanager
def child(function, exit_code=0):
    process = FORK.Process(target=function)
    process.start()
    try:
        yield process
        process.join(TIMEOUT)
        assert process.exitcode == exit_code
    finally:
        process.kill()
        process.join()


def run_in_child(function):
    with child(function):
        pass


@contextmanager
def running(run):
    stop = threading.Event()
    thread = threading.Thread(target=run, args=(stop,))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def locks_of(root):
    """Find the locks in everything that `root` refers to, so that a lock that is added later is tested too."""
    kinds = (type(threading.Lock()), type(threading.RLock()), threading.Condition)
    seen, pending = {}, [root]
    while pending:
        obj = pending.pop()
        if id(obj) in seen or isinstance(obj, threading.Thread):
            continue
        seen[id(obj)] = obj
        if isinstance(obj, dict | list | set | tuple):
            pending += obj.values() if isinstance(obj, dict) else obj
        elif type(obj).__module__.startswith(("informers", "workqueue", "leaderelection", "urllib3")):
            names = [*getattr(obj, "__dict__", ()), *getattr(obj, "__slots__", ())]
            pending += [getattr(obj, name, None) for name in names]
    return [obj for obj in seen.values() if isinstance(obj, kinds)]


def run_in_child_while_locked(root, function):
    held = threading.Event()

    def hold(stop):
        while not stop.is_set():
            with ExitStack() as stack:
                for lock in locks_of(root):
                    if not lock.acquire(timeout=0.05):
                        break  # start over: its holder may need one of the others
                    stack.callback(lock.release)
                else:
                    held.set()
                    stop.wait()

    with ExitStack() as stack, running(hold):
        assert held.wait(TIMEOUT)
        stack.enter_context(child(function))


def test_each_process_gets_the_responses_to_its_own_requests(cluster):
    maps = cluster.client.resource(KIND)
    maps.create(named("b"))

    def read(name):
        assert {maps.get(f"default/{name}", timeout=TIMEOUT).name for _ in range(50)} == {name}

    with child(lambda: read("a")):
        read("b")


def test_a_client_works_whatever_locks_were_held(cluster):
    def use():
        assert maps.get("default/a").metadata == obj.metadata
        with SharedInformerFactory(client) as factory:
            factory.informer(KIND).wait_for_sync(TIMEOUT)
        client.close()

    with Client.from_kubeconfig(cluster.kubeconfig, qps=1000) as client:
        maps = client.resource(KIND)
        obj = maps.get("default/a")
        run_in_child_while_locked([client, maps, obj], use)


def test_a_child_can_neither_read_nor_close_a_watch_of_its_parent(cluster):
    def use():
        with pytest.raises(ConnectionReset):
            next(watch)
        watch.close()

    maps = cluster.client.resource(KIND)
    with maps.watch(resource_version=maps.list().resource_version, allow_bookmarks=False) as watch:
        run_in_child(use)
        assert maps.create(named("b")) == next(watch).object


def test_an_inherited_cache_says_that_it_is_not_updated(cluster):
    def use():
        assert not any([informer.has_synced(), informer.status().synced, registration.has_synced()])
        assert "forked" in informer.status().last_error
        lister = informer.lister
        for call in (informer.start, lister.list, lambda: lister.get("default/a"), lambda: lister.list(namespace="b")):
            with pytest.raises(InformerInherited):
                call()
        with pytest.raises(SyncError, match="forked"):
            factory.wait_for_sync()
        assert factory.stop()

    with SharedInformerFactory(cluster.client) as factory:
        informer = factory.informer(KIND)
        registration = informer.add_event_handler(on_event=repr)
        registration.wait_for_sync(TIMEOUT)
        run_in_child_while_locked(factory, use)
        informer.wait_for(cluster.client.resource(KIND).create(named("b")), TIMEOUT)


def test_an_informer_can_be_created_before_the_fork_and_started_after_it(cluster):
    def use():
        informer.start()
        informer.wait_for(cluster.client.resource(KIND).create(named("b")), TIMEOUT)

    informer = SharedInformerFactory(cluster.client).informer(KIND)
    run_in_child(use)


def test_the_child_of_a_leader_neither_leads_nor_releases(cluster):
    def lead(leadership):
        terms.put(leadership)
        leadership.stop.wait()

    def use():
        assert not elector.is_leader()
        assert leadership.stop.is_set()
        with pytest.raises(NotLeading, match="forked"):
            leadership.guard()
        elector._finish()  # as when SystemExit unwinds `run` in the child

    cluster.client.resource("coordination.k8s.io/v1", "Lease").create(named("lock") | {"spec": {}})
    terms, lock = SimpleQueue(), LeaseLock(cluster.client, "default/lock")
    elector = LeaderElector(lock, "parent", on_started_leading=lead)
    with running(elector.run):
        leadership = terms.get(timeout=TIMEOUT)
        run_in_child_while_locked(elector, use)
        leadership.guard()
        assert lock.get(TIMEOUT).holder == "parent"


def test_a_child_does_not_stop_the_cluster(cluster):
    run_in_child(cluster.stop)
    with Client.from_kubeconfig(cluster.kubeconfig) as client:
        assert client.resource(KIND).get("default/a")


def test_a_child_does_not_keep_ports_open(cluster):
    barrier, started = FORK.Barrier(2, timeout=TIMEOUT), threading.Event()
    with ExitStack() as stack:
        manager = Manager(cluster.client, name="m", http=f"127.0.0.1:{stack.enter_context(reserve_port())}")
        manager.controller("c", KIND, lambda key, context: started.set())
        with running(manager.run):
            assert started.wait(TIMEOUT)
            addresses = [manager.http_address, cluster.address]
            stack.enter_context(child(lambda: (barrier.wait(), barrier.wait())))
            barrier.wait()
        cluster.stop()
        for address in addresses:
            socket.create_server(("127.0.0.1", int(address.rpartition(":")[2]))).close()
        barrier.wait()


@pytest.mark.slow
def test_sigterm_ends_a_child_at_once_and_still_reaches_the_parent():
    received = SimpleQueue()
    with on_signals(received.put):
        for _ in range(10):
            with child(signal.pause, -signal.SIGTERM) as process:
                process.terminate()
        os.kill(os.getpid(), signal.SIGTERM)
        assert received.get(timeout=TIMEOUT) == "SIGTERM"


@pytest.mark.parametrize("pool", [FORK.Pool, lambda size: ProcessPoolExecutor(size, FORK)], ids=["pool", "executor"])
def test_a_reconcile_can_use_processes(cluster, pool):
    def reconcile(key, context):
        try:
            maps = context.client.resource(KIND)
            run_in_child(lambda: maps.delete(maps.create(named("b")).key))
            with pool(2) as workers:
                results.extend(workers.map(itemgetter("metadata"), [maps.get("default/a")]))
        finally:
            stop.set()

    results, stop = [], threading.Event()
    manager = Manager(cluster.client, name="m", http=None)
    manager.controller("c", KIND, lambda key, context: None if stop.is_set() else reconcile(key, context))
    manager.run(stop)
    assert results[0]["name"] == "a"


@pytest.mark.parametrize(
    "error",
    [errors.Cancelled("late", timed_out=True), errors.ShutdownTimeout(["a"], 1), errors.AddressUnavailable("a", "b")],
)
def test_errors_can_be_sent_to_another_process(error):
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def test_the_libraries_import_on_systems_without_fork():
    program = "import os; del os.fork, os.register_at_fork; import pysedna.controller"
    subprocess.run([sys.executable, "-c", program], check=True)
