"""What people are told about their pods: each problem once, and each kill with its circumstances."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from qrm.bpf import Kill
from qrm.cgroups import CgroupFinder
from qrm.oom.order import Container
from qrm.oom.running import running_containers
from qrm.pods import Pod
from qrm.qos import ENHANCEMENT_KEY
from qrm.reports.events import Record
from qrm.reports.invalid_annotations import InvalidAnnotations
from qrm.reports.kills import KillKind, KillReports

type Event = tuple[str, str, str]


@pytest.fixture
def events() -> list[Event]:
    return []


@pytest.fixture
def record(events: list[Event]) -> Record:
    def record(pod: Any, type: str, reason: str, message: str) -> None:
        assert (pod["kind"], type) == ("Pod", "Warning")
        events.append((pod["metadata"]["uid"], reason, message))

    return record


@pytest.fixture
def reports(record: Record) -> KillReports:
    return KillReports(record)


def pod(name: str, value: object = 5) -> Pod:
    return Pod("shop", name, name, {ENHANCEMENT_KEY: f'{{"oom_priority": {value}}}'})


def container(name: str, priority: int, pid: int) -> Container:
    return Container(f"shop/{name}", priority, 0, uid=name, cgroup=f"/kubepods/pod{name}/main", processes={pid: 0})


def test_invalid_annotations_are_reported_once_per_change(record: Record, events: list[Event]) -> None:
    reports = InvalidAnnotations(record)
    for value in (500, 500, 5, 500, "true"):
        reports.update([pod("web", value), pod("other")])
    assert [uid for uid, _, _ in events] == ["web"] * 3
    assert events[0][1] == "InvalidOOMPriority"
    assert events[0][2].startswith("oom_priority: 500 is not allowed; shared_cores allows 0 to 99")
    assert events[0][2].endswith("; using 99")
    assert events[-1][2].endswith("; using 0")
    assert reports.count == 1


@pytest.mark.parametrize(
    ("limit", "kind"),
    [
        ("/", KillKind("shop", "web", 50, "node", False)),
        ("/kubepods", KillKind("shop", "web", 50, "shared", False)),
        ("/kubepods/podweb", KillKind("shop", "web", 50, "own", True)),
        ("/kubepods/podweb/main", KillKind("shop", "web", 50, "own", True)),
        ("", KillKind("shop", "web", 50, "unknown", True)),
    ],
)
def test_a_kill_is_counted_with_the_limit_and_whether_it_was_in_order(
    reports: KillReports, events: list[Event], limit: str, kind: KillKind
) -> None:
    reports.update([pod("web"), pod("batch")])
    reports.on_kills([Kill(7, limit=limit)], [container("web", 50, 7), container("batch", 10, 8)])
    assert reports.kills == {kind: 1}
    assert ("although shop/batch (priority 10) was running" in events[0][2]) is not kind.in_order
    if kind.limit == "node":
        assert events[0][2].endswith("; the node ran out of memory")


def test_a_kill_is_counted_with_the_priority_that_its_event_shows(reports: KillReports, events: list[Event]) -> None:
    dns = replace(container("dns", 300, 7), automatic=True)
    database = replace(container("database", 50, 8), in_guaranteed_pod=True)
    reports.update([pod("dns"), pod("database")])
    reports.on_kills([Kill(7, limit="/")], [dns, database])
    assert "shop/dns (priority 50)" in events[0][2]
    assert reports.kills == {KillKind("shop", "dns", 50, "node", True): 1}


def test_several_kills_at_once_are_in_order_if_the_least_important_pod_came_first(reports: KillReports) -> None:
    reports.update([pod("web"), pod("batch")])
    batch = Container("shop/batch", 10, 0, uid="batch", cgroup="/kubepods/podbatch/main", processes={8: 0, 9: 0})
    kills = [Kill(pid, limit="/") for pid in (8, 9, 7)]
    reports.on_kills(kills, [container("web", 50, 7), batch])
    assert reports.kills == {
        KillKind("shop", "batch", 10, "node", True): 2,
        KillKind("shop", "web", 50, "node", True): 1,
    }


@pytest.mark.parametrize("forgotten", [False, True], ids=["still listed", "already forgotten"])
def test_processes_that_are_killed_as_a_group_are_reported_once(
    reports: KillReports, events: list[Event], caplog: pytest.LogCaptureFixture, forgotten: bool
) -> None:
    caplog.set_level("INFO")
    reports.update([pod("web")])
    web = replace(container("web", 50, 7), cgroup_id=11, oom_group=True)
    reports.on_kills([Kill(7, cgroup_id=11, limit=web.cgroup), Kill(8, cgroup_id=11)], [web])
    reports.on_kills([Kill(9, cgroup_id=11)], [] if forgotten else [web])
    assert reports.kills == {KillKind("shop", "web", 50, "own", True): 1}
    assert len(events) == len(caplog.records) == 1
    restarted = replace(web, cgroup="/kubepods/podweb/restarted", cgroup_id=12)
    reports.on_kills([Kill(7, cgroup_id=12, limit=restarted.cgroup)], [restarted])
    assert len(events) == 2


def test_a_process_that_is_announced_twice_is_reported_once(reports: KillReports, events: list[Event]) -> None:
    reports.update([pod("web")])
    reports.on_kills([Kill(7), Kill(7)], [container("web", 50, 7)])
    assert len(events) == 1


def test_kills_are_counted_as_long_as_the_pod_is_on_the_node(reports: KillReports) -> None:
    reports.update([pod("web")])
    reports.on_kills([Kill(7)], [container("web", 50, 7)])
    reports.update([pod("web")])
    assert sum(reports.kills.values()) == 1
    reports.update([pod("other")])
    assert reports.kills == {}


def test_a_kill_outside_all_pods_creates_no_event(reports: KillReports, events: list[Event]) -> None:
    reports.update([pod("web")])
    reports.on_kills([Kill(99, "sshd")], [container("web", 50, 7)])
    assert events == []


@pytest.mark.parametrize("inner", ["", "container", "other"], ids=["runc", "crun", "crun with a subgroup"])
def test_the_kill_of_a_whole_container_gives_one_event_with_either_runtime(tmp_path: Path, inner: str) -> None:
    scope = tmp_path / f"crio-{'a' * 64}.scope"
    (scope / inner).mkdir(parents=True)
    (scope / "memory.oom.group").write_text("0\n")
    (scope / inner / "memory.oom.group").write_text("1\n")
    (scope / inner / "cgroup.procs").write_text(f"{os.getpid()}\n")
    pods, events = [Pod("default", "batch", "uid", containers={"main": "a" * 64})], []
    reports = KillReports(lambda *event: events.append(event))
    reports.update(pods)
    started_later = [Kill(pid, "worker", (scope / inner).stat().st_ino) for pid in (-1, -2, -3)]
    reports.on_kills(started_later, running_containers(pods, CgroupFinder(str(tmp_path))))
    assert len(events) == 1
