"""A changed model gets back the fields that it does not know. Here, that is every field named "x"."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.objects.unknown_fields import hashable, keep_unknown_fields, match_items

A, B = {"name": "a", "image": "1", "x": 1}, {"name": "b", "image": "1", "x": 2}
TCP, UDP = {"port": 53, "protocol": "TCP", "x": 1}, {"port": 53, "protocol": "UDP", "x": 2}
TWINS = [{"image": "1", "x": 1}, {"image": "1", "x": 2}]


def known(value):
    if isinstance(value, dict):
        return {key: known(item) for key, item in value.items() if key != "x"}
    return [known(item) for item in value] if isinstance(value, list) else value


def through_a_model(stored, edited):
    return keep_unknown_fields(stored, known(stored), known(edited), ".items")


EDITS = {
    "field changed": (A, A | {"image": "2"}),
    "field removed": (A, {"name": "a", "x": 1}),
    "parent removed": ({"spec": A, "x": 3}, {"x": 3}),
    "number becomes boolean": ({"value": 1}, {"value": True}),
    "item removed": ([A, B], [B]),
    "item inserted and another changed": ([A], [{"name": "c", "image": "1"}, A | {"image": "2"}]),
    "nested list": ([{"name": "n", "env": [A, B]}], [{"name": "n", "env": [B | {"image": "2"}]}]),
    "composite key": ([TCP, UDP], [UDP | {"nodePort": 1}, TCP | {"nodePort": 2}]),
    "no key, changed in place": (TWINS, [TWINS[0] | {"image": "2"}, TWINS[1]]),
    "no key, all changed": (TWINS, [item | {"image": "2"} for item in TWINS]),
    "fully known item replaced": ([A, {"name": "b"}], [A, {"name": "c"}]),
}


@pytest.mark.parametrize(("stored", "edited"), EDITS.values(), ids=EDITS)
def test_editing_a_model_has_the_effect_of_editing_the_object(stored, edited):
    assert repr(through_a_model(stored, edited)) == repr(edited)


@given(st.permutations(range(5)), st.lists(st.sampled_from("12"), max_size=5))
def test_unknown_fields_follow_items_that_are_moved_changed_and_removed(order, images):
    stored = [{"name": str(index), "image": "1", "x": index} for index in range(5)]
    edited = [stored[index] | {"image": image} for index, image in zip(order, images, strict=False)]
    assert through_a_model(stored, edited) == edited


@pytest.mark.parametrize(
    ("stored", "edited"),
    [([A, B], [A, B | {"name": "c"}]), (TWINS, TWINS[1:])],
    ids=["renamed or replaced", "which twin was removed"],
)
def test_an_ambiguous_edit_is_refused(stored, edited):
    with pytest.raises(ValueError, match=r"cannot tell whether \.items\[1\] was changed or removed"):
        through_a_model(stored, edited)


def test_an_unchanged_value_keeps_its_spelling():
    assert keep_unknown_fields({"at": "1.0"}, {"at": "1"}, {"at": "1", "n": 2}) == {"at": "1.0", "n": 2}


MATCHES = {
    "duplicates pair up in order": (["a", "b", "a"], ["b", "a", "a", "a"], {0: 1, 1: 0, 2: 2}),
    "the most fields win": (
        [{"a": 1, "b": 1, "c": 0}, {"a": 1, "b": 0, "c": 1}, {"a": 1, "b": 1, "c": 1}],
        [{"a": 1, "b": 1, "c": 1, "d": 1}],
        {0: 2},
    ),
    "two common fields beat a unique one": (
        [{"a": 1}, {"b": 1}, {"c": 1}, {"b": 1, "c": 1}],
        [{"a": 1, "b": 1, "c": 1}],
        {0: 3},
    ),
    "a tie among the old items": ([{"a": 1, "b": 1}, {"a": 1, "b": 2}], [{"a": 1}], {}),
    "a tie among the new items": ([{"a": 1}], [{"a": 1, "b": 1}, {"a": 1, "b": 2}], {}),
    "a matched item causes no tie": (
        [{"a": 1, "b": 1}, {"a": 1, "b": 2}],
        [{"a": 1, "b": 2, "c": 1}, {"a": 1}],
        {0: 1, 1: 0},
    ),
}


@pytest.mark.parametrize(("before", "after", "origins"), MATCHES.values(), ids=MATCHES)
def test_items_without_names_are_matched_by_their_fields(before, after, origins):
    assert match_items(before, after) == origins


VALUES = st.recursive(
    st.sampled_from([None, 1, True, 1.0, "a"]),
    lambda inner: st.lists(inner, max_size=2) | st.tuples(inner) | st.dictionaries(st.sampled_from("ab"), inner),
    max_leaves=3,
)


@given(VALUES, VALUES)
def test_hashable_forms_are_equal_exactly_if_the_values_are(one, other):
    assert (len({hashable(one), hashable(other)}) == 1) == (one == other)
