"""Stopped informers and closed clients are freed as soon as nothing refers to them, without the garbage collector."""

import itertools
import weakref

import pytest

from informers import Client, ObjectKey, SharedInformer, SharedInformerFactory
from informers.errors import ConnectionReset, SyncTimeout
from informers.testing import FakeListWatch
from pysedna.testing import FakeClient
from tests.informers.conftest import FAST
from tests.informers.events import pod
from tests.support.waiting import TIMEOUT, eventually

pytestmark = pytest.mark.usefixtures("no_garbage_collector")

CONFIG_MAP = ("v1", "ConfigMap")


class Program:
    """Keeps its informer, and gives the informer one of its methods as a handler."""

    def __init__(self, informer):
        self.informer, self.names = informer, informer.add_projection(lambda obj: obj.name)
        self.registration = informer.add_event_handler(on_event=self.on_event)

    def on_event(self, event):
        pass


def parts_of_informer(informer):
    return [weakref.ref(each) for each in (informer, informer._indexer, *informer._reflectors.values())]


def parts_of_client(client):
    transport = client._backend._transport
    return [weakref.ref(each) for each in (client, client._cache, transport, transport._credentials.endpoint.pool)]


def alive(references):
    return [type(each()).__name__ for each in references if each() is not None]


def test_a_stopped_informer_is_freed_with_its_handlers_and_projections():
    program = Program(SharedInformer(FakeListWatch([pod("a")]), transform=lambda obj: obj))
    program.informer.start()
    program.registration.wait_for_sync(TIMEOUT)
    program.informer.stop()
    parts = [weakref.ref(program), *parts_of_informer(program.informer)]
    del program
    assert alive(parts) == []


def test_an_informer_whose_watch_has_failed_is_freed():
    class Failing(FakeListWatch):
        def watch(self, **options):
            stream = super().watch(**options)
            stream.close()
            return Broken(stream)

    class Broken:
        def __init__(self, stream):
            self._stream = stream

        def __getattr__(self, name):
            return getattr(self._stream, name)

        def read_batch(self):
            raise ConnectionReset("lost", address="server")

    informer = SharedInformer(Failing([pod("a")]), reflector_config=FAST)
    informer.start()
    status = informer.status
    eventually(lambda: status().sources[0].watches > 1)
    informer.stop()
    parts = parts_of_informer(informer)
    informer = status = None
    assert alive(parts) == []


def test_a_running_factory_lets_go_of_an_informer_that_is_stopped():
    with SharedInformerFactory(FakeClient()) as factory:
        parts = parts_of_informer(factory.informer(CONFIG_MAP))
        factory.wait_for_sync(TIMEOUT)
        factory.informer(CONFIG_MAP).stop()
        assert alive(parts) == []


@pytest.mark.parametrize("namespace", [None, "default"])
def test_a_factory_that_has_waited_for_a_slow_list_is_freed(namespace, monkeypatch):
    wait, calls = SharedInformer.wait_for_sync, itertools.count()

    def time_out_once(informer, timeout=None, **options):
        if next(calls) == 0:
            raise SyncTimeout("not yet", "")
        wait(informer, timeout, **options)

    monkeypatch.setattr(SharedInformer, "wait_for_sync", time_out_once)
    with SharedInformerFactory(FakeClient(), namespace=namespace) as factory:
        parts = [weakref.ref(factory), *parts_of_informer(factory.informer(CONFIG_MAP))]
        factory.wait_for_sync(TIMEOUT)
    del factory
    assert alive(parts) == []


def test_a_lister_and_a_projection_can_be_read_after_their_informer_is_gone():
    informer = SharedInformer(FakeListWatch([pod("a")]))
    lister, names = informer.lister, informer.add_projection(lambda obj: obj.name)
    informer.start()
    informer.wait_for_sync(TIMEOUT)
    informer.stop()
    del informer
    assert [obj.name for obj in lister.list(namespace="ns")] == ["a"]
    assert lister.get("ns/b") is None
    assert names.copy() == {ObjectKey("ns", "a"): "a"}


def test_a_closed_client_is_freed_with_its_factory_and_informers(cluster, namespace):
    with Client.from_kubeconfig(cluster.kubeconfig) as client, SharedInformerFactory(client) as factory:
        program = Program(factory.informer(CONFIG_MAP, namespace=namespace))
        written = client.resource(CONFIG_MAP).create({"metadata": {"namespace": namespace, "name": "a"}})
        program.informer.wait_for(written, TIMEOUT)
        program.informer.wait_for(client.resource(CONFIG_MAP).patch(written.key, {"data": {"a": "b"}}), TIMEOUT)
    parts = [weakref.ref(factory), *parts_of_informer(program.informer), *parts_of_client(client)]
    del client, factory, program, written
    assert alive(parts) == []


@pytest.mark.parametrize("is_reachable", [True, False], ids=["unknown kind", "no server"])
def test_a_client_whose_requests_have_failed_is_freed(embedded_cluster, reserved_port, is_reachable):
    url = embedded_cluster.address if is_reachable else f"http://127.0.0.1:{reserved_port}"
    with Client.from_url(url) as client, SharedInformerFactory(client) as factory:
        parts = [*parts_of_informer(factory.informer("missing.example.com/v1", "Gadget")), *parts_of_client(client)]
        eventually(lambda: parts[0]().status().last_error)
    del client, factory
    assert alive(parts) == []
