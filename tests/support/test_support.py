"""The helpers on which other tests rely to be independent of the machine."""

import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from tests.support.threads import Threads

SKIPPING = """
import pytest

@pytest.mark.parametrize("reason", ["needs kubectl", "no kubectl on the PATH", "only root can do it", "it is raining"])
def test_skipped(reason):
    pytest.skip(reason)

def test_broken():
    assert False
"""


def test_threads_have_settled_when_the_last_of_a_chain_has_acted(own_threads: Threads) -> None:
    events = [threading.Event() for _ in range(4)]

    def relay(number: int) -> None:
        events[number].wait()
        time.sleep(0.01)  # as if it had no processor
        events[number + 1].set()

    relays = [threading.Thread(target=relay, args=(number,)) for number in range(3)]
    for thread in [*relays, threading.Thread(target=relays[-1].join)]:
        thread.start()
    own_threads.settle()
    assert len(own_threads.living()) == 4
    events[0].set()
    own_threads.settle()
    assert events[-1].is_set()
    assert own_threads.living() == []


def test_a_reserved_port_stays_taken_between_two_servers(reserved_port: int) -> None:
    address = ("127.0.0.1", reserved_port)
    for _ in range(2):
        with socket.socket() as other, pytest.raises(OSError, match="in use"):
            other.bind(address)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address)
        socket.create_server(address).close()


@pytest.mark.slow
def test_skips_of_other_processes_are_counted_by_missing_requirement_and_failures_are_listed(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(SKIPPING)
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.skips", "-n", "1", "--save-skipped=skipped"]
    environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2]), "PYTEST_ADDOPTS": ""}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.stdout.splitlines()[-6:-3] == [
        "    2 need kubectl (`make kube` installs it)",
        "    1 need root, or other privileges",
        "    1 it is raining",
    ]
    assert "FAILED test_it.py::test_broken" in done.stdout
    assert "test_it.py::test_skipped[it is raining]" in (tmp_path / "skipped").read_text().splitlines()
