"""YAML means what it means to kubectl, which confirms every row of these tables where it is installed."""

import itertools
import json
import shutil
import subprocess
import traceback
import tracemalloc
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers import Object, YAMLError, yaml

HEAD = "apiVersion: example.com/v1\nkind: Page\nmetadata: {name: a}\n"
STRINGS = ["yES", "=", "<<", "_1", "._5", "1e999", "24:00", "2001-01-01", "2001-1-1 10:00:00", "a\tb", "1.2.3", "٣"]
VALUES = {
    **{text: text for text in STRINGS},
    "[y, Y, yes, On, TRUE]": [True] * 5,
    "[n, No, off, false]": [False] * 4,
    "[~, Null, 'null']": [None, None, "null"],
    "[0644, 0o17, 089, 0X1f, -0b11, 1__0_, +1]": [420, 15, 89, 31, -3, 10, 1],
    "[1e3, 1., 1.0, .5, .5_1]": [1000, 1, 1, 0.5, 0.51],
    "123456789012345678901234": 1.2345678901234569e23,
    "[!!str 1, !!int '1', !!float 1, !!binary aGk=, !other 1]": ["1", 1, 1, "hi", "1"],
    "{1: a, y: b, 1.50: c}": {"1": "a", "true": "b", "1.5": "c"},
    "{a: 1, a: 2}": {"a": 2},
    "{a: 1, <<: {a: 2, b: 3}, b: 4}": {"a": 2, "b": 4},
    "{<<: [{a: 1}, {a: 2}]}": {"a": 1},
    "{'<<': 1}": {"<<": 1},
    "[&a 1, &a 2, *a]": [1, 2, 2],
    "[a:b, http://c/d]": ["a:b", "http://c/d"],
    "\tx\t# comment": "x",
}
REFUSED = [
    ".inf",
    "!!int s3cret",
    "!!binary s3cret",
    "{~: a}",
    "{[1]: 2}",
    "&a [*a]",
    "*s3cret",
    "{<<: 1}",
    "s3cret: x",
]
needs_kubectl = pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")


def read_with_kubectl(text: str) -> Any:
    command = ["kubectl", "label", "--local", "--filename=-", "--output=json", "a=b"]
    done = subprocess.run(command, input=HEAD + text, capture_output=True, encoding="utf-8", check=True)
    return json.loads(done.stdout)["value"]


def canonical(value: object) -> str:
    """Unlike ==, this tells 1 from 1.0 and True."""
    return json.dumps(value, sort_keys=True, indent=0)


@pytest.mark.parametrize(("text", "value"), VALUES.items())
def test_values_are_read_in_the_dialect_of_kubectl(text: str, value: object) -> None:
    assert canonical(yaml.load(f"value: {text}\n")) == canonical({"value": value})


@pytest.mark.parametrize("text", REFUSED)
def test_an_error_names_the_line_without_quoting_it(text: str) -> None:
    with pytest.raises(YAMLError, match=r"^line 4: ") as raised:
        yaml.load(f"{HEAD}value: {text}\n")
    assert "s3cret" not in "".join(traceback.format_exception(raised.value))


@pytest.mark.slow
@needs_kubectl
def test_kubectl_accepts_and_refuses_the_same_values() -> None:
    read = read_with_kubectl("value:\n" + "".join(f"- a: {text}\n" for text in VALUES))
    assert canonical([item["a"] for item in read]) == canonical(list(VALUES.values()))
    for text in REFUSED:
        with pytest.raises(subprocess.CalledProcessError):
            read_with_kubectl(f"value: {text}\n")


@needs_kubectl
def test_kubectl_agrees_about_short_words_that_resemble_numbers() -> None:
    words = ["".join(letters) for letters in itertools.product("018-._exo", repeat=4)]  # without b: Go reads 0b-1 as -1
    text = "value:\n" + "".join(f"- {word}\n" for word in words)
    both = zip(words, yaml.load(text)["value"], read_with_kubectl(text), strict=True)
    assert [(word, ours, theirs) for word, ours, theirs in both if ours != theirs] == []


@needs_kubectl
def test_kubectl_reads_the_yaml_output() -> None:
    words = [*STRINGS, "y", "N", "on", "", "~", "1e3", "0o17", "0X1f", "089", "a\n---\nb\n", "\x85😀"]
    value = [{word: word for word in words}, 1e-7, 1e22, True, None]
    assert canonical(read_with_kubectl(yaml.dump({"value": value}))) == canonical(value)


TEXT = st.text() | st.text("yn01e._-:#\n ")
SCALARS = st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.floats(-1e300, 1e300) | TEXT


@given(st.lists(st.dictionaries(TEXT, SCALARS | st.lists(SCALARS), max_size=4), max_size=3))
def test_documents_survive_a_round_trip(documents: list[dict[str, Any]]) -> None:
    assert yaml.load_all(yaml.dump_all(documents)) == documents


def test_an_object_can_be_written() -> None:
    page = yaml.load(HEAD + "spec: {sizes: [{x: 1}]}")
    assert yaml.load(yaml.dump(Object.from_dict(page))) == page


def test_json_is_read_even_where_it_is_not_yaml() -> None:
    assert yaml.load_all(json.dumps({"a": "😀"})) == [{"a": "😀"}]


@pytest.mark.parametrize("text", ["a\x85b", "a \u2028 b", "a \u2029 b"])
def test_json_keeps_the_characters_that_are_line_breaks_in_yaml(text: str) -> None:
    value = {"a": text, "b": {text: 1}}
    written = json.dumps(value, ensure_ascii=False, indent=1)
    assert yaml.load(written) == yaml.load(written.encode()) == value
    documents = list(yaml.load_objects(f"{written}\n{written}"))
    assert [each.value for each in documents] == [value, value]
    assert [(each.line("b"), each.line("b", text)) for each in documents] == [(3, 4), (9, 10)]


def test_a_whole_number_in_json_is_an_integer_as_in_kubectl() -> None:
    assert canonical(yaml.load('{"a": [1.0, 1e3, 1.5]}')) == canonical({"a": [1, 1000, 1.5]})


def test_a_strict_read_rejects_a_duplicate_key_in_json() -> None:
    with pytest.raises(YAMLError, match='line 2: found duplicate key "a"'):
        list(yaml.load_documents('{"a": 1,\n"a": 2}', strict=True))


def test_an_alias_is_a_copy() -> None:
    first, second = yaml.load("[&a {b: []}, *a]")
    assert first["b"] is not second["b"]


@pytest.mark.parametrize("opening", ["[", "{a: ", "? "])
def test_nesting_is_limited(opening: str) -> None:
    with pytest.raises(YAMLError, match="depth"):
        yaml.load(opening * 5000)


@pytest.mark.parametrize(
    "value", [float("nan"), float("-inf"), {None: 1}, {(1, 2): 1}, bytearray(b"a"), memoryview(b"a")]
)
def test_values_that_json_cannot_represent_are_not_written(value: object) -> None:
    with pytest.raises((TypeError, ValueError), match="expected a"):
        yaml.dump({"field": value})


def test_deep_nesting_takes_no_more_memory_than_its_values():
    text = "a: " + "[" * 240 + "1," * 5000 + "1" + "]" * 240
    tracemalloc.start()
    try:
        yaml.load(text)
        assert tracemalloc.get_traced_memory()[1] < 1 << 20
    finally:
        tracemalloc.stop()
