"""Which pod the kernel kills: by its own rules, and with the `oom_score_adj` values of this package."""

from dataclasses import replace
from itertools import permutations

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from qrm.oom.order import (
    EXEMPT,
    GUARANTEED,
    Container,
    adjustments,
    kubelet_score_adj,
    next_victims,
    points,
    process_adjustments,
    protected_ceiling,
)
from qrm.qos import IGNORED, LAST

GIB = 1 << 30
NODE = 16 * GIB


def victim(*containers: Container, priorities: bool = True) -> str:
    """The name of the container that the kernel kills first, with or without the priorities."""
    values = adjustments(containers) if priorities else {}
    return max(containers, key=lambda each: points(each.used, values.get(each, each.native), NODE)).name


@pytest.mark.parametrize(
    ("qos_class", "request_", "node_critical", "expected"),
    [
        ("BestEffort", 0, False, 1000),
        ("Guaranteed", 4 * GIB, False, -997),
        ("Burstable", 4 * GIB, True, -997),
        ("Burstable", 4 * GIB, False, 750),
        ("Burstable", 0, False, 999),
        ("Burstable", 1, False, 999),
        ("Burstable", NODE, False, 3),
    ],
)
def test_the_kubelet_oom_score_adj_follows_from_qos_class_and_request(
    qos_class: str, request_: int, node_critical: bool, expected: int
) -> None:
    assert kubelet_score_adj(qos_class, request=request_, capacity=NODE, node_critical=node_critical) == expected


@pytest.mark.parametrize(
    ("used", "score_adj", "total", "expected"),
    [
        (4096, 0, GIB, 1),
        (0, 1000, GIB, 262_000),  # 262144 pages: a thousandth is rounded down
        (GIB, -997, GIB, 262_144 - 997 * 262),
        (100 << 20, 500, 100 << 20, 25_600 + 500 * 25),
    ],
)
def test_oom_points_follow_the_formula_of_the_kernel(used: int, score_adj: int, total: int, expected: int) -> None:
    assert points(used, score_adj, total) == expected


def test_the_annotation_decides_between_two_burstable_pods() -> None:
    big, small = kubelet_score_adj("Burstable", request=6 * GIB, capacity=NODE), 900
    shop = Container("shop", 90, big, used=12 * GIB)
    report = Container("report", 10, small, used=GIB)
    assert victim(shop, report, priorities=False) == "shop"
    assert victim(shop, report) == "report"


def test_a_shared_pod_is_killed_before_a_dedicated_one_although_both_are_guaranteed() -> None:
    guaranteed = kubelet_score_adj("Guaranteed")
    dedicated = Container("dedicated", 100, guaranteed, used=8 * GIB)
    shared = Container("shared", 0, guaranteed, used=GIB)
    assert victim(dedicated, shared, priorities=False) == "dedicated"
    assert victim(dedicated, shared) == "shared"


def test_of_two_pods_at_minus_997_the_bigger_one_is_killed_first() -> None:
    big, small = Container("big", 50, -997, used=2 * GIB), Container("small", 50, -997, used=GIB)
    assert victim(big, small, priorities=False) == "big"
    assert victim(big, small) == "big"


def test_pods_with_equal_priorities_keep_the_kernels_order() -> None:
    first, second = Container("first", 0, 900), Container("second", 0, 700)
    others = Container("best effort", 50, 1000), Container("guaranteed", 50, -997)
    assert adjustments([first, second]) == {}, "only one priority: nothing changes"
    assert adjustments([first, second, *others]) == {first: 900, second: 700, others[0]: -100, others[1]: -997}


def test_pods_with_priority_300_are_killed_last() -> None:
    last, other = Container("last", LAST, 500, used=8 * GIB), Container("other", 299, 500, used=GIB)
    assert victim(last, other) == "other"
    assert adjustments([last, Container("last too", LAST, 900)]) == {}


def test_ignored_pods_and_those_that_the_kernel_never_kills_take_no_part() -> None:
    apart = Container("ignored", IGNORED, 1000), Container("exempt", -100, EXEMPT)
    assert adjustments([*apart, Container("only", 0, 500)]) == {}
    low, high = Container("low", 0, 500), Container("high", 50, 500)
    assert adjustments([*apart, low, high]) == {low: 500, high: -500}


PRIORITIES = st.sampled_from([IGNORED, LAST]) | st.integers(-100, 299)
NATIVE = st.sampled_from([1000, 999, 900, 500, 3, 0, -997, EXEMPT])


@given(st.lists(st.tuples(PRIORITIES, NATIVE, st.integers(1, 16 << 10)), min_size=1, max_size=8))
@example([(300, 1000, 486), (0, 1000, 1)])
def test_the_next_victim_always_has_the_lowest_priority(pods: list[tuple[int, int, int]]) -> None:
    containers = [
        Container(str(name), priority, native, used << 20) for name, (priority, native, used) in enumerate(pods)
    ]
    values = adjustments(containers)
    assert all(EXEMPT < value <= 1000 for value in values.values())
    if values:
        # The containers may use any amount, but not the last 1000 pages, which the kernel's rounding ignores.
        total = sum(container.used for container in values) + 1000 * 4096
        killed = max(values, key=lambda each: points(each.used, values[each], total))
        assert killed.priority == min(container.priority for container in values)


@st.composite
def nodes(draw: st.DrawFn) -> list[Container]:
    """Pods as the kubelet starts them, with at least two priorities, whose processes have chosen any higher values."""
    containers = []
    for uid, priority in enumerate([0, 50, *draw(st.lists(st.sampled_from([0, 50, 150]), max_size=2))]):
        natives = st.just(GUARANTEED) if draw(st.booleans()) else st.integers(3, 1000)
        for name, native in enumerate(draw(st.lists(natives, min_size=1, max_size=2))):
            raised = draw(st.frozensets(st.integers(native, 1000), max_size=5)) - {native}
            containers.append(Container(f"{uid}/{name}", priority, native, uid=str(uid), raised=raised))
    return containers


def process_values(containers: list[Container]) -> dict[Container, dict[int, int]]:
    victims = next_victims(containers)
    values = adjustments(containers)
    ceiling = protected_ceiling(values[each] for each in victims)
    return {
        each: process_adjustments({each.native, *each.raised}, value, 1000 if each in victims else ceiling)
        for each, value in values.items()
    }


@given(nodes())
def test_the_highest_victim_is_raised_to_100_whatever_values_tenants_choose(node: list[Container]) -> None:
    values, victims = adjustments(node), next_victims(node)
    assert max(values[each] for each in victims) == max(100, *(each.native for each in victims))


def test_a_process_that_chooses_new_values_after_the_calculation_does_not_become_unkillable() -> None:
    assert set(process_adjustments([0, 1, 2, 3, 4], GUARANTEED, ceiling=GUARANTEED).values()) == {GUARANTEED}


@settings(max_examples=40)
@given(nodes())
def test_one_victim_has_all_its_processes_above_all_other_pods_for_any_tenant_values(node: list[Container]) -> None:
    values, victims = process_values(node), next_victims(node)
    protected = max(max(values[each].values()) for each in node if each not in victims)
    assert max(min(values[each].values()) for each in victims) - protected >= 997
    assert all(GUARANTEED <= value <= 1000 for each in node for value in values[each].values())


@settings(max_examples=40)
@given(nodes(), st.sampled_from([GUARANTEED, 0]))
def test_the_victims_keep_their_score_differences_and_each_pod_its_order(node: list[Container], floor: int) -> None:
    values, victims = adjustments(node, floor=floor), next_victims(node)
    assert len({values[each] - each.native for each in victims}) == 1
    for one, other in permutations(node, 2):
        if one.uid == other.uid and one.native < other.native:
            assert values[one] < values[other]
    assert all(values[each] >= min(each.native, floor) for each in node)


@settings(max_examples=40)
@given(nodes())
def test_the_processes_of_a_protected_pod_keep_their_distances_beside_a_best_effort_victim(
    node: list[Container],
) -> None:
    node = [replace(each, raised=frozenset()) if each.native == GUARANTEED else each for each in node]
    node.append(Container("best effort", 0, 1000))
    values = process_values(node)
    for each in set(node) - next_victims(node):
        assert len({value - native for native, value in values[each].items()}) == 1


@pytest.mark.parametrize(
    ("protected", "floor", "expected"),
    [
        pytest.param([900], GUARANTEED, [100, -900], id="room"),
        pytest.param([200, 900], GUARANTEED, [100, -997, -900], id="the values of the other pod move together"),
        pytest.param([900], 0, [1000, 0], id="without CAP_SYS_RESOURCE"),
    ],
)
def test_protected_pods_are_adjusted_to_stay_below_the_scores_of_a_victim(
    protected: list[int], floor: int, expected: list[int]
) -> None:
    node = [Container("low", 0, 50, raised=frozenset([950])), *(Container("high", 50, each) for each in protected)]
    values = adjustments(node, floor=floor)
    assert [values[each] for each in node] == expected


@pytest.mark.parametrize(
    ("natives", "value", "expected"),
    [
        pytest.param([900, 900], 0, [0, 0], id="equal values stay equal"),
        pytest.param([-997, 0], 3, [3, 1000], id="room"),
        pytest.param([0, 1000], 1000, [999, 1000], id="no room"),
        pytest.param([0, 1, 2, 3, 4], 1000, [997, 997, 998, 999, 1000], id="many values"),
    ],
)
def test_processes_keep_their_score_offset_from_the_lowest_one(
    natives: list[int], value: int, expected: list[int]
) -> None:
    values = process_adjustments(natives, value)
    assert [values[native] for native in natives] == expected
