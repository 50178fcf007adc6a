"""`Object` and its views obey the same laws as the dicts and lists that they stand for."""

import copy
import json
import pickle
from itertools import product
from types import MappingProxyType

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from informers import Object, thaw
from informers.objects.views import view

# Few different scalars, so that equal values are common.
names = st.sampled_from(["a", "b", "é"])
values = st.recursive(
    st.sampled_from([None, True, 0, 1, 1.0, 2**63, "", "a"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(names, inner),
    max_leaves=4,
)
lists = st.lists(values, max_size=4)
dicts = st.dictionaries(names, values)
metadata = st.sampled_from([{}, {"name": "a"}, *({"uid": "u", "resourceVersion": version} for version in "12")])
documents = st.builds(lambda meta, rest: {"apiVersion": "v1", "kind": "Pod", "metadata": meta, **rest}, metadata, dicts)
indexes = st.integers(-5, 5)


def read_only(data):
    """Return the forms in which a user may get `data`. Items of a list response have no kind of their own."""
    forms = [view(copy.deepcopy(data))]
    if "metadata" in data:
        item = {name: data[name] for name in reversed(data) if name not in ("apiVersion", "kind")}
        forms += [Object.from_dict(data), Object.from_dict(item, api_version="v1", kind="Pod")]
    return forms


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except (LookupError, ValueError) as error:
        return type(error)


def clear(data):
    if isinstance(data, dict | list):
        for value in data.values() if isinstance(data, dict) else data:
            clear(value)
        data.clear()


STORED = {"apiVersion": "v1", "kind": "Pod", "metadata": {"uid": "u", "resourceVersion": "1"}}


@given(documents | lists, documents | lists)
@example(STORED, {**STORED, "a": 1})
def test_equality_and_hash_follow_the_content(first, second):
    for x, y in product([first, second], repeat=2):
        for a, b in product([x, *read_only(x)], [y, *read_only(y)]):
            assert (a == b, a != b) == (x == y, x != y)
            if x == y and isinstance(a, Object) and isinstance(b, Object):
                assert hash(a) == hash(b)


@given(documents | lists)
def test_copies_are_equal_and_independent(data):
    for form in read_only(data):
        for duplicate in (copy.copy(form), copy.deepcopy(form), pickle.loads(pickle.dumps(form)), thaw(form)):
            assert duplicate == form
            clear(duplicate)
            assert thaw(form) == data


@given(documents | dicts, names | st.none(), values)
def test_mappings_read_like_dicts(data, name, value):
    for form in read_only(data):
        assert dict(form) == {**form} == data
        assert form == MappingProxyType(data)
        assert (len(form), bool(form), form.keys(), form.items()) == (len(data), bool(data), data.keys(), data.items())
        assert [*zip(form, form.values(), strict=True)] == [*form.items()]
        assert [*reversed(form)] == [*form][::-1]
        assert (name in form, value in form.values()) == (name in data, value in data.values())
        assert form.get(name, value) == data.get(name, value)
        assert outcome(form.__getitem__, name) == outcome(data.__getitem__, name)


@given(lists, values, indexes, indexes, st.slices(5))
def test_sequences_read_like_lists(data, value, start, stop, part):
    [form] = read_only(data)
    assert (len(form), [*form], [*reversed(form)], form[part]) == (len(data), data, data[::-1], data[part])
    assert (value in form, form.count(value)) == (value in data, data.count(value))
    assert outcome(form.index, value, start, stop) == outcome(data.index, value, start, stop)
    assert outcome(form.__getitem__, start) == outcome(data.__getitem__, start)


@given(documents | dicts, dicts)
def test_a_union_is_a_new_plain_dict(x, y):
    for a, b in product(read_only(x), [y, *read_only(y)]):
        assert json.loads(json.dumps([a | b, b | a])) == [x | y, y | x]
        clear(a | b)
        assert thaw(a) == x


@given(lists, lists)
def test_a_concatenation_is_a_new_plain_list(x, y):
    for a, b in product(read_only(x), [y, *read_only(y)]):
        assert json.dumps([a + b, b + a]) == json.dumps([x + y, y + x])


@pytest.mark.parametrize("other", ["--flag", b"x", {"name": "sidecar"}])
def test_a_list_view_cannot_be_concatenated_with_a_single_item(other) -> None:
    items = Object.from_dict({"metadata": {"name": "a"}, "items": ["x"]})["items"]
    for left, right in [(items, other), (other, items)]:
        with pytest.raises(TypeError):
            left + right
