"""Memory is measured as the kubelet measures it."""

from __future__ import annotations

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
    meter = MemoryMeter(str(tmp_path), 1000 * MIB)
    assert meter.node([POD]) == (available * MIB, capacity * MIB)
    assert [info.used for info in meter.pods([POD])] == [200 * MIB]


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
