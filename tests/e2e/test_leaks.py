"""Whatever leaks, the agent spares Guaranteed pods and host services, and annotated pods die in order.

``E2E_NODES`` is the number of random nodes. Each node runs out of memory three times: without the agent, and with each
backend. The kernel and the agent's DaemonSet are real. But a kubelet needs half a minute to start the pods of one node
under emulation, and filling the guest's memory takes as long. So a random node is a cgroup with a small limit, in which
guest/small_node.pl starts the processes with the kubelet's values. One more test uses the kubelet and all memory.
"""

import os
import random
import secrets
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

import pytest

from qrm.oom.order import kubelet_score_adj
from qrm.qos import IGNORED
from tests.e2e.agent import install_agent, remove_agent
from tests.e2e.disk import GUEST
from tests.e2e.hogs import NAMESPACE, UNLIMITED, Hog, Hogs
from tests.e2e.node import Node
from tests.e2e.test_map import install_with_map

SEEDS = range(int(os.environ.get("E2E_NODES", "10")))
MIB = 192
"""The memory of a random node."""
NODE_NAME = "small"
CLUSTER_CRITICAL, NODE_CRITICAL = "system-cluster-critical", "system-node-critical"
LEAKS = ("ranked", "critical", "ranked", "opted-out", "host")
SMALL_SCORES = {"daemon", "service", "runtime", "api"}
"""The programs outside the pods whose score is below a tenth of the memory."""


@dataclass(frozen=True, slots=True)
class RandomNode:
    seed: int
    leak: str
    pods: Sequence[Hog]
    """The pod that leaks is named "leak"."""
    programs: dict[str, tuple[int, int]]
    """The programs outside the pods, with their `oom_score_adj` and MiB. The program that leaks is named "leak"."""

    def __str__(self) -> str:
        return f"{self.seed}-{self.leak}-{'annotated' if self.priorities else 'unannotated'}"

    @property
    def priorities(self) -> dict[str, int]:
        """The priorities that annotations ask for."""
        return {pod.name: pod.priority for pod in self.pods if pod.priority not in (None, IGNORED)}


def draw(seed: int) -> RandomNode:
    """Every ten seeds cover each kind of leak, on a node with annotations and on a node without."""
    generator = random.Random(seed)
    leak, is_annotated = LEAKS[seed % 5], seed % 2

    def priority() -> int | None:
        return generator.choice([*generator.sample(range(-100, 300), 4), 300, None]) if is_annotated else None

    def any_class() -> str:
        return generator.choice(["BestEffort", "Burstable", "Guaranteed"])

    sizes = generator.sample(range(2, 14, 2), generator.randint(3, 6))
    pods = [Hog("database", priority(), "Guaranteed", sizes.pop())]
    if generator.random() < 0.75:
        pods.append(Hog("dns", None, "Burstable", sizes.pop(), priority_class=CLUSTER_CRITICAL))
    pods += [Hog(f"pod{number}", priority(), any_class(), size) for number, size in enumerate(sizes)]
    leaking = Hog("leak", None, generator.choice(["BestEffort", "Burstable"]), 1)
    pods += {
        "ranked": [replace(leaking, priority=priority())],
        "critical": [replace(leaking, priority_class=generator.choice([CLUSTER_CRITICAL, NODE_CRITICAL]))],
        "opted-out": [replace(leaking, priority=IGNORED)],
        "host": [],
    }[leak]
    generator.shuffle(pods)  # the kernel looks at the processes in the order of their starts
    programs = {"daemon": (0, 1), "runtime": (-999, 1), "service": (0, generator.randint(10, 14))}
    if generator.random() < 0.5:
        programs["api"] = (-997, MIB * 35 // 100)
    if leak == "host":
        programs["leak"] = (generator.choice([0, 0, -999]), 1)
    return RandomNode(seed, leak, pods, programs)


NODES = [*map(draw, SEEDS)]


def run_out_of_memory(node: Node, drawn: RandomNode, agent: str | None) -> list[str]:
    """Start a random node, let it leak, and return the names of the killed processes in order.

    :param agent: the address of the agent's metrics, or None if no agent runs
    """
    pods, hogs = node.client.resource("v1", "Pod"), Hogs(node)
    containers = {pod.name: secrets.token_hex(32) for pod in drawn.pods}
    processes = [f"host/{name},{name},{score_adj},{mib}" for name, (score_adj, mib) in drawn.programs.items()]
    for pod in drawn.pods:
        critical = pod.priority_class == NODE_CRITICAL
        score_adj = kubelet_score_adj(pod.qos_class, request=pod.mib, capacity=MIB, node_critical=critical)
        processes.append(f"pods/{containers[pod.name]},{pod.name},{score_adj},{pod.mib}")
    try:
        node.guest(f"perl - {MIB} {' '.join(processes)}", stdin=(GUEST / "small_node.pl").read_text())
        for pod in drawn.pods if agent else ():
            create_running_pod(node, pod, containers[pod.name])
        wait_for_agent(node, agent, pods=len(drawn.pods))
        node.guest("dmesg --clear; pkill -USR1 -x hog:leak; pidwait -x hog:leak || true")
        return [*hogs.ends()]
    finally:
        for pod in drawn.pods if agent else ():
            pods.delete(f"{NAMESPACE}/{pod.name}", grace_period=0)
        node.guest("""
            cd /sys/fs/cgroup; echo 1 >small/cgroup.kill
            until rmdir small/*/*/ small/*/ small 2>/dev/null || [ ! -d small ]; do sleep 0.1; done
        """)
        wait_for_agent(node, agent, pods=0)


def create_running_pod(node: Node, pod: Hog, container: str | None) -> None:
    """Create a pod on the node `NODE_NAME`, and report its container as a kubelet would."""
    pods, manifest = node.client.resource("v1", "Pod"), pod.manifest()
    manifest["metadata"]["labels"] = {}
    manifest["spec"]["nodeName"] = NODE_NAME
    state = {"name": "main", "containerID": f"containerd://{container}", "state": {"running": {}}}
    status = {"phase": "Running", "containerStatuses": [state] if container else []}
    pods.patch(pods.create(manifest).key, {"status": status}, subresource="status")


def wait_for_agent(node: Node, agent: str | None, *, pods: int) -> None:
    """Wait until the agent has applied this many pods, besides the pod "permanent".

    The agent counts a pod before it applies the pod, and possibly before the pod's status is written. So a further pod
    is created and deleted afterwards. When the agent no longer counts that pod, it has completed a synchronization.
    """
    if agent is not None:
        create_running_pod(node, Hog("marker", None), None)
        wait_for_count(node, agent, pods + 2)
        node.client.resource("v1", "Pod").delete(f"{NAMESPACE}/marker", grace_period=0)
        wait_for_count(node, agent, pods + 1)


def wait_for_count(node: Node, agent: str, pods: int) -> None:
    node.guest(f"until curl --silent {agent}/metrics | grep -qx 'qrm_pods {pods}.0'; do sleep 0.1; done")


@pytest.fixture(scope="module")
def without_agent(node: Node) -> dict[int, list[str]]:
    """The kills on each random node, by seed."""
    remove_agent(node)
    return {drawn.seed: run_out_of_memory(node, drawn, None) for drawn in NODES}


@pytest.fixture(scope="module", params=["oom-score-adj", "map"])
def backend(request: pytest.FixtureRequest, node: Node, without_agent: object) -> Iterator[str]:
    """Installs the agent with each backend."""
    if request.param == "map":
        node.guest("[ -d /sys/module/oom_hook ] || insmod /oom_hook.ko")
        install_with_map(node)
    else:
        install_agent(node, ceiling=300)
    yield request.param
    remove_agent(node)


def test_a_guaranteed_pod_survives_leaks_on_the_host_and_in_a_node_critical_pod(
    node: Node, hogs: Hogs, backend: str
) -> None:
    node.reserve(0, evict=False)
    hogs.start(
        Hog("database", None, "Guaranteed", 100),
        Hog("proxy", None, priority_class=NODE_CRITICAL),
        Hog("dns", None, priority_class=CLUSTER_CRITICAL),
    )
    (pod,) = node.pods("kube-system", "app=pysedna-qrm")
    wait_for_count(node, f"{pod['status']['podIP']}:8080", 4)
    assert f"the backend {backend}." in node.host(
        f"kubectl exec --namespace kube-system {pod.name} -- pysedna qrm explain"
    )
    hogs.grow("host", UNLIMITED)
    node.guest("HOSTNAME=host choom -n 0 perl - || true", stdin=(GUEST / "hog.pl").read_text())
    assert [*hogs.ends()] == (["dns", "host"] if backend == "map" else ["host"])

    node.guest("dmesg --clear")
    hogs.grow("proxy")
    assert "database" not in hogs.ends_until("proxy")


@pytest.fixture(scope="module")
def agent(node: Node, backend: str) -> Iterator[str]:
    """Makes the agent read the pods of `NODE_NAME`, and returns the address of its metrics."""
    create_running_pod(node, Hog("permanent", None), None)  # the agent reports a node without pods as an error
    argument = (
        f'[{{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--node-name={NODE_NAME}"}}]'
    )
    node.host(f"kubectl patch --namespace kube-system daemonset/pysedna-qrm --type json --patch '{argument}'")
    node.wait_for_rollout("--namespace kube-system daemonset/pysedna-qrm")
    (pod,) = node.pods("kube-system", "app=pysedna-qrm")
    yield f"{pod['status']['podIP']}:8080"
    node.client.resource("v1", "Pod").delete(f"{NAMESPACE}/permanent", grace_period=0)


@pytest.mark.parametrize("drawn", NODES, ids=str)
def test_on_a_random_node_guaranteed_pods_and_host_services_are_safe_and_pods_die_in_order(
    node: Node, agent: str, drawn: RandomNode, without_agent: dict[int, list[str]], capsys: pytest.CaptureFixture[str]
) -> None:
    killed, natively = run_out_of_memory(node, drawn, agent), without_agent[drawn.seed]
    with capsys.disabled():
        print(f"({' '.join(killed)}; without the agent: {' '.join(natively)}) ", end="", file=sys.stderr, flush=True)
    assert killed[-1] == natively[-1] == "leak"
    if not drawn.priorities:
        guaranteed = {pod.name for pod in drawn.pods if pod.qos_class == "Guaranteed"}
        assert guaranteed.intersection(killed) <= set(natively)
    if drawn.leak == "ranked":
        assert SMALL_SCORES.intersection(killed) <= set(natively)
    in_order = sorted(drawn.priorities.values())
    of_killed = [drawn.priorities[name] for name in killed if name in drawn.priorities]
    assert of_killed == in_order[: len(of_killed)]
