"""Without `reset`, `assert_converges` lets no call of the operator reach a real system."""

from __future__ import annotations

import asyncio
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from informers import Client
from pysedna.testing import assert_converges

APP = ("example.com/v1", "App")
EXAMPLE = {"apiVersion": APP[0], "kind": APP[1], "metadata": {"name": "a"}}
Address = tuple[str, int]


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


def test_setup_is_guarded_too(server: socket.socket) -> None:
    with pytest.raises(AssertionError, match="tried to connect"):
        assert_converges(lambda manager: connect(server.getsockname()), EXAMPLE)


def test_a_subprocess_fails_the_check(tmp_path: Path) -> None:
    with pytest.raises(AssertionError, match="start a subprocess"):
        check(lambda app, context: subprocess.run(["touch", tmp_path / "file"], check=True) and None)
    assert not (tmp_path / "file").exists()


def test_with_reset_the_operator_reaches_the_server_of_the_test(server: socket.socket) -> None:
    check(lambda app, context: connect(server.getsockname()), reset=lambda: None)
    assert was_reached(server)


def test_the_threads_of_a_fixture_and_the_threads_that_they_start_may_connect(server: socket.socket) -> None:
    def in_new_thread() -> None:
        thread = threading.Thread(target=connect, args=(server.getsockname(),))
        thread.start()
        thread.join()

    with ThreadPoolExecutor(1) as fixture:
        fixture.submit(int).result()
        check(lambda app, context: fixture.submit(in_new_thread).result())
    assert was_reached(server)
