"""Answers that no good server gives: fields of any name, nesting without end, texts that never stop being new."""

import json

import pytest

from informers import MalformedObjectError, Object, field_index
from informers.objects.interned import StringInterner
from informers.rest.decoder import ObjectDecoder

ODD_NAMES = ['a "quote"', "back\\slash", "new\nline", "\x00", "", "é", "\U0001f600", "field0"]


@pytest.mark.parametrize("name", ODD_NAMES)
def test_objects_with_unusual_field_names_are_decoded(name):
    odd = {"metadata": {"name": "odd", "managedFields": []}, "spec": {}, name: {"a": 1}}
    even = {"metadata": {"name": "even"}, "spec": {}}
    decoder = ObjectDecoder("v1", "Pod")
    without = {**odd, "metadata": {"name": "odd"}}
    for _ in range(2):  # the second time it is known
        page = decoder.page(json.dumps({"metadata": {}, "items": [odd, even]}).encode())
        assert [json.loads(obj.raw) for obj in page.items] == [without, even]
        event = decoder.event(json.dumps({"type": "ADDED", "object": odd}).encode())
        assert json.loads(event.object.raw) == without


@pytest.mark.parametrize(
    "nested", ['{"a":' * 500_000 + "1" + "}" * 500_000, "[" * 500_000 + "]" * 500_000], ids=["objects", "arrays"]
)
def test_bytes_nested_too_deeply_are_refused_as_malformed(nested):
    for text in (nested, '{"metadata":{"name":"a"},"spec":' + nested + "}"):
        with pytest.raises(MalformedObjectError):
            Object.from_bytes(text.encode())


def test_a_mismatch_with_an_unnamed_type_is_a_malformed_object_error():
    with pytest.raises(MalformedObjectError, match="as list"):
        Object.from_dict({"metadata": {"name": "a"}}).decode(list[int])
    with pytest.raises(MalformedObjectError, match=r"as int \| None"):
        Object.from_dict({"metadata": {"name": "a"}}).decode(int | None)


def test_namespaces_and_field_index_values_are_interned():
    line = '{"type":"ADDED","object":{"metadata":{"name":"%s","namespace":"of all"},"spec":{"nodeName":"node"}}}'
    decoder, node = ObjectDecoder("v1", "Pod"), field_index("spec.nodeName")
    one, other = (decoder.event((line % name).encode()).object for name in "ab")
    assert one.namespace is other.namespace
    assert node(one)[0] is node(other)[0]


def test_the_string_interner_is_bounded():
    shared = StringInterner()
    for number in range(25_000):
        text = f"pod-{number}"
        assert shared[text] is text
        assert shared[f"pod-{number}"] is text
        assert len(shared) <= 10_000
