"""Every way to write an object stores the same text, although the server reads an apply request as YAML."""

import json
from contextlib import suppress

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from informers import BadRequestError, Object
from tests.support.cluster import Cluster

SPECIAL = "\0\t\n\r\x1b \"#%&'/:<\\\x7f\x80\x85\x9f\xa0\u2028\u2029\ufeff\ufffd\ufffe\uffff\U0001f600\U0010ffff"
TEXTS = st.text(st.sampled_from(SPECIAL) | st.characters(codec="utf-8"))


@settings(max_examples=20, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(text=TEXTS)
@example(text=" ".join(SPECIAL))
@example(text="".join(map(chr, [*range(0x100), *range(0x2000, 0x2100), *range(0xFEF0, 0x10010)])))
@example(text="null")
@example(text="\\\x85")
def test_apply_and_patch_store_any_text_that_create_stores(cluster: Cluster, namespace: str, text: str) -> None:
    maps = cluster.client.resource("v1", "ConfigMap")
    change = {"data": {"text": text}}
    metadata = {"name": "a", "namespace": namespace}
    manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, **change}
    key = maps.apply({"metadata": metadata}, field_manager="test").key
    with_ascii_json = Object.from_bytes(json.dumps(manifest).encode())
    written = {
        "create": maps.create({**manifest, "metadata": {**metadata, "name": "b"}}, dry_run=True),
        "apply": maps.apply(manifest, field_manager="test", dry_run=True),
        "apply JSON": maps.apply(with_ascii_json, field_manager="test", dry_run=True),
        "merge": maps.patch(key, change, dry_run=True),
        "strategic": maps.patch(key, change, type="strategic", dry_run=True),
        "json": maps.patch(key, [{"op": "add", "path": "/data", "value": change["data"]}], type="json", dry_run=True),
    }
    assert [way for way, obj in written.items() if obj["data"]["text"] != text] == []


@pytest.mark.parametrize(
    ("sent", "stored"),
    [("a\x85 b", "a b"), ("a \u2028 b", "a\u2028b"), ("\x7f", None), ("\ufffe", None), (r"\ud83d\ude00", None)],
)
def test_json_in_an_apply_request_is_read_as_yaml(
    cluster: Cluster, namespace: str, sent: str, stored: str | None
) -> None:
    body = f'{{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {{"name": "a"}}, "data": {{"text": "{sent}"}}}}'
    path, headers = f"/api/v1/namespaces/{namespace}/configmaps/a", {"Content-Type": "application/apply-patch+yaml"}
    found = None
    with suppress(BadRequestError):
        answer = cluster.client.raw("PATCH", path, query={"fieldManager": "test"}, body=body.encode(), headers=headers)
        found = json.loads(answer)["data"]["text"]
    assert found == stored
