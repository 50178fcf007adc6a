"""Each kill is judged: whom it hit, and whether a less important pod was still running."""

from types import SimpleNamespace

import pytest

from qrm.oom.order import Container
from qrm.oom.verdict import judge
from qrm.qos import IGNORED, LAST

WEB = Container("shop/web", 150, 500, uid="u1", cgroup="/kubepods/pod1/web", cgroup_id=11, processes={101: 0, 102: 0})
REPORT = Container("batch/report", -50, 500, uid="u4", cgroup="/kubepods/pod4/report", cgroup_id=14, processes={401: 0})
DATABASE = Container("shop/database", LAST, -997, uid="u5", cgroup="/kubepods/pod5/database", cgroup_id=15)
PROXY = Container("kube-system/proxy", IGNORED, -997, uid="u6", cgroup="/kubepods/pod6/proxy", cgroup_id=16)
EVERYONE = (WEB, REPORT, DATABASE, PROXY)


def kill(pid: int = 1, **known: object) -> SimpleNamespace:
    return SimpleNamespace(**{"pid": pid, "command": "", "cgroup_id": None, "cgroup": "", "limit": ""} | known)


@pytest.mark.parametrize(
    "known", [{"pid": 102}, {"cgroup_id": 11}, {"cgroup": WEB.cgroup}, {"cgroup": f"{WEB.cgroup}/a"}]
)
def test_the_victim_is_identified_from_the_observers_data(known: dict[str, object]) -> None:
    verdict = judge(kill(**known), EVERYONE)
    assert (verdict.victim, verdict.text) == (WEB, "the kernel killed shop/web (priority 150)")


@pytest.mark.parametrize("known", [{"cgroup_id": 14}, {"cgroup": REPORT.cgroup}])
def test_a_process_id_that_was_used_again_does_not_hide_the_victim(known: dict[str, object]) -> None:
    assert judge(kill(101, **known), EVERYONE).victim == REPORT


@pytest.mark.parametrize("limit", ["/", "/kubepods"])
def test_a_kill_against_the_order_names_the_pod_that_was_spared(limit: str) -> None:
    verdict = judge(kill(101, limit=limit), EVERYONE)
    assert verdict.spared == REPORT
    assert verdict.text == "the kernel killed shop/web (priority 150) although batch/report (priority -50) was running"
    assert judge(kill(101, limit=limit), [WEB, DATABASE, PROXY]).spared is None


@pytest.mark.parametrize("limit", ["/kubepods/pod1", "/kubepods/pod1/web"])
def test_a_pod_that_reaches_its_own_limit_is_killed_whatever_its_priority(limit: str) -> None:
    verdict = judge(kill(101, limit=limit), EVERYONE)
    assert verdict.own_limit
    assert verdict.spared is None
    assert verdict.text == "the kernel killed shop/web (priority 150): it reached its own memory limit"


def test_a_kill_at_a_limit_shared_by_several_pods_can_be_out_of_order() -> None:
    first = Container("first", 50, 0, uid="u1", cgroup="/shared/first", processes={1: 0})
    second = Container("second", 0, 0, uid="u2", cgroup="/shared/second", processes={2: 0})
    assert judge(kill(1, limit="/shared"), [first, second]).spared == second


def test_a_container_is_preferred_to_the_cgroup_of_its_pod() -> None:
    shim = Container("shop/web", 150, 500, uid="u1", cgroup="/kubepods/pod1")
    assert judge(kill(cgroup=WEB.cgroup), [shim, WEB]).victim == WEB
    assert judge(kill(cgroup=shim.cgroup), [shim, WEB]).victim == shim


def test_a_process_outside_all_pods_is_named() -> None:
    assert judge(kill(7, command="java"), EVERYONE).text == (
        "the kernel killed java (process 7), which belongs to no pod"
    )
