"""`CgroupIds` finds the keys of the BPF map, in a real hierarchy."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from qrm.oom import cgroup_ids, running
from qrm.oom.cgroup_ids import CgroupIds
from qrm.oom.syncer import Syncer
from qrm.pods import Pod
from tests.qrm.bpf.test_syncer import MemoryMap, OneMap, pod

UID = "0a1b2c3d-0000-4000-8000-00000000000a"
FIRST, SECOND = "a" * 64, "b" * 64


@pytest.fixture
def root(cgroup: Callable[[str], Path]) -> Path:
    return cgroup("cpu")


def make(root: Path, *paths: str) -> list[int]:
    for path in paths:
        (root / path).mkdir(parents=True)
    return [os.stat(root / path).st_ino for path in paths]


def test_a_container_has_the_id_of_its_cgroup_as_long_as_it_is_listed(root: Path) -> None:
    first, second = make(root, f"kubepods/pod{UID}/{FIRST}", f"kubepods/pod{UID}/{SECOND}")
    ids = CgroupIds(str(root))
    assert ids.find([FIRST, "c" * 64]) == {FIRST: first}
    assert ids.find([FIRST, SECOND]) == {FIRST: first, SECOND: second}
    assert ids.find([SECOND]) == {SECOND: second}


def test_the_id_has_the_generation_of_the_inode_where_the_kernel_counts_them(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (inode,) = make(root, FIRST)
    ask = cgroup_ids._libc.name_to_handle_at

    def before_linux_5_5(folder: int, path: bytes, handle: Any, *rest: object) -> int:
        result: int = ask(folder, path, handle, *rest)
        handle._obj.id |= 7 << 32
        return result

    monkeypatch.setattr(cgroup_ids._libc, "name_to_handle_at", before_linux_5_5)
    assert CgroupIds(str(root)).find([FIRST]) == {FIRST: 7 << 32 | inode}


def test_without_file_handles_the_id_is_the_inode(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (inode,) = make(root, FIRST)
    monkeypatch.setattr(cgroup_ids._libc, "name_to_handle_at", lambda *_: -1)  # as the seccomp profiles of old runtimes
    assert CgroupIds(str(root)).find([FIRST]) == {FIRST: inode}


def test_known_containers_are_found_without_walking_the_cgroups(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    make(root, f"kubepods/pod{UID}/{FIRST}")
    ids = CgroupIds(str(root))
    before = dict(ids.find([FIRST]))
    monkeypatch.setattr("qrm.cgroups.walk", lambda _: pytest.fail("walked through all cgroups"))
    assert ids.find([FIRST]) == before


@pytest.mark.parametrize(
    "folder",
    [f"kubepods/burstable/pod{UID}", f"kubepods.slice/kubepods-pod{UID.replace('-', '_')}.slice"],
    ids=["cgroupfs", "systemd"],
)
def test_the_cgroups_of_a_pod_are_found_by_its_uid(root: Path, folder: str) -> None:
    pod, container, _ = make(root, folder, f"{folder}/cri-containerd-{FIRST}.scope", f"kubepods/podother/{SECOND}")
    assert CgroupIds(str(root)).of_pod(UID).of_pod == {pod, container}


def test_a_container_in_a_cgroup_named_after_its_pod_belongs_to_it(root: Path) -> None:
    (container,) = make(root, f"kubepods-burstable-pod{UID.replace('-', '_')}.slice:cri-containerd:{FIRST}")
    assert CgroupIds(str(root)).of_pod(UID).of_pod == {container}


@pytest.mark.parametrize("uid", ["", "s", "a"])
def test_a_partial_uid_matches_no_pod(root: Path, uid: str) -> None:
    make(root, f"kubepods/pod{UID}/{FIRST}", f"kubepods.slice/kubepods-pod{UID.replace('-', '_')}.slice/{SECOND}")
    assert CgroupIds(str(root)).of_pod(uid).of_pod == frozenset()


def test_all_cgroups_are_known_only_from_the_root_of_the_hierarchy(root: Path) -> None:
    (container,) = make(root, FIRST)
    assert CgroupIds(str(root)).of_pod(UID).all == frozenset()
    whole = CgroupIds(str(root.parent)).of_pod(UID).all
    if os.stat(root.parent).st_ino == 1:  # not in a cgroup namespace
        assert container in whole


@pytest.mark.parametrize(("score_adj", "has_entry"), [(900, True), (-998, False)], ids=["sandbox", "pause"])
def test_a_cgroup_that_the_status_does_not_list_has_an_entry_unless_it_is_that_of_pause(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, score_adj: int, has_entry: bool
) -> None:
    listed, other = make(tmp_path, f"kubepods/pod{UID}/{FIRST}", f"kubepods/pod{UID}/{SECOND}")
    (tmp_path / f"kubepods/pod{UID}/{SECOND}/cgroup.procs").write_text("7\n")
    monkeypatch.setattr(running, "_score_adj", lambda _: score_adj)
    monkeypatch.setattr(cgroup_ids._libc, "name_to_handle_at", lambda *_: -1)
    priorities = MemoryMap()
    Syncer(OneMap(priorities), CgroupIds(str(tmp_path))).sync([Pod("shop", "web", UID, {}, {"main": FIRST})])
    assert priorities.content.keys() == ({listed, other} if has_entry else {listed})


@pytest.mark.parametrize("still_listed", [True, False])
def test_a_container_whose_processes_have_ended_no_longer_has_the_highest_priority(
    tmp_path: Path, still_listed: bool
) -> None:
    for container in (FIRST, SECOND):
        (tmp_path / container).mkdir()
        (tmp_path / container / "cgroup.events").write_text("populated 1\nfrozen 0\n")
    pods, maps = [pod("a", [FIRST], 5), pod("b", [SECOND], 7)], OneMap(MemoryMap())
    syncer = Syncer(maps, CgroupIds(str(tmp_path)))
    syncer.sync(pods)
    assert maps.highest == 7
    (tmp_path / SECOND / "cgroup.events").write_text("populated 0\nfrozen 0\n")
    syncer.sync(pods if still_listed else pods[:1])
    assert maps.highest == 5
