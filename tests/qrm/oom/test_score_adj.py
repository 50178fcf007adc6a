"""The backend for stock kernels, on real processes in real cgroups. Nothing is killed for lack of memory here."""

import contextlib
import math
import os
import signal
import subprocess
import uuid
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from qrm import QrmError
from qrm.cgroups import CgroupFinder, processes
from qrm.demo.sandbox import MIB, Sandbox, annotations_for
from qrm.oom import running, score_adj
from qrm.oom.order import EXEMPT, Container
from qrm.oom.running import ContainerTracker, stored_natives
from qrm.oom.score_adj import ScoreAdjuster, ScoreRestorer, _set_score_adj
from qrm.pods import Pod
from qrm.qos import IGNORED

CAP_SYS_RESOURCE = 24


class Node:
    """Starts containers of sleeping processes."""

    def __init__(self, root: str) -> None:
        self.root = root
        self.started: list[subprocess.Popen[bytes]] = []
        self.written: dict[int, int] = {}  # see `privileged`

    def pod(self, name: str, priority: int, *native: int) -> Pod:
        """A pod with one container, which has a process for each value in `native`."""
        container = f"{len(os.listdir(self.root)):064x}"
        os.mkdir(f"{self.root}/{container}")
        for value in native:
            self.start(container, value)
        return Pod("default", name, name, annotations_for(priority), {"main": container})

    def start(self, container: str, native: int = 0) -> int:
        process = subprocess.Popen(["sleep", "300"])
        self.started.append(process)
        set_value(process.pid, native)
        Path(f"{self.root}/{container}/cgroup.procs").write_text(f"{process.pid}\n")
        return process.pid

    def cgroup(self, pod: Pod) -> str:
        return f"{self.root}/{pod.containers['main']}"

    def values(self, *pods: Pod) -> list[int]:
        """The `oom_score_adj` of every process of these pods."""
        pids = [pid for pod in pods for pid in processes(self.cgroup(pod))]
        return [self.written.get(pid, int(Path(f"/proc/{pid}/oom_score_adj").read_text())) for pid in pids]

    def kill(self, pid: int) -> None:
        """Kill a process as the kernel does, and wait until it is gone."""
        os.kill(pid, signal.SIGKILL)
        next(process for process in self.started if process.pid == pid).wait()


def set_value(pid: int, value: int) -> None:
    with open(f"/proc/{pid}/oom_score_adj", "wb", buffering=0) as file:
        file.write(str(value).encode())


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    """A node on which the agent cannot write negative values, whether or not the tests have CAP_SYS_RESOURCE."""
    monkeypatch.setattr(score_adj, "_set_score_adj", lambda pid, value: value >= 0 and _set_score_adj(pid, value))
    monkeypatch.setattr(score_adj, "_DYING_SECONDS", math.inf)  # the tests report kills of processes that live on
    try:
        sandbox = Sandbox(64 * MIB)
    except QrmError as error:
        pytest.skip(str(error))
    with sandbox, contextlib.ExitStack() as stack:
        node = Node(sandbox.root)
        stack.callback(lambda: [process.wait() for process in node.started])
        stack.callback(lambda: [process.kill() for process in node.started])
        yield node


@pytest.fixture
def privileged(node: Node, monkeypatch: pytest.MonkeyPatch) -> Node:
    """A node on which the agent can write any value. They go to `written`, because the tests may lack the right."""
    read = running._score_adj
    monkeypatch.setattr(running, "_score_adj", lambda pid: node.written[pid] if pid in node.written else read(pid))
    monkeypatch.setattr(score_adj, "_set_score_adj", lambda pid, value: node.written.update({pid: value}) or True)
    return node


def test_the_lowest_priority_is_raised_and_all_others_are_protected(node: Node) -> None:
    low, middle, high = node.pod("low", -50, 300, 300), node.pod("middle", 0, 700), node.pod("high", 150, 1000)
    ScoreAdjuster(node.root).sync([high, low, middle])
    assert node.values(low, middle, high) == [1000, 1000, 0, 0]


def test_nothing_is_written_while_there_is_only_one_priority(node: Node) -> None:
    pods = [node.pod("a", 0, 300, 500), node.pod("b", 0, 700), node.pod("ignored", IGNORED, 900)]
    ScoreAdjuster(node.root).sync(pods)
    assert node.values(*pods) == [300, 500, 700, 900], "500: a process may increase its own value"
    assert [stored_natives(node.cgroup(pod)) for pod in pods] == [{}, {}, {}]


@pytest.mark.parametrize("phase", ["Pending", "Running"])
def test_a_pod_without_processes_does_not_lower_the_other_pods_to_the_services_of_the_host(
    node: Node, phase: str
) -> None:
    metadata = {"name": "low", "uid": "low", "annotations": annotations_for(-50)}
    status = {"phase": phase, "containerStatuses": [{"name": "main", "state": {"waiting": {}}}]}
    high = node.pod("high", 50, 700)
    ScoreAdjuster(node.root).sync([high, Pod.from_object({"metadata": metadata, "status": status})])
    assert node.values(high) == [700]


def test_the_native_value_survives_a_restart_of_the_agent(node: Node) -> None:
    low, high = node.pod("low", -50, 300), node.pod("high", 150, 700)
    ScoreAdjuster(node.root).sync([low, high])  # and is killed: it never calls close
    restarted = ScoreAdjuster(node.root)
    restarted.sync([low, high])
    assert [container.native for container in restarted.containers] == [300, 700]
    restarted.close()
    assert node.values(low, high) == [300, 700]
    assert [stored_natives(node.cgroup(pod)) for pod in (low, high)] == [{}, {}]


def test_a_process_that_starts_during_the_pass_is_corrected_too(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    low, high = node.pod("low", -50, 300), node.pod("high", 150, 700)
    write = score_adj._set_score_adj

    def write_late(pid: int, value: int) -> bool:
        if len(node.started) < 4:
            node.start(high.containers["main"], 700)  # a fork that inherits the old value
        return write(pid, value)

    monkeypatch.setattr(score_adj, "_set_score_adj", write_late)
    ScoreAdjuster(node.root).sync([low, high])
    assert node.values(high) == [0, 0, 0]


def test_after_a_kill_the_next_priority_is_raised_at_once(node: Node) -> None:
    low, middle, high = node.pod("low", -50, 0, 0), node.pod("middle", 0, 0), node.pod("high", 150, 0)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])
    first, second = processes(node.cgroup(low))
    adjuster.on_kills([first])
    assert node.values(middle, high) == [0, 0], "a process of the lowest priority is left"
    late = node.start(middle.containers["main"])
    adjuster.on_kills([second])
    assert node.values(low, middle, high) == [1000, 1000, 1000, 1000, 0], "also one that started after the last sync"
    adjuster.sync([low, middle, high])
    assert node.values(middle, high) == [1000, 1000, 0], "the victims may take a while to end"
    for pid in (first, second, late):
        node.kill(pid)
    adjuster.on_kills(processes(node.cgroup(middle)))
    assert node.values(high) == [0], "only one priority is left"


def test_after_a_kill_the_next_victim_is_raised_to_100(privileged: Node) -> None:
    node = privileged
    low, middle, high = node.pod("low", -50, 900), node.pod("middle", 0, 0), node.pod("high", 150, 900)
    node.written[processes(node.cgroup(middle))[0]] = -997
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])
    assert node.values(low, middle, high) == [900, -997, -100]
    adjuster.on_kills(processes(node.cgroup(low)))
    assert node.values(middle, high) == [100, -900]


def test_a_kill_does_not_wait_while_sync_reads_and_is_not_undone_by_it(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    pods = low, middle, high = node.pod("low", -50, 0), node.pod("middle", 0, 0), node.pod("high", 150, 0)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync(pods)

    def read_then_kill(*args: Any, **kwargs: Any) -> list[Container]:
        monkeypatch.setattr(score_adj, "running_containers", running.running_containers)
        found = running.running_containers(*args, **kwargs)
        adjuster.on_kills(processes(node.cgroup(low)))
        return found

    monkeypatch.setattr(score_adj, "running_containers", read_then_kill)
    adjuster.sync(pods)
    assert node.values(middle, high) == [1000, 0]
    assert [container.name for container in adjuster.containers] == ["default/middle", "default/high"]


def test_a_victim_that_started_after_the_last_sync_counts(node: Node) -> None:
    low, middle, high = node.pod("low", -50, 0), node.pod("middle", 0, 0), node.pod("high", 150, 0)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])
    node.kill(*processes(node.cgroup(low)))
    late = node.start(low.containers["main"])
    adjuster.on_kills([late])
    assert node.values(middle, high) == [1000, 0]


def test_a_kill_out_of_order_does_not_hold_up_the_next_one(node: Node) -> None:
    low, middle, high, last = (node.pod(str(priority), priority, 0) for priority in (-50, 0, 150, 250))
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high, last])
    adjuster.on_kills(processes(node.cgroup(middle)))
    adjuster.on_kills(processes(node.cgroup(low)))
    assert node.values(high, last) == [1000, 0]


def test_a_new_process_with_the_id_of_a_victim_counts(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    pods = [node.pod("low", -50, 0), node.pod("high", 150, 0)]
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync(pods)
    adjuster.on_kills(processes(node.cgroup(pods[0])))
    assert [container.name for container in adjuster.containers] == ["default/high"]
    monkeypatch.setattr(score_adj, "start_time", lambda _: 1 << 60)
    adjuster.sync(pods)
    assert [container.name for container in adjuster.containers] == ["default/low", "default/high"]


def test_a_process_that_outlives_the_supposed_end_of_its_container_counts_again(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    pods = low, middle, high = node.pod("low", -50, 0, 0), node.pod("middle", 0, 0), node.pod("high", 150, 0)
    monkeypatch.setattr(score_adj, "is_init", lambda *_: True)  # as for a helper of gVisor, in its own PID namespace
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync(pods)
    node.kill(helper := processes(node.cgroup(low))[0])
    adjuster.on_kills([helper])
    adjuster.sync(pods)
    assert node.values(middle, high) == [1000, 0]
    monkeypatch.setattr(score_adj, "_DYING_SECONDS", 0)
    adjuster.sync(pods)
    assert node.values(low, middle, high) == [1000, 0, 0]


def test_a_process_counts_as_killed_from_the_signal_until_it_is_gone() -> None:
    with subprocess.Popen(["sleep", "300"]) as process:
        before = running.is_killed(process.pid)
        process.kill()
        assert (before, running.is_killed(process.pid)) == (False, True)
    assert not running.is_killed(process.pid)


def test_a_nested_init_process_is_recognized_without_seeing_the_outer_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(running, "namespace_ids", {7: ["7", "30", "1"], 8: ["8", "31", "2"]}.get)
    assert not running.is_init(7, [7, 8])


def test_a_container_ends_with_its_init_process(node: Node) -> None:
    low, high, last = node.pod("low", -50), node.pod("high", 150, 0), node.pod("last", 250, 0)
    enter = f"echo 0 > {node.cgroup(low)}/cgroup.procs; sleep 300 & echo ready; wait"
    with subprocess.Popen(["unshare", "--pid", "--fork", "sh", "-c", enter], stdout=subprocess.PIPE) as outside:
        assert outside.stdout
        if outside.stdout.readline() != b"ready\n":
            pytest.skip("needs a new PID namespace")
        adjuster = ScoreAdjuster(node.root)
        adjuster.sync([low, high, last])
        init, child = sorted(processes(node.cgroup(low)))
        adjuster.on_kills([child])
        assert node.values(high, last) == [0, 0]
        adjuster.on_kills([init])
        assert node.values(high, last) == [1000, 0]
        os.kill(init, signal.SIGKILL)


@pytest.mark.parametrize("backend", [ScoreAdjuster, ContainerTracker])
@pytest.mark.parametrize(("oom_group", "left"), [("0", 1), ("1", 0)])
def test_a_container_that_is_killed_as_a_group_ends_with_any_process(
    tmp_path: Path, backend: type[ScoreAdjuster | ContainerTracker], oom_group: str, left: int
) -> None:
    cgroup = tmp_path / ("a" * 64)
    cgroup.mkdir()
    (cgroup / "cgroup.procs").write_text(f"{os.getpid()}\n{os.getppid()}\n")
    (cgroup / "memory.oom.group").write_text(f"{oom_group}\n")
    tracker = backend(str(tmp_path))
    pods = [Pod("default", "web", "web", {}, {"main": cgroup.name})]
    tracker.sync(pods)
    tracker.on_kills([os.getpid()])
    assert len(tracker.containers) == left
    tracker.sync(pods)  # the processes have not exited yet
    assert len(tracker.containers) == left


def test_a_container_does_not_end_with_a_container_inside_it(node: Node) -> None:
    low, high, last = node.pod("low", -50), node.pod("high", 150, 0), node.pod("last", 250, 0)
    inside = "unshare --pid --fork sh -c 'echo ready; sleep 300; :'"
    enter = f"echo 0 > {node.cgroup(low)}/cgroup.procs; {inside} & wait"
    with subprocess.Popen(["unshare", "--pid", "--fork", "sh", "-c", enter], stdout=subprocess.PIPE) as outside:
        assert outside.stdout
        if outside.stdout.readline() != b"ready\n":
            pytest.skip("needs a new PID namespace")
        adjuster = ScoreAdjuster(node.root)
        adjuster.sync([low, high, last])
        depth = {pid: len(running.namespace_ids(pid)) for pid in processes(node.cgroup(low))}
        adjuster.on_kills([min(pid for pid in depth if depth[pid] == max(depth.values()))])
        values = node.values(high, last)
        adjuster.sync([low, high, last])
        values += node.values(high, last)
        os.kill(min(depth), signal.SIGKILL)
    assert values == [0, 0, 0, 0]


def test_a_pod_that_leaves_gets_its_native_value_back(node: Node) -> None:
    low, middle, high = node.pod("low", -50, 300), node.pod("middle", 0, 700), node.pod("high", 150, 800)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])
    adjuster.remove("low")
    assert node.values(low, middle, high) == [300, 1000, 0]
    adjuster.remove("low")
    adjuster.sync([low, high])
    assert node.values(low, middle, high) == [1000, 700, 0]
    adjuster.sync([])
    assert node.values(low, middle, high) == [1000, 700, 0], "an empty list usually is a failed request"


def test_a_pod_that_becomes_ignored_gets_its_native_value_back(node: Node) -> None:
    low, middle, high = node.pod("low", -50, 300), node.pod("middle", 0, 700), node.pod("high", 150, 800)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])
    ignored = Pod("default", "low", "low", annotations_for(IGNORED), low.containers)
    adjuster.sync([ignored, middle, high])
    assert node.values(low, middle, high) == [300, 1000, 0]


def test_without_cap_sys_resource_containers_fall_back_to_their_native_value(
    node: Node, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    low, high = node.pod("low", -50, 300), node.pod("high", 150, 700)
    lowest = dict(zip(processes(node.cgroup(low)) + processes(node.cgroup(high)), (300, 700), strict=True))
    write = score_adj._set_score_adj
    monkeypatch.setattr(score_adj, "_set_score_adj", lambda pid, to: to >= lowest[pid] and write(pid, to))
    adjuster = ScoreAdjuster(node.root)
    for _ in range(2):
        adjuster.sync([low, high])
        assert node.values(low, high) == [1000, 700]
        assert adjuster.rejected == {"default/high"}
    assert caplog.text.count("give CAP_SYS_RESOURCE to this process") == 1
    lower = node.pod("lower", -90)
    lowest[node.start(lower.containers["main"], 0)] = 0
    adjuster.sync([lower, low, high])
    assert node.values(lower, low, high) == [1000, 300, 700], "low is no longer the first: 1000 must not stay"
    adjuster.close()
    assert node.values(lower, low, high) == [0, 300, 700]


def test_the_kernel_rejects_a_value_below_the_lowest_one_without_the_capability(node: Node) -> None:
    capabilities = Path("/proc/self/status").read_text().partition("\nCapEff:")[2].split()[0]
    if int(capabilities, 16) >> CAP_SYS_RESOURCE & 1:
        pytest.skip("this process has CAP_SYS_RESOURCE")
    pid = node.start(node.pod("a", 0).containers["main"])
    assert not _set_score_adj(pid, -10)
    assert _set_score_adj(pid, 10)


def test_processes_that_the_kernel_never_kills_are_left_alone(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    low, middle, high = node.pod("low", -50, 0), node.pod("middle", 0, 0, 0), node.pod("high", 150, 0)
    exempt = {*processes(node.cgroup(low)), processes(node.cgroup(middle))[0]}

    read = running._score_adj
    monkeypatch.setattr(running, "_score_adj", lambda pid: EXEMPT if pid in exempt else read(pid))
    ScoreAdjuster(node.root).sync([low, middle, high])
    assert node.values(low, middle, high) == [0, 0, 1000, 0]


def test_processes_that_end_meanwhile_are_no_error(node: Node) -> None:
    ended = subprocess.Popen(["true"])
    ended.wait()
    assert score_adj._set_score_adj(ended.pid, 10)
    assert running.score_adjs([ended.pid]) == {}
    pods = [node.pod("low", -50, 0), node.pod("high", 150, 0)]
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync(pods)
    node.kill(*processes(node.cgroup(pods[0])))
    os.rmdir(node.cgroup(pods[0]))
    adjuster.remove("low")
    adjuster.close()


def test_cgroups_that_are_not_writable_are_reported(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    def reject(*_: object) -> None:
        raise OSError(30, "Read-only file system")

    monkeypatch.setattr(os, "setxattr", reject)
    pods = [node.pod("low", -50, 0), node.pod("high", 150, 0)]
    with pytest.raises(QrmError, match=r"Read-only file system; mount the host's /sys/fs/cgroup writable"):
        ScoreAdjuster(node.root).sync(pods)
    assert node.values(*pods) == [0, 0], "what cannot be restored is not changed"


def test_a_process_that_cannot_be_changed_does_not_harm_the_others(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    low, middle, high = node.pod("low", -50, 0), node.pod("middle", 0, 300), node.pod("high", 150, 700)
    foreign, write = f"/proc/{processes(node.cgroup(low))[0]}/oom_score_adj", os.open

    def reject(path: str, flags: int) -> int:
        if path == foreign and flags == os.O_WRONLY:
            raise PermissionError(13, "Permission denied")
        return write(path, flags)

    monkeypatch.setattr(os, "open", reject)
    with pytest.raises(QrmError, match="cannot write: run as root, with CAP_DAC_OVERRIDE"):
        ScoreAdjuster(node.root).sync([low, middle, high])
    assert node.values(low, middle, high) == [0, 0, 0]


def test_cgroups_that_cannot_be_read_do_not_count_as_ended(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    low, middle, high = node.pod("low", -50, 0), node.pod("middle", 0, 0), node.pod("high", 150, 0)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])
    with monkeypatch.context() as patch:
        patch.setattr("builtins.open", exhausted)
        with pytest.raises(OSError, match="Too many open files"):
            adjuster.sync([low, middle, high])
        with pytest.raises(OSError, match="Too many open files"):
            adjuster.on_kills([1])
    assert node.values(low, middle, high) == [1000, 0, 0]
    assert len(adjuster.containers) == 3


def test_a_container_that_cannot_be_restored_does_not_harm_the_others(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    low, middle, high = node.pod("low", -50, 300), node.pod("middle", 0, 500), node.pod("high", 150, 700)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, middle, high])

    def reject(*_: object) -> None:
        raise OSError(30, "Read-only file system")

    monkeypatch.setattr(os, "removexattr", reject)
    with pytest.raises(QrmError, match="Read-only file system"):
        adjuster.close()
    assert node.values(low, middle, high) == [300, 500, 700]


def test_processes_keep_their_differences_across_restarts_and_get_them_back(privileged: Node) -> None:
    node = privileged
    low, high = node.pod("low", -50, 0, 300), node.pod("high", 150, 0)
    ScoreAdjuster(node.root).sync([low, high])  # and is killed
    assert node.values(low) == [100, 400]
    node.start(low.containers["main"], 100)  # a child inherits the changed value
    node.start(low.containers["main"], 0)  # `kubectl exec` starts it with the native one
    restarted = ScoreAdjuster(node.root)
    restarted.sync([low, high])
    assert node.values(low) == [100, 400, 100, 100]
    restarted.close()
    assert node.values(low) == [0, 300, 0, 0]


def test_a_value_that_a_process_chooses_later_becomes_its_native_one(privileged: Node) -> None:
    node = privileged
    low, high = node.pod("low", -50, 900), node.pod("high", 150, 100, 100)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, high])
    node.written[processes(node.cgroup(high))[1]] = 400
    for _ in range(2):
        adjuster.sync([low, high])
        assert node.values(high) == [-400, -100]
    adjuster.close()
    assert node.values(high) == [100, 400]


def test_a_protected_process_cannot_claim_a_lower_native_value_than_it_was_granted(node: Node) -> None:
    low, high = node.pod("low", -50, 0), node.pod("high", 150, 900)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, high])
    set_value(*processes(node.cgroup(high)), 1)
    adjuster.sync([low, high])
    adjuster.close()
    assert node.values(high) == [900]


@pytest.mark.parametrize(("kind", "expected"), [("node", [999, 1000, 1000, 0]), ("privileged", [100, 1000, 100, -900])])
def test_a_process_with_a_high_score_does_not_shield_its_container_or_an_equal_one(
    request: pytest.FixtureRequest, kind: str, expected: list[int]
) -> None:
    node = request.getfixturevalue(kind)
    pods = [node.pod("decoy", -50, 100, 1000), node.pod("equal", -50, 100), node.pod("high", 150, 100)]
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync(pods)
    assert node.values(*pods) == expected
    adjuster.close()
    assert node.values(*pods) == [100, 1000, 100, 100]


def test_the_score_of_a_victim_that_raised_it_is_written_once_so_that_it_cannot_be_lowered(privileged: Node) -> None:
    node = privileged
    pods = [node.pod("low", -50, 1000), node.pod("high", 150, 0)]
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync(pods)
    assert node.written.pop(*processes(node.cgroup(pods[0]))) == 1000
    adjuster.sync(pods)
    assert node.written == {}


def test_processes_of_a_protected_container_keep_their_differences_without_cap_sys_resource(node: Node) -> None:
    low, high = node.pod("low", -50, 0), node.pod("high", 150, 700, 900)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, high])
    assert (node.values(high), adjuster.rejected) == ([0, 200], {"default/high"})
    adjuster.close()
    assert node.values(high) == [700, 900]


def test_a_process_that_the_runtime_adds_gets_the_value_of_its_container(node: Node) -> None:
    low, high = node.pod("low", -50, 0), node.pod("high", 150, 900)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, high])
    for value in (900, 1000):  # the second has already chosen its own
        node.start(high.containers["main"], value)
    adjuster.on_entered({node.cgroup(high)})
    assert node.values(high) == [0, 0, 1000]


@pytest.mark.parametrize("sandbox", ["", "/kata_sandbox", f"/{'b' * 64}/nested"])
def test_processes_in_no_listed_container_follow_their_pod_but_pause_does_not(privileged: Node, sandbox: str) -> None:
    node, uid = privileged, str(uuid.uuid4())
    for path in (sandbox, f"/{'c' * 64}"):
        os.makedirs(f"{node.root}/pod{uid}{path}", exist_ok=True)
    try:
        process = node.start(f"pod{uid}{sandbox}", 900)
    except OSError:
        pytest.skip("on cgroup v2, only the innermost cgroups have processes")
    pause = node.start(f"pod{uid}/{'c' * 64}")
    node.written[pause] = -998
    low = Pod("default", "low", uid, annotations_for(-50), {"main": "a" * 64})  # which has no cgroup
    adjuster = ScoreAdjuster(node.root)
    high = node.pod("high", 150, 0)
    adjuster.sync([low, high])
    assert node.written == {process: 900, pause: -998, processes(node.cgroup(high))[0]: -100}
    assert [container.name for container in adjuster.containers] == ["default/low", "default/high"]


@pytest.mark.parametrize(
    ("crowded", "oom_group"), [(0, "0"), (0, "1"), (1, "0")], ids=["victim", "killed as a group", "next victim"]
)
def test_the_work_after_a_kill_does_not_grow_with_the_processes_of_a_tenant(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, crowded: int, oom_group: str
) -> None:
    values, calls, attributes = dict[int, int](), list[int](), dict[str, dict[int, int]]()

    def counted(result: Callable[..., object]) -> Callable[..., object]:
        def call(pid: int, *arguments: object) -> object:
            calls.append(pid)
            return result(pid, *arguments)

        return call

    monkeypatch.setattr(running, "_proc", counted(lambda *_: ""))
    monkeypatch.setattr(running, "_score_adj", counted(lambda pid: values.get(pid, 0)))
    monkeypatch.setattr(score_adj, "_set_score_adj", counted(lambda pid, value: values.update({pid: value}) or True))
    monkeypatch.setattr(score_adj, "_store_natives", attributes.__setitem__)
    for module in (running, score_adj):
        monkeypatch.setattr(module, "stored_natives", lambda path: attributes.get(path, {}))
    pods = []
    for number in range(3):
        cgroup, first = tmp_path / f"{number:064x}", 1000 * (number + 1)
        cgroup.mkdir()
        pids = range(first, first + (500 if number == crowded else 1))
        (cgroup / "cgroup.procs").write_text("\n".join(map(str, pids)))
        (cgroup / "memory.oom.group").write_text(oom_group)
        pods.append(Pod("default", str(number), str(number), annotations_for(number), {"main": cgroup.name}))
    adjuster = ScoreAdjuster(str(tmp_path))
    adjuster.sync(pods)
    calls.clear()
    adjuster.on_kills([1000])
    assert len(calls) < 70
    if crowded:
        assert values[2000] == 100
        adjuster.sync(pods[1:])
        assert {values[pid] for pid in range(2000, 2500)} == {100}
        adjuster.close()
        assert {values[pid] for pid in range(2000, 2500)} == {0}


@pytest.mark.parametrize(
    "content",
    [
        b"300",
        b"{",
        b'{"0": "x"}',
        b'{"0": -1000}',
        b'{"-1000": 0}',
        b'{"0": 1e999}',
        pytest.param(b"[" * 60_000, id="deep"),
    ],
)
def test_an_invalid_attribute_counts_as_missing(node: Node, content: bytes) -> None:
    cgroup = node.cgroup(node.pod("low", -50))
    os.setxattr(cgroup, running.NATIVE, content)  # type: ignore[attr-defined,unused-ignore]  # Linux only
    assert stored_natives(cgroup) == {}


@pytest.mark.parametrize("shown", ["", "0\n0\n"], ids=["cgroup v1", "cgroup v2"])
def test_an_agent_that_cannot_see_the_processes_of_other_containers_says_what_it_needs(
    shown: str, tmp_path: Path
) -> None:
    pods = []
    for number, listed in enumerate([f"{os.getpid()}\n", shown, shown]):
        container = f"{number:064x}"
        (tmp_path / container).mkdir()
        (tmp_path / container / "cgroup.procs").write_text(listed)
        pods.append(Pod("default", str(number), str(number), {}, {"main": container}))
    with pytest.raises(QrmError, match=r"cannot see the processes of 2 containers: .*hostPID"):
        ScoreAdjuster(str(tmp_path)).sync(pods)


def test_a_container_that_has_just_ended_is_not_taken_for_a_hidden_one(tmp_path: Path) -> None:
    pods = [Pod("default", name, name, {}, {"main": name * 64}) for name in "ab"]
    for name in "ab":
        (tmp_path / (name * 64)).mkdir()
    (tmp_path / ("a" * 64) / "cgroup.procs").write_text(f"{os.getpid()}\n")
    finder = CgroupFinder(str(tmp_path))
    finder.find(["a" * 64, "b" * 64])
    (tmp_path / ("b" * 64)).rmdir()
    assert [container.name for container in running.running_containers(pods, finder)] == ["default/a"]


def test_an_empty_list_of_pods_does_not_hide_the_victims_of_kills(node: Node) -> None:
    tracker = ContainerTracker(node.root)
    tracker.sync([node.pod("low", -50, 0)])
    tracker.sync([])
    assert [container.name for container in tracker.containers] == ["default/low"]


def test_an_agent_with_another_backend_undoes_what_a_killed_agent_has_left(privileged: Node) -> None:
    node = privileged
    pods = [node.pod("low", -50, 0), node.pod("high", 150, 500)]
    ScoreAdjuster(node.root).sync(pods)  # and is killed
    assert node.values(*pods) == [100, -900]
    ScoreRestorer(node.root).sync(pods)
    assert node.values(*pods) == [0, 500]


def test_a_node_without_visible_cgroups_is_an_error_and_changes_nothing(node: Node, tmp_path: Path) -> None:
    low, high = node.pod("low", -50, 0), node.pod("high", 150, 0)
    adjuster = ScoreAdjuster(node.root)
    adjuster.sync([low, high])
    adjuster._finder = CgroupFinder(str(tmp_path))
    with pytest.raises(QrmError, match=r"none of 2 running containers has a cgroup: .* is mounted"):
        adjuster.sync([low, high])
    assert len(adjuster.containers) == 2
    assert node.values(low, high) == [1000, 0]


def exhausted(*_: object, **__: object) -> None:
    raise OSError(24, "Too many open files")


def test_a_running_container_knows_whether_its_priority_is_automatic(node: Node) -> None:
    pods = [node.pod("annotated", 50, 0), replace(node.pod("plain", 0, 0), annotations={})]
    containers = running.running_containers(pods, CgroupFinder(node.root))
    assert [each.automatic for each in containers] == [False, True]
