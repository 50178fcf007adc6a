"""/healthz, /readyz and /metrics."""

import socket
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from http.client import HTTPConnection

import pytest

from pysedna.controller.errors import AddressUnavailable
from pysedna.controller.loop.reporting.metrics import CollectorRegistry, ControllerMetrics
from pysedna.controller.manager import health
from pysedna.controller.manager.health import Check, HealthServer
from pysedna.serving.addresses import family_of, parse_address
from pysedna.serving.connections import MAX_HEADER_BYTES, Limits

answer = partial(health.answer, explains=True)


def ok() -> None:
    return None


def broken() -> None:
    raise RuntimeError("no answer from http://10.0.0.1:6443")


def groups(**readyz: Check) -> dict[str, dict[str, Check]]:
    return {"healthz": {"ping": ok}, "readyz": dict(readyz)}


def test_healthz_returns_200_when_all_checks_pass() -> None:
    reply = answer("/healthz", groups())
    assert reply is not None
    assert (reply.status, reply.body) == (200, b"ok")


def test_a_failed_check_returns_500_with_its_name_and_reason() -> None:
    reply = answer("/readyz", groups(caches=broken, other=ok))
    assert reply is not None
    assert reply.status == 500
    assert reply.body.decode().splitlines() == [
        "[-]caches failed: no answer from http://10.0.0.1:6443",
        "[+]other ok",
        "readyz check failed",
    ]


def test_the_reason_of_a_failed_check_shows_no_password() -> None:
    def database() -> None:
        raise ConnectionError("cannot reach postgres://app:hunter222@db/shop")

    reply = answer("/readyz", groups(database=database))
    assert reply is not None
    assert reply.body.decode().splitlines()[0] == "[-]database failed: cannot reach postgres://[redacted]@db/shop"


def test_verbose_lists_the_checks() -> None:
    reply = answer("/readyz?verbose", groups(a=ok, b=ok))
    assert reply is not None
    assert reply.body.decode().splitlines() == ["[+]a ok", "[+]b ok", "readyz check passed"]


def test_verbose_output_includes_the_result_of_each_check() -> None:
    reply = answer("/readyz?verbose", groups(a=lambda: "2 of 3 replicas", b=lambda: ""))
    assert reply is not None
    assert reply.body.decode().splitlines() == ["[+]a ok: 2 of 3 replicas", "[+]b ok", "readyz check passed"]


def test_excluded_checks_are_not_run() -> None:
    reply = answer("/readyz?exclude=a&exclude=b", groups(a=broken, b=broken, c=ok))
    assert reply is not None
    assert reply.status == 200


def test_excluding_an_unknown_check_is_reported() -> None:
    reply = answer("/readyz?verbose&exclude=nobody", groups(a=ok))
    assert reply is not None
    assert reply.status == 200
    assert "'nobody'" in reply.body.decode()


def test_each_check_has_a_path_of_its_own() -> None:
    checks = groups(a=broken, b=ok)
    bad, good = answer("/readyz/a", checks), answer("/readyz/b", checks)
    assert bad is not None
    assert good is not None
    assert (bad.status, good.status) == (500, 200)


@pytest.mark.parametrize("target", ["/", "/nothing", "/readyz/nobody", "/healthz/a/b"])
def test_unknown_paths_are_not_answered(target: str) -> None:
    assert answer(target, groups(a=ok)) is None


@pytest.mark.parametrize(
    ("text", "pair"),
    [("127.0.0.1:0", ("127.0.0.1", 0)), ("[::1]:8080", ("::1", 8080)), (":9", ("", 9))],
)
def test_an_address_is_parsed_into_host_and_port(text: str, pair: tuple[str, int]) -> None:
    assert parse_address(text) == pair


@pytest.mark.parametrize("text", ["localhost", "localhost:http", "localhost:70000", ""])
def test_an_invalid_address_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="expected an address"):
        parse_address(text)


@pytest.mark.parametrize(
    ("host", "ipv6", "family"),
    [
        ("", True, socket.AF_INET6),  # a node may have addresses of one family only
        ("", False, socket.AF_INET),
        ("::1", True, socket.AF_INET6),
        ("127.0.0.1", True, socket.AF_INET),
    ],
)
def test_without_a_host_it_serves_ipv6_and_ipv4(
    host: str, ipv6: bool, family: socket.AddressFamily, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: ipv6)
    assert family_of(host) is family


@pytest.fixture
def server() -> Iterator[HealthServer]:
    registry = CollectorRegistry()
    ControllerMetrics(registry).register("jobs", 2, lambda: 0)
    server = HealthServer("127.0.0.1:0", groups(caches=broken), registry)
    server.start()
    yield server
    server.stop()


def get(server: HealthServer, path: str, method: str = "GET") -> tuple[int, str, str]:
    request = urllib.request.Request(f"http://{server.address}{path}", method=method)
    try:
        with urllib.request.urlopen(request, timeout=10) as reply:
            return reply.status, reply.headers["Content-Type"], reply.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.headers["Content-Type"], error.read().decode()


def test_health_checks_are_served_over_http(server: HealthServer) -> None:
    assert get(server, "/healthz") == (200, "text/plain; charset=utf-8", "ok")
    assert get(server, "/readyz")[0] == 500
    assert get(server, "/nothing")[0] == 404
    assert get(server, "/healthz", "HEAD") == (200, "text/plain; charset=utf-8", "")


@pytest.mark.parametrize("path", ["/readyz", "/readyz/caches?verbose"])
@pytest.mark.parametrize(
    ("peer", "public_pages", "explains"),
    [("127.0.0.1", False, True), ("127.0.0.6", False, False), ("127.0.0.6", True, True)],
)
def test_the_reason_of_a_failed_check_is_shown_only_to_clients_that_may_see_pages(path, peer, public_pages, explains):
    server = HealthServer("127.0.0.1:0", groups(caches=broken), CollectorRegistry(), public_pages=public_pages)
    server.start()
    try:
        with closing(HTTPConnection(server.address, source_address=(peer, 0))) as client:
            client.request("GET", path)
            reply = client.getresponse()
            text = reply.read().decode()
    finally:
        server.stop()
    assert (reply.status, "[-]caches failed" in text, "no answer" in text) == (500, True, explains)


def test_metrics_are_served_and_start_at_zero(server: HealthServer) -> None:
    status, content_type, body = get(server, "/metrics")
    assert status == 200
    assert content_type.startswith("text/plain")
    assert 'controller_runtime_max_concurrent_reconciles{controller="jobs"} 2.0' in body
    assert 'controller_runtime_reconcile_total{controller="jobs",result="error"} 0.0' in body
    assert 'controller_runtime_reconcile_errors_total{controller="jobs"} 0.0' in body
    assert 'controller_runtime_terminal_reconcile_errors_total{controller="jobs"} 0.0' in body
    assert 'controller_runtime_reconcile_time_seconds_bucket{controller="jobs",le="60.0"} 0.0' in body


def test_an_address_in_use_is_named(server: HealthServer) -> None:
    assert server.address is not None
    second = HealthServer(server.address, groups(), CollectorRegistry())
    with pytest.raises(AddressUnavailable, match=r"127\.0\.0\.1:\d+: Address already in use"):
        second.start()
    assert second.address is None


def test_a_silent_client_does_not_hold_up_the_stop(server: HealthServer) -> None:
    assert server.address is not None
    host, port = parse_address(server.address)
    with socket.create_connection((host, port)):
        stopper = threading.Thread(target=server.stop)
        stopper.start()
        stopper.join(20)
        assert not stopper.is_alive()
    assert server.address is None


def connect(server: HealthServer) -> socket.socket:
    return socket.create_connection(parse_address(server.address or ""), 30)


def restart(server: HealthServer, monkeypatch: pytest.MonkeyPatch, limits: Limits) -> None:
    server.stop()
    monkeypatch.setattr("pysedna.controller.manager.health._LIMITS", limits)
    server.start()


def test_large_headers_are_refused_before_they_end(server: HealthServer) -> None:
    with connect(server) as client:
        client.sendall(b"GET /healthz HTTP/1.1\r\nX: ".ljust(MAX_HEADER_BYTES + 1, b"x"))
        assert client.recv(12) == b"HTTP/1.0 431"


def test_a_silent_client_is_dropped_to_make_room_for_a_probe(
    server: HealthServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    restart(server, monkeypatch, Limits(1, 1 << 20, request_seconds=600, grace_seconds=0))
    with connect(server) as silent:
        assert get(server, "/healthz")[0] == 200
        assert silent.recv(1) == b""


def test_a_request_has_a_deadline(server: HealthServer, monkeypatch: pytest.MonkeyPatch) -> None:
    restart(server, monkeypatch, Limits(9, 1 << 20, request_seconds=0.01))
    with connect(server) as client:
        assert client.recv(1) == b""
