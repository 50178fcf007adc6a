"""Containers are found in every layout that kubelets and runtimes make."""

import os
from pathlib import Path

import pytest

from qrm import QrmError
from qrm.cgroups import CgroupFinder, container_cgroups, hierarchies, processes, walk
from qrm.pods import Pod

UID = "0f5e7a2c-4b1d-4c3e-9a8f-1b2c3d4e5f60"
UNDERSCORES = UID.replace("-", "_")
HASH = "36b6d6be73b1065af369b3985edafa09"  # the "UID" of a static pod on its node


def container(number: int) -> str:
    return f"{number:064x}"


BURSTABLE = f"kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{UNDERSCORES}.slice"
KIND = f"kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-pod{UNDERSCORES}.slice"
ROOTS = ("k8s", "1", "my-nodes", "v1.37", "Pool-2.pods")
LAYOUTS = {
    "cgroupfs, containerd, guaranteed": f"kubepods/pod{UID}/{{}}",
    "cgroupfs, containerd, burstable": f"kubepods/burstable/pod{UID}/{{}}",
    "cgroupfs, docker, best effort": f"kubepods/besteffort/pod{UID}/{{}}",
    "cgroupfs, cri-o": f"kubepods/burstable/pod{UID}/crio-{{}}",
    "systemd, containerd": f"{BURSTABLE}/cri-containerd-{{}}.scope",
    "systemd, containerd, guaranteed": f"kubepods.slice/kubepods-pod{UNDERSCORES}.slice/cri-containerd-{{}}.scope",
    "systemd, cri-o": f"{BURSTABLE}/crio-{{}}.scope",
    "systemd, docker": f"{BURSTABLE}/docker-{{}}.scope",
    "kubelet with systemd, containerd without": (
        f"system.slice/containerd.service/kubepods-burstable-pod{HASH}.slice:cri-containerd:{{}}"
    ),
    "static pod": f"kubepods/burstable/pod{HASH}/{{}}",
    "kind": f"{KIND}/cri-containerd-{{}}.scope",
    "minikube in docker": f"docker/{container(999)}/kubepods/burstable/pod{UID}/{{}}",
    **{f"cgroupfs, root {root}": f"{root}/kubepods/burstable/pod{UID}/{{}}" for root in ROOTS},
    **{
        f"systemd, root {root}": f"{name}.slice/{name}-kubepods.slice/{name}-kubepods-pod{UNDERSCORES}.slice/crio-{{}}"
        for root in ROOTS
        for name in [root.replace("-", "_")]  # in the name of a slice, a dash separates the levels
    },
}


def make(folder: Path, *pids: int) -> str:
    """A folder that looks like a cgroup with these processes."""
    folder.mkdir(parents=True)
    folder.joinpath("cgroup.procs").write_text("".join(f"{pid}\n" for pid in pids))
    return str(folder)


@pytest.mark.parametrize("layout", LAYOUTS.values(), ids=LAYOUTS)
def test_a_container_is_found_in_every_layout(layout: str, tmp_path: Path) -> None:
    expected = make(tmp_path / layout.format(container(1)))
    make(Path(expected) / "init.scope")
    assert container_cgroups(walk(str(tmp_path)))[container(1)] == expected


def test_a_monitor_is_not_a_container() -> None:
    pod = f"/sys/fs/cgroup/kubepods.slice/kubepods-pod{UNDERSCORES}.slice"
    monitor, itself = f"{pod}/crio-conmon-{container(1)}.scope", f"{pod}/crio-{container(1)}.scope"
    assert container_cgroups([monitor]) == {}
    assert container_cgroups([itself, monitor]) == {container(1): itself}


def test_a_cgroup_inside_a_container_does_not_hide_it() -> None:
    outer = f"/sys/fs/cgroup/kubepods/pod{UID}/{container(1)}"
    for paths in ([outer, f"{outer}/{container(1)}"], [f"{outer}/{container(1)}", outer]):
        assert container_cgroups(paths) == {container(1): outer}


def test_processes_in_cgroups_inside_a_container_belong_to_it(tmp_path: Path) -> None:
    outer = make(tmp_path / f"crio-{container(1)}.scope")
    make(tmp_path / f"crio-{container(1)}.scope/container", 7, 8)
    make(tmp_path / f"crio-{container(1)}.scope/container/init.scope", 9)
    assert processes(outer) == [7, 8, 9]
    assert processes(str(tmp_path / "ended")) == []


def test_only_new_containers_make_the_finder_walk_the_cgroups(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    finder = CgroupFinder(str(tmp_path))
    first = make(tmp_path / "kubepods/pod1" / container(1))
    assert finder.find([container(1), container(2)]) == {container(1): first}
    second = make(tmp_path / "kubepods/pod2" / container(2))
    assert finder.find([container(1), container(2)]) == {container(1): first, container(2): second}
    monkeypatch.setattr("qrm.cgroups.walk", lambda _: pytest.fail("walked without a reason"))
    assert finder.find([container(2)]) == {container(2): second}


@pytest.mark.parametrize("layout", [layout for layout in LAYOUTS.values() if ".slice:" not in layout])
def test_the_other_cgroups_of_a_pod_are_found_in_every_layout(layout: str, tmp_path: Path) -> None:
    listed, sandbox = (make(tmp_path / layout.format(container(number))) for number in (1, 2))
    make(Path(listed).with_name(f"crio-conmon-{container(1)}.scope"))
    finder = CgroupFinder(str(tmp_path))
    finder.find([container(1)])
    assert finder.unlisted(Pod("shop", "web", UID, {}, {"main": container(1)})) == [os.path.dirname(listed), sandbox]


def test_a_starting_pod_is_found_without_a_container_and_by_at_most_one_walk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    finder = CgroupFinder(str(tmp_path))
    sandbox = make(tmp_path / f"kubepods/pod{UID}/kata_{container(1)}")
    finder.find([])
    assert finder.unlisted(Pod("shop", "web", UID, starting=True)) == [os.path.dirname(sandbox), sandbox]
    monkeypatch.setattr("qrm.cgroups.walk", lambda _: pytest.fail("walked again"))
    assert finder.unlisted(Pod("shop", "pending", HASH, starting=True)) == []


def test_a_container_cannot_imitate_the_cgroup_of_another_pod(tmp_path: Path) -> None:
    make(tmp_path / f"kubepods/pod{HASH}/{container(1)}/pod{UID}/sandbox")
    finder = CgroupFinder(str(tmp_path))
    finder.find([container(1)])
    assert finder.unlisted(Pod("shop", "web", UID)) == []


def test_a_cgroup_that_cannot_be_read_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    make(tmp_path / "kubepods/pod1" / container(1))

    def exhausted(_: str) -> None:
        raise OSError(24, "Too many open files")

    monkeypatch.setattr(os, "scandir", exhausted)
    with pytest.raises(OSError, match="Too many open files"):
        CgroupFinder(str(tmp_path)).find([container(1)])


V1 = """\
cgroup /sys/fs/cgroup/cpu,cpuacct cgroup rw,nosuid,cpu,cpuacct 0 0
cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0
"""
V2 = "cgroup2 /sys/fs/cgroup cgroup2 rw,nsdelegate 0 0\n"
HYBRID = f"{V1}cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n"


@pytest.mark.parametrize(
    ("mounts", "expected"),
    [
        (V1, ("/sys/fs/cgroup/cpu,cpuacct", "/sys/fs/cgroup/memory")),
        (HYBRID, ("/sys/fs/cgroup/cpu,cpuacct", "/sys/fs/cgroup/memory")),
        (V2, ("/sys/fs/cgroup", "/sys/fs/cgroup")),
        (V2.replace("/sys", "/the\\040host/sys"), ("/the host/sys/fs/cgroup", "/the host/sys/fs/cgroup")),
    ],
)
def test_cgroup_v1_and_v2_hierarchies_are_found_in_the_mounts(mounts: str, expected: tuple[str, str]) -> None:
    assert hierarchies(f"proc /proc proc rw 0 0\n{mounts}") == expected


def test_a_machine_without_cgroups_is_rejected() -> None:
    with pytest.raises(QrmError, match="controller 'memory' is mounted: mount the host's /sys/fs/cgroup"):
        hierarchies("proc /proc proc rw 0 0\n")


def test_cgroups_that_are_nested_too_deeply_for_a_path_do_not_hide_the_others(tmp_path: Path) -> None:
    (tmp_path / container(1)).mkdir()
    (tmp_path / container(1) / "cgroup.procs").write_text("7\n")
    parent = os.open(tmp_path / container(1), os.O_RDONLY)
    for _ in range(20):
        os.mkdir("x" * 250, dir_fd=parent)
        child = os.open("x" * 250, os.O_RDONLY, dir_fd=parent)
        os.close(parent)
        parent = child
    os.close(parent)
    assert processes(CgroupFinder(str(tmp_path)).find([container(1)])[container(1)]) == [7]
