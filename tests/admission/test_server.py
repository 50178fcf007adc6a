"""The HTTPS server of admission webhooks: certificates, limits, many connections, and how it stops."""

import json
import shutil
import ssl
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from contextvars import ContextVar
from http.client import HTTPSConnection
from pathlib import Path
from urllib.request import urlopen

import pytest
from prometheus_client import CollectorRegistry

from leaderelection import Config
from pysedna.admission import Certificate, serve_webhooks
from pysedna.admission.review import Request, Response, allow, deny
from pysedna.admission.server import AdmissionServer
from pysedna.controller import LeaderElection, Manager
from pysedna.testing import FakeClient
from tests.support.waiting import eventually

PATH = "/validate"
type Issue = Callable[[str], tuple[Path, Path]]


def validate(request: Request) -> Response:
    return allow() if request.object["size"] < 100 else deny("too large")


@pytest.fixture(scope="module")
def pair(issue: Issue) -> tuple[Path, Path]:
    return issue("first")


@pytest.fixture
def server(pair: tuple[Path, Path], tmp_path: Path) -> Iterator[AdmissionServer]:
    """A server whose certificate is in `tmp_path`."""
    for file in pair:
        shutil.copy(file, tmp_path)
    server = AdmissionServer("127.0.0.1:0", Certificate(tmp_path / "tls.crt", tmp_path / "tls.key"), {PATH: validate})
    server.start()
    yield server
    server.stop()


@contextmanager
def connect(port: int, certificate: Path) -> Iterator[HTTPSConnection]:
    context = ssl.create_default_context(cafile=str(certificate))
    with closing(HTTPSConnection("127.0.0.1", port, context=context, timeout=30)) as connection:
        yield connection


def review(uid: str, size: int = 5) -> bytes:
    kind = {"group": "", "version": "v1", "kind": "Volume"}
    resource = {"group": "", "version": "v1", "resource": "volumes"}
    request = {"uid": uid, "operation": "CREATE", "kind": kind, "resource": resource, "object": {"size": size}}
    return json.dumps({"request": request}).encode()


def ask(connection: HTTPSConnection, body: bytes, path: str = f"{PATH}?timeout=5s") -> tuple[int, bytes]:
    connection.request("POST", path, body)
    response = connection.getresponse()
    return response.status, response.read()


def test_a_connection_serves_many_reviews(server: AdmissionServer, pair: tuple[Path, Path]) -> None:
    with connect(server.port, pair[0]) as connection:
        for number in range(3):
            status, body = ask(connection, review(str(number), size=number * 50))
            assert status == 200
            assert json.loads(body)["response"]["uid"] == str(number)
            assert json.loads(body)["response"]["allowed"] is (number < 2)
            assert connection.sock is not None  # the server keeps it open


def test_a_new_certificate_is_used_without_a_restart(server: AdmissionServer, issue: Issue, tmp_path: Path) -> None:
    new_certificate, new_key = issue("second")
    shutil.copy(new_certificate, tmp_path)  # until the key follows, the old pair stays in use
    with connect(server.port, new_certificate) as connection, pytest.raises(ssl.SSLCertVerificationError):
        ask(connection, review("1"))
    shutil.copy(new_key, tmp_path)
    with connect(server.port, new_certificate) as connection:
        assert ask(connection, review("1"))[0] == 200


def test_a_key_of_another_certificate_is_refused_with_both_names(issue: Issue, pair: tuple[Path, Path]) -> None:
    _, other = issue("other")
    with pytest.raises(OSError, match=rf"{pair[0]} and {other} are not a certificate and its private key"):
        Certificate(pair[0], other)


def test_a_certificate_for_another_host_is_noticed_before_an_api_server_refuses_it(pair: tuple[Path, Path]) -> None:
    Certificate(*pair).check("127.0.0.1")
    with pytest.raises(OSError, match=r"reject .*tls.crt: Hostname mismatch, .* not valid for 'other.svc'"):
        Certificate(*pair).check("other.svc")


@pytest.mark.parametrize(
    ("headers", "path", "status"),
    [
        ({"Content-Length": str(21 << 20)}, PATH, 413),
        ({"Content-Length": "-1"}, PATH, 400),
        ({"Content-Length": "9", "Content-Encoding": "gzip"}, PATH, 415),
        ({"Content-Length": "0"}, PATH, 400),
        ({"Content-Length": "0"}, "/other", 404),
    ],
)
def test_a_request_that_cannot_be_a_review_gets_an_error(
    server: AdmissionServer, pair: tuple[Path, Path], headers: dict[str, str], path: str, status: int
) -> None:
    with connect(server.port, pair[0]) as connection:
        connection.putrequest("POST", path)
        for name, value in headers.items():
            connection.putheader(name, value)
        connection.endheaders()
        assert connection.getresponse().status == status


def test_stopping_answers_the_request_in_progress_and_ends_idle_connections(
    server: AdmissionServer, pair: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    reached, go = threading.Event(), threading.Event()
    respond = server.respond

    def slow(path: str, body: bytes) -> tuple[int, str, bytes]:
        reached.set()
        assert go.wait(30)
        return respond(path, body)

    with connect(server.port, pair[0]) as idle, connect(server.port, pair[0]) as busy, ThreadPoolExecutor(2) as pool:
        assert ask(idle, review("1"))[0] == 200
        monkeypatch.setattr(server, "respond", slow)
        answer = pool.submit(ask, busy, review("2"))
        assert reached.wait(30)
        stopped = pool.submit(server.stop, 30)
        assert idle.sock.recv(1) == b""
        assert not stopped.done()
        go.set()
        assert answer.result(30)[0] == 200
        assert stopped.result(30) is True


def test_a_manager_serves_webhooks_without_being_the_leader(pair: tuple[Path, Path]) -> None:
    election = LeaderElection("default/lock", Config(60, 40, 0.2))  # it does not lead in the first minute
    manager = Manager(FakeClient(), name="standby", leader_election=election)
    manager.webhook(("v1", "Volume"), validate=lambda volume, request: request.warn("large"))
    path, stop = "/validate--v1-volume", threading.Event()
    with serve_webhooks(manager, Certificate(*pair), address="127.0.0.1:0") as port, ThreadPoolExecutor(1) as pool:
        running = pool.submit(manager.run, stop)
        try:
            eventually(lambda: manager.http_address)
            with urlopen(f"http://{manager.http_address}/readyz/webhooks", timeout=30) as ready:
                assert ready.status == 200
            with connect(port, pair[0]) as connection:
                assert json.loads(ask(connection, review("1"), path)[1])["response"]["warnings"] == ["large"]
            assert not manager.is_leader()
        finally:
            stop.set()
        running.result(300)
    labels = {"webhook": path, "result": "allowed"}
    assert manager.registry.get_sample_value("pysedna_webhook_reviews_total", labels) == 1


def test_a_handler_that_hangs_does_not_block_other_paths(pair: tuple[Path, Path]) -> None:
    reached, go = threading.Semaphore(0), threading.Event()

    def hang(request: Request) -> Response:
        reached.release()
        go.wait()
        return allow()

    server = AdmissionServer("127.0.0.1:0", Certificate(*pair), {"/hang": hang, PATH: validate})
    with server, ExitStack() as stack:
        stack.callback(go.set)
        for _ in range(32):
            stack.enter_context(connect(server.port, pair[0])).request("POST", "/hang", review("slow"))
            assert reached.acquire(timeout=30)
        assert ask(stack.enter_context(connect(server.port, pair[0])), review("other"))[0] == 200


def test_reviews_share_a_thread_but_no_context_and_the_thread_ends_with_the_server(pair: tuple[Path, Path]) -> None:
    variable, seen = ContextVar("uid", default=""), set()

    def handler(request: Request) -> Response:
        seen.add((threading.current_thread(), variable.get()))
        variable.set(request.uid)
        return allow()

    server = AdmissionServer("127.0.0.1:0", Certificate(*pair), {PATH: handler})
    with server, connect(server.port, pair[0]) as connection:
        for uid in "abc":
            assert ask(connection, review(uid))[0] == 200
    assert [(thread.is_alive(), value) for thread, value in seen] == [(False, "")]


def test_large_reviews_do_not_keep_small_ones_waiting(pair: tuple[Path, Path]) -> None:
    reached, go = threading.Event(), threading.Event()

    def handler(request: Request) -> Response:
        if request.uid == "large":
            reached.set()
            go.wait()
        return allow()

    registry = CollectorRegistry()
    server = AdmissionServer("127.0.0.1:0", Certificate(*pair), {PATH: handler}, registry=registry)
    with server, connect(server.port, pair[0]) as large, connect(server.port, pair[0]) as small:
        large.request("POST", PATH, review("large") + b" " * 100_000)
        assert reached.wait(30)
        assert ask(small, review("small"))[0] == 200
        waiting = registry.get_sample_value("controller_runtime_webhook_requests_in_flight", {"webhook": PATH})
        go.set()
        assert large.getresponse().status == 200
    answered = registry.get_sample_value("controller_runtime_webhook_requests_total", {"webhook": PATH, "code": "200"})
    assert (waiting, answered) == (1, 2)
