"""The estimated size of decoded JSON, against what the decoder allocates."""

import tracemalloc

import msgspec
import pytest

from pysedna.serving.json_size import decoded_size

ITEMS = ["{}", "[[[[]]]]", "1e9", '"ab"', '{"":{"":{"":0}}}', '{"name":"ab","value":"cd"}', r'"\\",{}', r'"\"{[{[{[,"']
WIDE = [f'"{"a" * 200}{character}"' for character in ("€", "\N{ROCKET}", r"\uD83D\uDE80")]


@pytest.mark.slow
@pytest.mark.own_process
def test_the_estimate_is_not_too_low_and_of_the_right_order() -> None:
    for item in ITEMS + WIDE:
        text = f"[{','.join([item] * 5000)}]".encode()
        tracemalloc.start()
        try:
            msgspec.json.decode(text)
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert 0.9 * peak < decoded_size(text) < 5 * peak, item


@pytest.mark.parametrize("shift", range(4))
def test_escapes_in_a_long_string_do_not_hide_the_rest_of_the_document(shift: int) -> None:
    string = b" " * shift + b'"' + rb"\\\"" * 20_000 + b'"'
    assert decoded_size(string + b",[]") == decoded_size(string) + decoded_size(b",[]")
