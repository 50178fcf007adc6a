"""Errors whose bodies are hard to read are still errors of the API."""

import pytest

from informers import InternalError


def test_an_error_nested_too_deeply_is_reported_by_its_status_code(serve, connect):
    body = b'{"kind":"Status","details":' + b"[" * 100_000 + b"]" * 100_000 + b"}"
    with pytest.raises(InternalError) as caught:
        connect(serve(lambda connection, request: connection.answer(body, 500))).raw("GET", "/x", timeout=5)
    assert caught.value.status == 500


@pytest.mark.parametrize("path", ["version", "http://elsewhere/version"])
def test_a_raw_request_needs_a_path(serve, connect, path):
    server = serve(lambda connection, request: connection.answer({}))
    with pytest.raises(ValueError, match="path: expected a slash at the start"):
        connect(server).raw("GET", path)
    assert server.connections == 0
