"""JSON at and beyond the limits: the server either refuses it with 400, or stores an object that it can serve."""

import base64
import json
from typing import Any

import pytest

from informers.objects.views import Json
from pysedna.testing.apiserver.documents import MAX_DEPTH
from pysedna.testing.apiserver.registry.patches import APPLY, JSON, MERGE
from tests.support.api import Api
from tests.support.widgets import widget

WIDGETS = "/apis/ex.io/v1/namespaces/default/widgets"
WIDGET = f"{WIDGETS}/w?fieldManager=test"
WRITES = [("PUT", "application/json"), ("PATCH", MERGE), ("PATCH", APPLY)]
LEVELS = MAX_DEPTH - 3
"""How many are left for `spec.raw.x`."""


def nested(levels: int) -> bytes:
    return b'{"a":' * levels + b"1" + b"}" * levels


BAD = {
    "invalid UTF-8": b'"\xff"',
    "lone surrogate": rb'"\ud800"',
    "huge float": b"1e999",
    "huge integer": b"9" * 400,
    "too many digits": b"9" * 5000,
    "one level too deep": nested(LEVELS + 1),
    "deeper than the stack": nested(200_000),
}


@pytest.fixture(autouse=True)
def stored_widget(api: Api, widgets: Json) -> None:
    assert api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgets).status == 201
    assert api("POST", WIDGETS, widget()).status == 201


def write(api: Api, method: str, content: str, value: bytes) -> Any:
    """Set `spec.raw.x`, which may contain anything."""
    metadata = {"name": "w", "resourceVersion": api.get(WIDGET).metadata["resourceVersion"]}
    body = {"apiVersion": "ex.io/v1", "kind": "Widget", "metadata": metadata, "spec": {"size": 1, "raw": {"x": "?"}}}
    return api(method, WIDGET, json.dumps(body).encode().replace(b'"?"', value), content=content)


@pytest.mark.parametrize("name", BAD)
def test_a_value_beyond_the_limits_is_refused_and_changes_nothing(api: Api, name: str) -> None:
    before = api.get(WIDGET).json
    # The body of an apply is YAML, where a number that is out of range is a string.
    writes = WRITES[:2] if name in ("huge float", "huge integer", "too many digits") else WRITES
    assert {write(api, *request, BAD[name]).status for request in writes} == {400}
    assert api.get(WIDGET).json == before


@pytest.mark.parametrize(("method", "content"), WRITES)
def test_the_deepest_object_can_be_listed_and_written_again(api: Api, method: str, content: str) -> None:
    assert write(api, method, content, nested(LEVELS)).status == 200
    [found] = api.get(WIDGETS).json["items"]
    assert found["spec"]["raw"]["x"] == json.loads(nested(LEVELS))
    assert api("PUT", WIDGET, found).status == 200
    assert api("PATCH", WIDGET, [{"op": "add", "path": "/spec/size", "value": 2}], content=JSON).status == 200


def test_a_json_patch_cannot_nest_an_object_beyond_the_limit(api: Api) -> None:
    assert write(api, "PATCH", MERGE, nested(LEVELS)).status == 200
    patch = [{"op": "copy", "from": "/spec/raw", "path": "/spec/raw/y"}]
    assert api("PATCH", WIDGET, patch, content=JSON).status == 400


def test_integers_beyond_64_bits_become_floats(api: Api) -> None:
    numbers = json.dumps([2**63 - 1, -(2**63), 2**63, -(10**30)]).encode()
    found = write(api, "PATCH", MERGE, numbers).json["spec"]["raw"]["x"]
    assert [type(value) for value in found] == [int, int, float, float]


def test_yaml_is_stored_as_json(api: Api) -> None:
    assert write(api, "PATCH", APPLY, b"{1: 2020-01-02}").json["spec"]["raw"]["x"] == {"1": "2020-01-02"}


@pytest.mark.parametrize("value", [b".nan", b"&a [*a]", b"{[1]: 2}", b"{~: a}"])
def test_yaml_that_cannot_be_converted_to_json_is_refused(api: Api, value: bytes) -> None:
    assert write(api, "PATCH", APPLY, value).status == 400


def test_a_continue_token_that_is_nested_too_deeply_is_refused(api: Api) -> None:
    assert api.get(f"{WIDGETS}?limit=1&continue={base64.urlsafe_b64encode(b'[' * 3000).decode()}").status == 400


@pytest.mark.parametrize(("levels", "status"), [(2, 200), (12, 400)])
def test_yaml_aliases_cannot_fill_the_memory(api: Api, levels: int, status: int) -> None:
    lists = "".join(f", &a{level + 1} [{', '.join(10 * [f'*a{level}'])}]" for level in range(levels))
    assert write(api, "PATCH", APPLY, f"[&a0 {100 * 'x'}{lists}]".encode()).status == status


def test_a_body_that_expands_too_much_is_not_decoded(api: Api) -> None:
    assert write(api, "PATCH", MERGE, b"[" + b"{}," * 1_000_000 + b"0]").status == 413
