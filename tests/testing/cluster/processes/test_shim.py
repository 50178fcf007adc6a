"""The program that runs a container."""

import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from pysedna.testing.apiserver.builtin.addresses import PODS, loopback_address
from pysedna.testing.cluster.processes.nodes import can_mount
from pysedna.testing.cluster.processes.process import SHIM, Process
from pysedna.testing.cluster.processes.shim.addresses import replacement

OWN = socket.inet_aton("127.244.0.9")
NOTHING = (0, b"")
MAPPED = b"\0" * 10 + b"\xff\xff"


def address_of(directory: Path) -> str:
    """An address that tests in other processes do not use."""
    return loopback_address(PODS, str(directory), ())


def launch_of(directory: Path, *argv: str) -> dict[str, Any]:
    return {
        "argv": argv,
        "env": {"PATH": os.defpath},
        "cwd": "/",
        "log": str(directory / "log"),
        "address": address_of(directory),
        "ports": str(directory),
        "memory": None,
        "mounts": None,
    }


def run(directory: Path, *argv: str, node_dies: bool = False, **changes: Any) -> tuple[list[dict[str, Any]], str]:
    """What the shim reports about a command, and its log. The node dies when the command has written the file `pid`."""
    log, launch = directory / "log", launch_of(directory, *argv) | changes
    with subprocess.Popen(SHIM, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shim:
        assert shim.stdin is not None
        assert shim.stdout is not None
        shim.stdin.write(json.dumps(launch) + "\n")
        shim.stdin.flush()
        if node_dies:
            assert shim.stdout.readline()
            while not ((directory / "pid").exists() and (directory / "pid").read_text()):
                assert shim.poll() is None
                time.sleep(0.01)
            shim.stdin.close()
        messages = [json.loads(line) for line in shim.stdout]
    return messages, "".join(line.partition(" ")[2] for line in log.read_text().splitlines(keepends=True))


@pytest.mark.parametrize(("script", "code"), [("exit 3", 3), ("kill -9 $$", -9)])
def test_the_shim_reports_the_exit_code(tmp_path: Path, script: str, code: int) -> None:
    messages, _ = run(tmp_path, "sh", "-c", script)
    assert messages[1] == {"exit_code": code, "out_of_memory": False}


@pytest.mark.parametrize(
    ("command", "changes", "error"),
    [
        ("absent", {}, "cannot run absent: No such file or directory"),
        ("true", {"cwd": "/absent"}, "cannot run true: working directory /absent: No such file or directory"),
    ],
)
def test_the_shim_reports_why_a_command_cannot_run(tmp_path: Path, command: str, changes: Any, error: str) -> None:
    messages, _ = run(tmp_path, command, **changes)
    assert messages[0] == {"error": error}


def test_the_shim_kills_all_processes_when_the_node_dies(tmp_path: Path) -> None:
    pid = tmp_path / "pid"
    script = f"setsid sh -c 'echo $$ > {pid}; exec sleep 1000' & while :; do sleep 1000; done"
    messages, _ = run(tmp_path, "sh", "-c", f"trap '' TERM; {script}", node_dies=True)
    assert messages == [{"exit_code": -9, "out_of_memory": False}]
    assert not Path(f"/proc/{pid.read_text().strip()}").exists()


def test_an_exec_command_is_killed_with_its_shim_even_before_it_runs(tmp_path: Path) -> None:
    launch = {"env": {}, "cwd": "/", "address": address_of(tmp_path), "ports": str(tmp_path), "mounts": None}
    (tmp_path / "launch").write_text(json.dumps({**launch, "shim": os.getpid()}))
    with subprocess.Popen([*SHIM, "exec", str(tmp_path / "launch"), "-", "sleep", "1000"]) as shim:
        children = Path(f"/proc/{shim.pid}/task/{shim.pid}/children")
        while not (child := children.read_text().strip()):
            assert shim.poll() is None
        os.kill(int(child), signal.SIGSTOP)  # so that the shim goes on waiting for it
        shim.terminate()
    assert not Path(f"/proc/{child}").exists()


def test_the_shim_kills_processes_that_replace_themselves(tmp_path: Path) -> None:
    script = """
import os, time
for _ in range(4):
    if os.fork() == 0:
        while True:
            if os.fork():
                os._exit(0)
            time.sleep(0.0005)
"""
    messages, _ = run(tmp_path, sys.executable, "-c", script)
    assert messages[1] == {"exit_code": 0, "out_of_memory": False}


def test_a_container_outlives_a_full_disk(tmp_path: Path) -> None:
    (tmp_path / "log").touch()
    messages, _ = run(tmp_path, "sh", "-c", "echo lost; echo lost, too; exit 3", log="/dev/full")
    assert messages[1] == {"exit_code": 3, "out_of_memory": False}


def test_nothing_is_left_of_a_container_that_cannot_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    started = []

    class Recorded(subprocess.Popen[str]):
        def __init__(self, *args: Any, **options: Any) -> None:
            super().__init__(*args, **options)
            started.append(self)

    monkeypatch.setattr(subprocess, "Popen", Recorded)
    (tmp_path / "file").touch()
    with pytest.raises(OSError, match="file"):
        Process({}, tmp_path / "file/launch.json", print)
    assert [process.returncode for process in started] == [-9]


def test_the_end_of_a_container_is_reported_if_a_stop_comes_just_after_its_exit(tmp_path: Path) -> None:
    stopped, reported = threading.Event(), dict[str, Any]()

    def report(fields: Mapping[str, Any]) -> None:
        stopped.wait()  # keeps the exit unnoticed
        reported.update(fields)

    file = tmp_path / "launch.json"
    process = Process(launch_of(tmp_path, "sh", "-c", "exit 3"), file, report)
    os.waitid(os.P_PID, json.loads(file.read_text())["shim"], os.WEXITED | os.WNOWAIT)
    process.stop(30)
    stopped.set()
    assert process.wait(60)
    assert reported.get("exit_code") == 3


@pytest.mark.parametrize("size", [10 << 20, (10 << 20) + 1])
def test_the_last_line_is_logged_when_the_log_is_at_its_size_limit(tmp_path: Path, size: int) -> None:
    (tmp_path / "log").write_bytes(b"\n".rjust(size))
    _, log = run(tmp_path, "echo", "last")
    assert log.endswith("last\n")
    assert (tmp_path / "log.old").exists() == (size > 10 << 20)


def test_a_container_that_uses_too_much_memory_is_killed(tmp_path: Path) -> None:
    script = "import time; x = b'x' * (64 << 20); time.sleep(1000)"
    messages, _ = run(tmp_path, sys.executable, "-c", script, memory=32 << 20)
    assert messages[1] == {"exit_code": -9, "out_of_memory": True}


def test_a_server_on_all_addresses_listens_on_that_of_the_pod(tmp_path: Path) -> None:
    script = "import socket; print(*socket.create_server(('0.0.0.0', 7363)).getsockname())"
    _, log = run(tmp_path, sys.executable, "-c", script)
    assert log == f"{address_of(tmp_path)} 7363\n"


def test_a_server_with_a_socket_for_each_family_listens_too(tmp_path: Path) -> None:
    script = """
import asyncio
async def main():
    server = await asyncio.start_server(print, None, 7363)
    print(*sorted(socket.getsockname()[0] for socket in server.sockets))
asyncio.run(main())
"""
    _, log = run(tmp_path, sys.executable, "-c", script)
    address = address_of(tmp_path)
    assert log in (f"{address} ::1\n", f"{address}\n")  # without and with IPv6 disabled


def test_bind_and_connect_with_a_null_address_fail_with_efault(tmp_path: Path) -> None:
    script = """
import ctypes, errno, socket
libc = ctypes.CDLL(None, use_errno=True)
opened = socket.socket()
for call in (libc.bind, libc.connect):
    call(opened.fileno(), None, 16)
    print(errno.errorcode[ctypes.get_errno()])
"""
    _, log = run(tmp_path, sys.executable, "-c", script)
    assert log == "EFAULT\nEFAULT\n"


def test_mounts_may_share_directories_with_each_other_and_follow_links(tmp_path: Path) -> None:
    if not can_mount(tmp_path):
        pytest.skip("this user cannot have private mounts")
    (tmp_path / "real/old").mkdir(parents=True)
    (tmp_path / "link").symlink_to(tmp_path / "real")
    targets = ["real/old", "real/new", "link/linked", "volume", "volume/inner"]
    mounts = []
    for number, target in enumerate(targets):
        source = tmp_path / f"source-{number}"
        source.mkdir()
        (source / "name").write_text(f"{target}\n")
        mounts.append((str(source), str(tmp_path / target), False))
    (tmp_path / "root").mkdir()
    places = [str(tmp_path / target / "name") for target in targets]
    messages, log = run(tmp_path, "cat", *places, mounts=mounts, root=str(tmp_path / "root"), hostname="pod")
    assert log.splitlines() == targets, messages


@pytest.mark.parametrize(
    ("family", "port", "address", "expected"),
    [
        (socket.AF_INET, 80, "0.0.0.0", (4, OWN)),
        (socket.AF_INET, 80, "192.168.1.5", (4, OWN)),
        (socket.AF_INET, 80, "127.0.0.1", NOTHING),
        (socket.AF_INET, 0, "0.0.0.0", NOTHING),
        (socket.AF_INET6, 80, "::", (8, MAPPED + OWN)),
        (socket.AF_INET6, 80, "::1", NOTHING),
        (socket.AF_INET6, 80, "::ffff:127.0.0.1", NOTHING),
    ],
)
def test_only_addresses_beyond_this_machine_are_replaced(family: int, port: int, address: str, expected: Any) -> None:
    packed = socket.inet_pton(family, address)
    between = b"" if family == socket.AF_INET else b"\0" * 4  # the flow label
    given = int(family).to_bytes(2, sys.byteorder) + port.to_bytes(2, "big") + between + packed
    assert replacement(given.ljust(24, b"\0"), OWN) == expected
