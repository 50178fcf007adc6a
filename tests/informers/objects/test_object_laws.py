"""`Object` and its views obey the same laws as the dicts and lists that they stand for."""

import copy
import json
import operator
import pickle
from contextlib import suppress
from functools import partial
from itertools import product
from types import MappingProxyType
from typing import Any

import msgspec
import pydantic
import pytest
import yaml
from fastapi.encoders import jsonable_encoder
from hypothesis import example, given
from hypothesis import strategies as st
from kubernetes.client import ApiClient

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


def containers(value):
    """Return all dicts and lists in `value`. Like a library that is written in C, bypass the methods of subclasses."""
    if not isinstance(value, dict | list):
        return []
    items = dict.values(value) if isinstance(value, dict) else list.__iter__(value)
    return [value, *(each for item in items for each in containers(item))]


METHODS = sorted({*vars(dict), *vars(list)} - {"__init__"})
ARGUMENTS = [(), (0,), (2,), ("a",), (0, "new"), ("new", 1), ([("new", 1)],), ({"new": 1},), (slice(None),)]
COPIES = [
    dict,
    list,
    copy.copy,
    copy.deepcopy,
    pydantic.TypeAdapter(dict | list).validate_python,
    partial(msgspec.convert, type=dict | list),
]


@given(values, st.booleans())
@example({"a": [2, 0, 1], "b": [{"a": []}]}, True)
def test_no_operation_on_a_field_or_a_copy_changes_the_object(spec, labels_first):
    data = {"metadata": {"name": "a", "labels": {"a": "b"}}, "spec": spec}
    obj = Object.from_dict(data)
    operations = [*COPIES, *(operator.methodcaller(name, *each) for name, each in product(METHODS, ARGUMENTS))]
    for field in containers([obj.labels, *obj.values()] if labels_first else [*obj.values(), obj.labels])[1:]:
        for operation in operations:
            with suppress(TypeError, LookupError, ValueError, AttributeError, msgspec.MsgspecError):
                for result in containers(operation(field)):
                    with suppress(TypeError):
                        result.clear()
        assert dict(obj) == data


@given(documents)
def test_a_deep_copy_can_be_edited_at_every_depth(data):
    for form in read_only(data):
        assert [*map(type, containers(copy.deepcopy(form)))].count(dict) == [*map(type, containers(data))].count(dict)


@pytest.mark.parametrize(
    "encode",
    [
        json.dumps,
        partial(json.dumps, indent=1),
        msgspec.json.encode,
        pydantic.TypeAdapter(Any).dump_json,
        jsonable_encoder,
        object.__new__(ApiClient).sanitize_for_serialization,
    ],
    ids=["json", "indented json", "msgspec", "pydantic", "FastAPI", "official client"],
)
def test_other_libraries_encode_a_field_like_plain_data(encode):
    status = {"addresses": [{"type": "InternalIP", "address": "10.0.0.7"}]}
    field = Object.from_dict({"metadata": {}, "status": status})["status"]
    assert (encode(field), encode(field["addresses"])) == (encode(status), encode(status["addresses"]))


@pytest.mark.parametrize("dump", [yaml.dump, yaml.safe_dump])
def test_pyyaml_fails_instead_of_writing_python_tags(dump):
    for form in [*read_only(STORED), *read_only([1])]:
        with pytest.raises((TypeError, yaml.YAMLError)):
            dump(form)


def test_adding_a_field_to_a_list_extends_that_list_in_place():
    items = same = [1]
    items += view([2])
    assert same == [1, 2]
