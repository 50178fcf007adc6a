"""What handlers receive, and how API servers see their decisions."""

import base64
import json
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Any

import jsonpatch
import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.objects.views import Json
from pysedna.admission import Certificate
from pysedna.admission.review import Handler, Kind, Request, Resource, User, allow, decode, deny, encode, patch
from pysedna.admission.server import AdmissionServer

REQUEST: Json = {
    "uid": "u-1",
    "kind": {"group": "apps", "version": "v1", "kind": "Deployment"},
    "resource": {"group": "apps", "version": "v1", "resource": "deployments"},
    "subResource": "status",
    "name": "web",
    "namespace": "shop",
    "operation": "UPDATE",
    "userInfo": {"username": "ann", "uid": "7", "groups": ["a", "b"], "extra": {"scopes": ["x"]}},
    "object": {"metadata": {"name": "web", "labels": {"a/b": "1"}}, "spec": {"replicas": 1}},
    "oldObject": {"metadata": {"name": "web"}},
    "dryRun": True,
    "options": {"kind": "UpdateOptions"},
    "requestKind": {"group": "apps", "version": "v1", "kind": "Deployment"},
}
JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-3, 3) | st.sampled_from(["", "a", "~1", "/"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["", "a", "b/c", "~0"]), inner),
)


def body(**members: Any) -> bytes:
    return json.dumps({"apiVersion": "admission.k8s.io/v1", "request": {**REQUEST, **members}}).encode()


@pytest.fixture(scope="module")
def certificate(issue: Callable[[str], tuple[Path, Path]]) -> Certificate:
    return Certificate(*issue("review"))


def ask(certificate: Certificate, handler: Handler, **members: Any) -> Json:
    """The response that an API server gets from a webhook with this handler."""
    server = AdmissionServer("127.0.0.1:0", certificate, {"/a": handler})
    status, _, answer = server.respond("/a", body(**members))
    review = json.loads(answer)
    assert (status, review["apiVersion"], review["kind"]) == (200, "admission.k8s.io/v1", "AdmissionReview")
    response: Json = review["response"]
    assert response.pop("uid") == "u-1"
    return response


def test_a_handler_gets_the_request_as_typed_values() -> None:
    assert decode(body()) == Request(
        uid="u-1",
        operation="UPDATE",
        kind=Kind("apps", "v1", "Deployment"),
        resource=Resource("apps", "v1", "deployments"),
        subresource="status",
        name="web",
        namespace="shop",
        object=REQUEST["object"],
        old_object=REQUEST["oldObject"],
        user=User("ann", "7", ("a", "b"), {"scopes": ("x",)}),
        dry_run=True,
        options={"kind": "UpdateOptions"},
    )


def test_a_decision_can_come_with_warnings(certificate: Certificate) -> None:
    assert ask(certificate, lambda request: allow()) == {"allowed": True}
    assert ask(certificate, lambda request: allow(warnings=["old"])) == {"allowed": True, "warnings": ["old"]}
    assert ask(certificate, lambda request: deny("no", code=422, warnings=["old"])) == {
        "allowed": False,
        "status": {"code": 422, "reason": "Invalid", "message": "no"},
        "warnings": ["old"],
    }


def test_a_handler_may_change_the_object_in_place(certificate: Certificate) -> None:
    def label(request: Request) -> Any:
        request.object["metadata"]["labels"]["a/b"] = request.user.name
        return patch(request.object)

    response = ask(certificate, label)
    assert response.pop("patchType") == "JSONPatch"
    assert json.loads(base64.b64decode(response.pop("patch"))) == [
        {"op": "replace", "path": "/metadata/labels/a~1b", "value": "ann"}
    ]
    assert response == {"allowed": True}


def test_an_unchanged_object_needs_no_patch(certificate: Certificate) -> None:
    assert ask(certificate, lambda request: patch(request.object)) == {"allowed": True}


@pytest.mark.slow
@given(old=st.dictionaries(st.sampled_from(["a", "b"]), JSON), new=st.dictionaries(st.sampled_from(["a", "b"]), JSON))
def test_the_patch_leads_from_the_old_object_to_the_new_one(old: Json, new: Json) -> None:
    response = json.loads(encode(body(object=old), "1", patch(new)))["response"]
    patched = jsonpatch.apply_patch(old, base64.b64decode(response["patch"])) if "patch" in response else old
    assert json.dumps(patched, sort_keys=True) == json.dumps(new, sort_keys=True)


@pytest.mark.parametrize(
    ("old", "new", "operation"),
    [
        ([{"b": 1}], [{"b": True}], {"op": "replace", "path": "/a/0/b", "value": True}),
        ({"~": 1, "b": 2}, {"b": 2}, {"op": "remove", "path": "/a/~0"}),
        ([{"b": 1}], [{"b": 0}, {"b": 1}], {"op": "add", "path": "/a/0", "value": {"b": 0}}),
    ],
    ids=["number becomes boolean", "field removed", "item inserted"],
)
def test_the_patch_contains_only_the_change(old: Any, new: Any, operation: Json) -> None:
    response = json.loads(encode(body(object={"a": old}), "1", patch({"a": new})))["response"]
    assert json.loads(base64.b64decode(response["patch"])) == [operation]


def test_a_handler_that_fails_rejects_the_request(certificate: Certificate, caplog: pytest.LogCaptureFixture) -> None:
    def broken(request: Request) -> Any:
        raise KeyError("tier")

    response = ask(certificate, broken)
    message = "the webhook failed with KeyError; see its log"
    assert response == {"allowed": False, "status": {"code": 500, "reason": "InternalError", "message": message}}
    assert "/a failed for Deployment shop/web" in caplog.text
    assert "KeyError: 'tier'" in caplog.text


class _UnreadableError(Exception):
    def __str__(self) -> str:
        raise ValueError


@pytest.mark.parametrize("error", [SystemExit(2), OSError("\udcff"), _UnreadableError()])
def test_any_exception_in_a_handler_rejects_the_request(
    certificate: Certificate, error: BaseException, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        logging.getLogger("pysedna.admission.server"), "disabled", True
    )  # pytest-xdist sends UTF-8 only

    def broken(request: Request) -> Any:
        raise error

    response = ask(certificate, broken)
    assert not response["allowed"]
    assert type(error).__name__ in response["status"]["message"]


def test_a_patch_without_an_object_rejects_the_request(
    certificate: Certificate, caplog: pytest.LogCaptureFixture
) -> None:
    response = ask(certificate, lambda request: patch({}), operation="DELETE", object=None)
    assert not response["allowed"]
    assert "DELETE has no object to change" in caplog.text


@pytest.mark.parametrize("text", [b"", b"{", b"[]", b"{}", b'{"request": {}}', b'{"request": "\xff"}', b"[" * 100_000])
def test_anything_but_a_review_is_an_error_of_the_caller(certificate: Certificate, text: bytes) -> None:
    server = AdmissionServer("127.0.0.1:0", certificate, {"/a": lambda request: allow()})
    status, _, answer = server.respond("/a", text)
    assert status == 400
    assert answer.startswith(b"expected an AdmissionReview: ")


def test_an_object_that_expands_too_much_is_denied_whatever_the_failure_policy(certificate: Certificate) -> None:
    response = ask(certificate, lambda request: allow(), object={"x": [{}] * 400_000})
    assert (response["allowed"], response["status"]["code"]) == (False, 413)


DEEP = b"[" * 9000 + b"]" * 9000
HELD = {"name": "web", "finalizers": ["a"]}


def ask_with(certificate: Certificate, handler: Handler, value: bytes, **members: Any) -> Json:
    """Like `ask`, but the bytes `value` take the place of each string "@"."""
    server = AdmissionServer("127.0.0.1:0", certificate, {"/a": handler})
    status, _, answer = server.respond("/a", body(**members).replace(b'"@"', value))
    assert status == 200
    response: Json = json.loads(answer)["response"]
    return response


@pytest.mark.parametrize("text", [b'"a\xff"', rb'"a\ud83d"'])
def test_a_handler_judges_the_repaired_object(certificate: Certificate, text: bytes) -> None:
    response = ask_with(certificate, lambda request: deny(request.object["spec"]), text, object={"spec": "@"})
    assert response["status"]["message"] == "a\ufffd"


@pytest.mark.parametrize("value", [DEEP, b"[" * 200 + b"]" * 200, b"1e999"], ids=len)
def test_an_unreadable_object_is_denied_whatever_the_failure_policy(certificate: Certificate, value: bytes) -> None:
    response = ask_with(certificate, lambda request: allow(), value, operation="CREATE", object={"spec": "@"})
    assert not response["allowed"]
    assert response["status"]["message"].startswith("the webhook cannot read the object: ")


@pytest.mark.parametrize(
    ("operation", "new", "is_allowed"),
    [
        pytest.param("DELETE", None, True, id="delete"),
        pytest.param("UPDATE", {"metadata": {"name": "web"}, "spec": "@"}, True, id="remove the finalizer"),
        pytest.param("UPDATE", {"metadata": HELD, "spec": []}, True, id="repair"),
        pytest.param("UPDATE", {"metadata": HELD, "spec": "@", "more": 1}, False, id="edit"),
        pytest.param("UPDATE", {"metadata": {"name": "web"}, "spec": "@", "more": 1}, False, id="remove and edit"),
    ],
)
def test_a_stored_object_that_is_too_deep_can_be_removed_or_repaired_but_not_edited(
    certificate: Certificate, operation: str, new: Json | None, is_allowed: bool
) -> None:
    members = {"operation": operation, "object": new, "oldObject": {"metadata": HELD, "spec": "@"}}
    assert ask_with(certificate, lambda request: allow(), DEEP, **members)["allowed"] is is_allowed


def test_an_object_that_is_too_large_to_decode_can_lose_its_finalizer(certificate: Certificate) -> None:
    old, large = {"metadata": HELD, "spec": "@"}, b"[%b[]]" % (b"[]," * 200_000)
    answers = [
        ask_with(certificate, lambda request: deny("no"), large, object=old | {"metadata": new}, oldObject=old)
        for new in ({"name": "web"}, {"name": "web", "labels": {}})
    ]
    assert [answer.get("status", {}).get("code") for answer in answers] == [None, 413]


def test_the_largest_config_map_is_reviewed_whatever_it_contains(certificate: Certificate) -> None:
    config_map = {"data": {"a": '{"[,' * (1 << 18), "b": "\N{ROCKET}"}}
    assert ask(certificate, lambda request: allow(), object=config_map, oldObject=config_map)["allowed"]
