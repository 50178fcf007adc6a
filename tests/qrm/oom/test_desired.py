"""Which entries the BPF map should have, and what to change."""

import json
from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qrm.oom.desired import Diff, desired_entries, diff
from qrm.pods import Pod
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY


def pod(name: str, containers: Mapping[str, str], priority: object = None, level: str = "shared_cores") -> Pod:
    annotations = {LEVEL_KEY: level}
    if priority is not None:
        annotations[ENHANCEMENT_KEY] = json.dumps({"oom_priority": priority})
    return Pod("default", name, f"uid-{name}", annotations, containers)


def test_every_container_with_a_cgroup_gets_the_priority_of_its_pod() -> None:
    pods = [
        pod("web", {"init": "a", "main": "b", "debugger": "c"}, 7),
        pod("batch", {"main": "d"}, level="reclaimed_cores"),
        pod("starting", {"main": "no cgroup yet"}, 8),
    ]
    assert desired_entries(pods, {"a": 1, "b": 2, "c": 3, "d": 4}.get) == {1: 7, 2: 7, 3: 7, 4: -100}


def test_ignored_pods_have_no_entry() -> None:
    critical = Pod("kube-system", "kube-proxy", "uid", {}, {"main": "b"}, node_critical=True)
    assert desired_entries([pod("free", {"main": "a"}, -300), critical], {"a": 1, "b": 2}.get) == {}


def test_an_invalid_priority_does_not_remove_the_entry() -> None:
    assert desired_entries([pod("web", {"main": "a"}, "high")], {"a": 1}.get) == {1: 0}


def test_only_differences_are_written_and_the_most_important_first() -> None:
    change = diff({1: 10, 2: 20}, {1: 10, 2: 25, 3: -5, 4: 300})
    assert list(change.write.items()) == [(4, 300), (2, 25), (3, -5)]
    assert (change.remove, change.missed, change.left_out) == (frozenset(), frozenset(), {})


def test_an_entry_is_removed_when_it_is_not_wanted_twice_in_a_row() -> None:
    once = diff({1: 10, 2: 20}, {1: 10})
    assert (once.remove, once.missed) == (frozenset(), {2})
    wanted_again = diff({1: 10, 2: 20}, {1: 10, 2: 20}, missed=once.missed)
    assert wanted_again == Diff(frozenset(), {}, frozenset(), {})
    twice = diff({1: 10, 2: 20}, {1: 10}, missed=once.missed)
    assert (twice.remove, twice.missed) == ({2}, frozenset())


@pytest.mark.parametrize(
    ("current", "wanted", "remove", "write", "left_out"),
    [
        ({}, {1: -5, 2: 10, 3: 20}, set(), {3: 20, 2: 10}, {1: -5}),
        ({1: -5, 2: 10}, {1: -5, 2: 10, 3: 20}, {1}, {3: 20}, {1: -5}),
        ({1: 10, 2: 10}, {1: 10, 2: 10, 3: 10}, set(), {}, {3: 10}),
        ({1: 10, 9: 0}, {1: 10, 2: 20}, set(), {2: 20}, {1: 10}),
    ],
    ids=["new entries", "makes room", "keeps what is there among equals", "an unwanted entry still needs its room"],
)
def test_a_full_map_leaves_out_the_least_important_entries(
    current: dict[int, int], wanted: dict[int, int], remove: set[int], write: dict[int, int], left_out: dict[int, int]
) -> None:
    change = diff(current, wanted, capacity=2)
    assert (change.write, change.left_out) == (write, left_out)
    assert change.remove >= remove


MAPS = st.dictionaries(st.integers(0, 15), st.integers(-100, 300), max_size=12)


@given(MAPS, MAPS, st.frozensets(st.integers(0, 15)), st.integers(1, 20))
def test_a_diff_never_exceeds_the_capacity_and_converges_in_two_steps(
    current: dict[int, int], wanted: dict[int, int], missed: frozenset[int], capacity: int
) -> None:
    current = dict(list(current.items())[:capacity])
    for _ in range(3):
        change = diff(current, wanted, missed=missed, capacity=capacity)
        current = {key: value for key, value in current.items() if key not in change.remove} | change.write
        missed = change.missed
        assert len(current) <= capacity
        kept = [value for key, value in wanted.items() if key not in change.left_out]
        assert max(change.left_out.values(), default=-1000) <= min(kept, default=1000)
    assert current == {key: value for key, value in wanted.items() if key not in change.left_out}
    assert len(change.left_out) == max(0, len(wanted) - capacity)
    assert diff(current, wanted, missed=missed, capacity=capacity).write == {}
