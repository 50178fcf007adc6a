"""Object keys: two parts, one text form."""

import pytest

from informers import ObjectKey
from informers.key import as_key


@pytest.mark.parametrize(
    ("text", "key"), [("ns/name", ObjectKey("ns", "name")), ("name", ObjectKey("", "name")), ("a/b.c", ("a", "b.c"))]
)
def test_a_key_survives_parsing_and_formatting(text, key):
    assert ObjectKey.parse(text) == key
    assert str(ObjectKey.parse(text)) == text


@pytest.mark.parametrize("text", ["", "/", "/name", "ns/", "a/b/c", "a//b", "//"])
def test_an_invalid_key_is_refused_and_quoted_in_the_error(text):
    with pytest.raises(ValueError, match=repr(text)):
        ObjectKey.parse(text)


def test_a_key_is_a_plain_tuple_to_dicts_and_sorting():
    assert {ObjectKey("a", "b"): 1}[("a", "b")] == 1
    assert min([ObjectKey("b", "a"), ObjectKey("a", "z")]) == ("a", "z")


def test_both_forms_of_a_key_are_accepted():
    key = ObjectKey("a", "b")
    assert as_key(key) is key
    assert as_key("a/b") == key
    assert as_key(("a", "b")).namespace == "a"
