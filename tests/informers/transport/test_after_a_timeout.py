"""A timeout drops the idle connections of a client, but touches no watch and no other request."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest

from informers import Client, ReflectorConfig, RequestTimeout
from informers.transport.urgency import urgent
from tests.informers.transport.test_watch import line
from tests.support.balancer import Balancer
from tests.support.waiting import TIMEOUT, eventually

LONG_WATCHES = ReflectorConfig(watch_timeout=3600)


def time_out(client, path="/slow"):
    with pytest.raises(RequestTimeout):
        client.raw("GET", path, timeout=0.05)


def test_after_a_timeout_the_idle_connections_to_a_hung_server_are_not_used(cluster, tmp_path):
    with Balancer(cluster.kubeconfig, tmp_path) as balancer, Client.from_kubeconfig(balancer.kubeconfig) as client:
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(client.raw, ["GET"] * 20, ["/version"] * 20))
        balancer.hang()
        time_out(client, "/version")
        assert client.raw("GET", "/version", timeout=TIMEOUT)


def test_an_informer_keeps_its_watch_when_another_request_times_out(serve, connect, informers):
    timed_out = threading.Event()

    def handle(connection, request):
        if "limit=" in request.path:
            return connection.answer({"kind": "PodList", "metadata": {"resourceVersion": "1"}, "items": []})
        if "watch=" in request.path:
            connection.start_chunks()
            timed_out.wait(TIMEOUT)
            connection.chunk(line(version="2"))
        return connection.wait_for_end()

    client = connect(serve(handle))
    informer = informers(client.resource("v1", "Pod").list_watch(), LONG_WATCHES)
    informer.start()
    eventually(lambda: informer.status().sources[0].connected_age is not None)
    time_out(client)
    timed_out.set()
    eventually(lambda: informer.status().objects)
    assert informer.status().sources[0].watches == 1


def test_a_timeout_aborts_no_list_no_write_and_no_watch_of_the_user(serve, connect, informers):
    timed_out = threading.Event()
    end = b'{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"2","annotations":{"%s":"true"}}}}\n'

    def handle(connection, request):
        if request.path == "/slow":
            return connection.wait_for_end()
        connection.start_chunks()
        if "watch=" in request.path:
            connection.chunk(line(name="a"))
            timed_out.wait(TIMEOUT)
            connection.chunk(line(name="b", version="2") + end % b"k8s.io/initial-events-end")
            return connection.wait_for_end()
        timed_out.wait(TIMEOUT)
        connection.chunk(b'{"kind": "PodList", "metadata": {"resourceVersion": "2"}, "items": []}')
        return connection.chunk(b"")

    server = serve(handle)
    client = connect(server)
    pods = client.resource("v1", "Pod")
    streamed = informers(pods.list_watch(), ReflectorConfig(watch_list=True, watch_timeout=3600))
    paged = informers(pods.list_watch(), LONG_WATCHES)
    with pods.watch() as watch, ThreadPoolExecutor(1) as pool:
        write = pool.submit(client.raw, "POST", "/write", timeout=TIMEOUT)
        streamed.start()
        paged.start()
        eventually(lambda: streamed.status().sources[0].events)
        eventually(lambda: {"/write", "/api/v1/pods?limit=500"} <= {request.path for request in server.asked})
        time_out(client)
        timed_out.set()
        assert write.result()
        assert [next(watch).object.name for _ in "ab"] == ["a", "b"]
    for informer in (streamed, paged):
        informer.wait_for_sync(TIMEOUT)
    assert (streamed.status().sources[0].watches, streamed.status().sources[0].lists) == (1, 0)
    assert paged.status().sources[0].lists == 1


@pytest.mark.parametrize(("slow_request", "is_kept"), [(nullcontext, True), (urgent, False)])
def test_the_connections_of_a_lease_are_replaced_only_if_a_request_for_a_lease_has_timed_out(
    serve, connect, slow_request, is_kept
):
    together, used = threading.Barrier(2), []

    def handle(connection, request):
        if request.path == "/slow":
            return connection.wait_for_end()
        used.append(connection)
        if len(used) <= 2:
            together.wait(TIMEOUT)
        return connection.answer({})

    def renew():
        with urgent():
            client.raw("GET", "/lease")

    client = connect(serve(handle))
    with ThreadPoolExecutor(1) as pool:
        pool.submit(renew)
        renew()
    with slow_request():
        time_out(client)
    renew()
    assert (used[2] in used[:2]) is is_kept
