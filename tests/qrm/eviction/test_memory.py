"""Memory is measured as the kubelet measures it."""

from collections.abc import Callable
from pathlib import Path

import pytest

from qrm import QrmError
from qrm.demo.sandbox import MIB
from qrm.eviction.memory import MemoryMeter
from qrm.pod_info import PodInfo
from qrm.pods import Pod
from tests.qrm.eviction.cgroup_files import cgroup_v1, cgroup_v2

ID = "a" * 64
POD = PodInfo(pod=Pod("shop", "web", "1", containers={"main": ID}))


def meter_of(root: Path, meminfo: str = "Hugetlb: 0 kB") -> MemoryMeter:
    """The meter of a node with 1000 MiB."""
    (root / "meminfo").write_text(f"MemTotal:        1024000 kB\n{meminfo}\n")
    return MemoryMeter(str(root), 1000 * MIB, meminfo=root / "meminfo")


@pytest.mark.parametrize("write", [cgroup_v1, cgroup_v2])
@pytest.mark.parametrize(
    "container",
    [
        f"kubepods/pod1/{ID}",
        f"kubepods/besteffort/pod1/{ID}",
        f"kubepods.slice/kubepods-pod1.slice/cri-containerd-{ID}.scope",
        f"kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1.slice/crio-{ID}.scope",
    ],
)
@pytest.mark.parametrize(("limit", "available", "capacity"), [(None, 300, 1000), (900, 300, 900), (600, 150, 600)])
def test_available_memory_is_the_minimum_under_the_node_and_the_limit_of_all_pods(
    tmp_path: Path, write: Callable[..., None], container: str, limit: int | None, available: int, capacity: int
) -> None:
    (tmp_path / container).mkdir(parents=True)
    write(tmp_path, 800, inactive=100, root=True)
    write(tmp_path / container.partition("/")[0], 500, inactive=50, limit=limit)
    write((tmp_path / container).parent, 230, inactive=30, limit=240)
    meter = meter_of(tmp_path)
    assert meter.node([POD]) == (available * MIB, capacity * MIB)
    assert [info.used for info in meter.pods([POD])] == [200 * MIB]


@pytest.mark.parametrize("write", [cgroup_v1, cgroup_v2])
@pytest.mark.parametrize(
    ("used", "limit", "available", "capacity"),
    [
        pytest.param(500, None, 100, 600, id="no limit"),
        pytest.param(500, 1000, 100, 600, id="the kubelet does not enforce allocatable"),
        pytest.param(400, 450, 150, 450, id="the limit of kubepods is reached first"),
        pytest.param(700, None, 0, 600, id="never negative"),
    ],
)
def test_huge_pages_reduce_the_memory_of_the_node_but_not_the_limit_of_kubepods(
    tmp_path: Path, write: Callable[..., None], used: int, limit: int | None, available: int, capacity: int
) -> None:
    (tmp_path / "kubepods/pod1" / ID).mkdir(parents=True)
    write(tmp_path, used, root=True)
    write(tmp_path / "kubepods", 300, limit=limit)
    assert meter_of(tmp_path, "Hugetlb: 409600 kB").node([POD]) == (available * MIB, capacity * MIB)


@pytest.mark.parametrize(
    ("meminfo", "reserved"),
    [
        pytest.param("HugePages_Total: 50\nHugePages_Free: 50\nHugetlb: 102400 kB", 100, id="unused"),
        pytest.param("HugePages_Total: 50\nHugePages_Free: 0\nHugetlb: 102400 kB", 100, id="used by pods"),
        pytest.param("HugePages_Total: 50\nHugepagesize: 2048 kB\nHugetlb: 135168 kB", 132, id="two sizes"),
        pytest.param("HugePages_Total: 50\nHugepagesize: 2048 kB", 100, id="before Linux 4.16"),
        pytest.param("AnonHugePages: 102400 kB", 0, id="only transparent huge pages"),
    ],
)
def test_the_whole_pool_of_huge_pages_is_unavailable(tmp_path: Path, meminfo: str, reserved: int) -> None:
    (tmp_path / "kubepods/pod1" / ID).mkdir(parents=True)
    cgroup_v2(tmp_path, 500, root=True)
    cgroup_v2(tmp_path / "kubepods", 300)
    assert meter_of(tmp_path, meminfo).node([POD]).available == (500 - reserved) * MIB


def test_huge_pages_that_the_kernel_charges_to_the_pods_are_not_counted_twice(tmp_path: Path) -> None:
    """With the mount option `memory_hugetlb_accounting`, `memory.current` includes the huge pages that are in use."""
    (tmp_path / "kubepods/pod1" / ID).mkdir(parents=True)
    cgroup_v2(tmp_path, 350, root=True)
    cgroup_v2(tmp_path / "kubepods", 300 + 400)
    assert meter_of(tmp_path, "Hugetlb: 409600 kB").node([POD]).available == 250 * MIB


@pytest.mark.parametrize(
    ("running", "hidden"),
    [
        ("kubepods/pod1", "kubepods/besteffort/pod2-3"),
        (
            "kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1.slice",
            "kubepods.slice/kubepods-pod2_3.slice",
        ),
    ],
)
def test_a_pod_whose_status_names_no_container_is_measured_too(tmp_path: Path, running: str, hidden: str) -> None:
    cgroup_v2(tmp_path / running, 10)
    (tmp_path / running / ID).mkdir()
    cgroup_v2(tmp_path / hidden, 70)
    pods = [POD, PodInfo(pod=Pod("shop", "hidden", "2-3"), running=False)]
    assert [info.used for info in MemoryMeter(str(tmp_path)).pods(pods)] == [10 * MIB, 70 * MIB]


def test_a_pod_that_has_just_ended_is_not_an_error(tmp_path: Path) -> None:
    (tmp_path / "kubepods/pod1" / ID).mkdir(parents=True)
    assert MemoryMeter(str(tmp_path)).pods([POD]) == [POD]


def test_without_the_cgroups_of_the_node_nothing_is_guessed(tmp_path: Path) -> None:
    with pytest.raises(QrmError, match="no pod has a cgroup"):
        MemoryMeter(str(tmp_path)).node([POD])
