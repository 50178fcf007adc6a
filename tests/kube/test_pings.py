"""Long watches use HTTP/2 with a real API server, and test their connections with pings."""

from contextlib import ExitStack

import pytest

from informers import Client, RequestTimeout, SharedInformer, UnauthorizedError
from informers.transport.http2 import Http2Stream
from tests.support.balancer import Balancer
from tests.support.waiting import TIMEOUT, eventually
from workqueue.clock import Deadline

pytestmark = pytest.mark.kube
MAP = ("v1", "ConfigMap")


@pytest.fixture
def space(control_plane):
    return control_plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "pings-"}}).name


@pytest.fixture
def pings(monkeypatch):
    """Has an entry for each ping. Pings are sent after two seconds."""
    sent, ping = [], Http2Stream.ping
    monkeypatch.setattr("informers.transport.response._PING_SECONDS", 2.0)
    monkeypatch.setattr(Http2Stream, "ping", lambda stream: sent.append(ping(stream)))
    return sent


@pytest.mark.parametrize(("seconds", "has_pings"), [(None, True), (300, True), (15, False)])
def test_only_a_long_watch_uses_http2(control_plane, space, seconds, has_pings):
    with control_plane.client.resource(MAP).watch(namespace=space, timeout_seconds=seconds) as stream:
        assert stream.has_pings is has_pings


def test_an_informer_with_a_long_watch_leaves_a_hung_server_without_a_list(control_plane, space, tmp_path, pings):
    with (
        Balancer(control_plane.kubeconfig, tmp_path) as balancer,
        Client.from_kubeconfig(balancer.kubeconfig) as client,
    ):
        informer = SharedInformer(client.resource(MAP).list_watch(namespace=space))
        with ExitStack() as stack:
            stack.callback(informer.stop)
            informer.start()
            eventually(lambda: len(pings) >= 2)
            balancer.hang()
            missed = control_plane.client.resource(MAP).create({"metadata": {"namespace": space, "name": "a"}})
            informer.wait_for(missed, TIMEOUT)
            assert informer.status().sources[0].snapshots == 1


def test_answered_pings_do_not_keep_an_overdue_watch_open(control_plane, space, pings, monkeypatch):
    monkeypatch.setattr("informers.rest.watch_stream.Deadline", lambda seconds: Deadline(0))  # the time is over
    version = control_plane.client.resource(MAP).list(namespace=space).resource_version
    options = {"resource_version": version, "timeout_seconds": 3600, "allow_bookmarks": False}
    with control_plane.client.resource(MAP).watch(namespace=space, **options) as stream, pytest.raises(RequestTimeout):
        list(stream)
    assert pings


def test_a_backlog_that_exceeds_the_flow_control_window_arrives_completely(control_plane, space, monkeypatch):
    monkeypatch.setattr("informers.transport.http2._WINDOW", 1 << 16)
    maps, metadata = control_plane.client.resource(MAP), {"namespace": space, "labels": {"large": "true"}}
    version = maps.list(namespace=space).resource_version
    for name in "abcdef":
        maps.create({"metadata": metadata | {"name": name}, "data": {"text": name * 500_000}})
    with maps.watch(
        namespace=space, label_selector="large", resource_version=version, timeout_seconds=TIMEOUT
    ) as stream:
        assert {next(stream).object["data"]["text"] for _ in "abcdef"} == {name * 500_000 for name in "abcdef"}


def test_a_rejected_token_is_reported_although_the_server_sends_goaway_first(control_plane, space, monkeypatch):
    with Client.from_kubeconfig(control_plane.kubeconfig) as client:
        (maps := client.resource(MAP)).info()
        monkeypatch.setattr(
            "informers.transport.pool.Http2Stream",
            lambda target, headers: Http2Stream(target, (dict(headers) | {"Authorization": "Bearer expired"}).items()),
        )
        with pytest.raises(UnauthorizedError):
            maps.watch(namespace=space)
