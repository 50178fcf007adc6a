"""Urgent requests, such as those of leader election, never wait behind the other requests of their client."""

import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from informers import Client, RequestTimeout
from informers.transport.config.credentials import Credentials
from informers.transport.urgency import urgent
from leaderelection import LeaseLock
from leaderelection.core import Record
from tests.informers.transport.test_credentials import Tokens
from tests.informers.transport.test_official_client import from_official
from tests.support.waiting import TIMEOUT


def test_every_request_for_a_lease_bypasses_the_rate_limit(cluster, namespace):
    with Client.from_kubeconfig(cluster.kubeconfig, qps=0.0001, burst=1) as client:
        client.raw("GET", "/version")
        lock = LeaseLock(client, f"{namespace}/lock")
        created = lock.create(Record(holder="a", lease_duration=15), TIMEOUT)
        lock.update(replace(lock.get(TIMEOUT), holder="b"), created.version, TIMEOUT)
        changes = lock.watch(created.version)
        assert next(iter(changes)).holder == "b"
        changes.close()
        with pytest.raises(RequestTimeout, match="rate limit"):
            client.raw("GET", "/version")


def test_an_urgent_request_keeps_its_own_connection(serve, connect):
    server = serve(lambda connection, request: connection.answer({}))
    client = connect(server)
    for _ in range(2):
        client.raw("GET", "/x")
        with urgent():
            client.raw("GET", "/x")
    assert server.connections == 2


def test_idle_connections_are_not_used_after_they_were_dropped(serve, connect):
    server = serve(lambda connection, request: connection.answer({}))
    client = connect(server)
    client.raw("GET", "/x")
    client.drop_idle_connections()
    client.raw("GET", "/x")
    assert server.connections == 2


def test_an_urgent_request_does_not_wait_for_a_credential_plugin(monkeypatch):
    monkeypatch.setattr("informers.transport.config.credentials._RELOAD_WAIT", 2 * TIMEOUT)
    finish = threading.Event()

    class Slow(Tokens):
        def load(self, previous=None, failure=None):
            if previous is not None:
                finish.wait(TIMEOUT)
            return super().load(previous, failure)

    credentials = Credentials(Slow("old", "new", expires_after=0))
    with urgent():
        assert credentials.current(None).headers() == {"Authorization": "old"}
    finish.set()


def test_an_urgent_request_does_not_wait_while_another_runs_the_hook_of_the_official_client(serve):
    server = serve(lambda connection, request: connection.answer({}))
    refreshing, finish = threading.Event(), threading.Event()

    def refresh(configuration):
        if threading.current_thread().name.startswith("worker"):
            refreshing.set()
            finish.wait(TIMEOUT)
            configuration.api_key = dict.fromkeys(configuration.api_key, "Bearer new")

    with (
        from_official(host=server.url, refresh_api_key_hook=refresh) as client,
        ThreadPoolExecutor(1, "worker") as pool,
    ):
        client.raw("GET", "/first")
        pool.submit(client.raw, "GET", "/worker")
        assert refreshing.wait(TIMEOUT)
        with urgent():
            client.raw("GET", "/urgent")
        finish.set()
    assert [asked.headers["authorization"] for asked in server.asked] == [*["Bearer official"] * 2, "Bearer new"]


def test_neither_a_watch_nor_dropping_idle_connections_takes_the_connection_of_urgent_requests(serve, connect):
    def handler(connection, request):
        if "watch" in request.path:
            connection.start_chunks()
            connection.wait_for_end()
        else:
            used.add(connection)
            connection.answer({})

    used, client = set(), connect(serve(handler))
    with urgent():
        client.raw("GET", "/x")
        with client.resource("v1", "Pod").watch():
            client.drop_idle_connections()
            client.raw("GET", "/x")
    assert len(used) == 1
