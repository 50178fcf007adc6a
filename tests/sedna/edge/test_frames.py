"""Whatever a client sends is a report, nothing, or a `BadFrame`."""

import base64
import json
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pysedna.sedna.edge import BadFrame, Key
from pysedna.sedna.edge.frames import Report, decode, encode

HEADER = {"namespace": "default", "resourceKind": "Dataset", "resourceName": "d", "operation": "status"}
KEY = Key("dataset", "default", "d")


def frame(content: bytes, **header: str) -> str:
    return json.dumps({"header": {**HEADER, **header}, "content": base64.b64encode(content).decode()})


GOOD = frame(b'{"numberOfSamples":5}')


def test_a_report_names_its_object_by_the_lower_case_kind() -> None:
    assert decode(GOOD) == decode(GOOD.encode()) == Report(KEY, {"numberOfSamples": 5})


@pytest.mark.parametrize(
    "text",
    ['{"namespace":"","resourceKind":"","resourceName":"","operation":""}', frame(b"null"), frame(b"")],
    ids=["greeting", "null", "empty"],
)
def test_a_frame_without_a_report_is_ignored(text: str) -> None:
    assert decode(text) is None


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "not JSON"),
        ("[" * 100_000, "not JSON"),
        ("[]", "expected a JSON object, got list"),
        ('{"header":1}', "expected the operation 'status'"),
        (frame(b"{}", operation="insert"), "expected the operation 'status'"),
        (frame(b"{}", resourceName=""), "resourceName"),
        (json.dumps({"header": HEADER, "content": "%"}), "not base64"),
        (json.dumps({"header": HEADER, "content": 5}), "not base64"),
        (frame(b"{"), "the content is not JSON"),
        (frame(b"[]"), "the content: expected a JSON object, got list"),
    ],
)
def test_a_bad_frame_says_what_is_wrong(text: str, reason: str) -> None:
    with pytest.raises(BadFrame, match=reason):
        decode(text)


@given(st.lists(st.tuples(st.integers(0, len(GOOD) - 1), st.integers(0, 255)), min_size=1, max_size=5))
def test_a_damaged_frame_raises_nothing_else(damage: list[tuple[int, int]]) -> None:
    damaged = bytearray(GOOD.encode())
    for place, value in damage:
        damaged[place] = value
    with suppress(BadFrame):
        decode(bytes(damaged))


def test_a_local_controller_gets_the_object_as_base64() -> None:
    sent = json.loads(encode("insert", KEY, b"{}"))
    assert sent == {"header": {**HEADER, "resourceKind": "dataset", "operation": "insert"}, "content": "e30="}


def test_a_frame_that_expands_too_much_is_not_decoded() -> None:
    with pytest.raises(BadFrame, match="the frame is too large"):
        decode("[" + "{}," * 500_000 + "0]")
