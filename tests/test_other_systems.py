"""What works on macOS and Windows, and what says that it needs Linux.

This is a simulation: it removes the names that these systems lack, after the dependencies are loaded. The kernel is
still Linux. `make lint` checks all names with mypy.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from pysedna.testing.cluster import LocalCluster

NOT_LINUX = """
import asyncio, ctypes, os, select, signal, socket, sys, threading, time, urllib.request, uuid
import aiohttp.web, click, prometheus_client

def remove(module, names):
    for name in names.split():
        vars(module).pop(name, None)

def refuse_linux_files(event, arguments):
    if event == "open" and str(arguments[0]).startswith(("/proc/", "/sys/")):
        raise FileNotFoundError(arguments[0])

sys.addaudithook(refuse_linux_files)
remove(socket, "TCP_USER_TIMEOUT TCP_QUICKACK TCP_CORK SO_PEERCRED")
remove(os, "pidfd_open memfd_create eventfd sched_getaffinity pipe2 unshare getxattr O_PATH O_TMPFILE")
remove(signal, "pidfd_send_signal sigtimedwait sigwaitinfo")
remove(select, "epoll")
remove(time, "CLOCK_BOOTTIME")
"""
SYSTEMS = {
    "darwin": 'socket.TCP_KEEPALIVE = vars(socket).pop("TCP_KEEPIDLE")',
    "win32": """
remove(os, "getuid geteuid fork register_at_fork uname fchmod killpg O_NOFOLLOW O_CLOEXEC")
remove(signal, "SIGHUP SIGKILL SIGCHLD SIGSTOP sigwait sigpending pthread_sigmask")
remove(select, "poll")
remove(time, "clock_gettime CLOCK_MONOTONIC")
sys.modules.update(dict.fromkeys(["fcntl", "pty", "termios", "pwd", "grp", "resource"]))
""",
}
COMMAND_LINE = "from pysedna.cli import main; main()"
LIBRARIES = """
import informers.testing, pysedna.admission, pysedna.testing
from informers import Client
from leaderelection.clock import BootClock
from pysedna.controller import Manager
from pysedna.serving.connections import Limits
from pysedna.serving.http import HttpServer

stop = threading.Event()
manager = Manager(Client.from_kubeconfig(sys.argv[1]), name="test", http="127.0.0.1:0")
manager.controller("namespaces", ("v1", "Namespace"), lambda key, context: stop.set())
manager.run(stop)
BootClock().now()

server = HttpServer("test", None, Limits(1, 1))
server.start("127.0.0.1", 0)
assert server.stop(0)
"""
STOP_WHEN_A_POD_RUNS = """
import os, signal

def setup(manager):
    pods = manager.client.resource("v1", "Pod")
    spec = {"containers": [{"name": "main", "image": "any"}]}
    pods.create({"metadata": {"name": "a", "namespace": "default"}, "spec": spec})

    def reconcile(key, context):
        if pods.get(key)["status"]["phase"] == "Running":
            os.kill(os.getpid(), signal.SIGTERM)

    manager.controller("pods", ("v1", "Pod"), reconcile)
"""


def run(system: str, program: str, *arguments: str, folder: Path) -> subprocess.CompletedProcess[str]:
    code = "\n".join([NOT_LINUX, SYSTEMS[system], f"sys.platform = {system!r}", program])
    command = [sys.executable, "-c", code, *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=60)


@pytest.mark.slow
@pytest.mark.parametrize("system", SYSTEMS)
def test_the_libraries_run_a_controller(system: str, embedded_cluster: LocalCluster, tmp_path: Path) -> None:
    done = run(system, LIBRARIES, embedded_cluster.kubeconfig, folder=tmp_path)
    assert done.returncode == 0, done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("command", ["new backups", "run --local pods.py", "localcluster --state=cluster.db -- true"])
def test_the_commands_for_authors_work_on_macos(command: str, tmp_path: Path) -> None:
    (tmp_path / "pods.py").write_text(STOP_WHEN_A_POD_RUNS)
    done = run("darwin", COMMAND_LINE, *command.split(), folder=tmp_path)
    assert done.returncode == 0, done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "command"),
    [
        ("darwin", "demo"),
        ("darwin", "install-kube"),
        ("darwin", "localcluster --processes"),
        ("darwin", "localcluster --control-plane=real"),
        ("darwin", "qrm"),
        ("darwin", "qrm explain"),
        ("win32", "localcluster"),
    ],
)
def test_linux_only_features_fail_with_one_line_on_other_systems(system: str, command: str, tmp_path: Path) -> None:
    done = run(system, COMMAND_LINE, *command.split(), folder=tmp_path)
    assert done.returncode == 1
    assert re.fullmatch(rf"error: .* needs Linux.*, but this system is {system}\n", done.stderr)
