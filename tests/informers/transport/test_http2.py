"""`Http2Stream` against frames that a real API server does not send on demand. See also tests/kube/test_pings.py."""

import logging

import pytest
from hpack import Encoder
from hyperframe.frame import DataFrame, GoAwayFrame, HeadersFrame, RstStreamFrame, SettingsFrame

from informers.transport.http2 import Http2Stream

HEADERS = HeadersFrame(1, Encoder().encode([(":status", "200"), ("warning", "old")]), flags=["END_HEADERS"])
DATA, END = DataFrame(1, b"event"), DataFrame(1, flags=["END_STREAM"])


def new_stream():
    return Http2Stream("/watch", [("Host", "server"), ("Authorization", "Bearer secret")])


@pytest.mark.parametrize("size", [1, 1000], ids=["byte by byte", "at once"])
@pytest.mark.parametrize(
    ("frames", "body", "error"),
    [
        pytest.param([HEADERS, DATA, END], b"event", "", id="complete"),
        pytest.param([GoAwayFrame(last_stream_id=1), HEADERS, DATA, END], b"event", "", id="after GOAWAY"),
        pytest.param([GoAwayFrame(last_stream_id=0)], b"", "NO_ERROR", id="GOAWAY before the request"),
        pytest.param([HEADERS, GoAwayFrame(last_stream_id=1, error_code=11)], b"", "ENHANCE_YOUR_CALM", id="error"),
        pytest.param([HEADERS, DATA, RstStreamFrame(1, error_code=8)], b"event", "CANCEL", id="reset"),
    ],
)
def test_a_response_goes_on_until_the_server_ends_or_aborts_it(frames, body, error, size):
    stream, data = new_stream(), b"".join(frame.serialize() for frame in (SettingsFrame(), *frames))
    assert b"".join(piece for at in range(0, len(data), size) for piece in stream.feed(data[at : at + size])) == body
    assert (stream.is_complete, str(stream.error or "").rpartition(" ")[2]) == (not error, error)
    assert (stream.status, stream.warnings) == ((200, [b"old"]) if HEADERS in frames else (0, []))


@pytest.mark.parametrize("data", [b"", DataFrame(7, b"unknown stream").serialize()], ids=["closed", "invalid"])
def test_a_broken_connection_counts_as_lost_so_that_the_watch_is_resumed(data):
    with pytest.raises(ConnectionResetError):
        new_stream().feed(data)


def test_the_encoded_token_is_not_logged_but_other_users_of_hpack_keep_their_logs(caplog):
    caplog.set_level(logging.DEBUG)
    new_stream()
    assert not [record for record in caplog.records if record.name.startswith("hpack")]
    Encoder().encode([("name", "value")])
    assert caplog.records
