"""Starting and ending a real control plane: taken ports, wrong flags, time-outs, and a test process that is killed."""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from pysedna.testing import ControlPlane, ServerNotRunningError, ServerStartError, Settings
from pysedna.testing.control_plane import servers
from pysedna.testing.control_plane.binaries import find_binaries
from pysedna.testing.control_plane.ports import free_ports
from tests.support.waiting import eventually

pytestmark = pytest.mark.kube


@pytest.fixture(autouse=True)
def programs() -> None:
    """Skips as `control_plane` does, without starting one."""
    from pysedna.testing import BinariesMissingError

    try:
        find_binaries(Settings.from_environment())
    except BinariesMissingError as error:
        pytest.skip(str(error))


def processes(folder: Path) -> list[str]:
    """The command lines of all processes that name the folder."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                command = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
            except OSError:
                continue
            if str(folder) in command and int(entry.name) != os.getpid():
                found.append(command)
    return found


def test_stop_leaves_no_process_and_no_folder() -> None:
    plane = ControlPlane()
    plane.start()
    folder = plane.folder
    assert sum("--etcd-servers" in command for command in processes(folder)) == 2  # itself and its supervisor
    assert plane.stop()
    assert processes(folder) == []
    assert not folder.exists()
    assert plane.stop()
    for ask in (lambda: plane.client, lambda: plane.kubeconfig, plane.compact):
        with pytest.raises(ServerNotRunningError):
            ask()


def test_a_folder_that_was_named_is_kept_with_the_logs(tmp_path: Path) -> None:
    folder = tmp_path / "kept"
    with ControlPlane(folder=folder, controllers=()) as plane:
        assert plane.folder == folder
        assert not any("kube-controller-manager" in command for command in processes(folder))
    assert {file.name for file in folder.glob("*.log")} == {"etcd.log", "kube-apiserver.log"}


KILLED = """
import sys, time
from pysedna.testing import ControlPlane
plane = ControlPlane()
plane.start()
plane.freeze()
print(plane.folder, flush=True)
time.sleep(600)
"""


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_nothing_is_left_when_the_test_process_is_killed(number: signal.Signals) -> None:
    with subprocess.Popen([sys.executable, "-c", KILLED], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        folder = Path(process.stdout.readline().strip())
        assert len(processes(folder)) == 6
        process.send_signal(number)
    eventually(lambda: not processes(folder) and not folder.exists())


@pytest.fixture
def take_port() -> Iterator[Callable[[int], None]]:
    with ExitStack() as stack:

        def take(port: int) -> None:
            stack.enter_context(socket.create_server(("127.0.0.1", port)))  # even if it is in TIME_WAIT

        yield take


@pytest.mark.parametrize("taken", [0, 1, 2], ids=["etcd", "etcd-peer", "api-server"])
def test_a_port_that_is_taken_meanwhile_is_changed_for_another(
    taken: int, take_port: Callable[[int], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    tries: list[Sequence[int]] = []

    def give(count: int) -> Sequence[int]:
        tries.append(free_ports(count))
        if len(tries) == 1:
            take_port(tries[0][taken])
        return tries[-1]

    monkeypatch.setattr(servers, "free_ports", give)
    with ControlPlane(controllers=()) as plane:
        assert plane.client.raw("GET", "/readyz") == b"ok"
    assert len(tries) == 2


def test_a_wrong_flag_is_reported_with_the_log_tail_and_nothing_is_left_behind(tmp_path: Path) -> None:
    with pytest.raises(ServerStartError, match=r"(?s)kube-apiserver exited with status 1.*no-such-flag"):
        ControlPlane(folder=tmp_path, api_server_args=["--no-such-flag"]).start()
    assert processes(tmp_path) == []


def test_pods_get_a_service_account_if_its_admission_plugin_is_enabled() -> None:
    pod = {"metadata": {"name": "p", "namespace": "default"}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
    with ControlPlane(api_server_args=["--enable-admission-plugins=NodeRestriction,ServiceAccount"]) as plane:
        assert plane.client.resource("v1", "Pod").create(pod)["spec"]["serviceAccountName"] == "default"


def test_a_start_that_takes_too_long_fails_and_leaves_no_process(tmp_path: Path) -> None:
    # On a busy machine etcd may be the one that is late, and neither may have logged anything yet.
    settings = replace(Settings.from_environment(), start_timeout=2.0)
    flags = ["--etcd-servers=http://127.0.0.1:1"]  # where nothing listens
    with pytest.raises(ServerStartError, match=r"(etcd|kube-apiserver) was not ready after 2 s: "):
        ControlPlane(folder=tmp_path, settings=settings, api_server_args=flags).start()
    assert processes(tmp_path) == []
