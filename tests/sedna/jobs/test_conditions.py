"""How the conditions of a job are set and cleared."""

from typing import Any

from pysedna.sedna.jobs.children.problems import Problem, combine
from pysedna.sedna.jobs.reconcile import conditions as c


def test_setting_the_same_condition_again_changes_nothing() -> None:
    first = c.set_condition([], "A", True, now="t1", reason="R", message="m")
    assert c.set_condition(first, "A", True, now="t2", reason="R", message="m") == first


def test_the_transition_time_moves_with_the_status_only() -> None:
    first = c.set_condition([], "A", True, now="t1", reason="R")
    (said,) = c.set_condition(first, "A", True, now="t2", reason="S")
    assert (said["lastTransitionTime"], said["lastHeartbeatTime"], said["reason"]) == ("t1", "t2", "S")
    (turned,) = c.set_condition(first, "A", False, now="t3")
    assert (turned["lastTransitionTime"], turned["status"], "reason" in turned) == ("t3", "False", False)


def test_conditions_of_other_types_keep_their_place_and_older_ones_of_this_type_are_removed() -> None:
    old: list[Any] = [{"type": "A", "status": "False"}, {"type": "B", "status": "x"}, {"type": "A", "status": "True"}]
    assert [condition["type"] for condition in c.set_condition(old, "A", False, now="t")] == ["B", "A"]
    assert c.set_condition(old, "C", True, now="t")[:3] == old


def test_clearing_an_absent_condition_adds_none() -> None:
    assert c.clear([], "A", now="t") == []
    assert c.clear([{"type": "A", "status": "True"}], "A", now="t")[0]["status"] == "False"


def test_several_problems_are_combined_into_one() -> None:
    assert combine([]) is None
    assert combine([Problem("A", "one"), Problem("B", "two"), Problem("A", "one")]) == Problem("A", "one; two")
