"""Warning headers reach the log once, or a hook every time."""

import pytest

from informers import ApiError
from informers.transport.server_warnings import parse_warnings, warning_logger


@pytest.mark.parametrize(
    ("header", "texts"),
    [
        (r'299 - "unknown field \"spec.größe\""', ['unknown field "spec.größe"']),
        ('299 - "a, b", 299 proxy:80 "c" "Sat, 25 Aug 2012 23:34:45 GMT",299 - "d"', ["a, b", "c", "d"]),
        ('110 - "Response is Stale", 299 - "", 299 - "a"', ["a"]),
        ('299 - "a", 299 - "unfinished', ["a"]),
        ('299 - "\x1b[2J"', [" [2J"]),
        ("nonsense", []),
    ],
)
def test_warning_headers_are_parsed(header, texts):
    assert [*parse_warnings(header.encode())] == texts


def warn(texts, status=200):
    headers = "".join(f'Warning: 299 - "{text}"\r\n' for text in texts)
    return lambda connection, request: connection.answer(b"", status, headers=headers)


def test_each_warning_is_logged_once(serve, connect, caplog):
    client = connect(serve(warn("ab")))
    for _ in range(2):
        client.raw("GET", "/")
    assert caplog.messages == [f"warning from the API server: {text}" for text in "ab"]


def test_old_warnings_are_forgotten(caplog):
    log = warning_logger()
    for number in [*range(1025), 0]:
        log(str(number))
    assert len(caplog.messages) == 1026


def test_a_hook_replaces_the_log_also_for_watches_and_errors(serve, connect, caplog):
    seen = []
    connect(serve(warn("aa")), on_warning=seen.append).resource("v1", "Pod").watch().close()
    with pytest.raises(ApiError):
        connect(serve(warn("b", 422)), on_warning=seen.append).raw("POST", "/")
    assert (seen, caplog.messages) == (["a", "a", "b"], [])


def test_a_response_may_have_more_warnings_than_python_allows_headers(serve, connect):
    seen = []
    connect(serve(warn(range(200))), on_warning=seen.append).raw("POST", "/")
    assert len(seen) == 200


def test_a_failing_hook_does_not_fail_the_request(serve, connect, caplog):
    assert connect(serve(warn("a")), on_warning=lambda text: int(text)).raw("POST", "/") == b""
    assert "on_warning raised" in caplog.text
