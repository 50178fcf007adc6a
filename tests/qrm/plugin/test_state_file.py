"""The state file of the memory plugin, which must survive whatever happens to the agent."""

import random
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from qrm.errors import QrmError
from qrm.plugin.memory import Allocation, Pods
from qrm.plugin.memory_plugin import SOCKET
from qrm.plugin.placement import Placement
from qrm.plugin.protocol import resourceplugin_pb2 as pb
from qrm.plugin.service import Client
from qrm.plugin.state_file import StateFile

PODS: Pods = {
    "uid": {
        "main": Allocation(
            namespace="shop", pod="web", resource="memory", size=2**33, placement=Placement.BOUND, nodes=(0, 1)
        )
    }
}


def load(path: Path) -> tuple[Pods, str]:
    file = StateFile(path)
    try:
        return file.open()
    finally:
        file.close()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """The path of a state file with `PODS`."""
    file = StateFile(tmp_path / "qrm" / "state")
    assert file.open() == ({}, "")
    file.save({})
    file.save(PODS)
    file.close()
    return file.path


def test_the_last_saved_state_is_loaded(path: Path) -> None:
    assert load(path) == (PODS, "")
    assert sorted(file.name for file in path.parent.iterdir()) == ["state", "state.lock"]


@pytest.mark.slow
def test_a_file_that_was_cut_or_changed_at_any_byte_is_kept_aside_and_reported(path: Path) -> None:
    whole = path.read_bytes()
    cut = [whole[:length] for length in range(len(whole))]
    changed = [whole[:at] + bytes([whole[at] ^ 1 << at % 8]) + whole[at + 1 :] for at in range(len(whole))]
    aside = path.with_name("state.damaged")
    for content in [*cut, *changed, whole + b"\n"]:
        path.write_bytes(content)
        pods, damage = load(path)
        assert pods == {}
        assert str(aside) in damage
        assert aside.read_bytes() == content
        assert load(path) == ({}, ""), "the next start begins without the damaged file"


def test_a_file_that_another_version_wrote_counts_as_damaged_if_it_means_something_else(path: Path) -> None:
    file = StateFile(path)
    file.open()
    file.save({"uid": {"main": {"size": "a lot"}}})  # type: ignore[dict-item]
    file.close()
    assert "damaged" in load(path)[1]


def test_an_unfinished_file_is_ignored(path: Path) -> None:
    path.with_name("state.unfinished").write_bytes(b"half of")
    assert load(path) == (PODS, "")


def test_only_one_process_may_use_the_file(path: Path) -> None:
    first = StateFile(path)
    first.open()
    with pytest.raises(QrmError, match="another process uses this state file"):
        load(path)
    first.close()
    assert load(path) == (PODS, "")


def test_a_file_that_could_not_be_read_can_be_opened_again(path: Path) -> None:
    content = path.read_bytes()
    path.unlink()
    path.mkdir()
    file = StateFile(path)
    with pytest.raises(IsADirectoryError):
        file.open()
    path.rmdir()
    path.write_bytes(content)
    assert load(path) == (PODS, "")


AGENT = """
import signal, sys
from pathlib import Path
from qrm.plugin import MemoryPlugin, NumaNode
with MemoryPlugin(Path(sys.argv[1]), Path(sys.argv[1], "state"), topology=(NumaNode(0, 0, 2**50, 2**50),)) as plugin:
    print(plugin.status().last_error, flush=True)
    signal.pause()
"""


@pytest.mark.slow
def test_an_agent_that_is_killed_under_load_keeps_every_allocation_that_it_answered() -> None:
    rng = random.Random(1)
    answered: set[str] = set()
    with tempfile.TemporaryDirectory(prefix="qrm") as folder:
        for round in range(10):
            agent = subprocess.Popen([sys.executable, "-c", AGENT, folder], stdout=subprocess.PIPE, text=True)
            assert agent.stdout is not None
            assert agent.stdout.readline() == "\n", "the state file is not damaged"
            with grpc.insecure_channel(f"unix:{folder}/{SOCKET}", [("grpc.use_local_subchannel_pool", 1)]) as channel:
                plugin = Client(channel, pb.DESCRIPTOR.services_by_name["ResourcePlugin"])
                known = plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=30).pod_resources
                assert answered <= known.keys()

                def allocate(uid: str, plugin: Client = plugin) -> str | None:
                    request = pb.ResourceRequest(
                        pod_uid=uid, container_name="main", container_type=pb.MAIN, resource_requests={"memory": 1}
                    )
                    try:
                        return str(plugin.allocate(request, timeout=30).pod_uid)
                    except grpc.RpcError:
                        return None

                with ThreadPoolExecutor(4) as pool:
                    calls = pool.map(allocate, [f"{round}-{number}" for number in range(200)])
                    time.sleep(rng.uniform(0.02, 0.3))
                    agent.send_signal(signal.SIGKILL)
                    answered |= {uid for uid in calls if uid}
            agent.wait()
            agent.stdout.close()
    assert answered
