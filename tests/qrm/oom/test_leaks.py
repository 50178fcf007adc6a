"""Whatever leaks, the agent spares Guaranteed pods and host services. The kernel is simulated by its formula."""

import json
from collections.abc import Callable, Sequence
from dataclasses import replace

import pytest
from hypothesis import assume, example, given
from hypothesis import strategies as st

from qrm.ceilings import MIRROR_KEY, Ceilings
from qrm.oom.automatic import effective_priority
from qrm.oom.desired import desired_entries
from qrm.oom.explain import explain
from qrm.oom.order import Container, adjustments, default_priority, kubelet_score_adj, points
from qrm.oom.verdict import judge
from qrm.pods import Pod
from qrm.qos import ENHANCEMENT_KEY, IGNORED, LEVEL_KEY
from tests.qrm.oom.test_verdict import kill

MIB = 1 << 20
TOTAL = 1000 * MIB
CLUSTER_CRITICAL, NODE_CRITICAL, STATIC = "system-cluster-critical", "system-node-critical", "static"


def pod(name: str, qos_class: str, kind: str = "", priority: int | None = None, ceiling: int = 300) -> Pod:
    """A running pod. `kind` is a priority class, or STATIC."""
    annotations = {MIRROR_KEY: "hash"} if kind == STATIC else {}
    if priority is not None:
        level = ("reclaimed", "shared", "dedicated", "system")[max(0, min(priority // 100 + 1, 3))]
        annotations |= {LEVEL_KEY: f"{level}_cores", ENHANCEMENT_KEY: json.dumps({"oom_priority": str(priority)})}
    container = {"name": "main", "containerID": name, "state": {"running": {}}}
    obj = {
        "metadata": {"namespace": "ns", "name": name, "uid": name, "annotations": annotations},
        "spec": {"priorityClassName": kind},
        "status": {"qosClass": qos_class, "containerStatuses": [container]},
    }
    return Pod.from_object(obj, Ceilings(others=ceiling))


def container(name: str, qos_class: str, mib: int = 10, kind: str = "", *others: int | None) -> Container:
    """The container of a `pod` that uses as much memory as it requests."""
    native = kubelet_score_adj(qos_class, request=mib * MIB, capacity=TOTAL, node_critical=kind == NODE_CRITICAL)
    of = pod(name, qos_class, kind, *others)
    return Container(name, of.priority, native, mib * MIB, uid=name, automatic=of.automatic)


def host_program(score_adj: int = 0, mib: int = 0, name: str = "host") -> Container:
    return Container(name, IGNORED, score_adj, mib * MIB)


def score(process: Container) -> int:
    return points(process.used, process.native, TOTAL)


def without_agent(running: Sequence[Container]) -> Container:
    return max(running, key=score)


def with_score_adj(running: Sequence[Container]) -> Container:
    values = adjustments(running)
    return max(running, key=lambda each: points(each.used, values.get(each, each.native), TOTAL))


def with_map(running: Sequence[Container]) -> Container:
    """tests/qrm/bpf/test_evaluator.py checks that the BPF program has this order."""
    entries = {each: effective_priority(running)(each) for each in running if each.priority_applies}
    highest = max(entries.values(), default=0)
    return min(
        running, key=lambda each: (entries.get(each, default_priority(score(each), TOTAL, highest)), -score(each))
    )


type Backend = Callable[[Sequence[Container]], Container]
each_backend = pytest.mark.parametrize("backend", [with_score_adj, with_map])


def kills(node: Sequence[Container], leak: Container, backend: Backend = with_score_adj) -> list[Container]:
    """Let `leak` take all free memory until it is killed. Return the killed containers in order."""
    others, killed = list(node), []
    while True:
        grown = replace(leak, used=TOTAL - sum(each.used for each in others))
        victim = backend([*others, grown])
        if victim is grown:
            return [*killed, leak]
        others.remove(victim)
        killed.append(victim)


DNS = container("dns", "Burstable", 7, CLUSTER_CRITICAL)
WEB = container("web", "Burstable", 50)
DATABASE = container("database", "Guaranteed", 200)


def annotated(base: Container, priority: int) -> Container:
    return replace(base, priority=pod(base.name, "", priority=priority).priority, automatic=False)


@pytest.mark.parametrize(
    ("node", "leak", "expected"),
    [
        ([DNS, WEB, DATABASE], host_program(), "web host"),
        ([DNS, DATABASE], host_program(), "host"),
        ([DNS, WEB, DATABASE], container("proxy", "Burstable", 0, NODE_CRITICAL), "web dns proxy"),
        ([DNS, DATABASE], container("proxy", "Burstable", 0, NODE_CRITICAL), "dns proxy"),
        ([DNS, annotated(DATABASE, 199)], container("proxy", "Burstable", 0, NODE_CRITICAL), "dns proxy"),
        ([DNS, annotated(DATABASE, 199)], container("opted-out", "BestEffort", 0, "", IGNORED), "opted-out"),
        ([DNS, annotated(DATABASE, 199), WEB], host_program(), "web host"),
        ([DNS, annotated(DATABASE, -80)], WEB, "database web"),
        ([annotated(DNS, 300), DATABASE], container("proxy", "Burstable", 0, NODE_CRITICAL), "database dns proxy"),
        ([host_program(0, 90), container("database", "Guaranteed", 850)], DNS, "host dns"),
        ([WEB], replace(DNS, native=1000), "web dns"),
    ],
)
def test_what_is_killed_for_each_kind_of_leak(node: list[Container], leak: Container, expected: str) -> None:
    assert [each.name for each in kills(node, leak)] == expected.split()


def containers(
    priorities: st.SearchStrategy[int | None], ceilings: Sequence[int]
) -> st.SearchStrategy[list[Container]]:
    """A node, as a list of containers. The last container is the one that leaks."""
    pods = st.tuples(
        st.sampled_from(["Guaranteed", "Burstable", "BestEffort"]),
        st.integers(1, 160),
        st.sampled_from(["", "", CLUSTER_CRITICAL, NODE_CRITICAL, STATIC]),
        priorities,
        st.sampled_from(ceilings),
    )
    drawn = st.lists(pods, min_size=2, max_size=6).map(
        lambda node: [container(str(n), *each) for n, each in enumerate(node)]
    )
    leaks = st.lists(st.sampled_from([0, -250, -900, -999]).map(host_program), max_size=1)
    services = st.lists(st.builds(host_program, st.just(0), st.integers(1, 130), st.just("service")), max_size=2)
    protected = st.lists(st.builds(host_program, st.just(-997), st.integers(300, 450), st.just("api")), max_size=1)
    nodes = st.tuples(services, protected, drawn, leaks).map(lambda parts: [each for part in parts for each in part])
    return nodes.filter(lambda node: sum(each.used for each in node) < TOTAL)


UNANNOTATED = containers(st.none(), [-50, 0, 0, 199, 300, 300])
ANNOTATED = containers(st.none() | st.sampled_from([IGNORED, 300]) | st.integers(-100, 299), [300])


@each_backend
@given(UNANNOTATED)
def test_without_annotations_a_guaranteed_pod_that_survives_without_the_agent_survives_with_it(
    backend: Backend,
    node: list[Container],
) -> None:
    *others, leak = node
    only_with_the_agent = set(kills(others, leak, backend)) - set(kills(others, leak, without_agent))
    assert not [each for each in only_with_the_agent if each.guaranteed and each != leak]


@each_backend
@given(ANNOTATED | UNANNOTATED)
@example([host_program(0, 20), container("exporter", "Guaranteed", 2), annotated(WEB, 150)])
def test_a_leaking_pod_takes_no_host_process_with_a_score_below_a_tenth(
    backend: Backend, node: list[Container]
) -> None:
    *others, leak = node
    assume(leak.priority_applies)
    # docs/qrm/reference.md explains why the promise ends if a lowered critical pod meets a full node.
    has_lowered_pod = any(effective_priority(node)(each) < each.priority for each in node)
    assume(backend is with_map or not has_lowered_pod or sum(each.used for each in others) <= 0.9 * TOTAL)
    only_with_the_agent = set(kills(others, leak, backend)) - set(kills(others, leak, without_agent))
    tenth = points(TOTAL // 10, 0, TOTAL)
    assert not [each for each in only_with_the_agent if not each.priority_applies and score(each) < tenth]


@each_backend
@given(ANNOTATED)
def test_annotated_pods_die_in_order_whatever_leaks(backend: Backend, node: list[Container]) -> None:
    *others, leak = node
    running = {each for each in node if each.priority_applies and not each.automatic}
    for victim in filter(running.__contains__, kills(others, leak, backend)):
        assert victim.priority == min(each.priority for each in running)
        running.remove(victim)


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        pytest.param([pod("a", "Burstable")], 300, id="no Guaranteed pod"),
        pytest.param([pod("a", "Guaranteed"), pod("b", "Burstable", priority=-80)], 0, id="unannotated"),
        pytest.param([pod("a", "Guaranteed", priority=199), pod("b", "Guaranteed")], 199, id="the most important"),
        pytest.param([pod("a", "Guaranteed", priority=-80)], 300, id="asks to be killed first"),
        pytest.param([pod("a", "Guaranteed"), pod("b", "Burstable", priority=50)], 300, id="outranked anyway"),
        pytest.param([pod("a", "Guaranteed", ceiling=-50)], -50, id="below a negative ceiling"),
        pytest.param([pod("a", "Guaranteed", NODE_CRITICAL)], 300, id="has no priority"),
        pytest.param([replace(pod("a", "Guaranteed"), containers={})], 300, id="does not run"),
    ],
)
def test_the_entry_of_a_critical_pod_is_not_higher_than_that_of_a_protected_guaranteed_pod(
    others: list[Pod], expected: int
) -> None:
    entries = desired_entries([pod("dns", "Burstable", CLUSTER_CRITICAL), *others], {"dns": 1}.get)
    assert entries == {1: expected}


def test_reports_use_the_priority_that_a_critical_pod_has_on_the_node() -> None:
    node = [replace(DNS, cgroup="/a/dns", processes={7: 0}), replace(DATABASE, cgroup="/b/database")]
    verdict = judge(kill(7, limit="/"), node)
    assert (verdict.text, verdict.spared) == ("the kernel killed dns (priority 0)", None)
    assert explain(node, TOTAL).splitlines()[2].split()[:4] == ["1.", "dns", "priority", "0"]


@pytest.mark.parametrize("own_value", [-996, -797, 0])
def test_a_guaranteed_pod_that_has_raised_its_own_value_is_not_raised_further(own_value: int) -> None:
    database = replace(DATABASE, native=own_value, in_guaranteed_pod=True)
    assert adjustments([DNS, WEB, database]) == {}


def test_the_explanation_has_the_order_of_the_agent_and_says_why_a_priority_was_lowered() -> None:
    lines = explain([DNS, WEB, DATABASE], TOTAL).splitlines()
    assert [line.split()[1] for line in lines[2:5]] == ["web", "dns", "database"]
    assert lines[6:8] == ["Lowered, so that a Guaranteed pod keeps its protection:", "  dns: from 300 to 0"]


def test_the_explanation_for_the_map_has_the_order_of_the_map() -> None:
    opted_out = container("opted-out", "BestEffort", 10, "", IGNORED)
    lines = explain([DNS, WEB, DATABASE, opted_out], TOTAL, uses_map=True).splitlines()
    assert [line.split()[1] for line in lines[2:6]] == ["opted-out", "dns", "web", "database"]
