"""New containers are noticed through their cgroups, with real inotify and real processes."""

import contextlib
import os
import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from qrm import QrmError
from qrm.cgroups import CgroupFinder, processes
from qrm.demo.sandbox import MIB, Sandbox
from qrm.oom import running, starts
from qrm.oom.starts import StartWatcher
from qrm.pods import Pod

UID = "0f3c2a1e-5b7d-4c9a-8e21-6d4f0b9a7c35"
POD = Pod("shop", "web", UID)
CGROUPFS = f"kubepods/burstable/pod{UID}/{{}}"
SYSTEMD = f"kubepods.slice/kubepods-pod{UID.replace('-', '_')}.slice/cri-containerd-{{}}.scope"


@pytest.fixture
def root() -> Iterator[str]:
    try:
        sandbox = Sandbox(64 * MIB)
    except QrmError as error:
        pytest.skip(str(error))
    with sandbox:
        yield sandbox.root


@pytest.fixture
def watcher(root: str) -> Iterator[StartWatcher]:
    with contextlib.closing(StartWatcher(root)) as made:
        assert not made.wait(0)
        yield made


def create(root: str, layout: str = CGROUPFS) -> tuple[str, str]:
    """Create the cgroup of a container. Returns its ID and path."""
    container = secrets.token_hex(32)
    path = f"{root}/{layout.format(container)}"
    os.makedirs(path)
    return container, path


@contextlib.contextmanager
def process_in(cgroup: str, *, own_namespace: bool = True) -> Iterator[None]:
    unshare = ["unshare", "--pid", "--fork"] * own_namespace
    command = [*unshare, "sh", "-c", 'echo 0 > "$0/cgroup.procs" && echo ready && read line', cgroup]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        if process.stdout.readline() != b"ready\n":
            pytest.skip("needs a new PID namespace")
        yield


def containers(watcher: StartWatcher, pod: Pod = POD) -> list[str]:
    return list(watcher.complete([pod])[0].containers.values())


@pytest.mark.parametrize(
    "layout",
    [CGROUPFS, SYSTEMD, f"k8s-1.37/{CGROUPFS}", "k8s_1.37.slice/" + SYSTEMD.replace("kubepods", "k8s_1.37-kubepods")],
    ids=["cgroupfs", "systemd", "cgroupfs with own root", "systemd with own root"],
)
def test_a_container_counts_from_its_first_process_until_its_cgroup_is_removed(
    root: str, watcher: StartWatcher, layout: str
) -> None:
    for _ in ("start", "restart"):
        container, cgroup = create(root, layout)
        assert not watcher.wait(0)
        with process_in(cgroup):
            assert watcher.wait(0)
            assert not watcher.wait(0)
        assert containers(watcher) == [container]
        assert containers(watcher, Pod("shop", "other", "other")) == []
        os.rmdir(cgroup)
        assert watcher.wait(0)
        assert containers(watcher) == []


def test_a_container_is_listed_once_and_named_after_its_pod(root: str, watcher: StartWatcher) -> None:
    container, cgroup = create(root)
    with process_in(cgroup):
        assert watcher.wait(0)
        assert containers(watcher, Pod("shop", "web", UID, containers={"main": container})) == [container]
        outdated = Pod("shop", "web", UID, containers={"main": "0" * 64})
        found = running.running_containers(watcher.complete([outdated]), CgroupFinder(root))
    assert [each.name for each in found] == ["shop/web"]


def test_the_helper_of_the_runtime_does_not_count(root: str, watcher: StartWatcher) -> None:
    _, cgroup = create(root)
    with process_in(cgroup, own_namespace=False):
        assert processes(cgroup)
        assert not watcher.wait(0)


def test_the_pause_container_does_not_count(root: str, watcher: StartWatcher, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(running, "_score_adj", lambda _: -998)  # setting it needs CAP_SYS_RESOURCE
    _, cgroup = create(root)
    with process_in(cgroup):
        assert not watcher.wait(0)


@pytest.mark.parametrize("inside", ["", "/container"], ids=["runc", "crun"])
def test_a_process_that_enters_a_container_is_reported_for_a_while(
    root: str, watcher: StartWatcher, monkeypatch: pytest.MonkeyPatch, inside: str
) -> None:
    now = 0.0
    monkeypatch.setattr(starts, "time", SimpleNamespace(monotonic=lambda: now))
    _, cgroup = create(root)
    os.makedirs(cgroup + inside, exist_ok=True)
    watcher.wait(0)
    assert watcher.entered() == set()
    with process_in(cgroup + inside):
        watcher.wait(0)
    reports = []
    for now in (0, 0, 0.05, 2, 4):  # noqa: B007 - the clock reads it
        reports.append(watcher.entered())
    assert reports == [{cgroup}, set(), {cgroup}, {cgroup}, set()]


def test_the_watches_of_removed_pods_are_freed(root: str, watcher: StartWatcher) -> None:
    _, cgroup = create(root)
    counts = []
    for remove in ([], [cgroup, os.path.dirname(cgroup)]):
        for path in remove:
            os.rmdir(path)
        watcher.wait(0)
        counts.append(Path(f"/proc/self/fdinfo/{watcher._fd}").read_text().count("inotify wd:"))
    assert counts == [5, 3]
