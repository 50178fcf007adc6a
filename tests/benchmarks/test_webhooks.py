"""A webhook is measured only while it does its work."""

import base64
import json

import pytest
from webhooks import PATCH, check


def response(*, allowed: bool, patch: list[dict[str, str]]) -> bytes:
    encoded = {"patch": base64.b64encode(json.dumps(patch).encode()).decode()} if patch else {}
    return json.dumps({"response": {"allowed": allowed, **encoded}}).encode()


def test_a_response_that_adds_the_label_is_accepted() -> None:
    check(200, response(allowed=True, patch=PATCH))


@pytest.mark.parametrize(
    ("status", "body"),
    [
        (404, b"no such path"),
        (200, response(allowed=False, patch=PATCH)),
        (200, response(allowed=True, patch=[])),
        (200, response(allowed=True, patch=[*PATCH, {"op": "remove", "path": "/status"}])),
    ],
)
def test_any_other_response_fails_the_measurement(status: int, body: bytes) -> None:
    with pytest.raises(RuntimeError, match="did not add the label"):
        check(status, body)
