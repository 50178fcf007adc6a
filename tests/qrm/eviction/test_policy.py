"""Which pod the agent evicts, and when it evicts none."""

from dataclasses import replace
from typing import Any

import pytest

from qrm.demo.sandbox import annotations_for
from qrm.eviction.policy import MAX_EVICTIONS, RETRY_SECONDS, WINDOW_SECONDS, EvictionPolicy, Hold
from qrm.pod_info import PodInfo
from qrm.pods import Pod
from qrm.qos import IGNORED, LAST
from tests.qrm.eviction.pods import info

WEB, CACHE, REPORT = info("web", 150, 400), info("cache", -10), info("report", -80, controller="job")
NOBODY = Hold("no pod can be evicted in favor of a more important one")

CHOICES: dict[str, tuple[list[PodInfo], str | Hold]] = {
    "the lowest priority": ([WEB, CACHE, REPORT], "report"),
    "even within its request": ([WEB, info("report", -80, 10, 400)], "report"),
    "among equals, the kubelet's choice": ([WEB, info("large", 0, 300, 290), info("small", 0, 50, 10)], "small"),
    "not past a critical pod": (
        [WEB, CACHE, info("dns", -80, class_value=2_000_000_000)],
        Hold("shop/dns (priority -80) is critical or static"),
    ),
    "beside a critical pod, as the kubelet": ([info("dns", -10, 900, class_value=2_000_000_000), WEB, CACHE], "cache"),
    "past an ignored critical pod": ([WEB, CACHE, info("proxy", IGNORED, class_value=2_000_001_000)], "cache"),
    "past a critical pod that never started": ([WEB, CACHE, info("etcd", -80, 0, static=True, running=False)], "cache"),
    "no ignored pod": ([WEB, CACHE, info("other", IGNORED)], "cache"),
    "no pod without memory": ([WEB, CACHE, info("pending", -80, 0, running=False)], "cache"),
    "a pod with memory, whatever its status": ([WEB, CACHE, info("hidden", -80, running=False)], "hidden"),
    "not the most important pods": ([info("a", LAST), info("b", LAST)], NOBODY),
    "not in favor of a pod that the kubelet spares": ([CACHE, info("etcd", 50, static=True)], NOBODY),
    "no pods": ([], NOBODY),
    "not past a terminating pod": (
        [WEB, CACHE, replace(REPORT, terminating=True, grace_seconds=10)],
        Hold("shop/report (priority -80) is already terminating"),
    ),
    "a pod that may take long to terminate": ([WEB, replace(REPORT, terminating=True, grace_seconds=11)], "report"),
}


@pytest.mark.parametrize("case", CHOICES)
def test_the_policy_chooses_the_expected_victim_or_holds(case: str) -> None:
    pods, expected = CHOICES[case]
    choice = EvictionPolicy().choose(pods, 0)
    assert (choice if isinstance(choice, Hold) else choice.pod.name) == expected


def test_the_next_eviction_waits_until_the_last_victim_has_ended() -> None:
    policy, twin = EvictionPolicy(), info("twin", -80, controller="job")
    policy.evicted(REPORT, [WEB, REPORT, twin], 0)
    waiting = Hold("waiting for shop/report (priority -80) to end")
    assert policy.choose([WEB, REPORT, twin], 1) == waiting  # the cache does not show the eviction yet
    assert policy.choose([WEB, replace(REPORT, terminating=True, running=False), twin], 9999) == waiting
    assert policy.choose([WEB, replace(REPORT, ended=True), twin], 9999) == twin


def test_a_replacement_is_not_evicted_at_once_and_neither_is_a_more_important_pod() -> None:
    policy, again = EvictionPolicy(), info("again", -80, controller="job")
    policy.evicted(REPORT, [WEB, CACHE, REPORT], 0)
    assert policy.choose([WEB, CACHE, again], WINDOW_SECONDS - 1) == Hold(
        "shop/again (priority -80) replaces a pod that was evicted less than 300 s ago"
    )
    assert policy.choose([WEB, CACHE, again], WINDOW_SECONDS) == again


@pytest.mark.parametrize(
    ("victim", "other", "was_present"),
    [
        (REPORT, info("sibling", -80, controller="job"), True),
        (REPORT, info("new", -80, controller="another job"), False),
        (REPORT, replace(REPORT, pod=replace(REPORT.pod, namespace="other", uid="new")), False),
        (info("bare", -80), info("new", -80), False),
    ],
)
def test_other_pods_are_not_taken_for_replacements(victim: PodInfo, other: PodInfo, was_present: bool) -> None:
    policy = EvictionPolicy()
    policy.evicted(victim, [WEB, victim, other] if was_present else [WEB, victim], 0)
    assert policy.choose([WEB, other], 1) == other


def test_a_shortage_that_evictions_do_not_end_does_not_empty_the_node() -> None:
    policy, pods = EvictionPolicy(), [WEB, *(info(f"small-{number}", number) for number in range(20))]
    for now in range(int(WINDOW_SECONDS)):
        if isinstance(choice := policy.choose(pods, now), PodInfo):
            policy.evicted(choice, pods, now)
            pods.remove(choice)
    assert len(pods) == 21 - MAX_EVICTIONS
    assert policy.choose(pods, WINDOW_SECONDS) == pods[1]


@pytest.mark.parametrize(("ceiling", "evicted"), [(-50, False), (-10, True), (0, True)])
def test_only_pods_up_to_the_ceiling_of_a_node_critical_pod_are_evicted_beside_it(ceiling: int, evicted: bool) -> None:
    pod = Pod("calico-system", "calico-node", "1", critical=True, node_critical=True, ceiling=ceiling)
    calico = PodInfo(pod=pod, used=1 << 30, class_value=2_000_001_000)
    assert (EvictionPolicy().choose([WEB, CACHE, calico], 0) == CACHE) == evicted


def test_after_a_rejection_no_other_pod_is_tried_even_of_the_same_priority() -> None:
    policy, pods = EvictionPolicy(), [WEB, CACHE, REPORT, info("twin", -80, 50)]
    assert policy.rejected(REPORT, 0)
    assert policy.choose(pods, RETRY_SECONDS - 1) == Hold("shop/report (priority -80) could not be evicted")
    assert policy.choose(pods, RETRY_SECONDS) == REPORT
    assert not policy.rejected(REPORT, RETRY_SECONDS)


OWNER = {"kind": "DaemonSet", "uid": "made-up", "controller": True}
CLAIMS: dict[str, tuple[dict[str, Any], dict[str, Any], bool]] = {  # metadata, spec, and whether it is evicted
    "a DaemonSet as owner": ({"ownerReferences": [OWNER]}, {}, True),
    "a long grace period": ({"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 999}, {}, True),
    "a short grace period": ({"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 1}, {}, False),
    "a file as its source": ({"annotations": {"kubernetes.io/config.source": "file"}}, {}, True),
    "to be ignored": ({"annotations": annotations_for(IGNORED)}, {}, True),
    "a high class": ({}, {"priority": 1_000_000_000}, True),
    "a system class": ({}, {"priority": 2_000_001_000, "priorityClassName": "system-node-critical"}, False),
}


@pytest.mark.parametrize("case", CLAIMS)
def test_nothing_that_a_tenant_writes_gets_a_more_important_pod_evicted(case: str) -> None:
    metadata, spec, evicted = CLAIMS[case]
    obj = {
        "metadata": {"namespace": "tenant", "name": "leak", "uid": "1", **metadata},
        "spec": {"containers": [], **spec},
    }
    leak = PodInfo.from_object(obj, Pod.from_object(obj)).estimated()
    choice = EvictionPolicy().choose([WEB, info("search", 50), leak], 0)
    assert choice == leak if evicted else isinstance(choice, Hold)
