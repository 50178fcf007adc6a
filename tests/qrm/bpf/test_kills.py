"""Kills by the kernel are reported: from its log as a table, and from real ones."""

import errno
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from qrm.bpf import BpfError, Kill, KillObserver, kills
from qrm.bpf.kills import KillLog

REASON = (
    "oom-kill:constraint=CONSTRAINT_{},nodemask=(null),cpuset=/,mems_allowed=0,{},task_memcg={},task={},pid={},uid=0"
)
KILLED = "{}ut of memory: Killed process {} ({}) total-vm:1kB, anon-rss:1kB, UID:0 pgtables:1kB oom_score_adj:0"


@pytest.mark.parametrize(
    ("lines", "kill"),
    [
        (
            [REASON.format("MEMCG", "oom_memcg=/kubepods", "/kubepods/pod1/abc", "web", 7)],
            Kill(7, "web", None, "/kubepods/pod1/abc", "/kubepods"),
        ),
        (
            [REASON.format("NONE", "global_oom", "/kubepods/pod1/abc", "my web, 2", 7)],
            Kill(7, "my web, 2", None, "/kubepods/pod1/abc", "/"),
        ),
        ([], Kill(7, "web", None, "", "")),
        ([REASON.format("NONE", "global_oom", "/other", "other", 8)], Kill(7, "web", None, "", "")),
        ([REASON.format("NONE", "global_oom", "/other", "other", 7)], Kill(7, "web", None, "", "")),
        ([REASON.format("CPUSET", "global_oom", "/pod", "web", 7)], Kill(7, "web", None, "/pod", "")),
    ],
    ids=[
        "limit of a cgroup",
        "whole machine",
        "reason suppressed by the rate limit",
        "reason of another kill",
        "reason of an earlier process with the same ID",
        "only the NUMA nodes that the process may use",
    ],
)
def test_the_log_names_the_victim_and_the_cgroup_whose_limit_was_reached(lines: list[str], kill: Kill) -> None:
    log = KillLog()
    assert log.add(f"4,1,2,-;{line}\n SUBSYSTEM=x" for line in lines) == []
    assert log.add(["4,1,2,-;" + KILLED.format("Memory cgroup o", 7, kill.command)]) == [kill]


def test_a_kill_without_a_reason_still_shows_whether_the_whole_machine_ran_out() -> None:
    assert KillLog().add([KILLED.format("O", 7, "web")]) == [Kill(7, "web", limit="/")]


def test_the_log_does_not_keep_reasons_forever() -> None:
    log = KillLog()
    log.add(REASON.format("NONE", "global_oom", "/pod", "web", pid) for pid in range(1000))
    assert log.complete(Kill(0)) == Kill(0)
    assert log.complete(Kill(999)).cgroup == "/pod"


def observe(sources: set[str], monkeypatch: pytest.MonkeyPatch) -> KillObserver:
    """Return an observer that has exactly these sources."""

    def missing() -> None:
        raise BpfError(errno.EPERM, "not allowed in this test")

    for source in {"_Ring", "_KernelLog", "_SystemLog"} - sources:
        monkeypatch.setattr(kills, source, missing)
    try:
        observer = KillObserver()
    except BpfError as error:
        pytest.skip(str(error))
    if len(observer.problems) != ("_Ring" not in sources) + sources.isdisjoint({"_KernelLog", "_SystemLog"}):
        observer.close()
        pytest.skip(observer.problems[0])
    return observer


@pytest.mark.parametrize(
    "sources",
    [{"_Ring", "_KernelLog"}, {"_Ring"}, {"_KernelLog"}, {"_Ring", "_SystemLog"}],
    ids=["both", "program", "log", "program in a container"],
)
def test_a_real_kill_is_reported_with_its_cgroup_and_limit(
    sources: set[str], monkeypatch: pytest.MonkeyPatch, cgroup: Callable[[str], Path]
) -> None:
    folder = cgroup("memory")
    container = folder / "container"
    try:
        limit = next(folder / name for name in ("memory.limit_in_bytes", "memory.max") if (folder / name).exists())
        limit.write_text(str(24 << 20))
        if limit.name == "memory.max":  # with cgroup v2, a child has a memory cgroup only on request
            (folder / "cgroup.subtree_control").write_text("+memory")
        container.mkdir()
    except (OSError, StopIteration) as error:
        pytest.skip(f"cannot limit the memory of a cgroup: {error}")
    greedy = "import sys; open(sys.argv[1], 'w').write('0'); b'x' * (200 << 20)"
    found: list[Kill] = []
    with observe(sources, monkeypatch) as observer:
        process = subprocess.Popen([sys.executable, "-I", "-S", "-c", greedy, container / "cgroup.procs"])
        while process.poll() is None or not found:  # pytest's time limit ends this if no report comes
            found += [kill for kill in observer.complete(observer.wait(0.1)) if kill.pid == process.pid]
    (kill,) = found
    logged = subprocess.run(["dmesg"], capture_output=True, text=True, check=True).stdout
    if not kill.limit and sources != {"_Ring"} and f"oom_memcg=/{folder.name}" not in logged:
        pytest.skip("too many processes were killed on this machine, so the kernel did not log the reason")
    assert kill.command.startswith("python")
    if "_Ring" in sources:
        assert kill.cgroup_id == os.stat(container).st_ino
    if sources & {"_KernelLog", "_SystemLog"}:
        assert (kill.cgroup, kill.limit) == (f"/{folder.name}/container", f"/{folder.name}")


@pytest.mark.usefixtures("policy")
def test_the_program_is_used_wherever_programs_can_be_loaded() -> None:
    with KillObserver() as observer:
        assert not [problem for problem in observer.problems if problem.startswith("no BPF program")]


def test_a_kill_is_reported_before_the_log_is_read(monkeypatch: pytest.MonkeyPatch) -> None:
    log = KillLog()
    lines = [REASON.format("NONE", "global_oom", "/pod", "web", 7)]
    monkeypatch.setattr(kills, "_Ring", lambda: SimpleNamespace(read=lambda: [Kill(7, "web", 1)], close=lambda: None))
    monkeypatch.setattr(
        kills,
        "_KernelLog",
        lambda: SimpleNamespace(read=lambda: log.add(lines), complete=log.complete, close=lambda: None),
    )
    with KillObserver() as observer:
        reported = observer.wait(0)
        assert reported == [Kill(7, "web", 1)]
        assert observer.complete(reported) == [Kill(7, "web", 1, "/pod", "/")]


def test_without_any_source_the_error_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(pytest.skip.Exception, match=r"no BPF program: .*; no kernel log: .*not allowed in this test"):
        observe(set(), monkeypatch)
