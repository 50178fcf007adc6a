"""Invalid text becomes U+FFFD as in Go, and the depth of JSON is measured and cut without recursion."""

import json

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.rest.repair import cut_below, is_deeper_than, is_repaired, repair_text

texts = st.text('[]{}"\\ué')
values = st.recursive(
    st.none() | texts, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(texts, inner, max_size=3)
)


def depth_of(value):
    if not isinstance(value, list | dict):
        return 0
    return 1 + max(map(depth_of, value.values() if isinstance(value, dict) else value), default=0)


def cut(value, depth):
    if not isinstance(value, list | dict):
        return value
    if depth == 0:
        return None
    if isinstance(value, dict):
        return {name: cut(item, depth - 1) for name, item in value.items()}
    return [cut(item, depth - 1) for item in value]


@pytest.mark.parametrize(
    ("text", "decoded"),
    [
        (b"a\xffb", "a\ufffdb"),
        (b"\xe2\x82", "\ufffd\ufffd"),  # one for each byte of a truncated character
        (b"\xed\xa0\x80", "\ufffd\ufffd\ufffd"),  # a surrogate in UTF-8
        (rb"\ud83d", "\ufffd"),
        (rb"\uDE00\uD83D", "\ufffd\ufffd"),
        (rb"\ud83d\u0041", "\ufffdA"),
        (rb"\ud83d\ud83d\ude00", "\ufffd\U0001f600"),
        (b"\\ud83d\xff", "\ufffd\ufffd"),
        (rb"\\ud83d\ude00", "\\ud83d\ufffd"),
        (rb"\\\ud83d", "\\\ufffd"),
    ],
)
def test_invalid_text_is_read_as_go_reads_it(text, decoded):
    assert msgspec.json.decode(repair_text(b'"%b"' % text)) == decoded


@given(st.text() | st.text("\\ud83\U0001f600"), st.booleans())
def test_valid_text_is_not_changed(text, ascii_only):
    data = json.dumps(text, ensure_ascii=ascii_only).encode()
    assert repair_text(data) == data


def test_a_long_text_is_repaired_without_harm_to_its_other_characters():
    text = "€".encode() * 100_000
    assert json.loads(repair_text(b'"%b\xff"' % text)) == "€" * 100_000 + "\ufffd"


@given(values, st.integers(0, 4), st.sampled_from([None, 1]))
def test_the_depth_is_measured_and_cut_as_by_a_recursive_parser(value, depth, indent):
    data = json.dumps(value, indent=indent).encode()
    assert is_deeper_than(depth, data) == (depth_of(value) > depth)
    assert json.loads(cut_below(depth, data)) == cut(value, depth)


def test_an_unterminated_string_is_scanned_only_once():
    data = b'[[],"' + rb"\"" * 1_000_000  # a scan from each quote to the end would take hours
    assert cut_below(1, data) == data.replace(b"[]", b"null")


@pytest.mark.parametrize(
    ("data", "expected"), [(b'"\xff"', True), (rb'"\\\ud800"', True), (rb'"\\uFFFD"', False), (rb'"\ufffd"', False)]
)
def test_text_that_only_spells_the_replacement_does_not_count_as_repaired(data: bytes, expected: bool) -> None:
    assert is_repaired(repair_text(data)) is expected
