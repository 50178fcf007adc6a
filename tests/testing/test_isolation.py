"""Without `reset`, `assert_converges` lets no call of the operator reach a real system."""

import asyncio
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import psycopg
import pytest

from informers import Client
from pysedna.testing import assert_converges

APP = ("example.com/v1", "App")
EXAMPLE = {"apiVersion": APP[0], "kind": APP[1], "metadata": {"name": "a"}}
type Address = tuple[str, int]


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0), backlog=1000) as listener:
        listener.setblocking(False)
        yield listener


def was_reached(server: socket.socket) -> bool:
    with suppress(BlockingIOError), server.accept()[0]:
        return True
    return False


def check(function: Callable[..., Any], **options: Any) -> None:
    assert_converges(lambda manager: manager.reconciler(APP, function, add_on=False), EXAMPLE, budget=20, **options)


def connect(address: Address) -> None:
    with socket.socket() as client:
        client.connect(address)


def swallow(address: Address) -> None:
    with suppress(OSError):
        connect(address)


def on_a_thread(address: Address) -> None:
    with ThreadPoolExecutor() as pool:
        pool.submit(swallow, address)


def with_asyncio(address: Address) -> None:
    asyncio.run(asyncio.open_connection(*address))


def with_another_client(address: Address) -> None:
    with Client.from_kubeconfig_text(KUBECONFIG.replace("PORT", str(address[1])), trusted=True) as client:
        client.raw("DELETE", "/api/v1/namespaces/a", timeout=1)


KUBECONFIG = """
current-context: a
contexts: [{name: a, context: {cluster: a}}]
clusters: [{name: a, cluster: {server: "http://127.0.0.1:PORT"}}]
"""


@pytest.mark.parametrize("call", [connect, swallow, on_a_thread, with_asyncio, with_another_client])
def test_a_connection_fails_the_check_with_the_call_and_both_remedies(
    server: socket.socket, call: Callable[[Address], None]
) -> None:
    address = server.getsockname()
    with pytest.raises(
        AssertionError, match=rf"(?s)connect to 127.0.0.1:{address[1]}.* fake.* reset=.*test_isolation.py"
    ):
        check(lambda app, context: call(address))
    assert not was_reached(server)
    connect(address)  # the guard ends with the check


@pytest.mark.parametrize(
    "call",
    [
        pytest.param(lambda address: psycopg.connect(address), id="of the module"),
        pytest.param(psycopg.connect, id="imported earlier"),
        pytest.param(lambda address: asyncio.run(psycopg.AsyncConnection.connect(address)), id="async"),
    ],
)
def test_connect_of_a_compiled_client_fails_the_check(server: socket.socket, call: Callable[[str], None]) -> None:
    address = f"host=127.0.0.1 port={server.getsockname()[1]} connect_timeout=2"
    with pytest.raises(AssertionError, match="connect with psycopg"):
        check(lambda app, context: call(address))
    assert not was_reached(server)


def test_a_connect_without_python_code_fails_the_check(monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[str] = []
    pyodbc = SimpleNamespace(connect=partial(calls.append))
    pyodbc.connect.__module__ = "pyodbc"
    monkeypatch.setitem(sys.modules, "pyodbc", pyodbc)
    with pytest.raises(AssertionError, match="connect with pyodbc"):
        check(lambda app, context: pyodbc.connect("DSN=shop"))
    assert not calls


def test_a_fake_of_a_compiled_client_passes() -> None:
    with mock.patch("psycopg.connect") as fake:
        check(lambda app, context: psycopg.connect() and None)
    assert fake.called


def test_setup_is_guarded_too(server: socket.socket) -> None:
    with pytest.raises(AssertionError, match="tried to connect"):
        assert_converges(lambda manager: connect(server.getsockname()), EXAMPLE)


def test_a_subprocess_fails_the_check(tmp_path: Path) -> None:
    with pytest.raises(AssertionError, match="start the subprocess touch"):
        check(lambda app, context: subprocess.run(["touch", tmp_path / "file"], check=True) and None)
    assert not (tmp_path / "file").exists()


@pytest.mark.parametrize("options", [{"reset": lambda: None}, {"offline": False}], ids=["reset", "not offline"])
def test_a_test_can_let_the_operator_reach_its_server(server: socket.socket, options: dict[str, Any]) -> None:
    check(lambda app, context: connect(server.getsockname()), **options)
    assert was_reached(server)


def test_a_test_that_resets_a_fake_can_stay_offline(server: socket.socket) -> None:
    with pytest.raises(AssertionError, match="tried to connect"):
        check(lambda app, context: connect(server.getsockname()), reset=lambda: None, offline=True)


def test_a_pool_whose_thread_is_older_than_the_check_is_guarded(server: socket.socket) -> None:
    with ThreadPoolExecutor(1) as pool:
        pool.submit(int).result()
        with pytest.raises(AssertionError, match="tried to connect"):
            check(lambda app, context: pool.submit(connect, server.getsockname()).result())


def test_a_connection_that_is_older_than_the_check_sends_no_request(server: socket.socket) -> None:
    with closing(HTTPConnection(*server.getsockname())) as client:
        client.connect()
        with pytest.raises(AssertionError, match="tried to send a request"):
            check(lambda app, context: client.request("DELETE", "/bucket"))
    server.setblocking(True)
    with server.accept()[0] as connection:
        assert connection.recv(1) == b""


def test_the_thread_of_a_fixture_may_connect_during_the_check(server: socket.socket) -> None:
    has_begun = threading.Event()
    fixture = threading.Thread(target=lambda: has_begun.wait() and connect(server.getsockname()))
    fixture.start()
    check(lambda app, context: has_begun.set() or fixture.join())
    assert was_reached(server)
