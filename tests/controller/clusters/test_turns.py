"""In which order and how fast members get to connect."""

import itertools

import pytest

from pysedna.controller.clusters.turns import AT_ONCE, TICK, Turns


def line_of(count):
    turns = Turns()
    return turns, [each for number in range(count) for each in turns.ask(number)]


def test_only_a_few_connect_at_once_and_the_next_in_line_follows_each_of_them():
    turns, admitted = line_of(AT_ONCE + 2)
    assert (admitted, len(turns)) == ([*range(AT_ONCE)], 2)
    assert [turns.end(0), turns.end(0), turns.end(1), turns.end(2)] == [[AT_ONCE], [], [AT_ONCE + 1], []]


def test_a_member_that_has_left_the_line_gets_no_turn():
    turns, _ = line_of(AT_ONCE + 2)
    assert turns.end(AT_ONCE) == []
    assert turns.end(0) == [AT_ONCE + 1]


@pytest.mark.parametrize(
    ("tick", "least", "most"),
    [(TICK, 5, 10), (1.2 * TICK, 5, 15), (5 * TICK, 100, 300)],
    ids=["idle", "a little late", "overloaded"],
)
def test_500_members_that_never_answer_are_passed_quickly_only_if_there_is_time_to_spare(tick, least, most):
    turns, _ = line_of(501)
    ticks = next(count for count in itertools.count(1) if 500 in turns.tick(tick))
    assert least < ticks * tick < most
