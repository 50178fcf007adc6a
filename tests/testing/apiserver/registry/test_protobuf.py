"""Protobuf bodies, compared with what Go's own encoders make of the same objects.

`encoded_by_go.tsv` is the output of the Go program `tests/kube/encode` for realistic objects. To write it again, in
`tests/kube/clientgo`: `cut -f2 ../../testing/apiserver/registry/encoded_by_go.tsv | go run ./encode`.
"""

import base64
import json
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.objects.views import Json
from pysedna.testing.apiserver.registry.protobuf import ProtobufError, decode

LINES = (Path(__file__).parent / "encoded_by_go.tsv").read_text().splitlines()
ENCODED = [(base64.b64decode(data), json.loads(text)) for data, text in (line.split("\t") for line in LINES)]
BODIES = {obj["kind"]: body for body, obj in ENCODED}


@pytest.mark.parametrize(("body", "obj"), [pytest.param(*encoded, id=encoded[1]["kind"]) for encoded in ENCODED])
def test_a_message_has_the_json_form_that_go_gives_it(body: bytes, obj: Json) -> None:
    assert decode(body) == obj


@given(st.sampled_from(list(BODIES.values())), st.integers(0), st.binary(max_size=8), st.integers(0, 8))
def test_a_damaged_message_raises_only_the_decoders_own_error(body: bytes, at: int, new: bytes, removed: int) -> None:
    at %= len(body)
    with suppress(ProtobufError):
        decode(body[:at] + new + body[at + removed :])


@pytest.mark.parametrize(
    ("body", "message"),
    [
        pytest.param(b"{}", "the body does not start with k8s", id="JSON"),
        pytest.param(b"k8s\0", "an object without kind in no version has no protobuf form", id="empty"),
        pytest.param(b"k8s\0\x0a\x05", "field 1 is longer than its message", id="cut off"),
        pytest.param(b"k8s\0\x0b", "field 1 has the unknown wire type 3", id="a group"),
        pytest.param(b"k8s\0" + b"\xff" * 11, "a number has more than 64 bits", id="long number"),
        pytest.param(b"k8s\0\x0a\x08\x0a\x02v1\x12\x02Xy", "Xy in v1 has no protobuf form", id="unknown kind"),
    ],
)
def test_the_error_says_what_is_wrong_with_a_message(body: bytes, message: str) -> None:
    with pytest.raises(ProtobufError, match=message):
        decode(body)
