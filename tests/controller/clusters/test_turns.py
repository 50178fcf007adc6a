"""In which order and how fast members get to connect."""

import itertools
from unittest import mock

from hypothesis import given
from hypothesis import strategies as st

from pysedna.controller.clusters.turns import AT_ONCE, TURN, Turns


def line_of(count):
    turns = Turns()
    for member in range(count):
        turns.add(member)
    return turns


def test_only_a_few_connect_at_once_and_the_next_in_line_follows_each_of_them():
    turns = line_of(AT_ONCE + 2)
    assert (turns.admit(0), len(turns)) == ([*range(AT_ONCE)], 2)
    turns.end_turn(0)
    assert (turns.admit(0), turns.admit(0)) == ([AT_ONCE], [])


def test_a_member_that_never_answers_gives_its_turn_up():
    turns = line_of(AT_ONCE + 1)
    turns.admit(0)
    turns.advance(TURN / 2)
    assert turns.admit(TURN / 2) == []
    turns.advance(TURN)
    assert turns.admit(TURN) == [AT_ONCE]


MEMBERS = range(5)
EVENTS = st.tuples(st.sampled_from(["end turn", "end attempt", "remove", "wait"]), st.sampled_from(MEMBERS))


@given(events=st.lists(EVENTS, max_size=40))
@mock.patch("pysedna.controller.clusters.turns.AT_ONCE", 2)
def test_a_member_that_is_not_connected_always_has_a_next_attempt(events):
    turns, now = line_of(len(MEMBERS)), 0.0
    running, removed, not_before = set(), set(), dict.fromkeys(MEMBERS, 0.0)
    for event, member in itertools.chain(events, [("wait", None)] * 10):
        for admitted in turns.admit(now):
            assert admitted not in running | removed
            assert now >= not_before[admitted]
            running.add(admitted)
        if event == "end turn":  # also of a member in the line, which has missed its deadline there
            turns.end_turn(member)
        elif event == "end attempt" and member in running:
            running.remove(member)
            not_before[member] = now + 3 * TURN
            turns.end_attempt(member, not_before[member])
        elif event == "remove":
            removed.add(member)
            turns.remove(member)
        elif event == "wait":
            turns.advance(now := now + TURN)
    assert running | removed == set(MEMBERS)
