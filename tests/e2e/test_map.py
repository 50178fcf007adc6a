"""With a hook in the kernel, the BPF map alone decides who is killed. guest/oom_hook.c provides the hook.

The module stays loaded. That does not affect other tests, whose agent can use neither the map nor the hook.
"""

import json
from collections.abc import Iterator

import pytest

from tests.e2e.agent import install_agent, remove_agent
from tests.e2e.hogs import BURSTABLE, DECOY, RESERVED, Hog, Hogs
from tests.e2e.node import Node, until

PIN = "/sys/fs/bpf/oom_priority"


@pytest.fixture(scope="module", autouse=True)
def hook(node: Node) -> Iterator[None]:
    node.guest("[ -d /sys/module/oom_hook ] || insmod /oom_hook.ko")
    yield
    remove_agent(node)
    node.guest(f"rm -f {PIN}")


def install_with_map(node: Node) -> None:
    install_agent(node, "map", "hook-module", ceiling=300)
    until(lambda: is_attached(node), "the evaluator is attached")


def is_attached(node: Node) -> bool:
    return "modify_return" in node.guest("bpftool link show")


def map_id(node: Node) -> int:
    return json.loads(node.guest(f"bpftool --json map show pinned {PIN}"))["id"]


def priority_in_map(node: Node, name: str) -> int | None:
    """The entry of a hog's cgroup, or of the cgroup of its pod."""
    cgroup = f"/sys/fs/cgroup$(cut -d: -f3 /proc/$(pgrep -xo hog:{name})/cgroup)"
    *ids, dump = node.guest(f"stat -c %i {cgroup} {cgroup}/..; bpftool --json map dump pinned {PIN}").splitlines()

    def number(digits: list[str]) -> int:
        return int.from_bytes(bytes(int(byte, 16) for byte in digits), "little", signed=True)

    entries = {number(entry["key"]): number(entry["value"]) for entry in json.loads(dump)}
    return next((entries[key] for key in map(int, ids) if key in entries), None)


def wait_for_map(node: Node, priorities: dict[str, int]) -> None:
    until(lambda: {name: priority_in_map(node, name) for name in priorities} == priorities, f"the map has {priorities}")


def test_without_sys_admin_the_agent_names_the_module_and_uses_oom_score_adj(node: Node) -> None:
    install_agent(node, "map")
    (pod,) = node.pods("kube-system", "app=pysedna-qrm")
    checks = node.guest(f"curl --silent {pod['status']['podIP']}:8080/readyz?verbose")
    assert "of the module oom_hook: Operation not permitted (this needs CAP_SYS_ADMIN)" in checks
    assert "oom-score-adj" in checks


def test_the_pinned_map_outlives_the_agent_and_priority_300_is_killed_last(node: Node, hogs: Hogs) -> None:
    node.reserve(0, evict=False)
    install_with_map(node)
    assert "(enforce)" in node.guest("cat /proc/$(pgrep -xo pysedna)/attr/current")  # AppArmor
    pods = Hog("first", -80, "Guaranteed"), Hog("second", 299), Hog("last", 300, "BestEffort")
    hogs.start(*pods, Hog("control", 300, "BestEffort"))
    priorities = {pod.name: pod.priority for pod in pods}
    wait_for_map(node, priorities | {"control": 300})
    pinned = map_id(node)

    remove_agent(node)
    assert {name: priority_in_map(node, name) for name in priorities} == priorities
    hogs.grow("control")
    assert hogs.ends_until("control") == {"control": "killed"}  # without the evaluator, the kernel decides alone

    install_with_map(node)
    assert map_id(node) == pinned
    assert hogs.oom_score_adj(*priorities) == [-997, BURSTABLE, 1000]
    hogs.grow("last")
    assert list(hogs.ends_until("last").items()) == [(name, "killed") for name in ("control", *priorities)]
    (report,) = until(lambda: hogs.reports("last"), "the kill is reported")
    assert report == "the kernel killed default/last (priority 300); the node ran out of memory"


def test_the_map_decides_during_an_upgrade_and_no_longer_after_an_uninstallation(node: Node, hogs: Hogs) -> None:
    def agents() -> list[str]:
        return node.guest("pgrep -x pysedna || true").split()

    node.reserve(RESERVED, evict=False)
    install_with_map(node)
    hogs.start(Hog("report", -80, "Guaranteed"), Hog("web", 150, "BestEffort"))
    wait_for_map(node, {"report": -80, "web": 150})
    node.host("kubectl set image --namespace kube-system daemonset/pysedna-qrm agent=pysedna:missing")
    until(lambda: not agents(), "the old agent has exited")
    hogs.grow("web")
    assert list(hogs.ends_until("web")) == ["report", "web"]

    old_links = node.guest("bpftool link show")
    install_with_map(node)
    until(lambda: node.guest("bpftool link show") != old_links, "the new agent has attached its programs")
    until(lambda: node.guest("bpftool link show").count("modify_return") == 1, "only one evaluator is attached")
    node.host("kubectl delete -k deploy/qrm")
    until(lambda: not is_attached(node), "the evaluator is detached")
    assert "oom_priority_links" not in node.guest("ls /sys/fs/bpf")


def test_the_map_alone_orders_the_kills_at_the_limit_of_all_pods(node: Node, hogs: Hogs) -> None:
    node.reserve(RESERVED, evict=False)
    install_with_map(node)
    pods = (
        Hog("decoy", -100, "Guaranteed", helper=DECOY),
        Hog("sandboxed", -80),
        Hog("plain", 0, mib=20),
        Hog("edited", -90),
        Hog("web", 150),
        Hog("last", 300, "BestEffort", 200),
    )
    hogs.start(*pods)
    hogs.move_to_sandbox("sandboxed")
    wait_for_map(node, {"edited": -90})
    hogs.set_priority("edited", 120)
    priorities = {pod.name: pod.priority for pod in pods} | {"edited": 120}
    wait_for_map(node, priorities)
    assert hogs.oom_score_adj(*priorities) == [-997, *[BURSTABLE] * 4, 1000]  # the kubelet's values
    assert hogs.next_victim_of_kernel(*priorities) == "last"

    hogs.grow("web")
    assert list(hogs.ends_until("web").items()) == [(pod.name, "killed") for pod in pods[:-1]]
    assert "kubepods.slice reached" in until(lambda: hogs.reports("web"), "the kill is reported")[0]
